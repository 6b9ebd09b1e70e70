// Sets up notifications. The setup is complete only when a test notification has arrived.

import { aside, button, notice, paragraph, title } from "./components.js";
import { h } from "./dom.js";
import { goHome } from "./navigation.js";
import { report, testAgain, turnOn } from "./notifications.js";
import { state } from "./state.js";
import { t } from "./words.js";

export function notificationsScreen() {
  const { notifications: status, install } = state;
  const text = paragraph(t(`notifications.${status}`));
  const isNeutral = status === "off" || status === "testing" || status === "unknown";
  return [
    title(t("notifications.title")),
    h("div", { role: "status" }, isNeutral ? text : notice(status === "on" ? "success" : "warning", text)),
    status === "off" && button(t("notifications.turnOn"), turnOn, "primary large"),
    status === "blocked" && button(t("notifications.check"), report, "primary"),
    status === "on" && button(t("notifications.done"), goHome, "primary large"),
    status === "on" && install && button(t("settings.install"), install),
    (status === "testing" || status === "failed" || status === "on") && button(t("notifications.test"), testAgain),
    status !== "on" && button(t("notifications.later"), goHome),
    aside(t("notifications.limits")),
  ];
}
