// A bed's rhythm and spot readings, and the ways in which its monitoring differs from the defaults.

import { findingName, number, perMinute, rhythmOf, SIGNS } from "./bed.js";
import { h, refill } from "./dom.js";
import { now } from "./live.js";
import { duration, moment, t } from "./words.js";

/** @import { Patient } from "./types.js" */
/** @typedef {{text: string, look: string}} Note */

const PRESSURES = new Map([["systolic", "SYS"], ["diastolic", "DIA"], ["mean_pressure", "MAP"]]);

/** @param {string} sign */
const label = (sign) => SIGNS.find(({ limit }) => limit === sign)?.label ?? PRESSURES.get(sign) ?? t(`limit.${sign}`);

/** Formats an alarm range: `50..120` becomes `below 50, above 120`. @param {string} range */
export function inWords(range) {
  if (range === "off") return t("no_alarm");
  const [low, high] = range.split("..");
  return [low && t("limits.below", { low }), high && t("limits.above", { high })].filter(Boolean).join(", ");
}

/** @param {Patient} bed @returns {Note[]} */
function marks({ own_limits = [], not_monitored = [], adult_limits, alarm_delay_ms, standby_until, without, needs }) {
  // Skip disabled alarms of the four main vital signs, which show "ALARM OFF" beside their value.
  const limits = own_limits.filter(({ sign, risk }) => risk !== "off" || !SIGNS.some(({ limit }) => limit === sign));
  return [
    ...(standby_until ? [{ text: t("without.standby", { time: moment(standby_until) }), look: "standby" }] : []),
    // An alarm takes the place in which a bed otherwise says that it has no device.
    ...(without === "no_wearable" && needs.length > 0 ? [{ text: t("without.no_wearable"), look: "reduced" }] : []),
    ...limits.map(({ sign, range, risk }) =>
      ({ text: t(risk === "off" ? "mark.off" : risk ? "mark.risky" : "mark.own", { sign: label(sign), range: inWords(range) }), look: risk ? "reduced" : "" })),
    ...not_monitored.map((sign) => ({ text: t("mark.unmonitored", { sign: label(sign) }), look: "reduced" })),
    ...(adult_limits ? [{ text: t("mark.adult"), look: "reduced" }] : []),
    ...(alarm_delay_ms ? [{ text: t("mark.delayed", { seconds: Math.round(alarm_delay_ms / 1000) }), look: "reduced" }] : []),
  ];
}

/**
 * Notes for a bed's spot readings, such as `BP 60/30! (5 min ago)`. Normal values of the same age share a note.
 * A normal value is omitted beside a live one of the same sign, which it could contradict.
 * @param {Patient} bed
 * @returns {Note[]}
 */
function spots(bed) {
  const isLive = (/** @type {string} */ sign) => SIGNS.filter(({ limit }) => limit === sign).map((one) => number(bed, one)).some(({ text, isSkin }) => text !== "--" && !isSkin);
  const spot = (bed.spot ?? []).filter(({ sign, beyond }) => beyond || !isLive(sign));
  const pressures = spot.some(({ sign }) => sign === "systolic") ? spot.filter(({ sign }) => PRESSURES.has(sign)) : [];
  const both = pressures.filter(({ sign }) => sign !== "mean_pressure").map(({ value }) => value.toFixed(0)).join("/");
  /** @param {string} text @param {boolean} isBeyond @param {{age_ms: number, origin?: string | null}} reading */
  const note = (text, isBeyond, { age_ms, origin }) => ({ text: text + (isBeyond ? "!" : ""), isBeyond, origin: origin ?? "", age: duration(age_ms + now() - bed.sentAt) });
  const all = spot.filter((one) => one.sign === "systolic" || !pressures.includes(one)).map((one) => (one.sign === "systolic"
    ? note(`${t("pressure.short")} ${both}`, pressures.some(({ beyond }) => beyond), one) : note(`${label(one.sign)} ${one.value}`, one.beyond, one)));
  if (bed.weight) all.push(note(`${bed.weight.kg} kg`, bed.weight.beyond, bed.weight));
  return all.flatMap((one) => {
    const group = one.isBeyond ? [one] : all.filter(({ isBeyond, age, origin }) => !isBeyond && age === one.age && origin === one.origin);
    const parts = { value: group.map(({ text }) => text).join(", "), age: one.age, origin: one.origin && t(`origin.${one.origin}`) };
    return group[0] === one ? { text: t(one.origin ? "spot.reported" : "spot", parts), look: one.isBeyond ? "beyond" : "" } : [];
  });
}

/**
 * The note on a bed's heart rhythm. Ward tiles omit it unless it needs attention.
 * @param {Patient} bed
 * @param {boolean} isTile
 * @returns {Note[]}
 */
function rhythm(bed, isTile) {
  const found = rhythmOf(bed);
  if (!found) return [];
  const { status, finding, rate } = found;
  const text = t(`rhythm.${status}`, { finding: findingName(finding ?? "") }) + perMinute(rate);
  if (finding === "no finding" || status === "settling" || status === "stale") return isTile ? [] : [{ text, look: "" }];
  return [{ text, look: finding ? "beyond" : "reduced" }];
}

/** Renders a bed's rhythm, spot readings and monitoring notes. @param {HTMLElement} element @param {Patient | undefined} bed */
export function showMonitoring(element, bed, isTile = false) {
  const notes = bed ? [...rhythm(bed, isTile), ...spots(bed), ...marks(bed)] : [];
  refill(element, notes, () => notes.map(({ text, look }) => h("span", { class: look }, text)));
}
