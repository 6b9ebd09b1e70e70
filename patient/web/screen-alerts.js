// Emergencies, which fill the screen until the patient confirms them, and the list of all alerts.

import { aside, badge, button, icon, notice, pagedList, paragraph, title, written } from "./components.js";
import { h } from "./dom.js";
import { act } from "./lifecycle.js";
import { state, update } from "./state.js";
import { moment, number, phrase, t } from "./words.js";

/** @import { Alert } from "./types.js" */

/** A tap this soon after an alert appears was meant for the previous screen. */
const REACTION_MS = 1000;

/** The alert that fills the screen. */
let current = { id: "", canConfirm: false };

/** @param {Alert} alert */
function cancelledText({ text, cancelledText: earlier }) {
  // A cancellation may already quote the whole alert.
  return earlier !== null && !text.includes(earlier) && h("div", { class: "stack tight" }, aside(t("alerts.noLonger")), written(earlier, "muted"));
}

/** @param {Alert} alert @param {number} following The number of alerts that will fill the screen after this one. */
export function urgentScreen(alert, following) {
  if (current.id !== alert.id) {
    current = { id: alert.id, canConfirm: false };
    const own = current;
    setTimeout(() => {
      own.canConfirm = true;
      update();
    }, REACTION_MS);
  }
  const tone = alert.kind === "emergency" ? "danger" : "success";
  return [
    h("h1", { class: `banner row ${tone}`, tabindex: "-1", "aria-describedby": "alert-text" },
      icon(alert.kind === "emergency" ? "warning" : "tick"), t(alert.kind === "emergency" ? "alerts.emergency" : "alerts.over")),
    h("div", { id: "alert-text" }, notice(tone, written(alert.text, "alert-text"), cancelledText(alert))),
    aside(phrase("alerts.sent", { time: moment(alert.time) })),
    button(t("alerts.confirm"), () => act({ acknowledge: alert.id }), "primary large", { disabled: !current.canConfirm }),
    following > 0 && paragraph(phrase("alerts.following", { count: number(following) })),
  ];
}

const list = pagedList((/** @type {Alert} */ alert) => h("li", { class: "card stack tight", "data-key": alert.id },
  h("div", { class: "row spread" },
    h("h2", {}, t(`alerts.${alert.kind}`)),
    alert.unread && badge("danger", t("new")),
    alert.cancelled && badge("success", t("alerts.cancelled"))),
  aside(moment(alert.time)),
  written(alert.text),
  cancelledText(alert),
  alert.unread && button(t("alerts.confirm"), () => act({ acknowledge: alert.id }), "primary")), update);

export function alertsScreen() {
  const { alerts } = state.view;
  return [title(t("alerts.title")), alerts.length === 0 && paragraph(t("alerts.none")), list(alerts)];
}
