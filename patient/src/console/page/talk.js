// The conversation with the clinic on the patient's page. What others wrote only ever becomes text.

/** @typedef {{said: string, name: string, is_here: boolean, is_drawn: boolean}} Enclosure */
/**
 * @typedef {object} Letter
 * @property {string} id
 * @property {string} heading
 * @property {string} progress
 * @property {string} text
 * @property {boolean} is_own
 * @property {boolean} is_new
 * @property {boolean} is_grave
 * @property {boolean} can_withdraw
 * @property {Enclosure | null} file
 */
/** @typedef {{letters: Letter[], older: number, can_write: boolean, waiting: string | null, deafness: string | null, answers: number, refused: string | null, is_file_refused: boolean}} Talk */

/** Bytes of the largest file. */
const LARGEST = 20 * 2 ** 20;

/** @param {string} id @returns {HTMLElement} */
export const of = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {HTMLElement} place @param {string} text */
const set = (place, text) => {
  if (place.textContent !== text) place.textContent = text;
};
/** @param {string} id @param {string} text */
export const put = (id, text) => set(of(id), text);

/** What somebody is about to press stays where it is. @param {HTMLElement} place @param {HTMLElement[]} shown */
export function arrange(place, shown) {
  if (shown.length !== place.children.length || shown.some((item, at) => item !== place.children[at])) place.replaceChildren(...shown);
}

/** @param {Record<string, unknown>} what */
export async function say(what) {
  const sent = await fetch("say", { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(what) }).catch(() => null);
  if (!sent?.ok) for (const place of ["hint", "heard"]) put(place, "This was not heard. Press again, or call your clinic by telephone.");
}

const words = /** @type {HTMLTextAreaElement} */ (of("words"));
const picker = /** @type {HTMLInputElement} */ (of("picker"));

/** What is being written; `sent`: how often the program had answered when it was sent. @typedef {{text: string, file: File | null, sent: number | null, refused: string}} Draft */
/** Each clinic has its own, so that none gets what was meant for another. @type {Map<number, Draft>} */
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
  of("chosen").hidden = !file;
  put("chosen-name", file ? `With the file ${file.name}` : "");
  put("refused", refused && `NOT SENT. ${refused}`);
}

async function send() {
  const own = draft();
  if (own.sent !== null || !(own.text.trim() || own.file)) return;
  own.refused = own.file && own.file.size > LARGEST ? "The file is larger than 20 MB. It was taken off; your words are kept." : "";
  if (own.refused) own.file = null;
  else {
    own.sent = answers;
    showDraft();
    const line = JSON.stringify({ clinic, text: own.text.trim(), file: own.file?.name ?? null });
    const sent = await fetch("write", { method: "POST", body: new Blob([line, "\n", own.file ?? ""]) }).catch(() => null);
    if (!sent?.ok) Object.assign(own, { sent: null, refused: "The program on this computer did not take it. Try again." });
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
    read: button("I have read this", () => say({ say: "seen", message: id })),
    // No confirm(): while that stands open, no emergency would be shown.
    withdraw: button("Withdraw", () => parts.item.classList.add("asks")),
    question: part("question"),
  };
  parts.withdraw.className = "withdraw";
  parts.question.append("Withdraw this? It may have been read. ", button("Yes, withdraw it", () => say({ say: "withdraw", message: id })), " ", button("No", () => parts.item.classList.remove("asks")));
  parts.item.append(parts.heading, parts.text, parts.link, parts.file, parts.progress, parts.read, parts.withdraw, parts.question);
  return parts;
}

/** @type {Map<string, ReturnType<typeof item>>} */
let items = new Map();

/** @param {ReturnType<typeof item>} parts @param {Letter} letter */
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

/** @param {Talk} talk @param {number} at which clinic's it is @param {string} name */
export function converse(talk, at, name) {
  // Whoever goes on typing must not write to another clinic unawares.
  if (at !== clinic) words.blur();
  const isAnswered = at === clinic && answers !== talk.answers;
  [clinic, answers] = [at, talk.answers];
  const own = draft();
  // Also that a message could not be withdrawn.
  if (isAnswered) own.refused = talk.refused ?? "";
  if (own.sent !== null && own.sent !== answers) Object.assign(own, { sent: null }, talk.refused ? { refused: talk.refused, file: talk.is_file_refused ? null : own.file } : { text: "", file: null });
  showDraft();
  of("write").hidden = !talk.can_write;
  put("whom", `Write to ${name}`);
  put("deafness", talk.deafness ?? "");
  put("waiting-said", talk.waiting ?? "");
  of("waiting-link").hidden = !talk.waiting;
  of("older").hidden = talk.older === 0;
  items = new Map(talk.letters.map((letter) => {
    const parts = items.get(letter.id) ?? item(letter.id);
    fill(parts, letter);
    return [letter.id, parts];
  }));
  arrange(of("letters"), [...items.values()].map(({ item }) => item));
}

/** @param {File | null} file */
function choose(file) {
  Object.assign(draft(), { file, refused: "" });
  picker.value = "";
  showDraft();
}

words.addEventListener("input", () => { draft().text = words.value; });
picker.addEventListener("change", () => choose(picker.files?.[0] ?? null));
of("pick").addEventListener("click", () => picker.click());
of("unpick").addEventListener("click", () => choose(null));
of("older").addEventListener("click", () => say({ say: "older" }));
of("write").addEventListener("submit", (event) => {
  event.preventDefault();
  send();
});
