// Looks up the app's texts, and formats times and numbers, in the patient's language.

import { de } from "./de.js";
import { h } from "./dom.js";
import { en } from "./en.js";
import { update } from "./state.js";

/** @typedef {keyof typeof en} Key */

export const CATALOGUES = { en, de };

/** @type {keyof typeof CATALOGUES} */
export let language = "en";
/** The browser's variant of the language, which decides how times are written. */
let locale = "en";

/** Uses `chosen`, or else the first of the browser's languages that has a catalogue. @param {string} [chosen] */
export function setLanguage(chosen) {
  const codes = [chosen, ...navigator.languages].map((tag) => tag?.slice(0, 2) ?? "");
  language = /** @type {keyof typeof CATALOGUES} */ (codes.find((code) => Object.hasOwn(CATALOGUES, code)) ?? "en");
  locale = navigator.languages.find((tag) => tag.startsWith(language)) ?? language;
  document.documentElement.lang = language;
  update();
}

/** @param {Key} key */
export const t = (key) => CATALOGUES[language][key];

/** @param {string} key @returns {key is Key} */
export const isKey = (key) => Object.hasOwn(en, key);

/** Fills in a text's {placeholders}. Each value keeps its own writing direction. @param {Key} key @param {Record<string, string>} values */
export function phrase(key, values) {
  return h("span", {}, t(key).split(/[{}]/).map((part, at) => (at % 2 === 0 ? part : h("bdi", {}, values[part]))));
}

/** Formats a time, with its date unless that is today. @param {number} time */
export function moment(time) {
  const date = new Date(time);
  const clock = date.toLocaleTimeString(locale, { hour: "numeric", minute: "2-digit" });
  const now = new Date();
  if (date.toDateString() === now.toDateString()) return `${t("today")}, ${clock}`;
  const year = date.getFullYear() === now.getFullYear() ? undefined : "numeric";
  return `${date.toLocaleDateString(locale, { day: "numeric", month: "long", year })}, ${clock}`;
}

/** @param {number} value @param {number} decimals */
export function number(value, decimals = 0) {
  return value.toLocaleString(locale, { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
}
