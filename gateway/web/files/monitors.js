// Bedside monitors that send HL7: assigning one, and deciding whose values it has sent.

import { may } from "./alarms.js";
import { ask } from "./api.js";
import { request } from "./dialog.js";
import { h, refill } from "./dom.js";
import * as live from "./live.js";
import { moment, t } from "./words.js";

/** @typedef {import("./types.js").Schemas["Hl7MonitorView"]} Monitor */

/** @param {Monitor} monitor */
const describe = ({ name, patient_ids: [id], vitals, simulated }) => [name, id && t("hl7.id", { id }), vitals.slice(0, 2).join(", "), simulated && "SIMULATED"].filter(Boolean).join(" · ");

/** The field for choosing an unassigned monitor, if there is one. @returns {Promise<import("./dialog.js").Field[]>} */
export async function monitorField() {
  /** @type {Monitor[]} */
  const all = !live.status || live.status.hl7 ? await ask("hl7_monitors").catch(() => []) : [];
  /** @type {[string, string][]} */
  const options = all.filter(({ patient }) => !patient).map((monitor) => [monitor.name, describe(monitor)]);
  return options.length > 0 ? [{ name: "monitor", label: t("hl7.monitor"), type: "select", options: [["", t("hl7.none")], ...options], hint: t("hl7.hint") }] : [];
}

/** Asks whose the values are that a patient's monitor has sent with another id. @param {string} patient */
export function identityQuestions(patient) {
  const element = h("div");
  let loadedAt = -Infinity;
  /** @param {string} name @param {string} id @param {"same" | "different"} answer */
  const decide = (name, id, answer) => request(t(`hl7.${answer}`), [], t(`hl7.${answer}.yes`),
    () => ask("hl7_decide", { name, patient, id, same: answer === "same" }).then(load), t(`hl7.${answer}.hint`, { id, who: live.nameAndRoom(patient) }));
  async function load() {
    loadedAt = live.now();
    /** @type {Monitor[]} */
    const all = await ask("hl7_monitors");
    const open = all.filter((monitor) => monitor.patient === patient).flatMap(({ name, unconfirmed }) => unconfirmed.map(({ id, since }) => ({ name, id, time: moment(since) })));
    refill(element, open, () => open.map((one) => h("div", { class: "waiting" }, h("b", {}, t("hl7.unconfirmed", one)),
      may("observe") && h("span", { class: "buttons" }, /** @type {const} */ (["same", "different"]).map((answer) => h("button", { onclick: () => decide(one.name, one.id, answer) }, t(`hl7.${answer}`)))))));
  }
  const draw = () => {
    element.hidden = !live.patients.get(patient)?.needs.some(({ condition }) => condition === "identity_unconfirmed");
    if (!element.hidden && live.now() - loadedAt > 5_000) load().catch(() => undefined);
  };
  return { element, draw };
}
