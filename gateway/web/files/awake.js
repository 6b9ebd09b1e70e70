// Keeps a monitoring page running and noticeable: browsers dim idle screens, and freeze or discard background tabs.

import { counts } from "./alarms.js";
import * as live from "./live.js";
import { isOn } from "./sound.js";
import { counted, t } from "./words.js";

/** Interval between requests for a wake lock that the browser refused or released, in milliseconds. */
const RETRY_MS = 5_000;

/** @type {WakeLockSentinel | null} */
let wakeLock = null;
let requestedAt = -Infinity;
/** Whether the browser refused to keep the screen on, as it may in a power-saving mode. */
export let maySleep = false;
/** @type {Notification | null} */
let notification = null;
let notified = "";

/** Keeps the tab running and, while sound is on, the screen awake. */
export function stayAwake() {
  // Browsers avoid freezing a tab that holds a Web Lock. This one is held until the page closes.
  navigator.locks?.request("vitalward", { mode: "shared" }, () => new Promise(() => undefined)).catch(() => undefined);
  live.listen(holdWakeLock);
  live.listen(notify);
}

/** The browser releases the wake lock whenever the page is hidden, so it must be requested again. */
async function holdWakeLock() {
  if (!isOn() || document.hidden || wakeLock?.released === false || live.now() - requestedAt < RETRY_MS) return;
  requestedAt = live.now();
  wakeLock = await navigator.wakeLock?.request("screen").catch(() => null);
  maySleep = !wakeLock;
}

/** Asks for permission to notify, which also protects the tab from being discarded. Needs a user gesture. */
export function allowNotifications() {
  if (window.Notification?.permission === "default") Notification.requestPermission();
}

/** The outage or the alarm count, if any. It names no patient, because titles and notifications outlive the session. */
export function headline() {
  const { alarms } = counts();
  return !live.isMonitoring() ? t("title.outage") : alarms > 0 ? counted("alarms.count", alarms) : "";
}

/** Shows the headline as a desktop notification while the tab is hidden. */
function notify() {
  const text = document.hidden && window.Notification?.permission === "granted" ? headline() : "";
  if (text === notified) return;
  notified = text;
  notification?.close();
  try {
    notification = text ? new Notification(`Vitalward: ${text}`, { requireInteraction: true }) : null;
    notification?.addEventListener("click", () => window.focus());
  } catch {
    // Mobile browsers allow notifications only from a service worker.
  }
}
