// The call for help and its status. The telephone numbers are on every screen too, because they need no connection.

import { awaitsEmergency, currentCall, mustTelephone } from "./attention.js";
import { aside, button, icon, notice, paragraph } from "./components.js";
import { h } from "./dom.js";
import { act, callForHelp } from "./lifecycle.js";
import { goHome } from "./navigation.js";
import { state } from "./state.js";
import { phrase, t } from "./words.js";

/** @import { View } from "./types.js" */

/** A second tap within this time is a tremor or a double tap, and must not cancel the call. */
const DOUBLE_TAP_MS = 1000;
const TONES = /** @type {const} */ ({ sending: "primary", unsent: "danger", heard: "primary", unanswered: "danger", accepted: "success" });

let calledAt = -Infinity;

function call() {
  calledAt = performance.now();
  // The button disappears, and a double tap must not press what was under it.
  document.body.animate({ pointerEvents: ["none", "none"] }, DOUBLE_TAP_MS / 2);
  callForHelp();
  goHome();
}

function cancel() {
  if (performance.now() - calledAt > DOUBLE_TAP_MS) act({ help: false });
}

/** @param {string} label @param {string | null | undefined} number @param {string} style */
function telephone(label, number, style) {
  if (!number) return null;
  // The clinic may have added words, such as opening hours, and "(0)" is not dialled after a country code.
  const dialled = /\+?\d[\d\s()/.-]*/.exec(number.replace(/(?<country>\+\d+\s*)\(0\)/, "$<country>"))?.[0].replace(/[^\d+]/g, "");
  const text = h("span", {}, `${label} `, h("bdi", { class: "number" }, number));
  return dialled ? h("a", { class: `button ${style}`, href: `tel:${dialled}` }, icon("telephone"), text) : paragraph(text);
}

/** @param {NonNullable<View["call"]>} call @param {boolean} keepsTrying */
function status({ stage, by }, keepsTrying) {
  return notice(TONES[stage],
    h("h2", {}, phrase(`help.${stage}`, { name: by || t("help.staff") })),
    paragraph(t(`help.${stage}.text`)),
    stage === "unsent" && keepsTrying && paragraph(t("help.trying")));
}

/** @param {boolean} isUrgent */
export function telephones(isUrgent) {
  const clinic = state.view.names.phone || state.portal?.phone;
  const emergency = state.portal?.emergency_number;
  return [
    telephone(t("help.clinic"), clinic, isUrgent ? "danger" : ""),
    telephone(t("help.emergency"), emergency, isUrgent && !clinic ? "danger" : "") ?? aside(t("help.noNumber")),
  ];
}

function callState() {
  const { phase, view } = state;
  const canCall = view.paired && (phase === "running" || phase === "elsewhere") && !["revoked", "displaced"].includes(view.connection);
  const current = phase === "running" && view.paired ? currentCall() : null;
  return { canCall, current };
}

/** The help button, which stays at the top of the screen, away from the thumb and the keyboard. @param {boolean} isMainAction */
export function helpBar(isMainAction) {
  const { canCall, current } = callState();
  return canCall && !current && h("aside", { class: "help-bar stack" }, button([icon("bell"), t("help.call")], call, isMainAction ? "danger" : "danger outlined"));
}

export function helpPanel() {
  const { canCall, current } = callState();
  return h("section", { class: "stack", "aria-label": t("help.region") },
    h("div", { id: "call-status", role: "alert" }, current && status(current, canCall)),
    telephones(mustTelephone() || awaitsEmergency()),
    canCall && current?.stage === "accepted" && button(t("help.again"), call),
    current && button(t("help.cancel"), cancel));
}
