// The Event log page: recent events and alarm response times.

import { may } from "./alarms.js";
import { ask } from "./api.js";
import { attempt } from "./dialog.js";
import { fill, h } from "./dom.js";
import * as live from "./live.js";
import { language, moment, t } from "./words.js";

/** Links to the shift handover reports. */
export const handovers = () => [8, 12, 24].map((hours) =>
  h("a", { class: "button", href: `/handover?hours=${hours}&german=${language === "de"}`, target: "_blank" }, t("handover.of", { hours })));

/** @param {HTMLElement} main */
export function events(main) {
  const [list, calls] = [h("ul", { class: "plain" }), h("div")];
  fill(main, h("h1", {}, t("part.events")), h("div", { class: "buttons" }, handovers(), may("export") && h("button", { onclick: () => attempt(journal) }, t("journal"))), calls, list);
  const draw = () => {
    fill(list, live.happened.flatMap(({ at, care, tone }) => (care ? h("li", {}, h("time", {}, moment(at)), h("span", { class: tone }, live.named(care))) : [])));
  };
  ask("shifts", {}).then(({ total }) => fill(calls, h("p", {}, t("calls.week", total), " ",
    total.taken_after_ms !== null && t("calls.after", { seconds: Math.round(total.taken_after_ms / 1000) })))).catch(() => undefined);
  /** Whether the full journal, including technical events, is displayed. */
  let isWhole = false;
  const journal = async () => {
    isWhole = true;
    const rows = await ask("journal", { last: 1_000 });
    fill(list, rows.map((/** @type {any} */ { time, said, tone }) => h("li", {}, h("time", {}, moment(time)), h("span", { class: tone }, live.named(said)))));
  };
  let seen = "";
  return live.watch(() => {
    // Also redraw when patients load, because past events arrive before the patients' names.
    const now = `${live.count} ${live.patients.size}`;
    if (now === seen || isWhole) return;
    seen = now;
    draw();
  });
}
