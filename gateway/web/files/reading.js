// Loads and refreshes an open conversation. Fetching marks messages as read, so it happens only while they are
// visible.

import { attempt, request } from "./dialog.js";
import { h, setText } from "./dom.js";
import * as live from "./live.js";
import { isUploading, thread } from "./thread.js";
import { t } from "./words.js";

/** @import { Conversation, Message } from "./types.js" */

/** The default (`PAGE`) and maximum (`MOST`) number of messages per request. */
export const PAGE = 50;
const MOST = 200;
/** Polling interval in milliseconds for incoming attachments, whose progress no event reports. */
const UPLOAD_POLL_MS = 2_000;

/** Whether an event requires a reload. Reads by staff do not, or each reload would trigger another. @param {any} happened */
const isNews = ({ step, by }) => step !== "file_opened" && !(step === "read" && by);

/**
 * @param {Conversation} view the initially loaded conversation
 * @param {(verb: string, fields: Record<string, unknown>) => Promise<any>} ask runs an operation for this patient
 * @param {(messages: Message[]) => void} drawn
 */
export function reading(view, ask, drawn) {
  const messages = thread((message) => request(t("withdraw.sure"), [], t("withdraw"), async () => {
    await ask("withdraw", { message: message.number });
  }, t("withdraw.hint")));
  const older = h("button", { type: "button", onclick: () => attempt(() => inTurn(more)) }, t("conversation.older"));
  const [empty, computer] = [h("p", { class: "quiet" }, t("conversation.empty")), h("p", { class: "warning", role: "status" })];
  const log = h("div", { class: "log", role: "log", tabindex: "0", "aria-label": t("part.messages") }, older, empty, messages.element);
  const settle = h("button", { type: "button", onclick: () => attempt(() => ask("needs_no_answer", {}).then(() => log.focus())) }, t("question.settle"));
  const element = h("div", {}, log, h("div", { class: "buttons" }, settle, computer));
  let [isStale, isInSight, isOver] = [false, true, false];
  /** @type {string | undefined} */
  let newest;
  /** Serialises requests, so that responses are applied in order. @type {Promise<unknown>} */
  let turn = Promise.resolve();

  /** @param {() => Promise<void>} act */
  function inTurn(act) {
    const done = turn.then(() => (isOver ? undefined : act()));
    turn = done.catch(() => undefined);
    return done;
  }

  function draw() {
    const isAtEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 40;
    messages.draw(view);
    [older.hidden, empty.hidden, settle.hidden] = [view.before === null, view.messages.length > 0, view.question_since === null];
    setText(computer, view.computer === "connected" ? "" : t(`conversation.${view.computer}`));
    // Scroll to a new message, because it has already been marked as read.
    if (isAtEnd || newest !== view.messages.at(-1)?.id) log.scrollTop = log.scrollHeight;
    newest = view.messages.at(-1)?.id;
    drawn(view.messages);
  }

  /** @param {Conversation} later @param {number} last @returns {Promise<Conversation>} */
  async function withOlder(later, last) {
    const earlier = await ask("messages", { last, before: later.before });
    return { ...earlier, messages: [...earlier.messages, ...later.messages] };
  }

  async function more() {
    if (view.before === null) return;
    view = await withOlder(view, PAGE);
    const below = log.scrollHeight - log.scrollTop;
    draw();
    log.scrollTop = log.scrollHeight - below;
    if (older.hidden) log.focus();
  }

  /** Reloads all displayed messages, since an older one may have been withdrawn. */
  async function renew() {
    if (!isStale || !isInSight || document.hidden) return;
    isStale = false;
    const first = view.before ?? 1;
    /** @type {Conversation} */
    let now = await ask("messages", { last: PAGE });
    while (!isOver && now.before !== null && now.before > first) now = await withOlder(now, Math.min(MOST, now.before - first));
    view = now;
    draw();
  }

  const look = () => inTurn(renew).catch(() => { isStale = true; });
  const changed = () => {
    isStale = true;
    look();
  };
  const unsubscribe = live.subscribe((happened) =>
    (happened.event === "missed" || (happened.event === "consultation" && happened.patient === view.patient && isNews(happened))) && changed());
  const link = () => `${live.patients.get(view.patient)?.connected} ${live.patients.get(view.patient)?.has_computer}`;
  let linked = link();
  const unwatch = live.watch(() => {
    if (linked !== link()) changed();
    linked = link();
  });
  const again = setInterval(() => (view.computer === "connected" && view.messages.some(isUploading) ? changed : look)(), UPLOAD_POLL_MS);
  const sight = new IntersectionObserver((seen) => {
    isInSight = seen.at(-1)?.isIntersecting ?? false;
    look();
  });
  sight.observe(log);
  document.addEventListener("visibilitychange", look);

  function end() {
    isOver = true;
    unsubscribe();
    unwatch();
    clearInterval(again);
    sight.disconnect();
    document.removeEventListener("visibilitychange", look);
  }
  return { element, draw, changed, end };
}
