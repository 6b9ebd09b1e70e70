// The Patients page, with pairing and discharge.

import { admit, editPerson, identifiers } from "./admission.js";
import { may, withAlarm } from "./alarms.js";
import { ask } from "./api.js";
import { appState, said } from "./bed.js";
import { table } from "./chart.js";
import { attempt, notice, request, show } from "./dialog.js";
import { fill, h, setText } from "./dom.js";
import { wifi, wifiFields } from "./equipment.js";
import { handovers } from "./events.js";
import { importButton } from "./imports.js";
import * as live from "./live.js";
import { monitorField } from "./monitors.js";
import { search } from "./pastpatient.js";
import { moment, t } from "./words.js";

/** @import { Person } from "./types.js" */

/** How long an invitation's pairing code is valid. */
const DAY_MS = 86_400_000;

/** @param {string} patient @param {string} look */
const invitation = (patient, look) => h("a", { class: look, href: `/invitation?patient=${encodeURIComponent(patient)}`, target: "_blank" }, t(live.status?.portal ? "pair.sheet.qr" : "pair.sheet"));

/** The ways to pass a code to a patient's app. @param {string} patient @param {string} code @param {boolean} isAtHome */
function appSetup(patient, code, isAtHome) {
  const { doctor, portal, clinic, patients_address: address } = live.status ?? {};
  const restore = h("p", {}, h("button", { onclick: () => attempt(async () => {
    await ask("restore_conversation", { patient, code });
    restore.replaceWith(h("p", { role: "status" }, t("pair.restore.done")));
  }) }, t("pair.restore")), h("small", {}, t("pair.restore.hint")));
  return [
    isAtHome && !clinic?.phone && h("p", { class: "warning" }, t("pair.no_phone")),
    (isAtHome || portal) && h("p", {}, invitation(patient, "button main")),
    !isAtHome && (address || !portal) && (address ? h("details", {}, h("summary", {}, t("pair.command")), h("code", {}, `patient --invite "${doctor}@${address} ${code}"`)) : h("p", {}, t("pair.only_here"))),
    portal && may("consult") && restore,
  ];
}

/** Provisions the device that shows this code. Resolves to false if the code is one for pairing. @param {string} patient @param {string} code */
async function provision(patient, code) {
  if (!(await ask("is_provisioning_code", { patient, code }))) return false;
  if (!may("equip")) throw new Error(t("pair.needs_technician"));
  const who = live.nameAndRoom(patient);
  if (!(await request(t("pair.wearable.of", { who }), wifiFields(), t("pair.provision"), (values) =>
    ask("provision_enter", { code, start: { patient, network: wifi(values) } }), t("pair.provision.hint")))) throw new Error(t("not_saved"));
  notice(t("pair.done"));
  return true;
}

/**
 * Creates a pairing code for a patient's app or device, and shows it in a dialog.
 * @param {string} patient
 * @param {"patient" | "wearable"} kind
 */
export async function pairing(patient, kind) {
  // Check the user's permission before they fill in the form.
  if (!(await attempt(() => ask("offers", { patient })))) return;
  const [who, address] = [live.nameAndRoom(patient), live.status?.patients_address];
  /** An extended code lifetime for pairing at home; null uses the default. @type {number | null} */
  let valid_ms = null;
  if (kind === "patient" && (address || live.status?.portal)) {
    const where = { name: "where", label: t("pair.where"), type: "select", options: /** @type {[string, string][]} */ ([["here", t("pair.here")], ["home", t("pair.home")]]) };
    if (!(await request(t("pair.patient.of", { who }), [where], t("pair.go"), async (values) => { valid_ms = values["where"] === "home" ? DAY_MS : null; }))) return;
  }
  /** The pairing code that the device displays, if any. @type {string | null} */
  let code = null;
  if (kind === "wearable") {
    const shown = { name: "code", label: t("pair.shown"), hint: t("pair.shown.hint") };
    let isAdded = false;
    const isEntered = await request(t("pair.wearable.of", { who }), [...await monitorField(), shown], t("pair.go"), async (values) => {
      if (values["monitor"]) {
        await ask("hl7_assign", { name: values["monitor"], patient });
        isAdded = true;
        notice(t("old.given", { name: values["monitor"], who }));
        return;
      }
      code = values["code"]?.trim() || null;
      isAdded = code !== null && await provision(patient, code);
    });
    if (!isEntered || isAdded) return;
  }
  await attempt(async () => {
    /** @type {any} */
    let offer;
    try {
      offer = await ask("pair", { kind, patient, replace: false, code, valid_ms });
    } catch (error) {
      if (kind !== "patient" || !(error instanceof Error && "code" in error && error.code === "already_paired")) throw error;
      const isMeant = await request(t("pair.replace", { who }), [], t("pair.replace.yes"), async () => {
        offer = await ask("pair", { kind, patient, replace: true, code: null, valid_ms });
      });
      if (!isMeant) return;
    }
    const how = code ? "pair.wearable.waits" : valid_ms ? "pair.home.how" : `pair.${kind}.how`;
    const [state, cancel] = [h("p", { role: "status" }), h("button", {}, t("pair.cancel"))];
    const open = h("div", { class: "steps" }, h("p", { class: "code" }, offer.code), h("p", {}, t(how)),
      kind === "patient" && appSetup(patient, offer.code, valid_ms !== null),
      h("p", {}, t("pair.until", { time: moment(offer.expires), tries: offer.tries_left })));
    const end = live.subscribe((happened) => {
      if (happened.event !== "pairing" || happened.step !== "enrolled" || happened.kind !== kind || happened.patient !== patient) return;
      // Pairing is complete, so remove the code and its instructions.
      open.remove();
      cancel.remove();
      setText(state, t("pair.done"));
    });
    await show(t(`pair.${kind}.of`, { who }), (close) => {
      cancel.addEventListener("click", () => attempt(() => ask("cancel_offer", { code: offer.code })).then(close));
      return [open, state, h("div", { class: "buttons" }, h("button", { class: valid_ms ? "" : "main", onclick: close }, t("ok")), cancel)];
    });
    end();
  });
}

