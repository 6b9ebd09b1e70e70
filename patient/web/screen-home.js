// The home screen: the connection, the call for help, anything that needs attention, and the menu.

import { awaitsEmergency, unreadAlerts, unreadMessages } from "./attention.js";
import { badge, button, icon, notice, paragraph, title } from "./components.js";
import { h } from "./dom.js";
import { helpPanel } from "./help.js";
import { act, restart } from "./lifecycle.js";
import { advice, reminder } from "./measurements.js";
import { go } from "./navigation.js";
import * as sound from "./sound.js";
import { state } from "./state.js";
import { number, phrase, t } from "./words.js";

/** @import { Icon } from "./components.js" */

function clinicName() {
  return state.view.names.clinic || state.portal?.clinic || t("clinic");
}

export function connection() {
  const { connection: name } = state.view;
  if (name === "online" || name === "connecting") {
    return h("p", { class: `row toned ${name === "online" ? "success" : "primary"}` }, icon(name === "online" ? "tick" : "waiting"), t(`connection.${name}`));
  }
  return notice(name === "offline" ? "warning" : "danger",
    h("h2", {}, t(name === "revoked" ? "connection.revoked.title" : "connection.none")),
    paragraph(t(`connection.${name}`)),
    name === "revoked" && button(t("connection.newCode"), () => go("setup")),
    (name === "ended" || name === "displaced") && button(t("connection.again"), restart));
}

function warnings() {
  const { view, notifications } = state;
  const verdict = view.accessLog?.recentVerdict;
  const isUnreachable = !["on", "unknown"].includes(notifications) && view.connection !== "revoked";
  const canFix = notifications !== "unavailable";
  return [
    isUnreachable && notice("warning", paragraph(t("home.keepOpen")), canFix && button(t("home.setUp"), () => go("notifications"))),
    view.wrongClock && notice("warning", paragraph(t("home.clock"))),
    view.cannotStore && notice("warning", paragraph(t("home.storage"))),
    (verdict === "altered" || verdict === "unproved") && notice("warning", paragraph(t(`access.${verdict}`))),
    sound.isBlocked() && button(t("home.sound"), () => sound.unblockAndPlay("gentle")),
  ];
}

/** @param {"messages" | "alerts" | "measure" | "readings" | "access" | "settings"} place @param {Icon} symbol */
function entry(place, symbol, unread = 0) {
  const open = () => {
    go(place);
    if (place === "access") act("check_access_log");
  };
  const label = h("span", { class: "row spread" }, t(`${place}.title`), " ", unread > 0 && badge("danger", phrase("home.unread", { count: number(unread) })));
  return h("li", {}, h("button", { type: "button", onclick: open }, icon(symbol), label, icon("next")));
}

export function homeScreen() {
  const { names, call } = state.view;
  // The advice contains the help panel, so that it cannot push the telephone numbers off the screen.
  const advised = !call && advice(helpPanel());
  const [messages, alerts] = [unreadMessages().length, unreadAlerts().length];
  return [
    h("div", { class: "stack tight" },
      title(h("bdi", {}, clinicName())),
      names.patient && h("p", { class: "muted" }, h("bdi", {}, names.patient)),
      // During a call for help, its own status says what matters, and must not be pushed off the screen. Nor must advice.
      h("div", { role: "status" }, (!(call || advised) || state.view.connection !== "offline") && connection())),
    h("div", { role: "alert" }, awaitsEmergency() && notice("danger", h("h2", {}, t("alerts.emergency")), paragraph(t("home.awaited")))),
    h("div", { role: "alert" }, advised),
    !advised && helpPanel(),
    h("div", { role: "status", class: "stack tight" },
      messages > 0 && button([icon("message"), t("home.newMessage")], () => go("messages"), "primary"),
      alerts > 0 && button([icon("announcement"), t("home.newAlert")], () => go("alerts"), "primary"),
      reminder()),
    ...warnings(),
    h("nav", { "aria-label": t("home.menu") }, h("ul", { class: "list menu" },
      entry("messages", "message", messages),
      entry("alerts", "announcement", alerts),
      state.view.connection !== "revoked" && entry("measure", "plus"),
      entry("readings", "pulse"),
      entry("access", "eye"),
      entry("settings", "sliders"))),
  ];
}
