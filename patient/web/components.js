// The design system's components (design.css) as functions.

import { drawing, h } from "./dom.js";
import { t } from "./words.js";

/** @import { Attributes, Child } from "./dom.js" */
/** @typedef {"primary" | "danger" | "warning" | "success"} Tone */

const ICONS = {
  back: "M15 5l-7 7 7 7",
  next: "M9 5l7 7-7 7",
  tick: "M4 13l5 5L20 7",
  waiting: "M12 3a9 9 0 1 0 .01 0M12 7v5l3 3",
  warning: "M12 3L2 21h20zM12 10v5M12 18v.01",
  bell: "M4 18h16l-2-3v-5a6 6 0 0 0-12 0v5zM10 21h4",
  telephone: "M4 3h5l1 5-2 2q2 4 6 6l2-2 5 1v5q-16 1-17-17z",
  message: "M3 4h18v13H10l-5 4v-4H3z",
  announcement: "M3 9h5l11-5v16L8 15H3zM7 15l1 6",
  pulse: "M2 13h5l2-7 4 13 3-9 2 3h4",
  eye: "M2 12q10-13 20 0q-10 13-20 0zM12 10a2 2 0 1 0 .01 0",
  sliders: "M3 7h18M3 17h18M9 4v6M16 14v6",
  plus: "M12 4v16M4 12h16",
  bluetooth: "M6 7l11 10-5 5V2l5 5L6 17",
  camera: "M3 7h4l2-3h6l2 3h4v13H3zM12 10a3 3 0 1 0 .01 0",
};
const PAGE = 30;

/** @typedef {keyof typeof ICONS} Icon */

/** @param {Icon} name */
export const icon = (name) => drawing("icon", "0 0 24 24", ICONS[name]);

/** @param {Child} label @param {() => unknown} onclick @param {string} style @param {Attributes} attributes */
export function button(label, onclick, style = "", attributes = {}) {
  return h("button", { type: "button", class: `button ${style}`, onclick, ...attributes }, label);
}

/** @param {Child} text */
export const title = (text) => h("h1", { tabindex: "-1" }, text);

/** @param {Child} text */
export const paragraph = (text) => h("p", {}, text);

/** @param {Child} text */
export const aside = (text) => h("p", { class: "muted" }, text);

/** @param {Tone} tone @param {Child[]} children */
export const notice = (tone, ...children) => h("div", { class: `notice stack tight ${tone}` }, ...children);

/** @param {Tone} tone @param {Child} text */
export const badge = (tone, text) => h("span", { class: `badge ${tone}` }, text);

/** Text that a person wrote. It keeps its line breaks and its own direction. @param {string} text */
export const written = (text, style = "") => h("p", { class: `verbatim ${style}`, dir: "auto" }, text);

/** Announces an error when it appears. @param {string} id @param {string | null} text */
export const errorText = (id, text) => h("div", { id, role: "alert" }, text && notice("danger", paragraph(text)));

/**
 * Returns a function that lists items newest first, with a button that reveals older ones.
 * @template T @param {(item: T) => Element} render @param {() => void} refresh
 */
export function pagedList(render, refresh) {
  let limit = PAGE;
  const showOlder = () => {
    limit += PAGE;
    refresh();
  };
  return (/** @type {T[]} */ oldestFirst) => h("div", { class: "stack" },
    oldestFirst.length > 0 && h("ul", { class: "list stack" }, oldestFirst.slice(-limit).reverse().map(render)),
    oldestFirst.length > limit && button(t("older"), showOlder));
}
