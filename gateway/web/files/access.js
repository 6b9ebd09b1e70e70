// The Access page: patients' care teams and emergency access. The gateway enforces permissions; this page only hides
// unavailable actions.

import { may, me } from "./alarms.js";
import { ask } from "./api.js";
import { table } from "./chart.js";
import { attempt, notice, request } from "./dialog.js";
import { fill, h, refill } from "./dom.js";
import * as live from "./live.js";
import { moment, t } from "./words.js";

/** @import { Access, Grant } from "./types.js" */

/** Polling interval in milliseconds, because no event reports that emergency access has expired. */
const POLL_MS = 30_000;

/** @param {Access} one */
const myGrant = ({ grants }) => grants.find(({ name }) => name.toLowerCase() === me.name.toLowerCase());

/** Whether the signed-in user has access to this patient. @param {Access} one */
export const isMine = (one) => me.role === "owner" || one.whole_ward || myGrant(one) !== undefined;

/** @param {Access} one */
const mayGrant = (one) => may("give") && (me.role !== "doctor" || one.whole_ward || myGrant(one)?.emergency_until === null);

/** @param {Access} one */
const patientLabel = ({ patient, name }) => (name ? `${name} (${patient})` : patient);

/**
 * Calls back with the access list whenever it may have changed. Returns an unsubscribe function.
 * @param {(all: Access[]) => void} callback
 */
export function watchAccess(callback) {
  let asked = 0;
  /** @type {Access[]} */
  let all = [];
  /** @type {string | null} */
  let beds = null;
  const renew = async () => {
    const number = ++asked;
    const now = await ask("access").catch(() => all);
    if (number === asked) callback(all = now);
  };
  // A user who loses access receives no event; the bed just disappears, so reload when the beds change.
  const unwatch = live.watch(() => {
    const now = [...live.patients.keys()].join(" ");
    if (now !== beds) renew();
    beds = now;
  });
  const unsubscribe = live.subscribe(({ event }) => (event === "access" || event === "missed") && renew());
  const again = setInterval(renew, POLL_MS);
  return () => {
    asked += 1;
    unwatch();
    unsubscribe();
    clearInterval(again);
  };
}

/** Lists the staff who have access to a patient, in one line. @param {Access} one */
export function holders({ whole_ward, grants }) {
  return whole_ward ? t("access.ward") : grants.map(holder).join(", ") || t("access.nobody");
}

/** @param {Grant} grant */
const holder = ({ name, emergency_until: until }) => (until ? t("access.for_now", { name, time: moment(until) }) : name);

/** Asks for the reason for emergency access. Without a patient, also asks for their name or room. @param {Access} [one] */
const takeAccess = (one) => request(one ? `${t("access.emergency")}: ${patientLabel(one)}` : t("access.emergency"), [
  ...(one ? [] : [{ name: "name", label: t("access.name"), required: true }]), { name: "reason", label: t("access.reason"), hint: t("access.reason.hint"), required: true },
], t("access.emergency.take"), async (values) => {
  await (one ? ask("emergency_access", { ...values, patient: one.patient }) : ask("emergency_access_by_name", values));
  notice(t("access.emergency.taken"));
}, t("access.emergency.hint"));

/** The emergency access button, shown to a nurse or doctor who is not on the care team. @param {Access} one */
const emergencyButton = (one) => may("consult") && !isMine(one) && h("button", { onclick: () => takeAccess(one) }, t("access.emergency"));

/** The "no access" notice shown in place of a patient's bed or conversation. @param {Access} one */
export function refusal(one, said = t("access.refused", { patient: one.patient })) {
  return [h("p", { class: "warning" }, said), h("p", {}, `${t("access.who")}: ${holders(one)}`), h("p", {}, t("access.ask")),
    h("div", { class: "buttons" }, emergencyButton(one), h("a", { class: "button", href: "/access" }, t("access.list")))];
}

/** @param {Access} one */
async function grant(one) {
  const staff = await ask("staff");
  const screens = may("staff") ? await ask("tokens") : [];
  /** @type {[string, string][]} */
  const all = [["", ""], ...staff.map((/** @type {any} */ { name, role }) => [name, `${name} (${t(`role.${role}`)})`]),
    ...screens.map((/** @type {any} */ { number, label }) => [`token ${number}`, `${t("token")} ${number} ${label ?? ""}`])];
  const options = all.filter(([key]) => !one.grants.some(({ name, emergency_until: until }) => name === key && !until));
  const warning = one.whole_ward ? [t("access.first"), me.role === "doctor" && t("access.first.you")].filter(Boolean).join(" ") : undefined;
  await request(`${t("access.grant")}: ${patientLabel(one)}`, [{ name: "name", label: t("to"), type: "select", options, required: true }], t("access.grant"), async ({ name }) => {
    await ask("grant_access", { name, patient: one.patient });
  }, warning);
}

/** @param {Access} one @param {string} name */
function revoke(one, name) {
  const isLast = !one.grants.some((other) => other.name !== name && !other.emergency_until);
  return request(t("access.revoke.sure", { name, who: patientLabel(one) }), [], t("revoke"), async () => {
    await ask("revoke_access", { name, patient: one.patient });
  }, isLast ? t("access.last") : undefined);
}

/** @param {Access} one */
const open = (one) => request(`${t("access.open")}: ${patientLabel(one)}`, [], t("access.open"), async () => {
  await ask("open_access", { patient: one.patient });
}, t("access.open.hint"));

/** Switches monitoring by the staff on duty on or off. @param {Access} one */
function switchDuty(one) {
  const key = one.on_duty ? "access.duty.end" : "access.duty.allow";
  return h("button", { onclick: () => request(`${t(key)}: ${patientLabel(one)}`, [], t(key), () => ask("duty_access", { patient: one.patient, allowed: !one.on_duty }), t(`${key}.hint`)) }, t(key));
}

/** @param {Access} one */
function row(one) {
  const lines = one.grants.map((given) => h("li", {}, h("span", {}, holder(given), h("small", {}, t("access.by", { by: given.by, time: moment(given.since) }))),
    mayGrant(one) && h("button", { "aria-label": `${t("revoke")}: ${given.name}`, onclick: () => revoke(one, given.name) }, t("revoke"))));
  return [h("a", { href: `/bed/${encodeURIComponent(one.patient)}` }, patientLabel(one)),
    [lines.length > 0 ? h("ul", { class: "grants" }, lines) : h("span", { class: one.whole_ward ? "" : "caution" }, holders(one)),
      !one.whole_ward && h("small", {}, t(one.on_duty ? "access.duty" : "access.duty.not"))],
    h("div", { class: "buttons" }, emergencyButton(one), mayGrant(one) && [h("button", { onclick: () => attempt(() => grant(one)) }, t("access.grant")),
      !one.whole_ward && switchDuty(one), !one.whole_ward && h("button", { onclick: () => open(one) }, t("access.open"))])];
}

/** @param {HTMLElement} main */
export function access(main) {
  const list = h("div");
  fill(main, h("h1", {}, t("access.list")), h("p", { class: "quiet" }, t("access.about")),
    may("consult") && me.role !== "owner" && h("div", { class: "buttons" }, h("button", { onclick: () => takeAccess() }, t("access.by_name"))), list);
  return watchAccess((all) => refill(list, all, () => [table([t("patient"), t("access.who"), ""], all.map(row))]));
}
