// One alarm: its patient, ECG strips, history and outcome. The page is printable.

import { watchAccess } from "./access.js";
import { identifiers } from "./admission.js";
import { isIncluded, lasting, may, needsList, place } from "./alarms.js";
import { ask } from "./api.js";
import { escalationText, isWrongPatient, pastAlarmText, said } from "./bed.js";
import { loader, request } from "./dialog.js";
import { fill, h } from "./dom.js";
import * as live from "./live.js";
import { loadRecord } from "./record.js";
import { strip } from "./strip.js";
import { duration, language, moment, t } from "./words.js";

/** @import { Alarm, Call, Schemas } from "./types.js" */
/** @typedef {{time: string, step: string, reason?: string, left?: boolean} & Partial<Call>} Step */
/** @typedef {Alarm & {history: Step[], ecg: Schemas["EcgView"] | null}} Episode */

const OUTCOMES = ["treated", "no_action", "artefact"];
/** How often an open alarm is reloaded, in milliseconds. Its ECG arrives in parts and causes no event. */
const RELOAD_MS = 10_000;

/** @param {Step} step */
function stepText(step) {
  if (step.with) return t(`call.${step.with}`, { name: step.by ?? step.who ?? "" });
  const reason = [t(`latch.${step.reason}`), step.by && t("course.by", { name: step.by })].filter(Boolean).join(" ");
  return t(`step.${step.left ? "left" : step.step}`, { ...step, left: "", reason });
}

/** The patient's record with the entries since an alarm began. @param {Alarm} alarm */
const recordSince = ({ patient, since }) =>
  (patient ? loadRecord(patient, (entries) => Date.parse(entries.at(-1)?.time ?? since) >= Date.parse(since)) : null);

/** @param {Alarm} alarm @param {Schemas["RecordView"]} record @param {() => Promise<void>} reload */
function outcomes(alarm, record, reload) {
  const recorded = record.entries.flatMap(({ time, by, withdrawn, content }) =>
    (content.kind === "alarm_outcome" && !withdrawn && content.condition === alarm.condition && content.since === alarm.since
      ? h("li", {}, h("b", {}, t(`outcome.${content.outcome}`)), h("p", { class: "text" }, content.text), h("small", {}, `${moment(time)}, ${by}`)) : []));
  /** @type {[string, string][]} */
  const options = ["choose", ...OUTCOMES].map((key) => [key === "choose" ? "" : key, t(`outcome.${key}`)]);
  const add = () => request(`${t("outcome")}: ${place(alarm)}`,
    [{ name: "outcome", label: t("outcome"), type: "select", options, required: true }, { name: "text", label: t("outcome.text"), type: "textarea" }], t("ok"),
    (values) => ask("add_alarm_outcome", { alarm: alarm.alarm, ...values }).then(reload), [h("b", {}, pastAlarmText(alarm)), h("br"), t("outcome.hint")]);
  return h("section", { class: "card" }, h("h2", {}, t("outcome")), recorded.length > 0 ? h("ul", { class: "plain" }, recorded) : h("p", { class: "quiet" }, t("outcome.none")),
    may("observe") && !isWrongPatient(alarm) && h("div", { class: "buttons" }, h("button", { onclick: add }, t("outcome.add"))));
}

/** @param {HTMLElement} main @param {number} number */
export function alarmPage(main, number) {
  const [content, actions] = [h("div"), h("ul", { class: "needs card" })];
  fill(main, h("div", { class: "toolbar" }, h("h1", {}, t("alarm.number", { number })),
    h("div", { class: "buttons" }, h("a", { class: "button", href: "/alarms" }, t("alarms.all")), h("button", { onclick: () => globalThis.print() }, t("print")))),
  h("div", { class: "episode" }, actions, content));
  const open = () => live.calls.alarms.filter(({ alarm }) => alarm === number);
  const fetched = async () => {
    /** @type {Episode} */
    const alarm = await ask("alarm", { alarm: number });
    // An open alarm's duration changes all the time, and its live line shows it.
    return { alarm: alarm.ended ? alarm : { ...alarm, for_ms: 0 }, record: await recordSince(alarm) };
  };
  /** @type {() => Promise<void>} */
  const load = loader(content, fetched, ({ alarm, record }) => {
    const strips = alarm.ecg ? [alarm.ecg, ...alarm.ecg.later ?? []] : [];
    const began = new Date(alarm.since).toLocaleString(language, { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });
    const course = [t(`priority.${alarm.priority}`), began, alarm.ended && `${t("alarm.over", { time: moment(alarm.ended) })} (${duration(alarm.for_ms)})`];
    return [h("section", { class: "card" },
      h("h2", {}, record ? h("a", { href: `/bed/${encodeURIComponent(record.id)}` }, h("bdi", {}, record.name ?? record.id)) : place(alarm)),
      record && h("p", { class: "quiet" }, [identifiers(record), !alarm.ended && alarm.room && t("room", { room: alarm.room })].filter(Boolean).join(" · ")),
      h("p", {}, h("b", {}, pastAlarmText(alarm)), ` · ${course.filter(Boolean).join(" · ")}`)),
    record && h("section", { class: "card strips" }, h("h2", {}, t("strip")), isWrongPatient(alarm) && h("p", {}, h("strong", { class: "caution" }, t("strip.wrong"))), strips.map((ecg) => strip(ecg, isWrongPatient(alarm) ? t("strip.wrong") : identifiers(record))),
      h("p", { class: "quiet" }, t(strips.length > 0 ? "strip.print" : alarm.ended ? "strip.none" : "strip.none.yet"))),
    h("div", { class: "cards" }, h("section", { class: "card" }, h("h2", {}, t("alarms.history")), h("ol", { class: "plain" }, alarm.history.map((step) =>
      h("li", {}, h("time", {}, new Date(step.time).toLocaleTimeString(language, { hourCycle: "h23" })), stepText(step))))),
    // A technician receives no entries.
    record && record.stays.length > 0 && outcomes(alarm, record, load))];
  });
  const showActions = needsList(actions);
  load();
  const timer = setInterval(() => open().length > 0 && live.isMonitoring() && load(), RELOAD_MS);
  let access = "";
  // Reload when access changes, so that the page closes if the user has lost it.
  const unfollow = watchAccess((all) => {
    const now = JSON.stringify([all, [...live.patients.keys()]]);
    if (access !== "" && now !== access) load();
    access = now;
  });
  const ends = [() => clearInterval(timer), unfollow, live.subscribe(({ event, alarm }) => ((event === "alarm" && alarm === number) || event === "missed") && load()), live.watch(() => {
    const own = live.isMonitoring() ? open() : [];
    // An included alarm has no button, so list the alarm with which it is accepted.
    const current = [...own, ...live.calls.alarms.filter(({ patient, call, owner }) => call && !owner && own.some((one) => one.patient === patient && isIncluded(one)))];
    showActions(current.map((alarm) => ({ alarm, text: said(alarm), priority: alarm.priority, detail: [lasting(alarm), escalationText(alarm)].filter(Boolean).join(" · ") })));
    actions.hidden = current.length === 0;
  })];
  return () => ends.forEach((end) => end());
}
