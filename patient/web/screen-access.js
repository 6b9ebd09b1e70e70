// Who read the patient's data: the entries of the clinic's journal that the Rust client has verified.

import { aside, notice, pagedList, paragraph, title } from "./components.js";
import { h } from "./dom.js";
import { state, update } from "./state.js";
import { isKey, moment, phrase, t } from "./words.js";

/** @typedef {{event?: string, what?: string, step?: string, who?: string, reason?: string, by?: {person?: string, role?: string}}} JournalEvent */

/** @param {string} json @returns {JournalEvent} */
function parse(json) {
  try {
    return JSON.parse(json) ?? {};
  } catch {
    return {};
  }
}

const list = pagedList((/** @type {{time: number, event: string}} */ entry) => {
  const { event = "", what, step, who = "", reason = "", by } = parse(entry.event);
  const detail = what ?? step ?? "";
  // An event from a newer gateway is shown by its name.
  const key = [`event.${event}.${detail}`, `event.${event}`].find(isKey) ?? "event.other";
  const role = `role.${by?.role}`;
  return h("li", { class: "card stack tight" },
    h("h2", {}, h("bdi", {}, String(by?.person ?? t("access.unknown")))),
    aside([isKey(role) && `${t(role)} · `, moment(entry.time)]),
    paragraph(phrase(key, { who: String(who), reason: String(reason), name: `${event} ${detail}`.replaceAll("_", " ").trim() })));
}, update);

export function accessScreen() {
  const log = state.view.accessLog;
  if (!log) return [title(t("access.title"))];
  const { verdict, checked, restored, entries } = log;
  const isDoubtful = verdict === "altered" || verdict === "unproved";
  const check = checked === null ? paragraph(t("access.unchecked")) : notice("success", paragraph(phrase("access.checked", { time: moment(checked) })));
  return [
    title(t("access.title")),
    isDoubtful ? notice(verdict === "altered" ? "danger" : "warning", paragraph(t(`access.${verdict}`))) : check,
    restored !== null && paragraph(phrase("access.restored", { time: moment(restored) })),
    checked !== null && entries.length === 0 && paragraph(t("access.none")),
    list(entries),
    log.hasOlder && paragraph(t("access.older")),
    aside(t("access.limits")),
  ];
}
