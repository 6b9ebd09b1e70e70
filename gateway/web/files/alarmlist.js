// The Alarms page: the open alarms grouped by patient, and the alarms that have ended.

import { alarmPath, lasting, MARKS, needsList, place } from "./alarms.js";
import { ask } from "./api.js";
import { escalationText, pastAlarmText, said } from "./bed.js";
import { table } from "./chart.js";
import { loader } from "./dialog.js";
import { fill, h, keyedList, setText } from "./dom.js";
import * as live from "./live.js";
import { duration, moment, t } from "./words.js";

/** @import { Alarm } from "./types.js" */

/** The number of past alarms that are added at a time. */
const PAGE = 100;

/** A link to a past or open alarm's page. @param {Alarm} alarm */
export const alarmLink = (alarm) => h("a", { href: alarmPath(alarm), "data-mark": MARKS[alarm.priority] }, pastAlarmText(alarm));

/** One patient's open alarms. @param {Alarm[]} first */
function group([first]) {
  const id = first?.patient;
  const [name, list] = [h(id ? "a" : "span", { href: id && `/bed/${encodeURIComponent(id)}` }), h("ul", { class: "needs" })];
  const [element, show] = [h("li", { class: "card" }, h("h2", {}, name), list), needsList(list)];
  /** @param {Alarm[]} alarms */
  const draw = (alarms) => {
    setText(name, alarms[0] ? place(alarms[0]) : "");
    element.dataset["priority"] = alarms[0]?.priority;
    show(alarms.map((alarm) => ({
      alarm, text: said(alarm), priority: alarm.priority, detail: [t(`priority.${alarm.priority}`), lasting(alarm), escalationText(alarm)].filter(Boolean).join(" · "),
    })));
  };
  return { element, draw };
}

/** @param {HTMLElement} content */
function openAlarms(content) {
  const [list, empty] = [h("ul", { class: "alarm-groups" }), h("p", { class: "empty" })];
  fill(content, empty, list);
  const show = keyedList(list, (/** @type {Alarm[]} */ [first]) => first?.patient ?? "", group);
  return live.watch(() => {
    // The gateway sorts the alarms by urgency, so each group takes the place of its most urgent one.
    /** @type {Map<string, Alarm[]>} */
    const groups = new Map();
    for (const alarm of live.isMonitoring() ? live.calls.alarms : []) groups.set(alarm.patient ?? "", [...groups.get(alarm.patient ?? "") ?? [], alarm]);
    show([...groups.values()]);
    setText(empty, t(!live.isMonitoring() ? "alarms.unknown" : live.status === null ? "loading" : "alarms.none"));
    empty.hidden = groups.size > 0;
  });
}

/** @param {HTMLElement} content */
function history(content) {
  let wanted = PAGE;
  const past = async () => {
    /** @type {Alarm[]} */
    const all = await ask("alarms", { past: wanted });
    const departed = [...new Set(all.filter(({ patient, name }) => patient && !name && !live.patients.has(patient)).map(({ patient }) => patient))];
    const names = new Map(await Promise.all(departed.map(async (patient) => /** @type {const} */ ([patient, (await ask("person", { patient }).catch(() => null))?.name]))));
    return all.map((alarm) => ({ ...alarm, name: alarm.name ?? names.get(alarm.patient) }));
  };
  /** @type {() => Promise<void>} */
  const load = loader(content, past, (/** @type {Alarm[]} */ all) => {
    const rows = all.filter(({ ended }) => ended).map((alarm) => [moment(alarm.since), h("bdi", {}, place(alarm)), alarmLink(alarm), duration(alarm.for_ms), alarm.owner ?? ""]);
    return [rows.length > 0 ? table([t("since"), t("patient"), t("what"), t("lasted"), t("who")], rows) : h("p", { class: "empty" }, t("alarms.none.past")),
      all.length === wanted && h("p", { class: "buttons" }, h("button", { onclick: () => { wanted += PAGE; load(); } }, t("alarms.older")))];
  });
  load();
}

/** @param {HTMLElement} main @param {string} rest */
export function alarmList(main, rest) {
  const [isHistory, content] = [rest === "history", h("div")];
  const tab = (/** @type {string} */ key, /** @type {string} */ href, /** @type {boolean} */ isCurrent) => h("a", { href, "aria-current": isCurrent && "page" }, t(key));
  fill(main, h("div", { class: "toolbar" }, h("h1", {}, t("part.alarms")),
    h("div", { class: "segments" }, tab("alarms.open", "/alarms", !isHistory), tab("alarms.history", "/alarms/history", isHistory))), content);
  return isHistory ? history(content) : openAlarms(content);
}
