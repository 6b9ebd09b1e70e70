// The installed app: its service worker, its updates, the clinic's public details and the durability of its storage.

import { state, update } from "./state.js";
import * as storage from "./storage.js";

const WORKER_TIMEOUT_MS = 30_000;

/** Whether this is a Safari tab on an iPhone or iPad, whose storage the installed app would not share. */
export const mustInstall = "standalone" in navigator && navigator.standalone === false && navigator.maxTouchPoints > 0;

/** Resolves to the active service worker's registration, or to null if there is none in time. */
export async function registration() {
  if (!navigator.serviceWorker) return null;
  // Registering fails while offline, when an earlier worker may still be active.
  navigator.serviceWorker.register("/worker.js", { type: "module" }).catch(() => {});
  /** @type {Promise<null>} */
  const timeout = new Promise((resolve) => setTimeout(resolve, WORKER_TIMEOUT_MS, null));
  return Promise.race([navigator.serviceWorker.ready, timeout]);
}

/** Fetches the clinic's public details. The stored copy remains if that fails. */
export async function refreshPortal() {
  const portal = await fetch("/portal.json").then((response) => (response.ok ? response.json() : null)).catch(() => null);
  if (!portal) return;
  update({ portal });
  await storage.saveSetting("portal", portal);
}

/** Asks the browser not to evict the keys. */
export async function persist() {
  update({ isPersistent: await navigator.storage?.persist?.() ?? false });
}

export function begin() {
  let hasVersion = Boolean(navigator.serviceWorker?.controller);
  let isOutdated = false;
  navigator.serviceWorker?.addEventListener("controllerchange", () => {
    isOutdated = hasVersion;
    hasVersion = true;
  });
  // An app may stay open for weeks. It switches to a new version when the patient returns and has nothing in progress.
  document.addEventListener("visibilitychange", async () => {
    if (document.hidden) return;
    const isIdle = state.view.paired && state.place === "home" && !state.view.busy && !state.draft.text && !state.draft.file;
    if (isOutdated && isIdle) location.reload();
    else (await registration())?.update().catch(() => {});
  });
  addEventListener("beforeinstallprompt", (event) => {
    event.preventDefault();
    update({
      install() {
        /** @type {Event & {prompt(): void}} */ (event).prompt();
        update({ install: null });
      },
    });
  });
  addEventListener("appinstalled", persist);
  navigator.storage?.persisted?.().then((isPersistent) => update({ isPersistent }));
  registration();
}
