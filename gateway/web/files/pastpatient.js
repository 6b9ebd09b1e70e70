// Former patients: the search for them, and the page that shows their record.

import { editPerson, identifiers, readmit, whereabouts } from "./admission.js";
import { may } from "./alarms.js";
import { ask, Refused } from "./api.js";
import { chart, table } from "./chart.js";
import { attempt, form } from "./dialog.js";
import { fill, h, setText } from "./dom.js";
import { observe, pastRow } from "./observations.js";
import { record } from "./record.js";
import { t } from "./words.js";

/** @import { Observed, Person } from "./types.js" */

/** The gateway returns at most this many patients, and the page lists this many observations. */
const MOST = 100;

/** A form that finds current and former patients. @param {(person: Person, again: () => void) => HTMLElement} [actions] a result's buttons */
export function search(actions) {
  const results = h("div", { role: "status" });
  return h("section", { "aria-label": t("find") }, h("h2", {}, t("find")), form([{ name: "text", label: t("find.text"), type: "search" }], t("find.go"), async ({ text }) => {
    /** @type {Person[]} */
    const found = await ask("find_patients", { text });
    fill(results, table([t("name"), t("identifiers"), t("state"), ...actions ? [""] : []], found.map((person) =>
      [h("a", { href: `/bed/${encodeURIComponent(person.id)}` }, person.name ?? person.id), identifiers(person), whereabouts(person), ...actions ? [actions(person, () => results.parentElement?.querySelector("form")?.requestSubmit())] : []])),
    found.length >= MOST && h("p", { class: "quiet" }, t("list.cut", { count: MOST })));
  }), results);
}

/** The page of a patient who has no bed. @param {HTMLElement} main @param {string} id */
export function pastPatientPage(main, id) {
  const [name, state, buttons, observed] = [h("h1", {}, id), h("p", { class: "warning" }), h("div", { class: "buttons" }), h("section", { class: "card", "aria-label": t("observed") })];
  const [entries, trend, details] = [record(id), chart(id), h("div")];
  fill(main, name, entries.banner, state, buttons, details);
  const reload = () => attempt(load);

  async function load() {
    const person = await entries.load();
    const who = person.name ?? id;
    setText(name, who);
    document.title = `${who} - Vitalward`;
    setText(state, whereabouts(person));
    fill(buttons, may("admit") && [person.discharged && h("button", { class: "main", onclick: () => readmit(person) }, t("readmit")), h("button", { onclick: () => editPerson(id).then(reload) }, t("edit"))],
      may("observe") && h("button", { onclick: () => observe(id, who).then(reload) }, t("observe.late")));
    /** @type {Observed[]} */
    const past = await ask("observations", { patient: id });
    fill(observed, h("h2", {}, t("observed")), table([t("observed"), "NEWS2", t("what")], past.slice(0, MOST).map((one) => pastRow(id, who, one, load))),
      past.length > MOST && h("p", { class: "quiet" }, t("list.cut", { count: MOST })));
    if (details.hasChildNodes()) return;
    fill(details, person.notes && h("p", {}, `${t("person.notes")}: `, h("bdi", {}, person.notes)), h("div", { class: "cards" }, entries.element, observed), trend.element);
    const until = person.discharged ? Date.parse(person.discharged) : Date.now();
    await trend.show(Math.min(Date.parse(person.admitted), ...past.slice(0, 1).map(({ time }) => Date.parse(time))), until);
  }
  attempt(() => load().catch((error) => {
    if (!(error instanceof Refused && error.code === "unknown")) throw error;
    setText(state, t("not_here"));
  }));
  return trend.end;
}
