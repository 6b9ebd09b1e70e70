// The patient's browser page: shows the client's state in large type and sends the patient's actions back.
import { arrange, byId, sendAction, setText, showConversation } from "./talk.js";

/** @typedef {{id: string, title: string, text: string, when: string, is_new: boolean}} Message */
/** @typedef {{state: string, offer: string | null, sentences: string[], qr: {side: number, path: string} | null, buttons: {key: string, words: string}[]}} Setup */
/** @typedef {{name: string, stands: string, is_notable: boolean, is_shown: boolean}} Clinic */
/**
 * @typedef {object} PageState
 * @property {string} name
 * @property {string} clinic
 * @property {string} phone
 * @property {boolean} can_call whether a call for help can reach any clinic
 * @property {boolean} can_return whether a connection can be tried now
 * @property {string} stands the connection status text
 * @property {string | null} asks_for_code
 * @property {string[]} limits warnings about features that are not working
 * @property {string | null} aside an informational notice that needs no action
 * @property {{short: string, full: string} | null} call
 * @property {string | null} hint
 * @property {{stands: string, values: string} | null} device
 * @property {Message | null} pressing the alert that covers the page until it is confirmed
 * @property {Setup | null} setup the provisioning status
 * @property {Message[]} messages the newest first
 * @property {Clinic[]} clinics empty if the patient has only one clinic
 * @property {import("./talk.js").Conversation | null} talk
 */

/** Clicks within this many milliseconds of an alert opening are ignored, because they were aimed at the previous content. */
const MIN_READING_MS = 1_000;

const emergency = /** @type {HTMLDialogElement} */ (byId("emergency"));
const typed = /** @type {HTMLInputElement} */ (byId("typed"));

let open = "";
let since = 0;

/** @param {Message | null} message */
function showUrgent(message) {
  if (!message) {
    emergency.close();
    open = "";
    return;
  }
  setText("title", message.title);
  setText("text", message.text);
  if (open !== message.id) [open, since] = [message.id, performance.now()];
  if (emergency.open) return;
  const wasTyping = [byId("words"), typed].find((field) => field === document.activeElement);
  // Otherwise closing the dialog would refocus the text field, which by then may belong to another clinic.
  wasTyping?.blur();
  emergency.showModal();
  // If the patient was typing, focus the title so that the next space does not activate a button.
  byId(wasTyping ? "title" : "read").focus();
}

/**
 * The DOM elements of each message, by message ID. @type {Map<string, {item: HTMLElement, text: HTMLElement, read:
 * HTMLElement}>}
 */
const items = new Map();

/** @param {Message} message */
function item({ id }) {
  const [item, text, read] = [document.createElement("li"), document.createElement("p"), document.createElement("button")];
  read.textContent = "I have read this";
  read.addEventListener("click", () => sendAction({ say: "read", alert: id }));
  item.append(text, read);
  return { item, text, read };
}

/** @param {Message[]} messages */
function list(messages) {
  const shown = messages.map((message) => {
    const parts = items.get(message.id) ?? item(message);
    items.set(message.id, parts);
    const line = `${message.when}  ${message.title === "Message" ? "" : `${message.title}: `}${message.text}`;
    if (parts.text.textContent !== line) parts.text.textContent = line;
    parts.item.className = message.is_new ? "new" : "";
    parts.read.hidden = !message.is_new;
    return parts.item;
  });
  arrange(byId("messages"), shown);
}

/** @param {Clinic[]} clinics */
function showClinics(clinics) {
  const place = byId("clinics");
  place.hidden = clinics.length === 0;
  for (const [at, { name, stands, is_notable, is_shown }] of clinics.entries()) {
    if (!place.children[at]) {
      const button = place.appendChild(Object.assign(document.createElement("button"), { id: `clinic-${at}` }));
      button.addEventListener("click", () => sendAction({ say: "clinic", at }));
    }
    setText(`clinic-${at}`, `${name}\n${stands}`);
    byId(`clinic-${at}`).className = is_notable ? "notable" : "";
    byId(`clinic-${at}`).setAttribute("aria-pressed", String(is_shown));
  }
}

