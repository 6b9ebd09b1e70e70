// Formats a bed's current readings, alarms and score for display.

import { now, wearables } from "./live.js";
import { duration, isKnown, moment, t } from "./words.js";

/** @import { Alarm, Patient, Priority, Reading, Schemas } from "./types.js" */

/**
 * The vital signs in display order.
 * @type {{sign: string, limit: Schemas["Sign"], label: string, unit: string}[]}
 */
export const SIGNS = [
  { sign: "hr", limit: "heart_rate", label: "HR", unit: "/min" },
  { sign: "spo2", limit: "sp_o2", label: "SpO₂", unit: "%" },
  { sign: "resp", limit: "respiration", label: "RESP", unit: "/min" },
  { sign: "temp", limit: "temperature", label: "TEMP", unit: "°C" },
];

/** The current age of a live or spot reading, in milliseconds. @param {Patient} bed @param {{age_ms: number}} reading */
export function age(bed, reading) {
  return reading.age_ms + now() - bed.sentAt;
}

/** The readings that are recent enough to display as current. @param {Patient} bed */
export function current(bed) {
  return bed.readings.filter((reading) =>
    reading.current && reading.limit_ms !== null && age(bed, reading) <= reading.limit_ms);
}

/** The conditions that rhythm analysis raises, apart from asystole. */
const ARRHYTHMIAS = ["ventricular_fibrillation", "ventricular_tachycardia", "extreme_bradycardia", "extreme_tachycardia", "pause", "pulse_lost", "atrial_fibrillation"];

/** Formats a rate as ` 180 /min`; empty if there is none. @param {number | null | undefined} rate */
export const perMinute = (rate) => (typeof rate === "number" ? ` ${rate.toFixed(0)} /min` : "");

/** The translated name of a rhythm. @param {string} name */
export const findingName = (name) => word(`finding.${name}`, name);

/** A bed's heart rhythm. It becomes stale with its reading, even while the gateway is unreachable. @param {Patient} bed */
export function rhythmOf(bed) {
  const holds = !bed.rhythm || bed.rhythm.status === "no_analysis" || current(bed).some(({ quantity }) => quantity.name === "rhythm");
  return holds ? bed.rhythm : { status: "stale", finding: null, rate: null };
}

/**
 * A vital sign's display value, with a note on an insecure link or on why it is missing. The gateway chooses the
 * reading.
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

/**
 * A sign's alarm limits as the range that raises no alarm, such as `50–120` or `≥90`. `*` marks the patient's own limits.
 * @param {Patient | undefined} bed
 * @param {{limit: Schemas["Sign"]}} sign
 */
export function limitsOf(bed, { limit }) {
  const [low, high] = bed?.limits?.[limit]?.split("..") ?? [];
  if (high === undefined) return "";
  return (low && high ? `${low}–${high}` : low ? `≥${low}` : `≤${high}`) + (bed?.own_limits?.some((own) => own.sign === limit) ? "*" : "");
}

/** A sign's name in alarm conditions. @param {Schemas["Sign"]} sign */
const conditionName = (sign) => (sign === "sp_o2" ? "spo2" : sign);

/** The highlight of an abnormal spot reading: its own priority while its sign has an open alarm. @param {Patient} bed @param {Schemas["SpotView"]} spot */
export const spotAlarm = (bed, { sign, priority }) =>
  (priority && bed.needs.some(({ condition }) => ["low", "high", "observed"].some((kind) => condition === `${conditionName(sign)}_${kind}`)) ? priority : "beyond");

/** Whether an alarm's condition is present now. @param {Alarm} alarm */
export const isOngoing = ({ state, settling }) => state !== "latched" && !settling;

/**
 * The priority of a vital sign's ongoing alarm, or `beyond` if the sign is outside its limits without an alarm yet.
 * @param {Patient | undefined} bed
 * @param {{limit: Schemas["Sign"]}} sign
 */
export function alarmOf(bed, { limit }) {
  // A cardiac arrest must not look normal while standby suspends its alarm.
  if (bed && limit === "heart_rate" && ["ventricular fibrillation", "asystole"].includes(rhythmOf(bed)?.finding ?? "")) return "high";
  const name = conditionName(limit);
  const arrests = limit === "heart_rate" ? ["no_heartbeat", "ventricular_fibrillation"] : [];
  return bed?.needs.find((alarm) => isOngoing(alarm) && !alarm.latch && [`${name}_low`, `${name}_high`, ...arrests].includes(alarm.condition))?.priority
    ?? (bed?.beyond?.includes(limit) ? "beyond" : "");
}

/** Translates a reading's origin, such as "insecure link". @param {string | null | undefined} origin */
const link = (origin) => (origin ? word(`origin.${origin}`, origin).replace("identity unconfirmed, monitor", t("origin.unconfirmed")) : "");

