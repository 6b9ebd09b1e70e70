// What a bed's numbers are now, for whoever draws them.

import { now, wearables } from "./live.js";
import { duration, isKnown, moment, t } from "./words.js";

/** @import { Alarm, Patient, Priority, Reading, Schemas } from "./types.js" */

/**
 * The vital signs in the order of the screens.
 * @type {{sign: string, limit: Schemas["Sign"], label: string, unit: string}[]}
 */
export const SIGNS = [
  { sign: "hr", limit: "heart_rate", label: "HR", unit: "/min" },
  { sign: "spo2", limit: "sp_o2", label: "SpO₂", unit: "%" },
  { sign: "resp", limit: "respiration", label: "RESP", unit: "/min" },
  { sign: "temp", limit: "temperature", label: "TEMP", unit: "°C" },
];

/** @param {Patient} bed @param {Reading} reading */
function age(bed, reading) {
  return reading.age_ms + now() - bed.told;
}

/** Readings that may be shown as what is so now. @param {Patient} bed */
export function current(bed) {
  return bed.readings.filter((reading) =>
    reading.current && reading.limit_ms !== null && age(bed, reading) <= reading.limit_ms);
}

/** The conditions that rhythm analysis raises, apart from asystole. */
const ARRHYTHMIAS = ["ventricular_fibrillation", "ventricular_tachycardia", "extreme_bradycardia", "extreme_tachycardia", "pause", "pulse_lost", "atrial_fibrillation"];

/** ` 180 /min`, or nothing. @param {number | null | undefined} rate */
export const perMinute = (rate) => (typeof rate === "number" ? ` ${rate.toFixed(0)} /min` : "");

/** The translated name of a rhythm. @param {string} name */
export const findingName = (name) => word(`finding.${name}`, name);

/** A bed's rhythm. It becomes stale with its reading, also while the gateway is silent. @param {Patient} bed */
export function rhythmOf(bed) {
  const holds = !bed.rhythm || bed.rhythm.status === "no_analysis" || current(bed).some(({ quantity }) => quantity.name === "rhythm");
  return holds ? bed.rhythm : { status: "stale", finding: null, rate: null };
}

/**
 * A vital sign: its value and over which insecure link it came, or why there is none. The gateway chooses the reading.
 * @param {Patient} bed
 * @param {(typeof SIGNS)[number]} sign
 */
export function number(bed, { limit }) {
  const found = current(bed);
  const { tile, quantity, origin } = found.find((reading) => reading.tile?.sign === limit) ?? {};
  const missing = hasOnlyTemperature(bed) && found.length > 0 ? t("not_measured") : reason(quantity?.reason);
  const why = quantity?.label ? findingName(quantity.label) : quantity?.value === undefined ? missing : link(origin);
  return { text: tile?.text ?? "--", mark: tile?.mark ?? "", why, isSkin: quantity?.name === "skin temperature" && quantity.value !== undefined };
}

/** Whether an alarm's condition is present now. @param {Alarm} alarm */
export const isOngoing = ({ state, settling }) => state !== "latched" && !settling;

/** How urgent the alarm is that a vital sign is in now, taken or not; `beyond` while it is none yet. @param {Patient | undefined} bed @param {(typeof SIGNS)[number]} sign */
export function alarmOf(bed, { limit }) {
  const name = limit === "sp_o2" ? "spo2" : limit;
  const arrests = limit === "heart_rate" ? ["no_heartbeat", "ventricular_fibrillation"] : [];
  return bed?.needs.find((alarm) => isOngoing(alarm) && [`${name}_low`, `${name}_high`, ...arrests].includes(alarm.condition))?.priority
    ?? (bed?.beyond?.includes(limit) ? "beyond" : "");
}

/** An origin in words. @param {string | null | undefined} origin */
const link = (origin) => (origin ? word(`origin.${origin}`, origin) : "");

/** ` (insecure link)`, or nothing. @param {string | null | undefined} origin */
export const whence = (origin) => (origin ? ` (${link(origin)})` : "");

