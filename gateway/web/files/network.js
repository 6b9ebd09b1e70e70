// Settings > Network: the read-only Status page, and helpers shared with Provisioning.

import { ask } from "./api.js";
import { table } from "./chart.js";
import { fill, h, refill, setText } from "./dom.js";
import * as live from "./live.js";
import { duration, language, moment, size, t } from "./words.js";

/** @import { Device } from "./types.js" */

/** Age in milliseconds at which a polled response counts as stale. */
const STALE = 6_000;
/** Polling interval for the device list, in milliseconds. */
export const POLL_MS = 2_000;

/** The breadcrumb, with links to the Provisioning and Status pages. @param {string} here */
export function heading(here) {
  const link = (/** @type {string} */ name) => h("a", { href: `/settings/network/${name}`, "aria-current": name === here && "page" }, t(`network.${name}`));
  return [h("h1", { class: "unseen" }, t(`network.${here}`)),
    h("nav", { class: "path", "aria-label": t("network") }, h("span", { class: "quiet" }, `${t("part.settings")} › ${t("network")} ›`), link("provisioning"), link("status"))];
}

/**
 * Polls an operation while the tab is visible. When the response is stale, fills `warning` and passes `isStale` to
 * `draw`.
 * @param {string} verb
 * @param {number} pause
 * @param {(answer: any, isStale: boolean) => void} draw
 */
export function poll(verb, pause, draw) {
  const warning = h("p", { class: "trouble", role: "alert" });
  let [heard, asked, number, isWaiting, isOver] = [live.now(), 0, 0, false, false];
  /** @type {unknown} */
  let answer;
  const show = () => {
    if (isOver) return;
    const age = live.now() - heard;
    if (age < STALE || !warning.textContent) setText(warning, age < STALE ? "" : t("network.stale", { time: moment(Date.now() - age) }));
    if (answer) draw(answer, age >= STALE);
  };
  const again = async () => {
    const own = ++number;
    [asked, isWaiting] = [live.now(), true];
    const told = await ask(verb).catch(() => undefined);
    // Ignore this response if a newer request has been sent.
    if (own !== number) return;
    isWaiting = false;
    if (told) [answer, heard] = [told, asked];
    show();
  };
  const clock = setInterval(() => {
    if (live.now() - heard >= STALE) show();
    if (!document.hidden && live.now() - asked >= (isWaiting ? STALE : pause)) again();
  }, 250);
  again();
  return { warning, again, end: () => { isOver = true; clearInterval(clock); } };
}

/** A device's display name. @param {Device} device */
export const deviceName = ({ kind, name }) => (kind === "patient" ? `${t("computer")} ${name}` : name);

/** A device's certificate status, highlighted if it is expiring or expired. @param {Device} device */
export function certificate({ certificate_status: status, certificate_expires: expires }) {
  const day = expires ? new Date(expires).toLocaleDateString(language, { dateStyle: "medium" }) : "";
  const tone = { expiring: "caution", grace: "severe", expired: "severe" }[status];
  return h("span", { class: tone }, t(`certificate.${status}`, { day }));
}

/** @param {HTMLElement} main */
export function status(main) {
  const list = h("div");
  const heads = ["network.device", "patient", "network.connection", "network.url", "certificate", "network.last", "network.uptime", "network.sent", "network.errors"].map((key) => t(key));
  const { warning, end } = poll("devices", POLL_MS, (/** @type {Device[]} */ all, isStale) => {
    const rows = all.filter(({ id }) => id).map((device) => {
      const link = isStale ? "unknown" : device.connected ? "connected" : "disconnected";
      return [h("b", {}, deviceName(device)), device.patient ? live.nameAndRoom(device.patient) : "--", h("span", { class: "lamp", "data-state": link }, t(`network.${link}`)), device.server_url ?? "--",
        certificate(device), moment(device.last_connected) || t("network.never"), isStale || device.uptime_ms === null ? "--" : duration(device.uptime_ms), size(device.bytes_sent), String(device.errors)];
    });
    // Update cells individually, to preserve keyboard focus and text selection.
    refill(list, rows.length, () => [table(heads, rows.map((row) => row.map(() => "")))]);
    const cells = rows.flat();
    list.querySelectorAll("td").forEach((place, at) => {
      const cell = cells[at];
      refill(place, cell instanceof Node ? cell.textContent : cell, () => [cell]);
    });
  });
  fill(main, heading("status"), warning, list, h("small", {}, t("network.counted")));
  return end;
}