/** Formats an origin as a suffix, such as ` (insecure link)`; empty if there is none. @param {string | null | undefined} origin */
export const originSuffix = (origin) => (origin ? ` (${link(origin)})` : "");

/** The insecure link label for a bed's readings, if any; "replayed" takes precedence. @param {Patient} bed */
export const originOf = (bed) => link(current(bed).flatMap(({ origin }) => origin ?? []).sort().at(-1));

/** Whether the bed has an MQTT monitor, whose samples always include an anomaly score field. @param {Patient} bed */
export const hasMqttMonitor = ({ readings }) => readings.some(({ quantity }) => quantity.name === "anomaly score");

/** Whether all of a bed's readings come from legacy devices, whose only vital sign is temperature. @param {Patient} bed */
export const hasOnlyTemperature = (bed) => bed.readings.length > 0 && bed.readings.every(({ origin }) => origin) && !hasMqttMonitor(bed);

/** The id of the wearable that provides a bed's ECG and pulse waveforms. @param {Patient | undefined} bed */
export const heartDevice = (bed) => bed?.readings.find(({ quantity, origin, device }) =>
  !origin && ["heart rate", "pulse rate"].includes(quantity.name) && !wearables.some(({ id, brokered, hl7 }) => (brokered || hl7) && id === device))?.device;

/** Whether a patient has only MQTT monitors, which send no waveforms. @param {string} id */
export function hasNoSignals(id) {
  const worn = wearables.filter(({ patient }) => patient === id);
  return worn.length > 0 && worn.every(({ brokered, hl7 }) => brokered || hl7);
}

/**
 * The age in milliseconds of the oldest displayed reading or, if none is current, of the last one received.
 * @param {Patient} bed
 * @returns {number | null}
 */
export function oldest(bed) {
  const ages = current(bed).map((reading) => age(bed, reading));
  if (ages.length > 0) return Math.max(...ages);
  return bed.vitals_age_ms === null ? null : bed.vitals_age_ms + now() - bed.sentAt;
}

/** @param {string} key @param {string} otherwise */
function word(key, otherwise) {
  return isKnown(key) ? t(key) : otherwise;
}

/** Translates the reason why a reading has no value. @param {string | null | undefined} given */
export function reason(given) {
  return given ? word(`reason.${given}`, given) : "";
}

/** Display forms of UCUM units. */
const UNITS = new Map([["Cel", "°C"], ["[g]", "g"], ["mm[Hg]", "mmHg"], ["10*3/uL", "× 10⁹/L"]]);

/** Formats a reading's value and unit. @param {Pick<Reading, "quantity" | "origin">} reading */
export function formatReading({ quantity: { text, label, unit, reason: why }, origin }) {
  if (!text) return reason(why);
  if (label) return findingName(label);
  // Round to a tenth: legacy devices send thousandths of a degree, far beyond their accuracy.
  if (origin && unit === "Cel") return `${Number(text).toFixed(1)} °C`;
  // An enumerated unit names its values, as in {0:still,1:moving}.
  const named = unit.match(/^\{(.+:.+)\}$/)?.[1]?.split(",").find((one) => one.startsWith(`${text}:`));
  if (named) return word(`quantity.${named.split(":")[1]}`, named.split(":")[1] ?? text);
  return `${text} ${/^(1|\{.*\})$/.test(unit) ? "" : UNITS.get(unit) ?? unit}`.trim();
}

/** Translates the name of a measured quantity. @param {string} name */
export const sign = (name) => word(`quantity.${name}`, name);

/** The NEWS2 risk levels that correspond to low, medium and high alarm priority. */
const RISKS = ["low_medium", "medium", "high"];

/**
 * The text of a NEWS2 alarm. The advice changes at once but the priority only after a delay, so "rising" or "was"
 * explains a mismatch.
 * @param {Omit<Alarm, "risk"> & {risk?: Alarm["risk"] | ""}} alarm
 */
function scored({ value: points = 0, risk = "", priority, worst = 0, better }) {
  if (better) return t("score.was", { points, worst, advice: t("score.better") });
  const above = RISKS.indexOf(risk) - ["low", "medium", "high"].indexOf(priority);
  return t(above > 0 ? "score.rising" : above < 0 && Number(worst) > Number(points) ? "score.was" : "score.is", { points, worst, advice: t(`risk.${risk}`) });
}

/** An alarm's translated condition and values. Numbers and limits are the same in all languages. @param {Alarm} alarm */
function conditionText({ condition, text, what = text, sign: label = "", value, worst, count, figures }) {
  if (condition === "news2") return `NEWS2 ${worst ?? value}`;
  if (condition === "no_data" && count) return t("alarm.unstable");
  const key = `alarm.${label ? condition.split("_").at(-1) : condition}`;
  const earlier = condition.endsWith("_observed") && typeof worst === "number" && worst !== value ? `, ${t("worst", { value: worst })}` : "";
  return isKnown(key) ? t(key, { sign: label, names: figures ?? "", number: value ?? "", rate: perMinute(value) }) + earlier : figures ?? what;
}

