// The line that says who has to come: what is most urgent, with whom it is, and what can be done about it.

import { ask, Refused } from "./api.js";
import { isOngoing, said, withWhom } from "./bed.js";
import { attempt, cancel, notice, request, show } from "./dialog.js";
import { h, say } from "./dom.js";
import * as live from "./live.js";
import { duration, t } from "./words.js";

/** @import { Alarm } from "./types.js" */

/** A press that comes so soon after another alarm has come there was meant for what stood there before. */
const UNREAD = 1_500;

/** Who is signed in here. @type {{name: string, role: string, may: string[]}} */
export const me = { name: "", role: "", may: [] };
/** Whether they may do something, as the gateway's table of rights calls it. @param {string} right */
export const may = (right) => me.may.includes(right);

/** Where somebody lies, and who. @param {Alarm} alarm */
export function place({ room, name, patient }) {
  return [room && t("room", { room }), patient && live.patients.has(patient) ? live.nameOf(patient) : name ?? patient ?? t("the_gateway")].filter(Boolean).join(", ");
}

/** @param {Alarm} alarm */
const telephone = ({ phone }) => (phone ? `${t("person.phone")} ${phone}` : "");

/** Whether an alarm belongs in the banner and the count: a high one does even when accepted. @param {Alarm} alarm */
const isUrgent = ({ owner, priority }) => priority === "high" || (priority === "medium" && !owner);

/** The clinical term for "no heartbeat". That alarm stays open when asystole turns into fibrillation, so the bed decides. @param {Alarm} alarm */
const term = ({ condition, patient }) => condition === "no_heartbeat" && live.patients.get(patient ?? "")?.rhythm?.finding === "asystole" && t("finding.asystole");

/** Marks an alarm's missing sign as no longer monitored. @param {Alarm} alarm */
function unmonitor(alarm) {
  const sign = alarm.missing_sign;
  return request(t("unmonitor.sure", { sign: alarm.sign ?? "HR", who: place(alarm) }), [], t("unmonitor"),
    () => ask("unmonitor", { patient: alarm.patient, sign }), t("unmonitor.hint") + (sign === "heart_rate" ? ` ${t("unmonitor.rhythm")}` : ""));
}

/** A button for an alarm that may change under the finger: it waits until the new one was read. @param {string} label @param {(alarm: Alarm) => unknown} act */
function answerButton(label, act) {
  /** @type {Alarm | undefined} */
  let alarm;
  let since = live.now();
  const button = h("button", { type: "button", onclick: () => alarm && act(alarm) }, label);
  /** @param {Alarm | undefined} next */
  const hold = (next) => {
    if (next?.alarm !== alarm?.alarm) since = live.now();
    alarm = next;
    button.hidden = !next || !may("alarms");
    button.disabled = live.now() - since < UNREAD;
  };
  return { button, hold };
}

/** What needs somebody of a bed, each with a button to take it or, once taken, to pass it on. Elements stay while their alarms do. @param {HTMLElement} list */
export function needsList(list) {
  /** @type {Map<string, {element: HTMLElement, text: HTMLElement, hold: (alarm: Alarm | undefined) => void}>} */
  const lines = new Map();
  /** @param {{text: string, priority: string | null, alarm?: Alarm}[]} all */
  return (all) => {
    const keys = all.map(({ text, alarm }) => (alarm ? String(alarm.alarm) : text));
    for (const [at, { text: words, priority, alarm }] of all.entries()) {
      const key = keys[at] ?? "";
      let line = lines.get(key);
      if (!line) {
        const text = h("span");
        const take = answerButton(t("alarm.take"), (taken) => answer(taken, "take_alarm"));
        const pass = answerButton(t("alarm.pass"), (passed) => answer(passed, "pass_alarm"));
        const stop = answerButton(t("unmonitor"), unmonitor);
        /** @param {Alarm | undefined} held */
        const hold = (held) => {
          take.hold(held?.owner ? undefined : held);
          pass.hold(held?.owner && held.call ? held : undefined);
          stop.hold(held?.missing_sign && may("limits") ? held : undefined);
        };
        line = { element: h("li", {}, text, " ", take.button, pass.button, stop.button), text, hold };
        lines.set(key, line);
      }
      say(line.text, [words, alarm && telephone(alarm), alarm?.owner && alarm.condition === "help" && t("alarm.help.ends")].filter(Boolean).join(" · "));
      line.element.className = priority ?? "";
      line.hold(alarm);
    }
    for (const key of lines.keys()) if (!keys.includes(key)) lines.delete(key);
    const wanted = keys.map((key) => lines.get(key)?.element).filter((element) => element !== undefined);
    if (wanted.some((element, at) => list.children[at] !== element) || list.children.length !== wanted.length) list.replaceChildren(...wanted);
  };
}

/** @returns {HTMLElement} */
export function alarmLine() {
  // How long it has lasted stands apart: a screen reader would begin again with every second.
  const [text, more] = [h("p", { role: "alert" }), h("p")];
  const [take, pass] = [answerButton(t("alarm.take"), (alarm) => answer(alarm, "take_alarm")), answerButton(t("alarm.pass"), (alarm) => answer(alarm, "pass_alarm"))];
  take.button.className = "main";
  const silence = h("button", { type: "button", hidden: !may("alarms"), onclick: () => attempt(() => ask("silence", { time_ms: live.calls.silent_ms ? 0 : 120_000 })) });
  const line = h("section", { class: "alarm-line", "aria-label": t("alarm.line") }, h("div", {}, text, more), h("div", { class: "buttons" }, take.button, pass.button, silence));
  live.watch(() => {
    const { alarms, silent_ms: silent } = live.calls;
    const open = alarms.filter(isUrgent);
    // As in the console: unanswered calls, then accepted high alarms, then the rest.
    const candidates = open.length > 0 ? open : alarms;
    const next = candidates.find((alarm) => !alarm.owner) ?? candidates[0];
    line.hidden = !next && !silent;
    line.dataset["priority"] = next && isUrgent(next) ? (next.owner ? "accepted" : next.priority) : "";
    say(text, next ? `${place(next)}: ${said(next)}` : "");
    const age = next && isOngoing(next) ? t("for", { age: duration(next.for_ms + live.now() - live.called) }) : "";
    const unanswered = open.filter((alarm) => alarm !== next && alarm.call?.with === "unanswered").length;
    const others = [open.length > 1 && t("alarm.more", { count: open.length - 1 }), unanswered && `${t("call.unanswered")} (${unanswered})`];
    say(more, next ? [term(next), age, withWhom(next), telephone(next), ...others].filter(Boolean).join(" · ") : "");
    take.hold(next?.owner ? undefined : next);
    pass.hold(next?.call ? next : undefined);
    say(silence, silent ? t("alarm.sound_again", { age: duration(Math.ceil((silent - (live.now() - live.called)) / 60_000) * 60_000) }) : t("alarm.silence"));
  });
  return line;
}

/**
 * Somebody takes an alarm or passes it on: who is signed in at once, else who is asked by name, and anybody else with a PIN.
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
      // They signed in long ago: whoever stands here now says so.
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
          // Only the gateway knows who is on duty for this patient, or would be asked.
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

/** What is read before a patient is watched over no more, first of all that there is an alarm. @param {string} id @param {string} hint */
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

/** How many alarms are urgent, and how many beds to look at. */
export function counts() {
  const open = live.calls.alarms.filter(isUrgent);
  const beds = [...live.patients.values()].filter(({ needs }) => needs.some(({ owner, priority }) => !owner && priority === "low"));
  return { alarms: open.length, looks: beds.length };
}
