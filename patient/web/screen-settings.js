// The settings: language, notifications, sound and installation.

import { aside, button, paragraph, title } from "./components.js";
import { h } from "./dom.js";
import { go } from "./navigation.js";
import { report } from "./notifications.js";
import * as sound from "./sound.js";
import { state } from "./state.js";
import * as storage from "./storage.js";
import { CATALOGUES, language, setLanguage, t } from "./words.js";

/** @import { Child } from "./dom.js" */

/** @param {string} code */
async function chooseLanguage(code) {
  setLanguage(code);
  await storage.saveSetting("language", code);
  if (state.view.paired) await report();
}

/** Offers each other language, in its own words. */
export function languageButtons() {
  const others = Object.entries(CATALOGUES).filter(([code]) => code !== language);
  return others.map(([code, catalogue]) => button(catalogue.switch, () => chooseLanguage(code), "", { lang: code }));
}

/** @param {string} heading @param {Child[]} children */
const section = (heading, ...children) => h("section", { class: "card stack" }, h("h2", {}, heading), ...children);

export function settingsScreen() {
  const { install, isPersistent, notifications } = state;
  return [
    title(t("settings.title")),
    section(t("settings.language"), languageButtons()),
    section(t("notifications.title"),
      paragraph(t(notifications === "on" ? "settings.notificationsOn" : "home.keepOpen")),
      notifications !== "unavailable" && button(t("settings.notifications"), () => go("notifications"))),
    section(t("settings.sound"), button(t("settings.testSound"), () => sound.unblockAndPlay("urgent"))),
    section(t("settings.phone"),
      paragraph(t(isPersistent ? "settings.persistent" : "settings.evictable")),
      install && button(t("settings.install"), install),
      button(t("connection.newCode"), () => go("setup"))),
    aside(t("settings.notMedical")),
  ];
}
