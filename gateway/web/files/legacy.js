// Old devices: those that wait for a patient, those that were refused, and the pulse signal of one that is worn.

import { may } from "./alarms.js";
import { ask } from "./api.js";
import { table } from "./chart.js";
import { notice, request } from "./dialog.js";
import { h, refill } from "./dom.js";
import * as live from "./live.js";
import { sweep } from "./waves.js";
import { moment, t } from "./words.js";

/** Says which devices send and are nobody's. @param {HTMLElement} place */
export function showWaiting(place) {
  /** @type {string[]} */
  const names = live.status?.legacy?.waiting ?? [];
  const canGive = may("pair") && live.patients.size > 0;
  place.hidden = names.length === 0;
  refill(place, [names, canGive], () => [
    h("span", { role: "status" }, t(names.length === 1 ? "old.waiting.one" : "old.waiting", { name: names[0] ?? "", count: names.length })),
    canGive && h("button", { type: "button", onclick: () => give(names) }, t("old.give"))]);
}

/**
 * A choice with nothing chosen: one tap too many must not put a stranger's fever on a bed.
 * @param {string} name @param {string} label @param {string[]} keys @param {(key: string) => string} said
 * @returns {import("./dialog.js").Field}
 */
const choice = (name, label, keys, said) =>
  ({ name, label, type: "select", required: true, options: ["", ...keys].map((key) => [key, key && said(key)]) });

/** @param {string[]} names */
function give(names) {
  const device = { ...choice("name", t("old.device"), names, String), value: names.length === 1 ? names.join() : "" };
  return request(t("old.give"), [device, choice("patient", t("old.who"), [...live.patients.keys()], live.whoIs)], t("ok"), async ({ name = "", patient = "" }) => {
    await ask("legacy_assign", { name, patient });
    notice(t("old.given", { name, who: live.whoIs(patient) }));
  }, t("old.hint"));
}

/** Says who was refused lately, and what to do. @param {HTMLElement} place */
export function showRefused(place) {
  /** @type {{time: string, source: string, reason: string}[]} */
  const refused = live.status?.legacy?.refused ?? [];
  refill(place, refused, () => (refused.length === 0 ? [] : [h("h2", {}, t("old.refused")),
    table([t("since"), t("from"), t("what")], refused.map(({ time, source, reason }) => [moment(time), source, reason]))]));
}

/** Gives what shows the pulse signal of a bed's old device on a canvas, or of none; it says whether there is one. @param {HTMLCanvasElement} canvas */
export function pulseSignal(canvas) {
  /** @type {{key: string, end: () => void} | undefined} */
  let shown;
  return (/** @type {import("./types.js").Patient | undefined} */ bed) => {
    const id = bed?.readings.find(({ origin, device }) => origin && live.wearables.some((worn) => worn.origin && worn.id === device))?.device;
    const device = bed && live.wearables.find((worn) => (id ? worn.id === id : worn.origin && worn.patient === bed.id));
    // One that has connected anew is asked anew.
    const key = device && `${device.id} ${device.since}`;
    if (key !== shown?.key) {
      shown?.end();
      shown = device && key ? { key, end: sweep(device.id, canvas, true) } : undefined;
    }
    return shown !== undefined;
  };
}