const SETUP_KEYS = ["s", "r", "c"];
let state = "";

/** Renders the set-up section, which expands when a code is shown and collapses after provisioning. @param {Setup | null} setup */
function setUp(setup) {
  byId("setup").hidden = !setup;
  if (!setup) return;
  if (state !== setup.state && (setup.qr || setup.state === "Provisioned")) byId("setup").toggleAttribute("open", Boolean(setup.qr));
  state = setup.state;
  setText("setup-offer", setup.offer ?? "Set-up, for your clinic's technician");
  setText("setup-state", setup.sentences[0] ?? "");
  setText("setup-said", setup.sentences.slice(1).join("\n"));
  byId("qr").toggleAttribute("hidden", !setup.qr);
  byId("qr").setAttribute("viewBox", `0 0 ${setup.qr?.side ?? 1} ${setup.qr?.side ?? 1}`);
  byId("qr-path").setAttribute("d", setup.qr?.path ?? "");
  if (setup.qr) byId("code").hidden = true;
  for (const key of SETUP_KEYS) {
    const button = setup.buttons.find((button) => button.key === key);
    byId(`setup-${key}`).hidden = !button;
    setText(`setup-${key}`, button?.words ?? "");
  }
}

let asking = "";

/** @param {PageState} now */
function show(now) {
  setText("name", now.name);
  setText("clinic", [now.clinic, now.phone].filter(Boolean).join(", "));
  setText("stands", [now.stands, ...now.limits].join("\n"));
  byId("code").hidden = now.asks_for_code === null;
  // Clear the typed pairing code when the clinic changes, because each clinic issues its own.
  if (asking !== now.clinic) [asking, typed.value] = [now.clinic, ""];
  setText("hint", now.hint ?? now.asks_for_code ?? "");
  byId("call").hidden = !now.call;
  setText("call-short", now.call?.short ?? "");
  // Remove the headline from the full text, because it is already shown above in large type.
  setText("call-full", (now.call?.full ?? "").replace(`${now.call?.short.toUpperCase()}. `, ""));
  byId("over").hidden = !now.call;
  byId("help").hidden = !now.can_call;
  byId("return").hidden = !now.can_return;
  byId("device").hidden = !now.device;
  setText("device-stands", now.device?.stands ?? "");
  setText("device-values", now.device?.values ?? "");
  setText("aside", now.aside ?? "");
  byId("list").hidden = now.messages.length === 0;
  list(now.messages);
  byId("help-too").hidden = Boolean(now.call) || !now.can_call;
  setText("heard", now.call?.full ?? now.call?.short ?? now.hint ?? "");
  showClinics(now.clinics);
  setUp(now.setup);
  showUrgent(now.pressing);
  byId("talk").hidden = byId("waiting").hidden = !now.talk;
  if (now.talk) showConversation(now.talk, Math.max(0, now.clinics.findIndex(({ is_shown }) => is_shown)), now.clinic);
}

for (const help of ["help", "help-too"]) byId(help).addEventListener("click", () => sendAction({ say: "help", needed: true }));
for (const key of SETUP_KEYS) byId(`setup-${key}`).addEventListener("click", () => sendAction({ say: "setup", key }));
byId("over").addEventListener("click", () => sendAction({ say: "help", needed: false }));
byId("return").addEventListener("click", () => sendAction({ say: "return" }));
byId("read").addEventListener("click", () => {
  if (performance.now() - since > MIN_READING_MS) sendAction({ say: "read", alert: open });
});
emergency.addEventListener("cancel", (event) => event.preventDefault());
byId("code").addEventListener("submit", (event) => {
  event.preventDefault();
  sendAction({ say: "code", code: typed.value });
});

const updates = new EventSource("stands");
updates.addEventListener("message", ({ data }) => {
  show(JSON.parse(data));
});
setInterval(() => {
  if (updates.readyState !== EventSource.OPEN) {
    setText("stands", "NOT RECEIVING MESSAGES: the patient app on this computer has stopped. Start it again.");
  }
}, 2_000);
