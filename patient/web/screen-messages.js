// The conversation with the clinic, newest message first.

import { unreadMessages } from "./attention.js";
import { step } from "./client.js";
import { aside, badge, button, icon, pagedList, paragraph, title, written } from "./components.js";
import { h } from "./dom.js";
import { act } from "./lifecycle.js";
import { go } from "./navigation.js";
import { state, update } from "./state.js";
import * as storage from "./storage.js";
import { moment, number, phrase, t } from "./words.js";

/** @import { Attachment, Message } from "./types.js" */

/** The messages first read during this visit to the screen, which stay marked as new. @type {Set<string>} */
const justRead = new Set();
/** The address of each attachment on the screen, or null while it loads. @type {Map<string, string | null>} */
const urls = new Map();

/** Marks a message as read once its end has been on the screen. After the patient has left, forgets the visit. */
export function markVisibleAsRead() {
  if (state.place !== "messages") {
    justRead.clear();
    urls.forEach((url) => url && URL.revokeObjectURL(url));
    urls.clear();
  }
  const top = document.querySelector(".help-bar")?.getBoundingClientRect().bottom ?? 0;
  const ids = unreadMessages().map(({ id }) => id).filter((id) => {
    const bottom = document.getElementById(id)?.getBoundingClientRect().bottom ?? -1;
    return !document.hidden && !justRead.has(id) && bottom >= top && bottom <= innerHeight;
  });
  ids.forEach((id) => justRead.add(id));
  if (ids.length > 0) step({ read: ids });
}

/** @param {Attachment} file */
function urlOf({ key, type }) {
  if (!urls.has(key)) {
    urls.set(key, null);
    storage.file(key).then((bytes) => {
      if (bytes) urls.set(key, URL.createObjectURL(new Blob([bytes], { type })));
      update();
    });
  }
  return urls.get(key);
}

/** @param {Attachment} file */
function attachment(file) {
  if (file.state === "damaged") return aside(t("messages.damaged"));
  if (file.state === "receiving") return aside(phrase("messages.receiving", { percent: number(file.percent) }));
  const url = urlOf(file);
  return url && h("div", { class: "stack tight" },
    file.isImage && h("img", { class: "photo", src: url, alt: `${t("messages.photo")}: ${file.name}` }),
    h("a", { href: url, download: file.name }, phrase("messages.save", { name: file.name })));
}

/** The progress of the patient's own message. @param {Message} message */
function delivery({ status, file }) {
  if (status === "withdrawn") return null;
  const isArriving = status === "delivered" || status === "read";
  const isUploading = isArriving && file?.state === "sending";
  const [tone, symbol] = isArriving && !isUploading ? /** @type {const} */ (["success", "tick"])
    : /** @type {const} */ ([isArriving || status === "waiting" ? "warning" : "danger", "waiting"]);
  const text = isUploading ? phrase("messages.sending", { percent: number(file.percent) }) : t(`messages.${status}`);
  return h("p", { class: `delivery row toned ${tone}` }, icon(symbol), text);
}

const list = pagedList((/** @type {Message} */ message) => {
  const { id, by, status, file } = message;
  const isOwn = by === null;
  const isWithdrawn = status === "withdrawn";
  return h("li", { id, class: `card message stack tight ${isOwn ? "own" : ""}`, "data-key": id },
    h("div", { class: "row spread" },
      h("h2", {}, h("bdi", {}, isOwn ? t("messages.you") : by || t("clinic"))),
      !isOwn && (status === "delivered" || justRead.has(id)) && badge("danger", t("new"))),
    aside(moment(message.time)),
    message.isAccess && paragraph(h("strong", {}, t("messages.access"))),
    isWithdrawn ? aside(t("messages.withdrawn")) : message.text && written(message.text),
    file && attachment(file),
    isOwn && h("div", { role: "status" }, delivery(message)),
    isOwn && !isWithdrawn && h("details", {},
      h("summary", {}, t("messages.withdraw")),
      h("div", { class: "stack tight" }, aside(t("messages.withdraw.text")), button(t("messages.withdraw.action"), () => act({ withdraw: id })))));
}, update);

export function messagesScreen() {
  const { messages, connection } = state.view;
  return [
    title(t("messages.title")),
    connection !== "revoked" && button([icon("message"), t("write.title")], () => go("write"), "primary"),
    messages.length === 0 && paragraph(t("messages.none")),
    list(messages),
  ];
}
