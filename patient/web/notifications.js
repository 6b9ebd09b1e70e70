// Keeps the push subscription and the gateway's record of it in step, and finds out whether notifications arrive.

import { listen, step } from "./client.js";
import { refreshPortal, registration } from "./installation.js";
import { post, pushes, subscribe } from "./push.js";
import { state, update } from "./state.js";
import * as storage from "./storage.js";
import { language } from "./words.js";

/** @import { Subscription } from "./types.js" */

/** The shortest time between automatic replacements of a subscription. */
const RENEWAL_INTERVAL_MS = 60_000;
/** The gateway counts a phone as reachable for this long after a notification arrived. */
const PROOF_VALIDITY_MS = 8 * 86_400_000;

let renewedAt = -Infinity;
/** @type {Subscription | null} */
let subscription = null;
/** Checks run one after another, so that an older result cannot replace a newer one. */
let checked = Promise.resolve();

/** Ends the subscription. The gateway tests the next one. */
async function unsubscribe() {
  await storage.saveSetting("proof", null);
  await (await registration())?.pushManager?.getSubscription().then((current) => current?.unsubscribe()).catch(() => {});
}

/** @returns {Promise<typeof state.notifications>} */
async function status() {
  subscription = null;
  if (!state.portal) return "unknown";
  if (!state.portal.vapid) return "unavailable";
  if (!("PushManager" in window && "Notification" in window)) return "unsupported";
  if (Notification.permission !== "granted") return Notification.permission === "denied" ? "blocked" : "off";
  const proof = await storage.setting("proof");
  const isStale = proof && Date.now() - proof.time > PROOF_VALIDITY_MS;
  if (isStale) await unsubscribe();
  const manager = (await registration())?.pushManager;
  subscription = manager ? await subscribe(manager, state.portal.vapid).catch(() => null) : null;
  if (!subscription) return "failed";
  return !isStale && proof?.endpoint === subscription.endpoint ? "on" : "testing";
}

/** Checks the browser's settings, and reports them to the gateway. */
export function report() {
  return checked = checked.then(async () => {
    update({ notifications: await status() });
    if (state.notifications !== "unknown") step({ notifications: { subscription, language } });
  });
}

/** Asks for permission. Browsers allow that only in response to a press. */
export async function turnOn() {
  await Notification.requestPermission();
  await report();
}

/** Replaces the subscription, which makes the gateway send a test notification. */
export async function testAgain() {
  await unsubscribe();
  await report();
}

/** Replaces the subscription after pairing. The first login reports it: until then, the gateway rejects this phone's statements. */
export function renewAfterPairing() {
  return checked = checked.then(unsubscribe).then(async () => update({ notifications: await status() }));
}

export function begin() {
  listen(async (effect) => {
    if (effect.do === "logged_in") await refreshPortal().then(report);
    if (effect.do !== "post") return;
    const response = await post(effect.payload);
    // 400: the gateway does not allow this push service. 410: the service has ended the subscription.
    if (response === 400 || response === 410) update({ notifications: "failed" });
    if (response === 410 && performance.now() - renewedAt > RENEWAL_INTERVAL_MS) {
      renewedAt = performance.now();
      await testAgain();
    }
  });
  pushes.addEventListener("message", async ({ data }) => {
    if (data.length > 0) step({ pushed: { sent: 0 } }, data);
    if (state.notifications === "testing") update({ notifications: "on" });
    update({ awaited: await storage.setting("awaited") ?? [] });
  });
  // The patient may have changed the permission in the phone's settings.
  document.addEventListener("visibilitychange", () => {
    if (!document.hidden && state.view.connection === "online") report();
  });
}
