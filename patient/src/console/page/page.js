// The patient's page: what the program says is shown in large type, and what the patient says goes back.

/** @typedef {{id: string, title: string, text: string, when: string, is_new: boolean}} Message */
/** @typedef {{state: string, offer: string | null, sentences: string[], qr: {side: number, path: string} | null, buttons: {key: string, words: string}[]}} Setup */
/**
 * @typedef {object} Stands
 * @property {string} name
 * @property {string} clinic
 * @property {string} phone
 * @property {boolean} is_connected
 * @property {string} stands
 * @property {string | null} asks_for_code
 * @property {string[]} limits
 * @property {{short: string, full: string} | null} call
 * @property {string | null} hint
 * @property {{stands: string, values: string} | null} device
 * @property {Message | null} pressing what takes the whole page until it was read
 * @property {Setup | null} setup provisioning
 * @property {Message[]} messages the newest first
 */

/** A press that comes so soon was meant for what stood there before. */
const UNREAD = 1_000;

/** @param {string} id @returns {HTMLElement} */
const of = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id @param {string} text */
const put = (id, text) => {
  if (of(id).textContent !== text) of(id).textContent = text;
};
const emergency = /** @type {HTMLDialogElement} */ (of("emergency"));
const typed = /** @type {HTMLInputElement} */ (of("typed"));

/** @param {Record<string, unknown>} what */
async function say(what) {
  const sent = await fetch("say", { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(what) }).catch(() => null);
  if (!sent?.ok) for (const place of ["hint", "heard"]) put(place, "This was not heard. Press again, or call your clinic by telephone.");
}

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
  if (!emergency.open) emergency.showModal();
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

/** What somebody is about to press stays where it is. @param {Message[]} messages */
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
  const place = of("messages");
  if (shown.length !== place.children.length || shown.some((item, at) => item !== place.children[at])) place.replaceChildren(...shown);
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

/** @param {Stands} now */
function show(now) {
  put("name", now.name);
  put("clinic", [now.clinic, now.phone].filter(Boolean).join(", "));
  put("stands", [now.stands, ...now.limits].join("\n"));
  of("code").hidden = now.asks_for_code === null;
  put("hint", now.hint ?? now.asks_for_code ?? "");
  of("call").hidden = !now.call;
  put("call-short", now.call?.short ?? "");
  put("call-full", now.call?.full ?? "");
  of("over").hidden = !now.call;
  of("help").hidden = now.asks_for_code !== null;
  of("return").hidden = now.is_connected || now.asks_for_code !== null;
  of("device").hidden = !now.device;
  put("device-stands", now.device?.stands ?? "");
  put("device-values", now.device?.values ?? "");
  of("list").hidden = now.messages.length === 0;
  list(now.messages);
  of("help-too").hidden = Boolean(now.call);
  put("heard", now.call?.full ?? now.call?.short ?? now.hint ?? "");
  setUp(now.setup);
  press(now.pressing);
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

export {};
