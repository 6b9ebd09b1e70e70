// Starts the patient's app.

import * as attention from "./attention.js";
import * as client from "./client.js";
import * as installation from "./installation.js";
import * as lifecycle from "./lifecycle.js";
import * as navigation from "./navigation.js";
import * as notifications from "./notifications.js";
import * as screens from "./screens.js";
import * as setup from "./screen-setup.js";
import * as sound from "./sound.js";
import { update } from "./state.js";
import * as storage from "./storage.js";
import { language, setLanguage } from "./words.js";

async function main() {
  const [portal = null, chosen] = await Promise.all([storage.setting("portal"), storage.setting("language")]);
  update({ portal });
  setLanguage(chosen);
  if (!chosen) storage.saveSetting("language", language);
  installation.refreshPortal();
  screens.begin();
  navigation.begin();
  await setup.begin();
  // Lockdown Mode removes WebAssembly, and a page without HTTPS has no locks.
  if (!("WebAssembly" in window && "locks" in navigator)) {
    update({ phase: "unsupported" });
    return;
  }
  for (const part of [installation, notifications, sound, attention]) part.begin();
  await client.prepare();
  lifecycle.begin();
}

main().catch(client.fail);
