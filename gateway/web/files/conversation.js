// Opens and closes the conversation on a bed page. No messages are fetched or shown until the user opens it.

import { holders, isMine, refusal, watchAccess } from "./access.js";
import { may } from "./alarms.js";
import { withReauthentication, call, Refused } from "./api.js";
import { show } from "./dialog.js";
import { fill, h, refill, setText } from "./dom.js";
import * as live from "./live.js";
import { PAGE, reading } from "./reading.js";
import { thread } from "./thread.js";
import { moment, t } from "./words.js";
import { writing } from "./writing.js";

/** @import { Conversation } from "./types.js" */

/** Interval in milliseconds for checking whether the session has become idle. */
const IDLE_CHECK_MS = 30_000;
/** How long, in milliseconds, a colleague of the signed-in user can view the conversation after entering their PIN. */
const GUEST_VIEW_MS = 60_000;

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
  /** Incremented on each open and close, so that a late response cannot reopen the conversation. */
  let round = 0;
  // The draft survives closing, detached from the page, so only the signed-in user can see it again.
  const field = writing(patient, ask);

  /**
   * Runs an operation as the signed-in user. If authorisation fails, closes the conversation instead of prompting for
   * a PIN.
   * @param {string} verb
   * @param {Record<string, unknown>} fields
   */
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
    setText(why, t(error instanceof Refused && error.code === "show_again" ? "conversation.alone" : "conversation.closed"));
  }

  function close() {
    round += 1;
    opened?.end();
    opened = null;
    fill(body);
    setText(toggle, t("conversation.open"));
    toggle.setAttribute("aria-expanded", "false");
  }

  async function open() {
    const asked = ++round;
    let isMissed = false;
    const unsubscribe = live.subscribe((happened) => { isMissed ||= happened.patient === patient && !happened.by; });
    setText(why, "");
    try {
      const { view, guest } = await withReauthentication(async (login) => ({ view: await call("/api/messages", { patient, last: PAGE, login }), guest: login?.name }));
      if (asked === round && guest) glance(view, guest);
      else if (asked === round) begin(view, isMissed);
    } catch (error) {
      setText(why, error instanceof Error ? error.message : String(error));
    }
    unsubscribe();
  }

  /** @param {Conversation} view @param {boolean} isMissed whether the conversation changed while it was loading */
  function begin(view, isMissed) {
    opened = reading(view, ask, field.settle);
    fill(body, opened.element, field.element);
    opened.draw();
    if (isMissed) opened.changed();
    setText(toggle, t("conversation.close"));
    toggle.setAttribute("aria-expanded", "true");
    element.scrollIntoView({ block: "nearest" });
  }

  /**
   * Shows the conversation once, read-only, to a colleague who entered their PIN.
   * @param {Conversation} view
   * @param {string} name
   */
  async function glance(view, name) {
    const messages = thread(null);
    messages.draw(view);
    const log = h("div", { class: "log", role: "log", tabindex: "0", "aria-label": t("part.messages") }, view.messages.length > 0 ? messages.element : t("conversation.empty"));
    const over = setTimeout(() => endGlance(), GUEST_VIEW_MS);
    const shown = show(`${t("conversation")}: ${live.nameAndRoom(patient)}`, (leave) => {
      endGlance = leave;
      return [h("p", {}, t("conversation.glance", { name })), log, h("div", { class: "buttons" }, h("button", { class: "main", onclick: leave }, t("conversation.close")))];
    });
    log.scrollTop = log.scrollHeight;
    await shown;
    clearTimeout(over);
    endGlance = () => {};
  }

  const unwatch = live.watch(() => {
    // A discharged patient's conversation is read-only.
    field.element.hidden = !live.patients.has(patient);
    const since = live.patients.get(patient)?.question_since;
    setText(waits, since ? t("question.since", { time: moment(since) }) : "");
  });
  const unfollow = watchAccess((all) => {
    const one = all.find((known) => known.patient === patient);
    const closed = one && !isMine(one) ? one : null;
    if (closed) close();
    toggle.hidden = closed !== null;
    who.hidden = !one || closed !== null;
    setText(who, one ? `${t("access.who")}: ${holders(one)}` : "");
    refill(refused, closed, () => (closed ? refusal(closed, t("access.refused.conversation")) : []));
  });
  // Probe the session with a request that marks nothing as read. Close the conversation if the session is idle or the
  // probe fails.
  const again = setInterval(() => opened && call("/api/conversations", {}).catch(shut), IDLE_CHECK_MS);

  function end() {
    close();
    endGlance();
    unwatch();
    unfollow();
    clearInterval(again);
  }
  return { element, end };
}
