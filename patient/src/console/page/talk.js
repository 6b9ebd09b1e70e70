// The conversation with the clinic on the patient's page. Message content is always inserted as text, never as HTML.

/** @typedef {{said: string, name: string, is_here: boolean, is_drawn: boolean}} Attachment */
/**
 * @typedef {object} ChatMessage
 * @property {string} id
 * @property {string} heading
 * @property {string} progress
 * @property {string} text
 * @property {boolean} is_own
 * @property {boolean} is_new
 * @property {boolean} is_grave
 * @property {boolean} can_withdraw
 * @property {Attachment | null} file
 */
/** @typedef {{letters: ChatMessage[], older: number, can_write: boolean, waiting: string | null, deafness: string | null, answers: number, refused: string | null, is_file_refused: boolean}} Conversation */

/** Maximum attachment size, in bytes. */
const MAX_FILE_BYTES = 20 * 2 ** 20;

/** @param {string} id @returns {HTMLElement} */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {HTMLElement} place @param {string} text */
const set = (place, text) => {
  if (place.textContent !== text) place.textContent = text;
};
/** @param {string} id @param {string} text */
export const setText = (id, text) => set(byId(id), text);

/**
 * Replaces an element's children only if they changed, so that a button does not move as it is clicked. @param
 * {HTMLElement} place @param {HTMLElement[]} shown
 */
export function arrange(place, shown) {
  if (shown.length !== place.children.length || shown.some((item, at) => item !== place.children[at])) place.replaceChildren(...shown);
}

/** @param {Record<string, unknown>} what */
export async function sendAction(what) {
  const sent = await fetch("say", { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(what) }).catch(() => null);
  if (!sent?.ok) for (const place of ["hint", "heard"]) setText(place, "Your request did not go through. Press the button again, or telephone your clinic.");
}

const words = /** @type {HTMLTextAreaElement} */ (byId("words"));
const picker = /** @type {HTMLInputElement} */ (byId("picker"));

/**
 * A message being composed. While it is being submitted, `sent` holds the client's response count at submission.
 * @typedef {{text: string, file: File | null, sent: number | null, refused: string}} Draft
 */
/** One draft per clinic, so that a message cannot go to the wrong clinic. @type {Map<number, Draft>} */
const drafts = new Map();
let clinic = 0;
let answers = 0;

function draft() {
  const own = drafts.get(clinic) ?? { text: "", file: null, sent: null, refused: "" };
  drafts.set(clinic, own);
  return own;
}

function showDraft() {
  const { text, file, sent, refused } = draft();
  if (words.value !== text) words.value = text;
  words.readOnly = sent !== null;
  byId("chosen").hidden = !file;
  setText("chosen-name", file ? `Attached file ${file.name}` : "");
  setText("refused", refused && `NOT SENT. ${refused}`);
}

async function send() {
  const own = draft();
  if (own.sent !== null || !(own.text.trim() || own.file)) return;
  own.refused = own.file && own.file.size > MAX_FILE_BYTES ? "The file is larger than 20 MB. It was removed; your text is still here." : "";
  if (own.refused) own.file = null;
  else {
    own.sent = answers;
    showDraft();
    const line = JSON.stringify({ clinic, text: own.text.trim(), file: own.file?.name ?? null });
    const sent = await fetch("write", { method: "POST", body: new Blob([line, "\n", own.file ?? ""]) }).catch(() => null);
    if (!sent?.ok) Object.assign(own, { sent: null, refused: "The patient app on this computer did not accept the message. Try again." });
  }
  showDraft();
}

/** @param {string} text @param {() => void} press */
function button(text, press) {
  const made = Object.assign(document.createElement("button"), { type: "button", textContent: text });
  made.addEventListener("click", press);
  return made;
}