/** The insecure link over which some of a bed's values came; "replayed" goes first. @param {Patient} bed */
export const originOf = (bed) => link(current(bed).flatMap(({ origin }) => origin ?? []).sort().at(-1));

/** Whether a hospital's device sends for it: each of its samples has a score, or says that it has none. @param {Patient} bed */
export const isOfHospital = ({ readings }) => readings.some(({ quantity }) => quantity.name === "anomaly score");

/** Whether all that came is of old devices, which measure no other vital sign. @param {Patient} bed */
export const hasOnlyTemperature = (bed) => bed.readings.length > 0 && bed.readings.every(({ origin }) => origin) && !isOfHospital(bed);

/** The wearable that has a bed's ECG and pulse. @param {Patient | undefined} bed */
export const heartDevice = (bed) => bed?.readings.find(({ quantity, origin, device }) =>
  !origin && ["heart rate", "pulse rate"].includes(quantity.name) && !wearables.some(({ id, brokered }) => brokered && id === device))?.device;

/** Whether a patient has only a hospital's devices, which send no signals. @param {string} id */
export function hasNoSignals(id) {
  const worn = wearables.filter(({ patient }) => patient === id);
  return worn.length > 0 && worn.every(({ brokered }) => brokered);
}

/** How old the oldest number is that is shown, or the last that there was. @param {Patient} bed @returns {number | null} */
export function oldest(bed) {
  const ages = current(bed).map((reading) => age(bed, reading));
  if (ages.length > 0) return Math.max(...ages);
  return bed.vitals_age_ms === null ? null : bed.vitals_age_ms + now() - bed.told;
}

/** @param {string} key @param {string} otherwise */
function word(key, otherwise) {
  return isKnown(key) ? t(key) : otherwise;
}

/** Why there is no value. @param {string | null | undefined} given */
export function reason(given) {
  return given ? word(`reason.${given}`, given) : "";
}

/** UCUM units as people write them. */
const UNITS = new Map([["Cel", "°C"], ["[g]", "g"], ["mm[Hg]", "mmHg"], ["10*3/uL", "× 10⁹/L"]]);

/** A value as people read it. @param {Reading} reading */
export function worth({ quantity: { text, label, unit, reason: why }, origin }) {
  if (!text) return reason(why);
  if (label) return findingName(label);
  // Old devices send thousandths of a degree, which no thermometer of theirs knows.
  if (origin && unit === "Cel") return `${Number(text).toFixed(1)} °C`;
  // Such as {0:still,1:moving}.
  const named = unit.match(/^\{(.+:.+)\}$/)?.[1]?.split(",").find((one) => one.startsWith(`${text}:`));
  if (named) return word(`quantity.${named.split(":")[1]}`, named.split(":")[1] ?? text);
  return `${text} ${/^(1|\{.*\})$/.test(unit) ? "" : UNITS.get(unit) ?? unit}`.trim();
}

/** What is measured. @param {string} name */
export const sign = (name) => word(`quantity.${name}`, name);

/** What a score calls for, by the priority of its alarm. */
const RISKS = ["low_medium", "medium", "high"];

/** What a score calls for changes at once, its alarm's colour only when that lasts: the words say why the two differ. @param {Omit<Alarm, "risk"> & {risk?: Alarm["risk"] | ""}} alarm */
function scored({ value: points = 0, risk = "", priority, worst = 0, better }) {
  if (better) return t("score.was", { points, worst, advice: t("score.better") });
  const above = RISKS.indexOf(risk) - ["low", "medium", "high"].indexOf(priority);
  return t(above > 0 ? "score.rising" : above < 0 ? "score.was" : "score.is", { points, worst, advice: t(`risk.${risk}`) });
}

/** What an alarm tells of, with its values. Numbers and limits are the same in all languages. @param {Alarm} alarm */
function plainly({ condition, text, what = text, sign: label = "", value, worst, count, figures }) {
  if (condition === "news2") return `NEWS2 ${worst ?? value}`;
  if (condition === "no_data" && count) return t("alarm.unstable");
  const key = `alarm.${label ? condition.split("_").at(-1) : condition}`;
  return isKnown(key) ? t(key, { sign: label, number: value ?? "", rate: perMinute(value) }) : figures ?? what;
}

