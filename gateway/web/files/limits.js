// Forms for a patient's alarm limits (thresholds). The gateway decides which limits are risky.

import { ask } from "./api.js";
import { table } from "./chart.js";
import { request, show } from "./dialog.js";
import { h } from "./dom.js";
import * as live from "./live.js";
import { inWords } from "./monitoring.js";
import { duration, t } from "./words.js";

/** Alarm limits by vital sign. @typedef {import("./types.js").Schemas["LimitsView"]["limits"]} Rules */
/** @typedef {Record<string, string | null>} Changes ranges by sign; null restores the default */

/** @param {string} sign @param {string} value */
const field = (sign, value) => ({ name: sign, label: t(`limit.${sign}`), type: "limits", value });

/** The ranges that a form offers. Blood pressures are listed even while they have no limits. @param {Rules} rules @returns {Record<string, string | null>} */
const ranges = (rules) => ({ ...Object.fromEntries(Object.entries(rules).map(([sign, { range }]) => [sign, range])), ...Object.fromEntries(["systolic", "diastolic"].filter((sign) => !rules[sign]).map((sign) => [sign, null])) });

/** @param {Rules} rules */
const fields = (rules) => Object.entries(ranges(rules)).map(([sign, range]) => field(sign, range ?? ""));

/**
 * The alarm ranges entered in the form that differ from the current limits.
 * @param {Rules} rules
 * @param {Record<string, string>} values
 * @returns {Changes}
 */
function changes(rules, values) {
  return Object.fromEntries(Object.entries(ranges(rules)).flatMap(([sign, before]) => {
    const [low, high, off] = ["low", "high", "off"].map((part) => values[`${sign}.${part}`]);
    if (!off && low && high && Number(low) >= Number(high)) throw new Error(t("limits.wrong", { what: t(`limit.${sign}`) }));
    const range = off ? "off" : low || high ? `${low}..${high}` : null;
    return range === before ? [] : [[sign, range]];
  }));
}

/** Saves alarm limits, asking for confirmation first if any are risky. @param {string} patient @param {Changes} typed */
async function save(patient, typed) {
  /** @type {{limits: Rules}} */
  const { limits: defaults } = await ask("default_limits");
  // To the gateway, null means the built-in limits rather than the ward's.
  const own = Object.fromEntries(Object.entries(typed).map(([sign, range]) => [sign, range ?? (defaults[sign]?.own ? defaults[sign].range : null)]));
  /** @type {{limits: Rules}} */
  const { limits } = await ask("preview_limits", { patient, own });
  const risks = Object.entries(limits).filter(([sign, { risk }]) => risk && sign in own)
    .flatMap(([sign, { range, risk }]) => [h("strong", {}, `${t(`limit.${sign}`)}: ${inWords(range)}. `), t(`limits.risk.${risk}`), h("br")]);
  const send = () => ask("limits", { patient, own });
  if (risks.length === 0) await send();
  else if (!(await request(t("limits.confirm", { who: live.nameAndRoom(patient) }), [], t("limits.confirm.yes"), send, risks))) throw new Error(t("limits.kept"));
}

/** @param {string} patient @param {Rules} rules */
export const changeLimits = (patient, rules) =>
  request(`${t("limits.change")}: ${live.nameAndRoom(patient)}`, fields(rules), t("ok"), (values) => save(patient, changes(rules, values)), t("limits.hint"));

/** @param {Rules} rules */
export const changeDefaultLimits = (rules) =>
  request(t("defaults"), fields(rules), t("save"), (values) => ask("default_limits", { own: changes(rules, values) }), t("defaults.hint"));

/**
 * Offers to set SpO2 alarm limits that match NEWS2 scale 2, unless the patient already has custom SpO2 limits.
 * @param {string} patient
 */
export async function offerScale2Limits(patient) {
  const { limits: { sp_o2 } } = await ask("limits", { patient });
  if (sp_o2.own) return;
  await request(t("scale.limits", { who: live.nameAndRoom(patient) }), [field("sp_o2", "88..92")], t("limits.change"),
    (values) => save(patient, changes({ sp_o2 }, values)), t("scale.limits.hint"));
}

/** @param {string} patient @param {Rules} rules */
export const previewLimits = (patient, rules) => request(`${t("limits.rehearse")}: ${live.nameAndRoom(patient)}`, fields(rules), t("ok"), async (values) => {
  const [found] = await ask("rehearse", { patients: [patient], since_ms: Date.now() - 7 * 86_400_000, own: changes(rules, values) });
  await show(t("limits.rehearsed"), (close) => [
    h("p", {}, t("limits.measured", { time: duration(found.measured_ms) })),
    table([t("sign"), t("priority"), t("before"), t("after"), t("missed")], found.alarms.map((/** @type {any} */ row) =>
      [t(`limit.${row.sign}`), t(`priority.${row.priority}`), row.before, row.after, row.missed])),
    h("button", { class: "main", onclick: close }, t("ok"))]);
}, t("limits.hint"));
