// The worklist: one row per patient, in the order in which staff should see them.

import { admit } from "./admission.js";
import { alarmPath, isUrgent, MARKS, may, me } from "./alarms.js";
import { ask } from "./api.js";
import { age as ageOf, alarmOf, needs, number, oldest, originOf, score, scoreInWords, SIGNS, spotAlarm } from "./bed.js";
import { fill, h, keyedList, setText } from "./dom.js";
import { pressure, pressureLabel } from "./hospital.js";
import * as live from "./live.js";
import { showMonitoring } from "./monitoring.js";
import { plannedText } from "./plan.js";
import { departedAlarms, showWarnings } from "./wardnotices.js";
import { duration, moment, t } from "./words.js";

/** @import { Need } from "./alarms.js" */
/** @import { Alarm, Patient } from "./types.js" */

/** The number of rows that are added at a time. */
const PAGE = 30;
/** The number of rows that a search shows until typing has paused for some milliseconds, so that typing stays quick. */
const [FIRST_MATCHES, TYPING_PAUSE_MS] = [8, 150];
/** Observations count as due this many milliseconds in advance. */
const DUE_SOON_MS = 15 * 60_000;

/** Whether a patient's observations are overdue or nearly due, or a planned measurement is overdue. @param {Patient} bed */
const isDue = ({ news2, planned = [] }) => planned.some(({ overdue }) => overdue)
  || Boolean(news2 && (news2.due.length > 0 || (news2.next && Date.parse(news2.next) - Date.now() < DUE_SOON_MS)));

/**
 * Whether a patient awaits the first observations of this stay. A measurement plan has its own deadlines.
 * @param {Patient} bed
 */
const isUnobserved = ({ news2, observed_without_score: isObserved, planned = [] }) => !news2 && !isObserved && planned.length === 0;

/** Lower-case text without accents, for searching. @param {string} text */
const folded = (text) => (/[^ -~]/.test(text) ? text.normalize("NFD").replace(/\p{M}/gu, "") : text).toLowerCase();

/**
 * Sorts beds by acuity: high and medium alarms in the gateway's order, then NEWS2, then other work. Ties keep their order.
 * @param {Patient[]} beds
 * @param {Alarm[]} alarms the open alarms, most urgent first
 */
function byAcuity(beds, alarms) {
  const places = new Map(alarms.filter(({ priority }) => priority !== "low").map(({ patient }, at) => /** @type {const} */ ([patient, at])).reverse());
  const keyed = beds.map((bed) => ({
    bed, place: places.get(bed.id) ?? alarms.length, points: bed.news2?.shown ?? 0, work: Number(bed.needs.length > 0 || isDue(bed) || Boolean(bed.question_since)),
  }));
  return keyed.sort((a, b) => a.place - b.place || b.points - a.points || b.work - a.work).map(({ bed }) => bed);
}

/** The patients for whom the signed-in user is on duty by name. @returns {Promise<Set<string>>} */
export async function ownPatients() {
  /** @type {import("./types.js").Schemas["MemberView"][]} */
  const staff = await ask("staff", {});
  return new Set(staff.find(({ name }) => name === me.name)?.duties.flatMap(({ patient }) => patient ?? []));
}

/** What is due for a patient, apart from alarms. @param {Patient} bed */
function tasks(bed) {
  const { news2, question_since: asked, last_unread: unread, needs: alarms } = bed;
  const has = (/** @type {string} */ wanted) => alarms.some(({ condition }) => condition === wanted);
  return [isUnobserved(bed) && t("worklist.unobserved"), news2?.due.length ? t("worklist.overdue") : news2?.next && t("worklist.by", { time: moment(news2.next) }),
    asked && !has("question") && t("question.waits"), unread && t("worklist.unread")].filter(Boolean).join(" · ");
}

/** One of a row's alarms, or its note on missing data. @param {Need} first */
function finding({ alarm: first }) {
  const link = h(first ? "a" : "span", { class: "finding", href: first && alarmPath(first) });
  const element = h("span", {}, link);
  /** @param {Need} need */
  const draw = ({ text, priority, alarm }) => {
    setText(link, text);
    [element.className, link.dataset["mark"]] = [`${priority ?? ""}${alarm?.owner ? " accepted" : ""}`, alarm ? MARKS[alarm.priority] : ""];
  };
  return { element, draw };
}

