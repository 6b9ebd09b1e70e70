// Localisation (i18n): translates messages into the user's language, using the same catalogue as the gateway.

/** @type {Record<string, string>} */
let words = {};
const LANGUAGES = ["en", "de"];

/** The display language: the user's saved choice, then the browser's language, then English. */
export const language = LANGUAGES.find((known) => known === localStorage.getItem("language"))
  ?? LANGUAGES.find((known) => navigator.language.startsWith(known)) ?? "en";

export async function loadCatalogue() {
  words = await (await fetch(`/files/${language}.json`)).json();
  document.documentElement.lang = language;
}

/** @param {string} chosen */
export function setLanguage(chosen) {
  localStorage.setItem("language", chosen);
  location.reload();
}

/** @param {string} key */
export function isKnown(key) {
  return key in words;
}

/**
 * Translates a catalogue key, and fills in its `{name}` placeholders.
 * @param {string} key
 * @param {Record<string, string | number>} [values]
 */
export function t(key, values = {}) {
  const said = words[key] ?? key;
  return said.replace(/\{(\w+)\}/g, (whole, name) => String(values[name] ?? whole));
}

/**
 * Translates a message with a count, using the singular form `KEY.one` if there is one.
 * @param {string} key
 * @param {number} count
 */
export const counted = (key, count) => t(count === 1 && isKnown(`${key}.one`) ? `${key}.one` : key, { count });

/** Formats a duration in seconds, minutes, hours or days. @param {number} ms */
export function duration(ms) {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : t("days", { days: Math.floor(hours / 24) });
}

/** Formats a time, adding the date unless it is today. @param {string | number | null | undefined} time */
export function moment(time) {
  if (time === null || time === undefined) return "";
  const at = new Date(time);
  if (Number.isNaN(at.getTime())) return String(time);
  const clock = at.toLocaleTimeString(language, { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
  if (at.toDateString() === new Date().toDateString()) return clock;
  return `${at.toLocaleDateString(language, { day: "numeric", month: "short", year: "numeric" })} ${clock}`;
}

/** Replaces the RFC 3339 timestamps in a gateway message with local times. @param {string} sentence */
export const localised = (sentence) => sentence.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, moment);

/** @param {number} bytes */
export function size(bytes) {
  if (bytes < 1e6) return bytes < 1e3 ? `${bytes} B` : `${Math.round(bytes / 1e3)} kB`;
  return bytes < 1e9 ? `${Math.round(bytes / 1e6)} MB` : `${(bytes / 1e9).toFixed(1)} GB`;
}