/** ` at 14:03 for 25 s, reported late`, ` (3 times)`, or nothing. @param {Alarm} alarm */
function course({ since, lasted_ms, count, latch, latched_by }) {
  return [latch && latch !== "undated" && ` ${t("course.at", { time: moment(since) })}`, lasted_ms && ` ${t("course.lasted", { time: duration(lasted_ms) })}`,
    count && ` (${t("course.count", { count })})`, latch && `, ${word(`latch.${latch}`, latch)}`, latched_by && ` ${t("course.by", { name: latched_by })}`].filter(Boolean).join("");
}

/** @param {Alarm} alarm */
const hasWorst = ({ condition }) => /_(low|high)$/.test(condition) || ARRHYTHMIAS.includes(condition);

/** The same with what is to be done, or how sure it is. @param {Alarm} alarm */
export function said(alarm) {
  const text = (alarm.condition === "news2" && alarm.state !== "latched" ? scored(alarm) : plainly(alarm)) + course(alarm);
  const key = alarm.advice && `alarm.${alarm.advice}`;
  return (alarm.reminder ? `${t("alarm.reminder")}: ` : "") + (key ? t(key, { text }) : text) + whence(alarm.origin);
}

/** One that is past, with the worst that it was. @param {Alarm} alarm */
export function toldOf(alarm) {
  const worst = hasWorst(alarm) && typeof alarm.worst === "number" ? `, ${t("worst", { value: alarm.worst })}` : "";
  return plainly(alarm) + course(alarm) + whence(alarm.origin) + worst;
}

/** Who has an alarm, or is asked. @param {Alarm} alarm */
export function withWhom({ call }) {
  return call ? t(`call.${call.with}`, { name: call.by ?? call.who ?? "" }) : "";
}

/** What is to be read of a bed, the most urgent first. @param {Patient} bed @returns {{text: string, priority: Priority | null, isTaken: boolean, alarm?: Alarm}[]} */
export function needs(bed) {
  const found = bed.needs.map((alarm) => ({
    text: said(alarm) + (alarm.owner ? ` (${withWhom(alarm)})` : ""),
    priority: /** @type {Priority | null} */ (alarm.priority),
    isTaken: alarm.owner !== null,
    alarm,
  }));
  if (bed.standby_until) return [...found, { text: t("without.standby", { time: moment(bed.standby_until) }), priority: null, isTaken: false }];
  if (found.length > 0) return found;
  const age = oldest(bed);
  if (bed.without) {
    const text = t(`without.${bed.without}`, { age: age === null ? "" : duration(age) });
    return [{ text, priority: bed.without === "lost" ? "low" : null, isTaken: false }];
  }
  if (current(bed).length === 0) return [{ text: t("without.lost", { age: duration(age ?? 0) }), priority: "low", isTaken: false }];
  return [];
}

/** The worst that nobody has taken, else `taken` if somebody has something. @param {Patient} bed @returns {Priority | "taken" | null} */
export function rank(bed) {
  const all = needs(bed);
  const open = /** @type {Priority[]} */ (["high", "medium", "low"]).find((priority) =>
    all.some((need) => need.priority === priority && !need.isTaken));
  return open && open !== "low" ? open : all.some((need) => need.isTaken) ? "taken" : open ?? null;
}

/** `7↑`, or `7?` as long as something is missing. @param {Patient} bed */
export function score({ news2 }) {
  if (!news2) return "";
  const mark = news2.total === null ? "?" : { rising: "↑", same: "→", falling: "↓" }[news2.trend ?? "same"] ?? "";
  return `${news2.shown}${news2.trend || news2.total === null ? mark : ""}`;
}

/** The same where there is room to say what `?` means. @param {import("./types.js").News2} news2 */
export const scoreInWords = ({ total, shown }) => (total === null && shown === 0 ? `NEWS2: ${t("risk.incomplete")}` : total === null ? t("score.partial", { points: shown }) : `NEWS2: ${total}`);
