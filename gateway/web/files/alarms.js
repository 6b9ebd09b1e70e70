// The alarm banner and alarm lists, with the actions to accept (acknowledge), escalate and silence.

import { ask, Refused } from "./api.js";
import { isOngoing, said, escalationText } from "./bed.js";
import { attempt, cancel, notice, request, show } from "./dialog.js";
import { h, keyedList, setText } from "./dom.js";
import * as live from "./live.js";
import { duration, isKnown, t } from "./words.js";

/** @import { Alarm } from "./types.js" */

/** Milliseconds for which a button is disabled after its alarm changes, so that a click cannot hit the wrong alarm. */
const CLICK_GUARD_MS = 1_500;
/** A button that moves further than this may have replaced another one under the pointer. */
const MOVED_PIXELS = 12;

/** The signed-in user. @type {{name: string, role: string, may: string[]}} */
export const me = { name: "", role: "", may: [] };
/** Whether the signed-in user has the named permission. @param {string} right */
export const may = (right) => me.may.includes(right);

/** The room and patient name for an alarm. @param {Alarm} alarm */
export function place({ room, name, patient }) {
  return [room && t("room", { room }), patient && live.patients.has(patient) ? live.nameOf(patient) : name ?? patient ?? t("the_gateway")].filter(Boolean).join(", ");
}

/** @param {Alarm} alarm */
export const telephone = ({ phone }) => (phone ? `${t("person.phone")} ${phone}` : "");

/**
 * Whether an alarm belongs in the banner and the alarm count. A high-priority alarm does even after it is accepted.
 * @param {Alarm} alarm
 */
export const isUrgent = ({ owner, priority }) => priority === "high" || (priority === "medium" && !owner);

/**
 * The label "Asystole" for a "no heartbeat" alarm, if that is the bed's current rhythm. The alarm alone is not enough,
 * because it stays open when asystole turns into fibrillation.
 * @param {Alarm} alarm
 */
const term = ({ condition, patient }) => condition === "no_heartbeat" && live.patients.get(patient ?? "")?.rhythm?.finding === "asystole" && t("finding.asystole");

/** Marks the vital sign that an alarm reports as missing as no longer monitored, after confirmation. @param {Alarm} alarm */
function unmonitor(alarm) {
  const sign = alarm.missing_sign;
  const risk = `unmonitor.risk.${sign}`;
  return request(t("unmonitor.sure", { sign: alarm.sign ?? "HR", who: place(alarm) }), [], t("unmonitor"),
    () => ask("unmonitor", { patient: alarm.patient, sign }), t("unmonitor.hint") + (isKnown(risk) ? ` ${t(risk)}` : ""));
}

/**
 * An alarm action button that is briefly disabled whenever its alarm changes, or it moves to where another button was.
 * @param {string} label
 * @param {(alarm: Alarm) => unknown} act
 */
function answerButton(label, act) {
  /** @type {Alarm | undefined} */
  let alarm;
  let [since, top] = [live.now(), 0];
  const button = h("button", { type: "button", onclick: () => alarm && act(alarm) }, label);
  /** @param {Alarm | undefined} next */
  const hold = (next) => {
    if (next?.alarm !== alarm?.alarm) since = live.now();
    alarm = next;
    button.hidden = !next || !may("alarms");
    // Its position is known once the whole page is updated, which is still before it is painted.
    globalThis.queueMicrotask(() => {
      const place = button.closest(".needs") ? button.offsetTop : top;
      if (Math.abs(place - top) > MOVED_PIXELS) [since, top] = [live.now(), place];
      button.disabled = live.now() - since < CLICK_GUARD_MS;
    });
  };
  return { button, hold };
}

/** The marks that distinguish alarm priorities without colour. */
export const MARKS = { high: "!!!", medium: "!!", low: "!" };

/** The address of an alarm's page. @param {Alarm} alarm */
export const alarmPath = ({ alarm }) => `/alarms/${alarm}`;

/** How long an alarm's condition has lasted; empty if it has ended or is a single reading. @param {Alarm} alarm */
export const lasting = (alarm) => (isOngoing(alarm) && !alarm.latch ? t("for", { age: duration(alarm.for_ms + live.now() - live.alarmsUpdatedAt) }) : "");

/** Whether an alarm is answered with another one of its patient, as a round's findings are with its NEWS2 alarm. @param {Alarm} alarm */
export const isIncluded = ({ patient, call, priority, state }) =>
  !call && priority !== "low" && state === "on" && live.calls.alarms.some((other) => other.patient === patient && other.call && !other.owner);

