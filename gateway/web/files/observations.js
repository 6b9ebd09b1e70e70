// The observations form, and the list of past observations.

import { may } from "./alarms.js";
import { ask } from "./api.js";
import { request } from "./dialog.js";
import { h } from "./dom.js";
import { moment, t } from "./words.js";

/** @import { Field } from "./dialog.js" */
/** @import { Observed } from "./types.js" */

/** The form's fields, with catalogue keys as texts. */
const FIELDS = /** @type {Field[]} */ ([
  { name: "pressure", label: "observe.pressure", hint: "observe.pressure.hint" },
  { name: "consciousness", label: "observe.awake", type: "select", options: ["", "A", "C", "V", "P", "U"].map((key) => [key, key && `awake.${key}`]) },
  { name: "oxygen", label: "observe.oxygen", type: "select", options: [["", ""], ["no", "no"], ["yes", "yes"]] },
  ...["flow", "temperature", "respiration", "spo2", "pulse"].map((name) => ({ name, label: `observe.${name}` })),
  { name: "at", label: "observe.at", hint: "observe.at.hint", type: "datetime-local" },
]);

/** Parses a number with a decimal point or comma. @param {string | undefined} text @param {string} what */
export function parseNumber(text, what) {
  if (!text?.trim()) return undefined;
  if (!/^-?\d+([.,]\d+)?$/.test(text.trim())) throw new Error(t("no_number", { text: text.slice(0, 20), what }));
  return Number(text.trim().replace(",", "."));
}

/** Asks for a set of observations and records it. @param {string} patient @param {string} who */
export const observe = (patient, who) => request(`${t("observe")}: ${who}`, FIELDS.map((field) => ({
  ...field, label: t(field.label), ...(field.hint ? { hint: t(field.hint) } : {}),
  ...(field.options ? { options: field.options.map(([key, said]) => /** @type {[string, string]} */ ([key, said && t(said)])) } : {}),
})), t("ok"), async (values) => {
  const [systolic, diastolic] = (values["pressure"] ?? "").split("/");
  const flow = parseNumber(values["flow"], t("observe.flow"));
  const observation = {
    systolic: parseNumber(systolic, t("observe.pressure")), diastolic: parseNumber(diastolic, t("observe.pressure")),
    consciousness: values["consciousness"] || undefined, oxygen: values["oxygen"] ? values["oxygen"] === "yes" : flow === 0 ? false : undefined,
    ...Object.fromEntries(["temperature", "respiration", "spo2", "pulse"].map((sign) => [sign, parseNumber(values[sign], t(`observe.${sign}`))])),
  };
  await ask("record_observation", { patient, observation, oxygen_flow: flow || null, at_ms: values["at"] ? Date.parse(values["at"]) : null });
}, t("observe.hint"));

/** Formats a set of observations in one line. @param {Observed} past */
function describe({ observation, oxygen_flow: flow }) {
  const { systolic, diastolic, consciousness, oxygen, ...numbers } = observation;
  return [systolic && t("observed.pressure", { value: `${systolic}${diastolic ? `/${diastolic}` : ""}` }), consciousness && t(`awake.${consciousness}`),
    oxygen !== undefined && t(oxygen ? "given.oxygen" : "given.air") + (flow ? ` ${flow} L/min` : ""),
    ...Object.entries(numbers).map(([sign, value]) => t(`observed.${sign}`, { value: String(value) }))].filter(Boolean).join(", ");
}

/**
 * The cells of one past observation: time, NEWS2 and values.
 * @param {string} patient
 * @param {string} who
 * @param {Observed} past
 * @param {() => Promise<void>} reload called after a withdrawal
 */
export function pastRow(patient, who, past, reload) {
  const { number, time, entered, risk, total, by, withdrawn_by: name } = past;
  const [when, what] = [past.earlier_stay ? `${t("entry.earlier")}: ${moment(time)}` : moment(time), describe(past)];
  const author = entered ? `${by}, ${t("observed.entered", { time: moment(entered) })}` : by;
  if (name) return [when, "--", [h("s", {}, what), ` · ${author} `, h("strong", {}, t("observed.withdrawn", { name }))]];
  const withdraw = () => request(t("observed.withdraw.sure", { who }), [], t("observed.withdraw"), async () => {
    await ask("withdraw_observation", { patient, number });
    await reload();
  }, [h("b", {}, `${when}: ${what}.`), " ", t("observed.withdraw.hint")]);
  return [when, h("span", { class: "score", "data-risk": risk }, total ?? "?"),
    [`${what} · ${author}`, may("observe") && h("div", { class: "buttons" }, h("button", { "aria-label": `${t("observed.withdraw")}: ${when}`, onclick: withdraw }, t("observed.withdraw")))]];
}
