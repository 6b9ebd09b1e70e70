// Chooses the screen to show, and frames it with the way back and the ways to get help.

import { mustTelephone } from "./attention.js";
import { button, icon, paragraph, title } from "./components.js";
import { h, patch } from "./dom.js";
import { helpBar, helpPanel } from "./help.js";
import { restart } from "./lifecycle.js";
import { back } from "./navigation.js";
import { accessScreen } from "./screen-access.js";
import { alertsScreen, urgentScreen } from "./screen-alerts.js";
import { confirmScreen } from "./screen-confirm.js";
import { enterScreen } from "./screen-enter.js";
import { connection, homeScreen } from "./screen-home.js";
import { measureScreen } from "./screen-measure.js";
import { markVisibleAsRead, messagesScreen } from "./screen-messages.js";
import { notificationsScreen } from "./screen-notifications.js";
import { readingsScreen } from "./screen-readings.js";
import { settingsScreen } from "./screen-settings.js";
import { setupScreen } from "./screen-setup.js";
import { writeScreen } from "./screen-write.js";
import { state, watch } from "./state.js";
import { t } from "./words.js";

/** @import { Child } from "./dom.js" */

const PLACES = {
  home: homeScreen, setup: setupScreen, notifications: notificationsScreen, alerts: alertsScreen, messages: messagesScreen,
  write: writeScreen, readings: readingsScreen, measure: measureScreen, enter: enterScreen, access: accessScreen, settings: settingsScreen,
};

let shown = "";

/** @param {"elsewhere" | "unsupported" | "failed"} phase */
function stoppedScreen(phase) {
  return [
    title(t(`${phase}.title`)),
    paragraph(t(`${phase}.text`)),
    phase === "elsewhere" && button(t("elsewhere.action"), restart, "primary"),
    phase === "failed" && button(t("failed.action"), () => location.reload(), "primary"),
  ];
}

/** @returns {{key: string, content: Child, hasBack?: boolean} | null} */
function choose() {
  const { phase, place, view } = state;
  if (phase === "loading") return null;
  if (phase !== "running") return { key: phase, content: stoppedScreen(phase) };
  if (!view.paired) return { key: "setup", content: setupScreen() };
  const urgent = view.alerts.filter((alert) => alert.takesScreen);
  const first = urgent.find((alert) => alert.kind === "emergency") ?? urgent[0];
  if (first) return { key: first.id, content: urgentScreen(first, urgent.length - 1) };
  const { candidate } = view.home;
  if (candidate && ["measure", "enter"].includes(place)) return { key: `confirm-${candidate.id}`, content: confirmScreen(candidate), hasBack: !candidate.isTyped };
  return { key: place, content: PLACES[place](), hasBack: place !== "home" };
}

/** 0 without a call for help, 1 during one, and 2 if the patient must telephone. Each rise scrolls its status into view. */
let callUrgency = 0;

function render() {
  const [screen, root] = [choose(), document.getElementById("app")];
  if (!screen || !root) return;
  // The advice to telephone must be in view without scrolling. The first screen has its own help panel.
  const helpAt = screen.key === "home" ? null : screen.hasBack && mustTelephone() ? "header" : "footer";
  const hasTrouble = state.phase === "running" && !["home", "setup"].includes(screen.key) && !["online", "connecting"].includes(state.view.connection);
  patch(root, h("div", { id: "app", class: "page stack loose", "data-key": screen.key },
    helpBar(screen.key === "home"),
    helpAt === "header" && h("header", {}, helpPanel()),
    h("main", { class: "stack" }, screen.hasBack && button([icon("back"), t("back")], back, "quiet"), screen.content),
    hasTrouble && h("div", { role: "status" }, connection()),
    helpAt === "footer" && h("footer", {}, helpPanel())));
  const heading = document.querySelector("h1");
  document.title = `${heading?.textContent} – Vitalward`;
  const status = document.getElementById("call-status");
  const urgency = status?.firstElementChild ? 1 + Number(mustTelephone()) : 0;
  if (urgency > callUrgency) status?.scrollIntoView({ block: "center" });
  callUrgency = urgency;
  if (screen.key !== shown) {
    shown = screen.key;
    scrollTo(0, 0);
    heading?.focus({ preventScroll: true });
  }
  markVisibleAsRead();
}

export function begin() {
  watch(render);
  addEventListener("scroll", markVisibleAsRead, { passive: true });
}
