// The service worker: serves the app offline, and answers push messages while the app is closed. It never logs in.

import { load } from "./core.js";
import { fromBase64Url, notify, post, pushes, subscribe } from "./push.js";
import * as storage from "./storage.js";

/** @import { Command } from "./types.js" */
/** @typedef {{title: string, lang?: string, tag?: string, data?: {kind: string, sent: number, alert?: string}}} Pushed */

const worker = /** @type {ServiceWorkerGlobalScope} */ (/** @type {unknown} */ (self));
// The gateway fills in both placeholders, so that each version of the app has its own complete cache.
const CACHE = "app-{{version}}";
/** @type {string[]} */
const FILES = JSON.parse('{{files}}');

async function install() {
  const urls = new Set(["/", ...FILES].map((path) => new URL(path, location.origin).href));
  await (await caches.open(CACHE)).addAll([...urls].map((url) => new Request(url, { cache: "no-cache" })));
  // An open app has already loaded all of its files, so it need not close first.
  await worker.skipWaiting();
}

async function activate() {
  await Promise.all((await caches.keys()).filter((name) => name !== CACHE).map((name) => caches.delete(name)));
  await worker.clients.claim();
}

/** @param {Request | string} request */
async function cached(request) {
  return await caches.match(request, { cacheName: CACHE, ignoreSearch: true, ignoreVary: true }) ?? fetch(request);
}

/** Runs one command on a client of its own, until all of its effects are done. @param {Command} command @param {Uint8Array} [payload] */
async function run(command, payload) {
  const core = await load(await cached("/phone.wasm"));
  const effects = [...core({ start_worker: { stored: await storage.entries() } }), ...core(command, payload)];
  for (const effect of effects) {
    if (effect.do === "store") effects.push(...core({ done: { request: effect.request, ok: await storage.apply(effect.changes, effect.payload) } }));
    if (effect.do !== "post") continue;
    if (payload) pushes.postMessage(payload);
    await post(effect.payload);
  }
}

/** A browser with declarative push has already parsed the message. @param {PushEvent & {notification?: Pushed}} event @returns {Pushed} */
function contentOf(event) {
  const fallback = { title: "Vitalward" };
  try {
    return event.notification ?? event.data?.json().notification ?? fallback;
  } catch {
    return fallback;
  }
}

/** The notification comes first, so that no later failure can hide an emergency. @param {Pushed} pushed */
async function receive(pushed) {
  await notify(worker.registration, pushed, ["emergency", "unanswered"].includes(pushed.data?.kind ?? ""));
  if (!pushed.data) return;
  const { tag = null, data: { kind, alert = "" } } = pushed;
  if (tag && ((kind === "emergency" && !alert) || kind === "cancellation")) await storage.setAwaited(tag, kind === "emergency");
  const subscription = await worker.registration.pushManager.getSubscription().catch(() => null);
  if (subscription) await storage.saveSetting("proof", { endpoint: subscription.endpoint, time: Date.now() });
  await run({ pushed: { sent: pushed.data.sent } }, fromBase64Url(alert));
}

async function resubscribe() {
  const [portal, language = "en"] = await Promise.all([storage.setting("portal"), storage.setting("language")]);
  const subscription = portal?.vapid ? await subscribe(worker.registration.pushManager, portal.vapid).catch(() => null) : null;
  await run({ notifications: { subscription, language } });
}

async function openApp() {
  const [open] = await worker.clients.matchAll({ type: "window" });
  await (open ? open.focus() : worker.clients.openWindow("/"));
}

worker.addEventListener("install", (event) => event.waitUntil(install()));
worker.addEventListener("activate", (event) => event.waitUntil(activate()));
worker.addEventListener("fetch", (event) => {
  if (event.request.method === "GET") event.respondWith(cached(event.request));
});
worker.addEventListener("push", (event) => event.waitUntil(receive(contentOf(event))));
worker.addEventListener("pushsubscriptionchange", (event) => event.waitUntil(resubscribe()));
worker.addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(openApp());
});
