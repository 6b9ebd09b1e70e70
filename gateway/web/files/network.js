// Settings > Network: what its two pages share, and Status, where nothing can be changed.

import { ask } from "./api.js";
import { table } from "./chart.js";
import { fill, h, refill, say } from "./dom.js";
import * as live from "./live.js";
import { duration, language, moment, size, t } from "./words.js";

/** @import { Device } from "./types.js" */

/** An answer that is older is not shown as how it stands. */
const STALE = 6_000;
/** How often devices are listed. */
export const LISTED = 2_000;

/** Where somebody is, and the way to the other page. @param {string} here */
export function heading(here) {
  const link = (/** @type {string} */ name) => h("a", { href: `/settings/network/${name}`, "aria-current": name === here && "page" }, t(`network.${name}`));
  return [h("h1", { class: "unseen" }, t(`network.${here}`)),
    h("nav", { class: "path", "aria-label": t("network") }, h("span", { class: "quiet" }, `${t("part.settings")} › ${t("network")} ›`), link("provisioning"), link("status"))];
}

/**
 * Asks again and again while somebody looks. Without a recent answer `warning` says so, and `draw` is told.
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
    if (age < STALE || !warning.textContent) say(warning, age < STALE ? "" : t("network.stale", { time: moment(Date.now() - age) }));
    if (answer) draw(answer, age >= STALE);
  };
  const again = async () => {
    const own = ++number;
    [asked, isWaiting] = [live.now(), true];
    const told = await ask(verb).catch(() => undefined);
    // One that was overtaken says nothing new.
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

/** What people call a device. @param {Device} device */
export const called = ({ kind, name }) => (kind === "patient" ? `${t("computer")} ${name}` : name);

/** How its certificate stands; marked where somebody has to see to it. @param {Device} device */
export function certificate({ certificate_status: status, certificate_expires: expires }) {
  const day = expires ? new Date(expires).toLocaleDateString(language, { dateStyle: "medium" }) : "";
  const tone = { expiring: "caution", grace: "severe", expired: "severe" }[status];
  return h("span", { class: tone }, t(`certificate.${status}`, { day }));
}

/** @param {HTMLElement} main */
export function status(main) {
  const list = h("div");
  const heads = ["network.device", "patient", "network.connection", "network.url", "certificate", "network.last", "network.uptime", "network.sent", "network.errors"].map((key) => t(key));
  const { warning, end } = poll("devices", LISTED, (/** @type {Device[]} */ all, isStale) => {
    const rows = all.filter(({ id }) => id).map((device) => {
      const link = isStale ? "unknown" : device.connected ? "connected" : "disconnected";
      return [h("b", {}, called(device)), device.patient ? live.whoIs(device.patient) : "--", h("span", { class: "lamp", "data-state": link }, t(`network.${link}`)), device.server_url ?? "--",
        certificate(device), moment(device.last_connected) || t("network.never"), isStale || device.uptime_ms === null ? "--" : duration(device.uptime_ms), size(device.bytes_sent), String(device.errors)];
    });
    // Cell by cell: who has the keyboard in the table, or has marked an address, keeps it.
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
