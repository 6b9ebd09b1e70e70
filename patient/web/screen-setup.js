// Pairing. The invitation's link supplies the code, but only a press uses it, so a link preview cannot use it up.

import { listen } from "./client.js";
import { aside, button, errorText, notice, paragraph, title } from "./components.js";
import { h } from "./dom.js";
import { mustInstall, persist } from "./installation.js";
import { act, restart } from "./lifecycle.js";
import { go, goHome } from "./navigation.js";
import { renewAfterPairing } from "./notifications.js";
import { languageButtons } from "./screen-settings.js";
import { state, update } from "./state.js";
import * as storage from "./storage.js";
import { phrase, t } from "./words.js";

/** @import { PairingProblem } from "./types.js" */

let staysInBrowser = false;

/** @param {Partial<typeof state.setup>} changes */
const change = (changes) => update({ setup: { ...state.setup, ...changes } });

/** @param {string} code */
const plain = (code) => code.replace(/[\s-]/g, "").toUpperCase();

/** Takes the code from the address, and removes it from the history. */
async function readLink() {
  const code = location.hash.slice(1);
  history.replaceState(null, "", "/");
  // A patient may keep scanning the same invitation in order to open the app.
  if (!code || plain(code) === await storage.setting("invitation")) return;
  change({ code, isFromLink: true, problem: null });
  update({ place: "setup" });
}

/** @param {Event} event */
function submit(event) {
  event.preventDefault();
  change({ isBusy: true, problem: null });
  // The patient may have pasted the whole link.
  act({ pair: { origin: location.origin, code: state.setup.code.replace(/^.*#/, "").trim() } });
}

/** @param {PairingProblem | null} problem */
async function finish(problem) {
  if (problem) {
    change({ isBusy: false, isFromLink: state.setup.isFromLink && problem === "unreachable", problem });
    if (problem !== "malformed") await restart();
    return;
  }
  storage.saveSetting("invitation", plain(state.setup.code.replace(/^.*#/, "")));
  storage.saveSetting("draft", "");
  storage.saveSetting("awaited", []);
  update({ awaited: [], setup: { code: "", isFromLink: false, isBusy: false, problem: null }, draft: { text: "", file: null, isBusy: false, problem: null } });
  goHome();
  if (state.portal?.vapid) go("notifications");
  persist();
  // The phone may have been another patient's, whose notifications must stop.
  await renewAfterPairing();
}

function installScreen() {
  const stay = () => {
    staysInBrowser = true;
    update();
  };
  return [
    title(t("install.title")),
    h("ol", { class: "steps stack tight" }, /** @type {const} */ (["install.share", "install.add", "install.open"]).map((key) => h("li", {}, t(key)))),
    state.setup.isFromLink && h("p", { class: "card code large" }, state.setup.code),
    aside(t("install.why")),
    button(t("install.skip"), stay),
  ];
}

export function setupScreen() {
  const { setup, portal, view } = state;
  if (mustInstall && !staysInBrowser && !view.paired) return installScreen();
  const field = h("input", {
    id: "code", class: "field code large", value: setup.code, autocomplete: "off", autocapitalize: "characters", autocorrect: "off", spellcheck: "false",
    "aria-describedby": "code-hint code-error", "aria-invalid": ["malformed", "wrong", "invalid"].includes(setup.problem ?? "") ? "true" : null,
    oninput: (/** @type {{target: HTMLInputElement}} */ { target }) => change({ code: target.value }),
  });
  return [
    title(t("setup.title")),
    paragraph(phrase("setup.text", { clinic: portal?.clinic ?? t("setup.clinic") })),
    view.paired && view.connection !== "revoked" && notice("warning", paragraph(t("setup.already"))),
    view.paired && paragraph(t("setup.replaces")),
    h("form", { class: "stack", onsubmit: submit },
      !setup.isFromLink && h("div", { class: "stack tight" },
        h("label", { for: "code" }, h("strong", {}, t("setup.code"))), field, h("p", { id: "code-hint", class: "muted" }, t("setup.hint"))),
      errorText("code-error", setup.problem && t(`setup.${setup.problem}`)),
      h("button", { class: "button primary large", disabled: setup.isBusy }, t(setup.isBusy ? "connection.connecting" : "setup.action"))),
    !setup.isFromLink && !view.paired && aside(t("setup.lost")),
    languageButtons(),
  ];
}

export async function begin() {
  listen((effect) => effect.do === "paired" && finish(effect.problem));
  addEventListener("hashchange", readLink);
  await readLink();
}
