// Bed details for MQTT monitors: blood pressure, the anomaly score and unnamed patients.

import { editPerson } from "./admission.js";
import { may } from "./alarms.js";
import { alarmOf, current, hasMqttMonitor } from "./bed.js";
import { h } from "./dom.js";
import { t } from "./words.js";

/** @import { Patient } from "./types.js" */

const PRESSURES = ["systolic pressure", "diastolic pressure"];

/** @param {Patient} bed @param {string} name */
const quantity = (bed, name) => current(bed).find((reading) => reading.quantity.name === name)?.quantity;

/** @param {Patient["readings"]} readings */
const hasLine = (readings) => readings.some((reading) => reading.quantity.method === "arterial line");

/**
 * A bed's blood pressure: `120/80`, `--` if stale, or empty if never received or shown as a spot reading.
 * @param {Patient | undefined} bed
 */
export function pressure(bed) {
  if (!bed?.readings.some((reading) => PRESSURES.includes(reading.quantity.name))) return "";
  if (!hasLine(current(bed)) && bed.spot?.some(({ sign, by }) => sign === "systolic" && !by)) return "";
  return PRESSURES.map((name) => quantity(bed, name)?.value?.toFixed(0) ?? "--").join("/").replace("--/--", "--");
}

/** The label for a bed's live pressure, `ART` for an arterial line. @param {Patient | undefined} bed */
export const pressureLabel = (bed) => (bed && hasLine(bed.readings) ? "ART" : t("pressure.short"));

/**
 * The most urgent alarm state of a bed's live pressure. A normal arterial line is not marked for a cuff's alarm.
 * @param {Patient | undefined} bed
 */
export function pressureAlarm(bed) {
  const signs = /** @type {const} */ (["systolic", "diastolic", "mean_pressure"]);
  const isCuffAbnormal = bed?.spot?.some(({ sign, by, beyond }) => beyond && !by && signs.some((one) => one === sign));
  const states = signs.filter((sign) => !isCuffAbnormal || bed?.beyond?.includes(sign)).map((limit) => alarmOf(bed, { limit }));
  return ["high", "medium", "beyond"].find((state) => states.some((one) => one === state)) ?? "";
}

/** A bed's anomaly score, such as `Anomaly 0.42`. The decimals distinguish it from NEWS2. @param {Patient | undefined} bed */
export function anomaly(bed) {
  return bed && hasMqttMonitor(bed) ? `${t("anomaly")} ${quantity(bed, "anomaly score")?.value?.toFixed(2) ?? "--"}` : "";
}

/**
 * Whether to prompt for a patient name. Only MQTT beds qualify, since staff may leave other beds unnamed on purpose.
 * @param {Patient | undefined} bed
 */
export const wantsName = (bed) => bed !== undefined && !bed.name && hasMqttMonitor(bed);

/** The "no name" label, which opens the edit form for users who have permission. @param {string} id */
export const naming = (id) => (may("admit")
  ? h("button", { class: "nameless", type: "button", onclick: () => editPerson(id) }, t("nameless.give"))
  : h("span", { class: "nameless" }, t("nameless")));