/** @param {Patient} bed @param {import("./types.js").Schemas["SpotView"]} spot */
const spotNote = (bed, spot) => t("ago", { age: duration(ageOf(bed, spot)) }) + (spot.origin ? `, ${t(`origin.${spot.origin}`)}` : "");

/** @param {Patient} first */
function row({ id }) {
  const [name, where, points, age] = [h("a", { href: `/bed/${encodeURIComponent(id)}`, dir: "auto" }), h("small"), h("span", { class: "score" }), h("td", { class: "age" })];
  const values = SIGNS.map((sign) => ({ sign, value: h("span"), note: h("small") }));
  const [alarms, due, notes] = [h("p", { class: "findings" }), h("p", { class: "quiet" }), h("p", { class: "monitoring" })];
  const [count, acceptedAlarms] = [h("summary"), h("p", { class: "findings" })];
  const accepted = h("details", {}, count, acceptedAlarms);
  const element = h("tr", {}, h("th", { scope: "row" }, name, where), h("td", { class: "news2" }, points),
    values.map(({ sign, value, note }) => h("td", { class: `sign ${sign.sign}`, "data-label": sign.label }, value, note)), age, h("td", { class: "work" }, alarms, accepted, notes, due));
  const key = (/** @type {Need} */ { alarm }) => alarm?.alarm ?? "";
  const [showFindings, showAccepted] = [keyedList(alarms, key, finding), keyedList(acceptedAlarms, key, finding)];
  /** @param {Patient} bed */
  const draw = (bed) => {
    const [all, old, blood] = [needs(bed), oldest(bed), pressure(bed)];
    element.dataset["priority"] = Object.keys(MARKS).find((priority) => all.some((one) => one.priority === priority)) ?? "";
    setText(name, bed.name ?? id);
    setText(where, [bed.room && t("room", { room: bed.room }), id].filter(Boolean).join(" · "));
    setText(points, score(bed));
    points.title = bed.news2 ? scoreInWords(bed.news2) : "";
    points.dataset["risk"] = bed.news2?.shown_risk ?? "";
    let spots = bed.spot ?? [];
    for (const { sign, value, note } of values) {
      const { text, mark, isSkin } = number(bed, sign);
      // A spot reading fills the column only if no device measures the sign, so that it cannot hide a lost signal.
      const spot = text === "--" && bed.without === "no_wearable" ? spots.find((one) => one.sign === sign.limit) : undefined;
      spots = spots.filter((one) => one !== spot);
      setText(value, spot ? `${spot.value}${spot.beyond ? "!" : ""}` : text + mark);
      value.dataset["alarm"] = spot?.beyond ? spotAlarm(bed, spot) : alarmOf(bed, sign);
      const isAlarmOff = bed.no_alarm?.includes(sign.limit);
      setText(note, [spot && spotNote(bed, spot), isSkin && t("skin"), isAlarmOff && t("no_alarm")].filter(Boolean).join(", "));
    }
    setText(age, old === null ? "" : duration(old));
    const minor = all.filter(({ isTaken, priority }) => isTaken && priority !== "high");
    // Collapsing a single alarm would save no space.
    const collapsed = minor.length > 1 ? minor : [];
    showFindings(all.filter((one) => !collapsed.includes(one)));
    showAccepted(collapsed);
    setText(count, t("worklist.accepted", { count: collapsed.length }));
    accepted.hidden = collapsed.length === 0;
    showMonitoring(notes, { ...bed, spot: spots }, true);
    setText(due, [blood && `${pressureLabel(bed)} ${blood}`, originOf(bed), tasks(bed), plannedText(bed)].filter(Boolean).join(" · "));
  };
  return { element, draw: live.whenChanged(draw) };
}

