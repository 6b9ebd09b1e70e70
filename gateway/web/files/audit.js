// Administration: searches, exports and verifies the audit log.

import { ask } from "./api.js";
import { table } from "./chart.js";
import { attempt, form, loader } from "./dialog.js";
import { fill, h } from "./dom.js";
import { saveFile } from "./downloads.js";
import { moment, t } from "./words.js";

/** @typedef {{n: number, time: string, event: string, patient?: string, said: string}} Row */

/** The number of rows that are shown, and the most that one download holds. */
const [SHOWN, MOST] = [200, 200_000];

/** The newest matching rows, and whether there may be older ones. @param {Record<string, unknown>} filter @param {number} wanted */
async function matches(filter, wanted) {
  /** @type {Row[]} */
  const rows = [];
  let before = null;
  do {
    /** @type {{rows: Row[], before: number | null}} */
    const page = await ask("audit_list", { filter, before, last: Math.min(1_000, wanted - rows.length) });
    rows.push(...page.rows);
    ({ before } = page);
  } while (before && rows.length < wanted);
  return { rows, isCut: Boolean(before) };
}

/** Quotes a CSV cell. An apostrophe keeps a spreadsheet from running it as a formula. @param {unknown} value */
const cell = (value) => `"${String(value ?? "").replace(/^\s*[=+\-@]/, "'$&").replaceAll('"', '""')}"`;

/** @param {Record<string, unknown>} filter */
async function download(filter) {
  const { rows, isCut } = await matches(filter, MOST);
  if (isCut) throw new Error(t("audit.too_many", { count: MOST }));
  const lines = [["row", "time", "event", "patient", "description"], ...rows.map(({ n, time, event, patient, said }) => [n, time, event, patient, said])];
  saveFile(new Blob([`\ufeff${lines.map((line) => `${line.map(cell).join(",")}\r\n`).join("")}`], { type: "text/csv" }), "audit-log.csv");
}

/** @type {import("./admin.js").Section} */
export function audit(place) {
  const [results, verdict] = [h("div"), h("div", { role: "status" })];
  /** @type {Record<string, unknown>} */
  let filter = {};
  const load = loader(results, () => matches(filter, SHOWN), ({ rows, isCut }) => [rows.length === 0 ? h("p", { class: "empty" }, t("audit.none"))
    : table([t("audit.row"), t("audit.time"), t("what")], rows.map(({ n, time, said }) => [n, moment(time), h("span", { class: "text" }, said)])),
  isCut && h("p", { class: "quiet" }, t("list.cut", { count: rows.length }))]);
  const verify = async () => {
    fill(verdict, h("p", {}, t("loading")));
    const { rows, broken_at: row, hash } = await ask("verify_journal").finally(() => fill(verdict));
    fill(verdict, row ? h("p", { class: "trouble" }, t("audit.broken", { row })) : h("p", { class: "fine" }, t("audit.intact", { rows }), h("small", { class: "text" }, hash)));
  };
  const filters = form([{ name: "patient", label: t("audit.patient") }, { name: "person", label: t("audit.person") }, { name: "since", label: t("audit.since"), type: "datetime-local" },
    { name: "until", label: t("until"), type: "datetime-local" }, { name: "readings", label: t("audit.readings"), type: "checkbox" }], t("find.go"), ({ patient, person, since, until, readings }) => {
    filter = { patient: patient?.trim() || null, person: person?.trim() || null, since_ms: since ? Date.parse(since) : null, until_ms: until ? Date.parse(until) : null, readings: readings === "yes" };
    return load();
  });
  fill(place, h("div", { class: "card filters" }, filters), h("p", { class: "buttons" }, h("button", { onclick: () => attempt(() => download(filter)) }, t("audit.download")),
    h("button", { onclick: () => attempt(verify) }, t("audit.verify"))), verdict, results);
  return load;
}