/** @typedef {{text: string, priority: string | null, alarm?: Alarm, detail?: string}} Need */

/**
 * Returns a renderer for a list of alarms, each with a link to its page, and Accept and Escalate buttons.
 * @param {HTMLElement} list
 */
export const needsList = (list) => keyedList(list, (/** @type {Need} */ { text, alarm }) => alarm?.alarm ?? text, (first) => {
  const [text, more] = [h(first.alarm ? "a" : "span", { class: "finding", href: first.alarm && alarmPath(first.alarm) }), h("span", { class: "detail" })];
  const take = answerButton(t("alarm.take"), (taken) => answer(taken, "take_alarm"));
  const pass = answerButton(t("alarm.pass"), (passed) => answer(passed, "pass_alarm"));
  const stop = answerButton(t("unmonitor"), unmonitor);
  const element = h("li", {}, text, " ", more, " ", take.button, pass.button, stop.button);
  /** @param {Need} need */
  const draw = ({ text: words, priority, alarm, detail }) => {
    setText(text, words);
    text.dataset["mark"] = alarm ? MARKS[alarm.priority] : "";
    setText(more, [detail, alarm && !alarm.owner && isIncluded(alarm) && t("alarm.included"), alarm && telephone(alarm), alarm?.owner && alarm.condition === "help" && t("alarm.help.ends")].filter(Boolean).join(" · "));
    element.className = priority ?? "";
    take.hold(!alarm || alarm.owner || isIncluded(alarm) ? undefined : alarm);
    pass.hold(alarm?.owner && alarm.call ? alarm : undefined);
    stop.hold(alarm?.missing_sign && may("limits") ? alarm : undefined);
  };
  return { element, draw };
});

/** @returns {HTMLElement} */
export function alarmLine() {
  // Keep the duration outside the live region, or screen readers would repeat the alarm every second.
  const [text, more, all, gap, accepted] = [h("a"), h("span"), h("a", { href: "/alarms" }), h("span", {}, " · "), h("a")];
  const [take, pass] = [answerButton(t("alarm.take"), (alarm) => answer(alarm, "take_alarm")), answerButton(t("alarm.pass"), (alarm) => answer(alarm, "pass_alarm"))];
  take.button.className = "main";
  const silence = h("button", { type: "button", hidden: !may("alarms"), onclick: () => attempt(() => ask("silence", { time_ms: live.calls.silent_ms ? 0 : 120_000 })) });
  const line = h("section", { class: "alarm-line", "aria-label": t("alarm.line") }, h("div", {}, h("p", { role: "alert" }, text), h("p", {}, more, all, gap, accepted)), h("div", { class: "buttons" }, take.button, pass.button, silence));
  live.watch(() => {
    const { alarms, silent_ms: silent } = live.calls;
    const open = alarms.filter(isUrgent);
    // Same order as the console: unaccepted urgent alarms, then accepted high-priority alarms, then the rest.
    const candidates = open.length > 0 ? open : alarms;
    const next = candidates.find((alarm) => !alarm.owner) ?? candidates[0];
    line.hidden = !next && !silent;
    line.dataset["priority"] = next && isUrgent(next) ? (next.owner ? "accepted" : next.priority) : "";
    setText(text, next ? `${place(next)}: ${said(next)}` : "");
    text.hidden = !next;
    if (next) text.setAttribute("href", alarmPath(next));
    const unanswered = open.filter((alarm) => alarm !== next && alarm.call?.with === "unanswered").length;
    // A less urgent call, even of high priority, must not hide an accepted alarm such as an arrest.
    const worst = open.find((alarm) => alarm.priority === "high");
    const other = worst === next ? undefined : worst;
    setText(accepted, other ? `${place(other)}: ${said(other)} (${escalationText(other)})` : "");
    [gap.hidden, accepted.hidden] = [!other, !other];
    if (other) accepted.setAttribute("href", alarmPath(other));
    // The brackets tie the count to the other alarms, so that it cannot be read as the accepted alarm's status.
    setText(all, open.length > 1 ? t("alarm.more", { count: open.length - 1 }) + (unanswered ? ` (${unanswered} ${t("call.unanswered")})` : "") : "");
    all.hidden = !all.textContent;
    const details = next ? [term(next), lasting(next), escalationText(next), telephone(next)].filter(Boolean).join(" · ") : "";
    setText(more, details + (details && !all.hidden ? " · " : ""));
    take.hold(next?.owner ? undefined : next);
    pass.hold(next?.call ? next : undefined);
    setText(silence, silent ? t("alarm.sound_again", { age: duration(Math.ceil((silent - (live.now() - live.alarmsUpdatedAt)) / 60_000) * 60_000) }) : t("alarm.silence"));
  });
  return line;
}

