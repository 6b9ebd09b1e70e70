// What a hospital's device adds to a bed: blood pressure, the anomaly score, and a patient who has no name yet.

import { may } from "./alarms.js";
import { current, isOfHospital } from "./bed.js";
import { h } from "./dom.js";
import { editPerson } from "./people.js";
import { t } from "./words.js";

/** @import { Patient } from "./types.js" */

const PRESSURES = ["systolic pressure", "diastolic pressure"];

/** @param {Patient} bed @param {string} name */
const quantity = (bed, name) => current(bed).find((reading) => reading.quantity.name === name)?.quantity;

/** `120/80`, `--` if it is old, nothing if none ever came or it is shown as a spot reading. @param {Patient | undefined} bed */
export function pressure(bed) {
  if (!bed?.readings.some((reading) => PRESSURES.includes(reading.quantity.name))) return "";
  if (bed.spot?.some(({ sign, by }) => sign === "systolic" && !by)) return "";
  return PRESSURES.map((name) => quantity(bed, name)?.value?.toFixed(0) ?? "--").join("/").replace("--/--", "--");
}

/** `Anomaly 0.42`, likewise. With its decimals it never looks like NEWS2. @param {Patient | undefined} bed */
export function anomaly(bed) {
  return bed && isOfHospital(bed) ? `${t("anomaly")} ${quantity(bed, "anomaly score")?.value?.toFixed(2) ?? "--"}` : "";
}

/** Other beds were entered by a person, who may go by ids on purpose. @param {Patient | undefined} bed */
export const wantsName = (bed) => bed !== undefined && !bed.name && isOfHospital(bed);

/** Says that a bed has no name, and takes one from whoever may give it. @param {string} id */
export const naming = (id) => (may("admit")
  ? h("button", { class: "nameless", type: "button", onclick: () => editPerson(id) }, t("nameless.give"))
  : h("span", { class: "nameless" }, t("nameless")));
