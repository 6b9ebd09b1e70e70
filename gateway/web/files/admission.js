// Forms that admit, readmit and edit a patient.

import { ask, Refused } from "./api.js";
import { attempt, cancel, notice, request, show } from "./dialog.js";
import { h } from "./dom.js";
import * as live from "./live.js";
import { moment, t } from "./words.js";

/** @import { Field } from "./dialog.js" */
/** @import { Person } from "./types.js" */

/** The input type of each field of the record, in form order. */
const TYPES = {
  name: "text", room: "text", born: "date", hospital_number: "text", issuer: "text", allergies: "textarea", resuscitation: "select",
  phone: "text", family_name: "text", notes: "textarea", discharge_reason: "text",
};
const STATUSES = ["not_recorded", "for_cpr", "dnacpr"];

/** @param {string} field */
export const fieldLabel = (field) => t(field === "name" ? field : `person.${field}`);

/** A field's value in words. @param {string} field @param {string} value */
export const fieldText = (field, value) => (field === "resuscitation" ? t(`resuscitation.${value || "not_recorded"}`) : value);

/** @param {Partial<Person>} person @param {string} field */
const valueOf = (person, field) => String(/** @type {Record<string, unknown>} */ (person)[field] ?? "");

/** @param {Partial<Person>} person @returns {Field[]} */
const fields = (person) => Object.entries(TYPES).filter(([name]) => name !== "discharge_reason" || person.discharged).map(([name, type]) =>
  ({ name, type, label: fieldLabel(name), value: valueOf(person, name), required: name === "name", options: STATUSES.map((status) => [status, fieldText("resuscitation", status)]) }));

/** The identifiers that tell namesakes apart. @param {Person} person */
export const identifiers = ({ id, born, hospital_number: number, issuer }) =>
  [id, born ? t("born", { date: born }) : t("born.unknown"), number && `${number}${issuer ? ` (${issuer})` : ""}`].filter(Boolean).join(" · ");

/** Where a patient is, or when they left. @param {Person} person */
export const whereabouts = ({ discharged, room }) =>
  (discharged ? t("discharged.at", { time: moment(discharged) }) : [t("admitted.now"), room && t("room", { room })].filter(Boolean).join(", "));

/** Admits a patient. Once their bed appears, warns if they are a child with adult alarm limits. @param {Record<string, string>} values @param {Person} [known] */
async function send(values, known) {
  const typed = Object.fromEntries(Object.entries(values).filter(([, value]) => value !== ""));
  const { id } = await ask("admit_patient", { patient: known?.id, fields: { ...typed, ...(known?.name && { name: known.name }) } });
  const end = live.watch(() => {
    const bed = live.patients.get(id);
    if (bed?.adult_limits) notice(t("admit.child", { who: live.nameOf(id) }), true);
    if (bed) setTimeout(() => end());
  });
}

/**
 * Asks whether a new patient is one of those on record. Resolves to that record, to "new", or to null if cancelled.
 * @param {Person[]} similar
 */
async function identify(similar) {
  let chosen = /** @type {Person | "new" | null} */ (null);
  await show(t("admit.similar"), (close) => {
    const choose = (/** @type {Person | "new"} */ choice) => () => {
      chosen = choice;
      close();
    };
    // Cancel comes first and takes the focus, so that a repeated Enter chooses no record.
    return [h("p", { class: "buttons" }, cancel(close), h("button", { onclick: choose("new") }, t("admit.another"))),
      h("ul", { class: "plain" }, similar.map((person) => h("li", {}, h("b", {}, h("bdi", {}, person.name)), h("p", {}, identifiers(person)), h("p", {}, whereabouts(person)),
        person.discharged && h("button", { onclick: choose(person) }, t("readmit.as", { id: person.id })))))];
  });
  return chosen;
}

export const admit = () => request(t("admit"), fields({}), t("ok"), async (values) => {
  /** @type {Person[]} */
  const similar = await ask("similar_patients", { fields: values });
  const known = similar.length > 0 ? await identify(similar) : "new";
  if (!known) throw new Error(t("admit.not"));
  await send(values, known === "new" ? undefined : known);
});

/** Begins a new stay. Its room and resuscitation status start empty. @param {Person} person */
export const readmit = (person) => request(`${t("readmit")}: ${person.name ?? person.id}`,
  fields({}).filter(({ name }) => ["room", "resuscitation", !person.name && "name"].includes(name)), t("readmit"), (values) => send(values, person), identifiers(person));

/**
 * Edits a patient's details. Only changed fields are sent. If another user has changed one of them meanwhile, the form
 * shows the newer text and keeps the input.
 * @param {string} id
 */
export async function editPerson(id) {
  await attempt(async () => {
    /** @type {Person} */
    const opened = await ask("person", { patient: id });
    let seen = opened;
    await request(`${t("edit")}: ${live.patients.has(id) ? live.nameAndRoom(id) : opened.name ?? id}`, fields(opened), t("ok"), async (values) => {
      const changed = Object.keys(values).filter((field) => values[field]?.replaceAll("\r\n", "\n") !== valueOf(opened, field));
      const [changes, expected] = [values, seen].map((source) => Object.fromEntries(changed.map((field) => [field, valueOf(source, field)])));
      try {
        if (changed.length > 0) await ask("edit_record", { patient: id, changes, expected });
      } catch (error) {
        if (!(error instanceof Refused && error.code === "stale")) throw error;
        seen = await ask("person", { patient: id });
        const newer = changed.filter((field) => valueOf(seen, field) !== expected?.[field]).map((field) => `${fieldLabel(field)}: "${fieldText(field, valueOf(seen, field))}"`);
        throw new Error(t("edit.stale", { newer: newer.join("; ") }), { cause: error });
      }
    });
  });
}