/** @param {HTMLElement} main */
export function worklist(main) {
  let [filter, limit, own, pause] = ["all", PAGE, new Set(), 0];
  /** @type {Record<string, (bed: Patient) => boolean>} */
  const filters = { all: () => true, due: (bed) => isDue(bed) || isUnobserved(bed) };
  if (["nurse", "doctor"].includes(live.calls.staff[me.name] ?? me.role) && !/^token \d/.test(me.name)) {
    filters["mine"] = (bed) => own.has(bed.id) || bed.needs.some(({ owner, call }) => (owner ?? call?.who) === me.name);
  }
  /** @param {string} chosen */
  const choose = (chosen, rows = PAGE) => {
    [filter, limit] = [chosen, rows];
    clearTimeout(pause);
    pause = setTimeout(() => { limit = PAGE; draw(); }, TYPING_PAUSE_MS);
    draw();
  };
  const search = h("input", { type: "search", "aria-label": t("worklist.search"), placeholder: t("worklist.search"), oninput: () => choose(filter, FIRST_MATCHES) });
  const buttons = Object.keys(filters).map((key) => h("button", { type: "button", value: key, onclick: () => choose(key) }, t(`worklist.${key}`)));
  const outside = h("button", { class: "outside", type: "button", onclick: () => { search.value = ""; choose("all"); } });
  const more = h("button", { type: "button", onclick: () => { limit += PAGE; draw(); } });
  const [body, why, add] = [h("tbody"), h("span"), h("button", { class: "main", onclick: admit }, t("admit"))];
  const [warnings, departed] = [h("ul", { class: "worries" }), departedAlarms()];
  const heads = [["who", t("patient")], ["number", t("news2")], ...SIGNS.map(({ label }) => ["number", label]), ["when", t("worklist.age")], ["", t("worklist.next")]];
  const table = h("table", { class: "worklist" }, h("thead", {}, h("tr", {}, heads.map(([look, head]) => h("th", { scope: "col", class: look && `column-${look}` }, head)))), body);
  const empty = h("p", { class: "empty" }, why, " ", add);
  fill(main, h("div", { class: "toolbar" }, h("h1", {}, t("part.worklist")), search, h("div", { class: "segments", role: "group", "aria-label": t("worklist.show") }, buttons)),
    warnings, departed.element, outside, table, empty, more);
  const showRows = keyedList(body, (/** @type {Patient} */ { id }) => id, row);

  function draw() {
    const words = folded(search.value).split(/\s+/).filter(Boolean);
    const matches = (/** @type {Patient} */ { name, room, id }) => {
      const text = words.length > 0 ? folded(`${name ?? ""} ${room ?? ""} ${id}`) : "";
      return words.every((word) => text.includes(word));
    };
    const found = byAcuity([...live.patients.values()].filter((bed) => filters[filter]?.(bed) && matches(bed)), live.calls.alarms);
    showRows(found.slice(0, limit));
    for (const button of buttons) button.setAttribute("aria-pressed", String(button.value === filter));
    // A filter must not hide a patient in danger without a sign.
    const hidden = new Set(live.calls.alarms.filter(isUrgent).flatMap(({ patient }) => (patient && live.patients.has(patient) ? patient : [])));
    for (const { id } of found) hidden.delete(id);
    setText(outside, t("worklist.hidden", { count: hidden.size }));
    setText(more, t("worklist.more", { count: found.length - limit }));
    const isVacant = live.status !== null && live.patients.size === 0;
    setText(why, t(live.status === null ? "loading" : isVacant ? "wall.empty" : filter === "mine" && words.length === 0 ? "worklist.none.mine" : "worklist.none"));
    [outside.hidden, more.hidden, table.hidden, empty.hidden, add.hidden] = [hidden.size === 0, found.length <= limit || limit < PAGE, found.length === 0, found.length > 0, !isVacant || !may("admit")];
    showWarnings(warnings);
    departed.draw();
  }
  const loadOwn = () => filters["mine"] && ownPatients().then((found) => { own = found; }, () => undefined);
  loadOwn();
  const ends = [() => clearTimeout(pause), live.watch(draw), live.subscribe(({ event }) => ["duty", "missed"].includes(event) && loadOwn())];
  return () => ends.forEach((end) => end());
}