/**
 * Accepts or escalates an alarm. A signed-in nurse or doctor acts directly. Otherwise the user picks their name, and
 * enters a PIN unless the alarm was sent to them.
 * @param {Alarm} alarm
 * @param {"take_alarm" | "pass_alarm"} verb
 */
export async function answer(alarm, verb) {
  const staff = Object.entries(live.calls.staff).filter(([, role]) => role === "nurse" || role === "doctor").map(([name]) => name);
  if (staff.length === 0) {
    await attempt(() => send(alarm, verb));
    return;
  }
  if (staff.includes(me.name)) {
    try {
      await send(alarm, verb, { name: me.name });
      return;
    } catch (error) {
      // If the sign-in is too old, the gateway requires a PIN, so continue to the staff picker.
      if (!(error instanceof Refused) || error.code !== "pin_needed") {
        notice(error instanceof Error ? error.message : String(error), true);
        return;
      }
    }
  }
  const { call: standing } = alarm;
  const isAsked = (/** @type {string} */ name) =>
    (standing?.with === "asked" ? standing.who === name : standing?.with === "taken" ? standing.by === name : true);
  const first = (/** @type {string} */ name) => Number(name !== me.name) * 4 + Number(!isAsked(name)) * 2 + Number(!live.calls.on_duty.includes(name));
  staff.sort((a, b) => first(a) - first(b) || a.localeCompare(b));
  await show(t(`${verb}.who`), (close) => [
    h("p", {}, `${place(alarm)}: ${said(alarm)}`),
    h("ul", { class: "choices" }, staff.map((name) => h("li", {}, h("button", {
      type: "button",
      onclick: async () => {
        close();
        await attempt(() => (isAsked(name) ? send(alarm, verb, { name }).catch((error) => {
          // The gateway may still require a PIN: only it knows who is on duty for this patient or would be notified.
          if (!(error instanceof Refused) || error.code !== "pin_needed") throw error;
          return answerWithPin(alarm, verb, name);
        }) : answerWithPin(alarm, verb, name)));
      },
    }, name, live.calls.on_duty.includes(name) && h("small", {}, t("on_duty")), !isAsked(name) && h("small", {}, t("with_pin")))))),
    cancel(close),
  ]);
}

/** @param {Alarm} alarm @param {string} verb @param {{name?: string}} [who] @param {{name: string, pin: string}} [login] */
async function send(alarm, verb, who = {}, login = undefined) {
  await ask(verb, { alarm: alarm.alarm, ...who }, login);
  if (verb === "take_alarm" && alarm.condition === "help" && alarm.state === "on") notice([t("alarm.help.taken", { who: place(alarm) }), telephone(alarm), t("alarm.help.ends")].filter(Boolean).join(" · "));
}

/**
 * The text of a dialog that ends monitoring: active alarms first, then outstanding items, then the hint.
 * @param {string} id
 * @param {string} hint
 */
export function withAlarm(id, hint, /** @type {string[]} */ open = []) {
  const alarms = live.calls.alarms.filter(({ patient, priority }) => patient === id && priority !== "low");
  const text = alarms.map((alarm) => said(alarm)).join("; ");
  const alarm = text ? [h("strong", { class: "severe" }, t("alarm.now", { text })), alarms.some(({ owner }) => !owner) && ` ${t("alarm.stays")}`, h("br")] : [];
  return [...alarm, ...open.flatMap((one) => [h("strong", {}, one), h("br")]), hint];
}

/** @param {Alarm} alarm @param {string} verb @param {string} name */
const answerWithPin = (alarm, verb, name) =>
  request(name, [{ name: "pin", label: t("pin"), type: "password", required: true }], t("ok"), async ({ pin = "" }) => {
    await send(alarm, verb, {}, { name, pin });
  });

/** Counts the urgent alarms, and the beds with an unaccepted low-priority alarm. */
export function counts() {
  const open = live.calls.alarms.filter(isUrgent);
  const beds = [...live.patients.values()].filter(({ needs }) => needs.some(({ owner, priority }) => !owner && priority === "low"));
  return { alarms: open.length, looks: beds.length };
}