/** A suffix with an alarm's history, such as ` at 14:03 for 25 s, reported late` or ` (3 times)`. @param {Alarm} alarm */
function course({ since, lasted_ms, count, latch, latched_by }) {
  return [latch && latch !== "undated" && ` ${t("course.at", { time: moment(since) })}`, lasted_ms && ` ${t("course.lasted", { time: duration(lasted_ms) })}`,
    count && ` (${t("course.count", { count })})`, latch && `, ${word(`latch.${latch}`, latch)}`, latched_by && ` ${t("course.by", { name: latched_by })}`].filter(Boolean).join("");
}

/** Whether an alarm came from a device that was on another person. @param {Alarm} alarm */
export const isWrongPatient = ({ origin }) => origin === "entered in error: wrong patient";

/** @param {Alarm} alarm */
const hasWorst = ({ condition }) => /_(low|high)$/.test(condition) || ARRHYTHMIAS.includes(condition);

/** An alarm's full text: condition, history, advice and origin. @param {Alarm} alarm */
export function said(alarm) {
  const text = (alarm.condition === "news2" && alarm.state !== "latched" ? scored(alarm) : conditionText(alarm)) + course(alarm);
  const key = alarm.advice && `alarm.${alarm.advice}`;
  return (alarm.reminder ? `${t("alarm.reminder")}: ` : "") + (key ? t(key, { text }) : text) + originSuffix(alarm.origin);
}

/** The text of a past alarm, including its worst value. @param {Alarm} alarm */
export function pastAlarmText(alarm) {
  const worst = hasWorst(alarm) && typeof alarm.worst === "number" ? `, ${t("worst", { value: alarm.worst })}` : "";
  return conditionText(alarm) + course(alarm) + originSuffix(alarm.origin) + worst;
}

/** Describes who has accepted an alarm or is being notified of it. @param {Alarm} alarm */
export function escalationText({ call }) {
  return call ? t(`call.${call.with}`, { name: call.by ?? call.who ?? "" }) : "";
}

/**
 * A bed's alarms and status notes, most urgent first.
 * @param {Patient} bed
 * @returns {{text: string, priority: Priority | null, isTaken: boolean, alarm?: Alarm}[]}
 */
export function needs(bed) {
  const found = bed.needs.map((alarm) => ({
    text: said(alarm) + (alarm.owner ? ` (${escalationText(alarm)})` : ""),
    priority: /** @type {Priority | null} */ (alarm.priority),
    isTaken: alarm.owner !== null,
    alarm,
  }));
  if (found.length > 0 || bed.standby_until) return found;
  const age = oldest(bed);
  if (bed.without) {
    const text = t(`without.${bed.without}`, { age: age === null ? "" : duration(age) });
    return [{ text, priority: bed.without === "lost" ? "low" : null, isTaken: false }];
  }
  if (current(bed).length === 0) return [{ text: t("without.lost", { age: duration(age ?? 0) }), priority: "low", isTaken: false }];
  return [];
}

/**
 * A bed's highest unaccepted alarm priority, or `taken` if it has an accepted alarm and no unaccepted urgent one.
 * @param {Patient} bed
 * @returns {Priority | "taken" | null}
 */
export function rank(bed) {
  const all = needs(bed);
  const open = /** @type {Priority[]} */ (["high", "medium", "low"]).find((priority) =>
    all.some((need) => need.priority === priority && !need.isTaken));
  return open && open !== "low" ? open : all.some((need) => need.isTaken) ? "taken" : open ?? null;
}

/** A bed's NEWS2 score with its trend, such as `7↑`, or `7?` if it is incomplete. @param {Patient} bed */
export function score({ news2 }) {
  if (!news2) return "";
  const mark = news2.total === null ? "?" : { rising: "↑", same: "→", falling: "↓" }[news2.trend ?? "same"] ?? "";
  return `${news2.shown}${news2.trend || news2.total === null ? mark : ""}`;
}

/** A NEWS2 score as text, stating explicitly if it is incomplete. @param {import("./types.js").News2} news2 */
export const scoreInWords = ({ total, shown }) => (total === null && shown === 0 ? `NEWS2: ${t("risk.incomplete")}` : total === null ? t("score.partial", { points: shown }) : `NEWS2: ${total}`);

/** How a patient's app can be reached. @param {boolean} isPaired @param {Patient | undefined} bed */
export function appState(isPaired, bed) {
  if (bed?.phone_app) return t(`phone_app.${bed.phone_app.state}`);
  return t(!isPaired ? "computer.none" : bed?.connected ? "computer.on" : "computer.off");
}