/** @param {string} id */
function item(id) {
  const part = (/** @type {string} */ className) => Object.assign(document.createElement("p"), { className });
  const parts = {
    item: document.createElement("li"), heading: part("heading"), text: part("text"), file: part("file"), link: document.createElement("a"),
    progress: part("progress"),
    read: button("I have read this", () => sendAction({ say: "seen", message: id })),
    // Avoid confirm(): it blocks the page, so no emergency alert could be shown while it is open.
    withdraw: button("Withdraw", () => parts.item.classList.add("asks")),
    question: part("question"),
  };
  parts.withdraw.className = "withdraw";
  parts.question.append("Withdraw this message? It may have been read. ", button("Yes, withdraw it", () => sendAction({ say: "withdraw", message: id })), " ", button("No", () => parts.item.classList.remove("asks")));
  parts.item.append(parts.heading, parts.text, parts.link, parts.file, parts.progress, parts.read, parts.withdraw, parts.question);
  return parts;
}

/** @type {Map<string, ReturnType<typeof item>>} */
let items = new Map();

/** @param {ReturnType<typeof item>} parts @param {ChatMessage} letter */
function fill(parts, { id, heading, text, progress, file, is_own, is_new, is_grave, can_withdraw }) {
  set(parts.heading, heading);
  set(parts.text, text);
  set(parts.progress, progress);
  set(parts.file, file?.said ?? "");
  for (const [name, is] of Object.entries({ own: is_own, new: is_new, grave: is_grave })) parts.item.classList.toggle(name, is);
  parts.read.hidden = !is_new;
  parts.withdraw.hidden = parts.question.hidden = !can_withdraw;
  parts.link.hidden = !file?.is_here;
  if (!file?.is_here) parts.link.replaceChildren();
  else if (!parts.link.firstChild) {
    Object.assign(parts.link, { href: `file/${id}`, download: file.name });
    parts.link.append(file.is_drawn ? Object.assign(document.createElement("img"), { loading: "lazy", alt: file.name, src: `file/${id}` }) : `Save ${file.name}`);
  }
}

/**
 * Renders the conversation.
 * @param {Conversation} talk
 * @param {number} at the clinic's index
 * @param {string} name the clinic's name
 */
export function showConversation(talk, at, name) {
  // Remove the focus when the clinic changes, so that the patient does not keep typing to the wrong clinic.
  if (at !== clinic) words.blur();
  const isAnswered = at === clinic && answers !== talk.answers;
  [clinic, answers] = [at, talk.answers];
  const own = draft();
  // Show any new rejection, including a failure to withdraw a message.
  if (isAnswered) own.refused = talk.refused ?? "";
  if (own.sent !== null && own.sent !== answers) Object.assign(own, { sent: null }, talk.refused ? { refused: talk.refused, file: talk.is_file_refused ? null : own.file } : { text: "", file: null });
  showDraft();
  byId("write").hidden = !talk.can_write;
  setText("whom", `Write to ${name}`);
  setText("deafness", talk.deafness ?? "");
  setText("waiting-said", talk.waiting ?? "");
  byId("waiting-link").hidden = !talk.waiting;
  byId("older").hidden = talk.older === 0;
  items = new Map(talk.letters.map((letter) => {
    const parts = items.get(letter.id) ?? item(letter.id);
    fill(parts, letter);
    return [letter.id, parts];
  }));
  arrange(byId("letters"), [...items.values()].map(({ item }) => item));
}

/** @param {File | null} file */
function choose(file) {
  Object.assign(draft(), { file, refused: "" });
  picker.value = "";
  showDraft();
}

words.addEventListener("input", () => { draft().text = words.value; });
picker.addEventListener("change", () => choose(picker.files?.[0] ?? null));
byId("pick").addEventListener("click", () => picker.click());
byId("unpick").addEventListener("click", () => choose(null));
byId("older").addEventListener("click", () => sendAction({ say: "older" }));
byId("write").addEventListener("submit", (event) => {
  event.preventDefault();
  send();
});