/** Discharges a patient after a confirmation that lists outstanding items. Resolves to true on success. @param {string} id */
export async function discharge(id) {
  const bed = live.patients.get(id);
  /** @type {{code: string, arguments: Record<string, string>}[]} */
  const messages = await ask("preview_discharge", { patient: id }).catch(() => ["discharge.unchecked", "discharge.hint"].map((code) => ({ code, arguments: {} })));
  const lines = messages.map(({ code, arguments: values }) => {
    const alarm = bed?.needs.find((need) => String(need.alarm) === values["alarm"]);
    return t(code, { ...values, time: moment(values["time"]), ...(alarm && { text: said(alarm) }) });
  });
  const effects = lines.splice(messages.findIndex(({ code }) => code === "discharge.hint"));
  const reason = { name: "reason", label: t("person.discharge_reason"), isSecondary: true };
  return request(t("discharge.sure", { who: live.nameOf(id) }), may("admit") ? [reason] : [], t("discharge"), async (values) => {
    const who = live.nameOf(id);
    await ask("discharge", { patient: id });
    notice(t("discharge.done", { who }));
    if (values["reason"]) await attempt(() => ask("edit_record", { patient: id, changes: { discharge_reason: values["reason"] } }));
  },
    withAlarm(id, effects.join(" "), lines));
}

/** @param {HTMLElement} main */
export function people(main) {
  const [list, offers] = [h("div"), h("div")];
  fill(main, h("h1", {}, t("part.patients")), h("div", { class: "buttons" }, may("admit") && h("button", { class: "main", onclick: () => admit().then(draw) }, t("admit")),
    may("admit") && importButton("patients", () => attempt(draw)), handovers()), list, offers, search());

  /** The table cell for each patient's app status. @type {Map<string, HTMLElement>} */
  let computers = new Map();
  const showComputers = () => computers.forEach((cell, id) => {
    const bed = live.silence() === null ? live.patients.get(id) : undefined;
    setText(cell, bed ? appState(bed.has_computer ?? false, bed) : "--");
  });

  async function draw() {
    /** @type {Person[]} */
    const all = await ask("people", {});
    all.sort((a, b) => live.compare(a.id, b.id));
    computers = new Map(all.map(({ id }) => [id, h("span")]));
    showComputers();
    fill(list, table([t("name"), t("person.room"), t("person.phone"), t("computer"), t("part.devices"), ""], all.map((person) => [
      [h("a", { href: `/bed/${encodeURIComponent(person.id)}` }, person.name ?? person.id), h("small", {}, identifiers(person))], person.room ?? "", person.phone ?? "",
      computers.get(person.id), person.wearables.join(", "),
      h("div", { class: "buttons" }, may("admit") && h("button", { onclick: () => editPerson(person.id).then(draw) }, t("edit")),
        may("pair") && h("button", { onclick: () => pairing(person.id, "patient").then(draw) }, t("pair.computer")),
        may("pair") && h("button", { onclick: () => pairing(person.id, "wearable").then(draw) }, t("pair.wearable")),
        may("unwatch") && h("button", { onclick: () => discharge(person.id).then(draw) }, t("discharge")))])));
    // Silently omit the pairing codes if the user may not see them.
    await drawOffers().catch(() => undefined);
  }

  const drawOffers = async () => {
    /** @type {{code: string, kind: string, patient: string, expires: string}[]} */
    const open = await ask("offers", {});
    fill(offers, open.length > 0 && h("h2", {}, t("offers")), open.length > 0 && table([t("code"), t("patient"), t("what"), t("until"), ""], open.map(({ code, kind, patient, expires }) =>
      [code, live.nameOf(patient), t(kind === "patient" ? "computer" : "network.device"), moment(expires), h("div", { class: "buttons" },
        kind === "patient" && (live.status?.patients_address || live.status?.portal) && invitation(patient, "button"),
        h("button", { onclick: () => attempt(() => ask("cancel_offer", { code }).then(drawOffers)) }, t("pair.cancel")))])));
  };
  attempt(draw);
  // Reload when another user admits, discharges or pairs.
  const ends = [live.watch(showComputers), live.subscribe(({ event }) => ["patient", "pairing", "provisioning", "missed"].includes(event) && draw().catch(() => undefined))];
  return () => ends.forEach((end) => end());
}
