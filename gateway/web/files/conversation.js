// The conversation on a bed's page: who opens it, and when it closes again. A page that is merely open reads and shows none of it.

import { holders, isMine, refusal, watchAccess } from "./access.js";
import { may } from "./alarms.js";
import { attended, call, Refused } from "./api.js";
import { show } from "./dialog.js";
import { fill, h, refill, say } from "./dom.js";
import * as live from "./live.js";
import { PAGE, reading } from "./reading.js";
import { thread } from "./thread.js";
import { moment, t } from "./words.js";
import { writing } from "./writing.js";

/** @import { Conversation } from "./types.js" */

/** How often the gateway is asked whether the screen was left alone. */
const LOOKED = 30_000;
/** For how long somebody sees it who is not signed in here. */
const GLANCE = 60_000;

/** @param {string} patient */
export function conversation(patient) {
  if (!may("consult")) return { element: null, end: () => undefined };
  const toggle = h("button", { type: "button", "aria-expanded": "false", onclick: () => (opened ? close() : open()) }, t("conversation.open"));
  const [waits, who, why, refused, body] = [h("strong"), h("a", { href: "/access", hidden: true }), h("p", { role: "status" }), h("div", { class: "refusal" }), h("div")];
  const element = h("section", { class: "card conversation", "aria-label": t("conversation") },
    h("div", { class: "title" }, h("h2", {}, t("conversation")), toggle, waits, who), why, refused, body);
  /** @type {ReturnType<typeof reading> | null} */
  let opened = null;
  let endGlance = () => {};
  /** An answer that comes after it was closed opens nothing. */
  let round = 0;
  // What was typed outlasts a closing, out of the page: only who is signed in gets to it again.
  const field = writing(patient, ask);

  /** Only for who is signed in, and never with a question for a PIN. @param {string} verb @param {Record<string, unknown>} fields */
  async function ask(verb, fields) {
    try {
      return await call(`/api/${verb}`, { patient, ...fields });
    } catch (error) {
      if (error instanceof Refused && ["show_again", "signed_out", "no_access"].includes(error.code)) shut(error);
      throw error;
    }
  }

  /** @param {unknown} error */
  function shut(error) {
    close();
    say(why, t(error instanceof Refused && error.code === "show_again" ? "conversation.alone" : "conversation.closed"));
  }

  function close() {
    round += 1;
    opened?.end();
    opened = null;
    fill(body);
    say(toggle, t("conversation.open"));
    toggle.setAttribute("aria-expanded", "false");
  }

  async function open() {
    const asked = ++round;
    let isMissed = false;
    const unhear = live.hear((happened) => { isMissed ||= happened.patient === patient && !happened.by; });
    say(why, "");
    try {
      const { view, guest } = await attended(async (login) => ({ view: await call("/api/messages", { patient, last: PAGE, login }), guest: login?.name }));
      if (asked === round && guest) glance(view, guest);
      else if (asked === round) begin(view, isMissed);
    } catch (error) {
      say(why, error instanceof Error ? error.message : String(error));
    }
    unhear();
  }

  /** @param {Conversation} view @param {boolean} isMissed whether something came while it was on its way */
  function begin(view, isMissed) {
    opened = reading(view, ask, field.settle);
    fill(body, opened.element, field.element);
    opened.draw();
    if (isMissed) opened.changed();
    say(toggle, t("conversation.close"));
    toggle.setAttribute("aria-expanded", "true");
    element.scrollIntoView({ block: "nearest" });
  }

  /** Somebody else's PIN is good for one look. @param {Conversation} view @param {string} name */
  async function glance(view, name) {
    const messages = thread(null);
    messages.draw(view);
    const log = h("div", { class: "log", role: "log", tabindex: "0", "aria-label": t("part.messages") }, view.messages.length > 0 ? messages.element : t("conversation.empty"));
    const over = setTimeout(() => endGlance(), GLANCE);
    const shown = show(`${t("conversation")}: ${live.whoIs(patient)}`, (leave) => {
      endGlance = leave;
      return [h("p", {}, t("conversation.glance", { name })), log, h("div", { class: "buttons" }, h("button", { class: "main", onclick: leave }, t("conversation.close")))];
    });
    log.scrollTop = log.scrollHeight;
    await shown;
    clearTimeout(over);
    endGlance = () => {};
  }

  const unwatch = live.watch(() => {
    // What was written with somebody who has left can still be read.
    field.element.hidden = !live.patients.has(patient);
    const since = live.patients.get(patient)?.question_since;
    say(waits, since ? t("question.since", { time: moment(since) }) : "");
  });
  const unfollow = watchAccess((all) => {
    const one = all.find((known) => known.patient === patient);
    const closed = one && !isMine(one) ? one : null;
    if (closed) close();
    toggle.hidden = closed !== null;
    who.hidden = !one || closed !== null;
    say(who, one ? `${t("access.who")}: ${holders(one)}` : "");
    refill(refused, closed, () => (closed ? refusal(closed, t("access.refused.conversation")) : []));
  });
  // This reads no text, and is refused when nobody has been here for a while. Without an answer nobody knows.
  const again = setInterval(() => opened && call("/api/conversations", {}).catch(shut), LOOKED);

  function end() {
    close();
    endGlance();
    unwatch();
    unfollow();
    clearInterval(again);
  }
  return { element, end };
}
