// What the ward overview and the worklist show above their patients.

import { may, me, needsList, place as placeOf } from "./alarms.js";
import { said } from "./bed.js";
import { h, refill } from "./dom.js";
import * as live from "./live.js";
import { t } from "./words.js";

/** Maximum number of gateway warnings shown above the beds. */
const MAX_WARNINGS = 3;

/** Shows the gateway's warnings, because ward staff rarely open the Gateway page. @param {HTMLElement} place */
export function showWarnings(place) {
  /** @type {{text: string, summary: string, needs_terminal: boolean}[]} */
  const warnings = live.status?.ward_warnings ?? [];
  const all = warnings.map(({ text, summary, needs_terminal }) => live.named(needs_terminal ? `${may("backup") ? "" : t("worries.tell")} ${summary}`.trim() : text));
  if (live.calls.staff[me.name] === "nurse" && !live.calls.on_duty.includes(me.name)) all.unshift(t("duty.not"));
  place.hidden = all.length === 0;
  refill(place, all, () => [...all.slice(0, MAX_WARNINGS).map((worry) => h("li", {}, worry)),
    all.length > MAX_WARNINGS ? h("li", {}, h("a", { href: "/gateway" }, t("worries.more", { count: all.length - MAX_WARNINGS })))
      : may("staff") && h("li", {}, h("a", { href: "/admin" }, t("setup.link")))]);
}

/** The latched alarms of discharged patients, who have no tile or row. */
export function departedAlarms() {
  const element = h("ul", { class: "needs" });
  const show = needsList(element);
  const draw = () => {
    const alarms = live.calls.alarms.filter(({ patient }) => patient && !live.patients.has(patient));
    show(alarms.map((alarm) => ({ text: `${placeOf(alarm)}: ${said(alarm)}`, priority: alarm.priority, alarm })));
    element.hidden = alarms.length === 0;
  };
  return { element, draw };
}
