// Renders a conversation's messages. Elements are reused, so each image is fetched and audited only once.

import { me } from "./alarms.js";
import { h, refill } from "./dom.js";
import { moment, size, t } from "./words.js";

/** @import { Attachment, Conversation, Message } from "./types.js" */

/** The image formats that browsers can display inline. */
const DRAWN = ["jpeg", "png", "webp"];

/** @param {Message} message */
export const isUploading = ({ attachment: file }) => file !== null && file.received !== null && file.received < file.size;

/** @param {Attachment} file @param {string | null} href the download URL; null if downloads are not allowed */
function attachment({ name, kind, size: bytes, received }, href) {
  const label = `${name} (${size(bytes)})`;
  if (received === null) return [h("p", { class: "warning" }, t("file.bad", { name }))];
  if (received < bytes) return [h("label", {}, t("file.coming", { name, here: size(received), all: size(bytes) }), h("progress", { max: bytes, value: received }))];
  if (!href) return [label];
  const link = h("a", { href, download: name }, label);
  if (!DRAWN.includes(kind)) return [link];
  const large = h("a", { href, target: "_blank" }, h("img", {
    loading: "lazy", src: href, alt: t("file.picture", { name }), onerror: () => large.replaceWith(h("p", { class: "warning" }, t("file.not_drawn"))),
  }));
  return [large, link];
}

/** A message's delivery status text. @param {Message} message */
function state({ state, state_since: since, by, read_by: reader }) {
  if (state === "withdrawn") return "";
  if (state === "read") return t(by === null && reader ? "sent.read_by" : "sent.read", { name: reader ?? "", time: moment(since) });
  return t(by === null ? "sent.unread" : `sent.${state}`, { time: moment(since) });
}

/** @param {Message} message */
function words({ kind, text, state_since: since }) {
  if (text === null) return [h("p", { class: "trace" }, t("sent.withdrawn", { time: moment(since) }))];
  return [text !== "" && h("p", { class: "text" }, kind === "emergency_access" && [h("strong", { class: "caution" }, t("access.emergency")), " "], text)];
}

/** @param {((message: Message) => unknown) | null} withdraw null for the read-only view of a user who is not signed in */
export function thread(withdraw) {
  const element = h("ol", { class: "thread" });
  /** @type {Map<string, ReturnType<typeof line>>} */
  const lines = new Map();

  /** @param {Message} first */
  function line(first) {
    const [head, text, file, foot] = [h("p", { class: "head" }), h("div"), h("div", { class: "file" }), h("p", { class: "foot" })];
    const item = h("li", { class: first.by === null ? "theirs" : "ours" }, head, text, file, foot);
    /** @param {Message} message @param {Conversation} of */
    const draw = (message, { patient, name }) => {
      const { by, time, written, number, kind, waits, attachment: attached } = message;
      const who = by === null ? name ?? patient : by || t("the_clinic");
      refill(head, who, () => [h("strong", {}, who), " ", h("time", {}, moment(time)), written && ` · ${t("sent.written", { time: moment(written) })}`]);
      refill(text, message.text, () => words(message));
      const href = withdraw && `/attachment?${new URLSearchParams({ patient, message: String(number) })}`;
      refill(file, attached, () => (attached ? attachment(attached, href) : []));
      const mayWithdraw = by !== null && (by === me.name || me.role === "doctor" || me.role === "owner") && kind === "text" && message.text !== null;
      refill(foot, message, () => [h("span", {}, state(message), message.as_notice && ` · ${t("sent.as_notice")}`), waits && h("strong", {}, t("question.waits")),
        mayWithdraw && withdraw && h("button", { type: "button", onclick: () => withdraw(message) }, t("withdraw"))]);
    };
    return { item, draw };
  }

  /** @param {Conversation} conversation */
  function draw(conversation) {
    let next = element.firstElementChild;
    for (const message of conversation.messages) {
      const known = lines.get(message.id) ?? line(message);
      lines.set(message.id, known);
      known.draw(message, conversation);
      if (known.item === next) next = next.nextElementSibling;
      else element.insertBefore(known.item, next);
    }
    // Remove messages that the gateway no longer has after a restore from backup.
    while (element.children.length > conversation.messages.length) element.lastElementChild?.remove();
  }
  return { element, draw };
}
