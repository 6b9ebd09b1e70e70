// Legacy devices: assignment, refused connections and the pulse waveform.

import { may } from "./alarms.js";
import { ask } from "./api.js";
import { table } from "./chart.js";
import { notice, request } from "./dialog.js";
import { h, refill } from "./dom.js";
import * as live from "./live.js";
import { sweep } from "./waves.js";
import { moment, t } from "./words.js";

/** Shows the legacy devices that are sending but unassigned. @param {HTMLElement} place */
export function showWaiting(place) {
  /** @type {string[]} */
  const names = live.status?.legacy?.waiting ?? [];
  const canGive = may("pair") && live.patients.size > 0;
  place.hidden = names.length === 0;
  refill(place, [names, canGive], () => [
    h("span", { role: "status" }, t(names.length === 1 ? "old.waiting.one" : "old.waiting", { name: names[0] ?? "", count: names.length })),
    canGive && h("button", { type: "button", onclick: () => assignDevice(names) }, t("old.give"))]);
}

/**
 * A select field with no default, so that a stray tap cannot assign a device to the wrong patient.
 * @param {string} name
 * @param {string} label
 * @param {string[]} keys
 * @param {(key: string) => string} said
 * @returns {import("./dialog.js").Field}
 */
const choice = (name, label, keys, said) =>
  ({ name, label, type: "select", required: true, options: ["", ...keys].map((key) => [key, key && said(key)]) });

/** @param {string[]} names */
function assignDevice(names) {
  const device = { ...choice("name", t("old.device"), names, String), value: names.length === 1 ? names.join() : "" };
  return request(t("old.give"), [device, choice("patient", t("old.who"), [...live.patients.keys()], live.nameAndRoom)], t("ok"), async ({ name = "", patient = "" }) => {
    await ask("legacy_assign", { name, patient });
    notice(t("old.given", { name, who: live.nameAndRoom(patient) }));
  }, t("old.hint"));
}

/** Lists recently refused legacy devices, with the reasons. @param {HTMLElement} place */
export function showRefused(place) {
  /** @type {{time: string, source: string, reason: string}[]} */
  const refused = live.status?.legacy?.refused ?? [];
  refill(place, refused, () => (refused.length === 0 ? [] : [h("h2", {}, t("old.refused")),
    table([t("since"), t("from"), t("what")], refused.map(({ time, source, reason }) => [moment(time), source, reason]))]));
}

/**
 * Returns a function that streams a bed's legacy pulse waveform to the canvas, and reports whether the bed has one.
 * @param {HTMLCanvasElement} canvas
 */
export function pulseSignal(canvas) {
  /** @type {{key: string, end: () => void} | undefined} */
  let shown;
  return (/** @type {import("./types.js").Patient | undefined} */ bed) => {
    const id = bed?.readings.find(({ origin, device }) => origin && live.wearables.some((worn) => worn.origin && worn.id === device))?.device;
    const device = bed && live.wearables.find((worn) => (id ? worn.id === id : worn.origin && worn.patient === bed.id));
    // The key includes the connection time, so that the waveform is requested again after a reconnect.
    const key = device && `${device.id} ${device.since}`;
    if (key !== shown?.key) {
      shown?.end();
      shown = device && key ? { key, end: sweep(device.id, canvas, true) } : undefined;
    }
    return shown !== undefined;
  };
}
