// The editor for messages to a patient, with attachment upload. Retries reuse the message id, so nothing is sent
// twice.

import { Refused } from "./api.js";
import { notice } from "./dialog.js";
import { h, setText } from "./dom.js";
import * as live from "./live.js";
import { t } from "./words.js";

/** @import { Message } from "./types.js" */

/** The gateway's limits in bytes: upload chunk, attachment and message text. */
const [PIECE, LARGEST, LONGEST] = [1 << 20, 20 << 20, 3_500];
const KINDS = ".jpg,.jpeg,.png,.webp,.heic,.pdf,.txt";
/** Upload attempts per chunk, and the delay between them in milliseconds. */
const [TRIES, PAUSE] = [3, 500];

/** @param {Blob} piece @returns {Promise<string>} */
const base64 = (piece) => new Promise((resolve, reject) => {
  const reader = new FileReader();
  reader.addEventListener("load", () => resolve(String(reader.result).split(",")[1] ?? ""));
  reader.addEventListener("error", () => reject(new Error(t("file.unreadable"))));
  reader.readAsDataURL(piece);
});

/** @param {unknown} error @param {string} code */
const is = (error, code) => error instanceof Refused && error.code === code;

/**
 * @param {string} patient
 * @param {(verb: string, fields: Record<string, unknown>) => Promise<any>} ask runs an operation for this patient
 */
export function writing(patient, ask) {
  const text = h("textarea", { id: "writing", rows: 2, onkeydown: (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && (event.ctrlKey || event.metaKey) && button.click() });
  const picker = h("input", { id: "attached", type: "file", accept: KINDS, "aria-describedby": "kinds", onchange: choose });
  const remove = h("button", { type: "button", hidden: true, onclick: () => { picker.value = ""; choose(); picker.focus(); } }, t("file.remove"));
  const [button, progress] = [h("button", { class: "main" }, t("message.send")), h("progress", { hidden: true, "aria-label": t("file.sending") })];
  // The label names the recipient, because the page heading may have scrolled out of view.
  const label = h("label", { for: "writing" });
  const trouble = h("p", { class: "trouble", role: "alert" });
  const element = h("form", { onsubmit: submit }, h("div", { class: "field" }, label, text),
    h("div", { class: "buttons" }, h("label", { for: "attached", class: "unseen" }, t("file.choose")), picker, remove, button), h("small", { id: "kinds" }, t("file.kinds")), progress, trouble);
  let [id, offset, isBusy] = [crypto.randomUUID(), 0, false];

  function resetMessageId() {
    [id, offset] = [crypto.randomUUID(), 0];
  }

  function choose() {
    resetMessageId();
    remove.hidden = !picker.files?.length;
    setText(trouble, "");
  }

  function clear() {
    element.reset();
    choose();
  }

  /** @param {File} file */
  async function upload(file) {
    [progress.max, progress.value, progress.hidden] = [file.size, offset, false];
    for (let tries = 1; offset < file.size; progress.value = offset) {
      const data = await base64(file.slice(offset, offset + PIECE));
      try {
        offset = await ask("attach", { id, size: file.size, offset, data });
        tries = 1;
      } catch (error) {
        if (!is(error, "not_reached") || ++tries > TRIES) throw error;
        await new Promise((resolve) => setTimeout(resolve, PAUSE));
      }
    }
  }

  async function send() {
    const file = picker.files?.[0];
    if (!file && text.value.trim() === "") throw new Error(t("write.empty"));
    if (new Blob([text.value.trim()]).size > LONGEST) throw new Error(t("write.long"));
    if (file && (file.size === 0 || file.size > LARGEST)) throw new Error(t(file.size ? "file.large" : "file.empty"));
    if (file) await upload(file);
    await ask("message", { id, text: text.value, attachment: file?.name ?? null });
  }

  /** @param {SubmitEvent} event */
  async function submit(event) {
    event.preventDefault();
    if (isBusy) return;
    hold(true);
    setText(trouble, "");
    text.focus();
    try {
      await send();
      clear();
    } catch (error) {
      if (is(error, "file_incomplete")) resetMessageId();
      setText(trouble, is(error, "not_reached") ? t("write.again") : error instanceof Error ? error.message : String(error));
      // Sending continues after the user leaves the page, so report a failure in a global notice.
      if (!element.isConnected) notice(t("write.failed", { who: live.nameOf(patient) }), true);
    }
    hold(false);
  }

  /** @param {boolean} isOn */
  function hold(isOn) {
    isBusy = text.readOnly = picker.disabled = remove.disabled = button.disabled = isOn;
    progress.hidden = true;
  }

  /** @param {Message[]} messages the conversation's current messages */
  function settle(messages) {
    setText(label, t("write", { who: live.nameAndRoom(patient) }));
    // If the draft's id is in the conversation, it was sent and only the response was lost. Text edited since then
    // gets a new id.
    const sent = !isBusy && messages.find((message) => message.id === id);
    if (sent) (sent.text === text.value.trim() ? clear : choose)();
  }
  return { element, settle };
}
