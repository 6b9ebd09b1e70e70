// Push subscriptions and signed statements, for both the app and the service worker.

/** @import { Bytes, Subscription } from "./types.js" */

const RETRY_SECONDS = [1, 3, 9];

/** The worker announces each push message here, so that an open app shows it too. */
export const pushes = new BroadcastChannel("pushes");

/** @param {string} text */
export function fromBase64Url(text) {
  return Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (letter) => letter.charCodeAt(0));
}

/** @param {ArrayBuffer | null} buffer */
const numbers = (buffer) => [...new Uint8Array(buffer ?? new ArrayBuffer(0))];

/**
 * Returns the subscription for the gateway's key, and creates it if necessary.
 * @param {PushManager} manager @param {string} vapid @returns {Promise<Subscription>}
 */
export async function subscribe(manager, vapid) {
  const key = fromBase64Url(vapid);
  let subscription = await manager.getSubscription();
  const subscribedKey = subscription?.options.applicationServerKey;
  if (subscribedKey && numbers(subscribedKey).join() !== key.join()) {
    await subscription?.unsubscribe();
    subscription = null;
  }
  subscription ??= await manager.subscribe({ userVisibleOnly: true, applicationServerKey: key });
  return { endpoint: subscription.endpoint, public_key: numbers(subscription.getKey("p256dh")), auth: numbers(subscription.getKey("auth")) };
}

/** Posts a signed statement, with a few retries. Resolves to the last status, or 0 without a response. @param {Bytes} body */
export async function post(body) {
  for (let attempt = 0; ; attempt += 1) {
    const status = await fetch("/statement", { method: "POST", body, signal: AbortSignal.timeout(10_000) }).then((response) => response.status, () => 0);
    const delay = RETRY_SECONDS[attempt];
    if (delay === undefined || (status !== 0 && status !== 429 && status < 500)) return status;
    await new Promise((resolve) => setTimeout(resolve, delay * 1000 * (0.5 + Math.random())));
  }
}

/**
 * Shows a notification. Its title is generic, because a locked phone displays it.
 * @param {ServiceWorkerRegistration} registration
 * @param {{title: string, lang?: string, tag?: string}} notification
 * @param {boolean} isUrgent
 */
export function notify(registration, { title, lang, tag }, isUrgent) {
  const urgent = isUrgent ? { requireInteraction: true, vibrate: [600, 200, 600, 200, 600] } : {};
  // Without `renotify`, a notification that replaces one with the same tag is silent.
  const options = { lang, tag, icon: "/icon-192.png", navigate: `${location.origin}/`, renotify: Boolean(tag), ...urgent };
  return registration.showNotification(title, options);
}
