// The patient's page: what the program says is shown in large type, and what the patient says goes back.
import { arrange, converse, of, put, say } from "./talk.js";

/** @typedef {{id: string, title: string, text: string, when: string, is_new: boolean}} Message */
/** @typedef {{state: string, offer: string | null, sentences: string[], qr: {side: number, path: string} | null, buttons: {key: string, words: string}[]}} Setup */
/** @typedef {{name: string, stands: string, is_notable: boolean, is_shown: boolean}} Clinic */
/**
 * @typedef {object} Stands
 * @property {string} name
 * @property {string} clinic
 * @property {string} phone
 * @property {boolean} can_call whether a call for help can reach any clinic
 * @property {boolean} can_return whether a connection can be tried now
 * @property {string} stands
 * @property {string | null} asks_for_code
 * @property {string[]} limits
 * @property {string | null} aside what asks nothing of the patient
 * @property {{short: string, full: string} | null} call
 * @property {string | null} hint
 * @property {{stands: string, values: string} | null} device
 * @property {Message | null} pressing what takes the whole page until it was read
 * @property {Setup | null} setup provisioning
 * @property {Message[]} messages the newest first
 * @property {Clinic[]} clinics none if there is only one
 * @property {import("./talk.js").Talk | null} talk
 */

/** A press that comes so soon was meant for what stood there before. */
const UNREAD = 1_000;

const emergency = /** @type {HTMLDialogElement} */ (of("emergency"));
const typed = /** @type {HTMLInputElement} */ (of("typed"));

let open = "";
let since = 0;

/** @param {Message | null} message */
function press(message) {
  if (!message) {
    emergency.close();
    open = "";
    return;
  }
  put("title", message.title);
  put("text", message.text);
  if (open !== message.id) [open, since] = [message.id, performance.now()];
  if (emergency.open) return;
  const wasTyping = [of("words"), typed].find((field) => field === document.activeElement);
  // Else closing would give it the focus back, when it may be another clinic's.
  wasTyping?.blur();
  emergency.showModal();
  // The next space of a sentence must press no button.
  of(wasTyping ? "title" : "read").focus();
}

/** By message: what stands on the page of it. @type {Map<string, {item: HTMLElement, text: HTMLElement, read: HTMLElement}>} */
const items = new Map();

/** @param {Message} message */
function item({ id }) {
  const [item, text, read] = [document.createElement("li"), document.createElement("p"), document.createElement("button")];
  read.textContent = "I have read this";
  read.addEventListener("click", () => say({ say: "read", alert: id }));
  item.append(text, read);
  return { item, text, read };
}

/** @param {Message[]} messages */
function list(messages) {
  const shown = messages.map((message) => {
    const parts = items.get(message.id) ?? item(message);
    items.set(message.id, parts);
    const said = `${message.when}  ${message.title === "Message" ? "" : `${message.title}: `}${message.text}`;
    if (parts.text.textContent !== said) parts.text.textContent = said;
    parts.item.className = message.is_new ? "new" : "";
    parts.read.hidden = !message.is_new;
    return parts.item;
  });
  arrange(of("messages"), shown);
}

/** @param {Clinic[]} clinics */
function offer(clinics) {
  const place = of("clinics");
  place.hidden = clinics.length === 0;
  for (const [at, { name, stands, is_notable, is_shown }] of clinics.entries()) {
    if (!place.children[at]) {
      const button = place.appendChild(Object.assign(document.createElement("button"), { id: `clinic-${at}` }));
      button.addEventListener("click", () => say({ say: "clinic", at }));
    }
    put(`clinic-${at}`, `${name}\n${stands}`);
    of(`clinic-${at}`).className = is_notable ? "notable" : "";
    of(`clinic-${at}`).setAttribute("aria-pressed", String(is_shown));
  }
}

const SETUP_KEYS = ["s", "r", "c"];
let state = "";

/** It unfolds when there is a code, and folds when that is over. @param {Setup | null} setup */
function setUp(setup) {
  of("setup").hidden = !setup;
  if (!setup) return;
  if (state !== setup.state && (setup.qr || setup.state === "Provisioned")) of("setup").toggleAttribute("open", Boolean(setup.qr));
  state = setup.state;
  put("setup-offer", setup.offer ?? "Set-up, for your clinic's technician");
  put("setup-state", setup.sentences[0] ?? "");
  put("setup-said", setup.sentences.slice(1).join("\n"));
  of("qr").toggleAttribute("hidden", !setup.qr);
  of("qr").setAttribute("viewBox", `0 0 ${setup.qr?.side ?? 1} ${setup.qr?.side ?? 1}`);
  of("qr-path").setAttribute("d", setup.qr?.path ?? "");
  if (setup.qr) of("code").hidden = true;
  for (const key of SETUP_KEYS) {
    const button = setup.buttons.find((button) => button.key === key);
    of(`setup-${key}`).hidden = !button;
    put(`setup-${key}`, button?.words ?? "");
  }
}

let asking = "";

/** @param {Stands} now */
function show(now) {
  put("name", now.name);
  put("clinic", [now.clinic, now.phone].filter(Boolean).join(", "));
  put("stands", [now.stands, ...now.limits].join("\n"));
  of("code").hidden = now.asks_for_code === null;
  // The next clinic has another.
  if (asking !== now.clinic) [asking, typed.value] = [now.clinic, ""];
  put("hint", now.hint ?? now.asks_for_code ?? "");
  of("call").hidden = !now.call;
  put("call-short", now.call?.short ?? "");
  // Not once more what stands above it in large letters.
  put("call-full", (now.call?.full ?? "").replace(`${now.call?.short.toUpperCase()}. `, ""));
  of("over").hidden = !now.call;
  of("help").hidden = !now.can_call;
  of("return").hidden = !now.can_return;
  of("device").hidden = !now.device;
  put("device-stands", now.device?.stands ?? "");
  put("device-values", now.device?.values ?? "");
  put("aside", now.aside ?? "");
  of("list").hidden = now.messages.length === 0;
  list(now.messages);
  of("help-too").hidden = Boolean(now.call) || !now.can_call;
  put("heard", now.call?.full ?? now.call?.short ?? now.hint ?? "");
  offer(now.clinics);
  setUp(now.setup);
  press(now.pressing);
  of("talk").hidden = of("waiting").hidden = !now.talk;
  if (now.talk) converse(now.talk, Math.max(0, now.clinics.findIndex(({ is_shown }) => is_shown)), now.clinic);
}

for (const help of ["help", "help-too"]) of(help).addEventListener("click", () => say({ say: "help", needed: true }));
for (const key of SETUP_KEYS) of(`setup-${key}`).addEventListener("click", () => say({ say: "setup", key }));
of("over").addEventListener("click", () => say({ say: "help", needed: false }));
of("return").addEventListener("click", () => say({ say: "return" }));
of("read").addEventListener("click", () => {
  if (performance.now() - since > UNREAD) say({ say: "read", alert: open });
});
emergency.addEventListener("cancel", (event) => event.preventDefault());
of("code").addEventListener("submit", (event) => {
  event.preventDefault();
  say({ say: "code", code: typed.value });
});

const told = new EventSource("stands");
told.addEventListener("message", ({ data }) => {
  show(JSON.parse(data));
});
setInterval(() => {
  if (told.readyState !== EventSource.OPEN) {
    put("stands", "NO MESSAGES COME: the program on this computer has ended. Start it again.");
  }
}, 2_000);
