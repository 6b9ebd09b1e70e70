// The NEWS2 observation chart: one column for each round, with every parameter's value and points.

import { ask } from "./api.js";
import { scoreInWords } from "./bed.js";
import { loader } from "./dialog.js";
import { h } from "./dom.js";
import * as live from "./live.js";
import { language, t } from "./words.js";

/** @import { Observed } from "./types.js" */

/** The number of rounds in the chart. */
const ROUNDS = 48;
/** How each parameter is written, in the order of the paper chart. @type {Record<string, (round: Observed) => unknown>} */
const PARTS = {
  respiration: ({ observation }) => observation.respiration,
  spo2: ({ observation }) => observation.spo2,
  oxygen: ({ observation: { oxygen }, oxygen_flow: flow }) => (flow ? `${flow} L/min` : typeof oxygen === "boolean" ? t(oxygen ? "given.oxygen" : "given.air") : null),
  systolic: ({ observation: { systolic, diastolic } }) => systolic && [systolic, diastolic].filter(Boolean).join("/"),
  pulse: ({ observation }) => observation.pulse,
  consciousness: ({ observation }) => observation.consciousness,
  temperature: ({ observation }) => observation.temperature?.toFixed(1),
};

/** @param {Observed} round @param {string} part */
function value(round, part) {
  const points = round.points?.[part];
  return h("td", { "data-points": points }, String(PARTS[part]?.(round) ?? ""), Boolean(points) && h("small", {}, ` +${points}`));
}

/** A round's score. If it was incomplete, this is the least that the round's own values add up to. @param {Observed} round */
function total({ total: complete, risk, points = {} }) {
  const all = Object.values(points);
  const least = all.reduce((sum, one) => sum + one, 0);
  const band = complete !== null ? risk : least >= 7 ? "high" : least >= 5 || all.includes(3) ? "medium" : risk;
  return h("td", {}, h("span", { class: "score", "data-risk": band }, complete ?? `≥${least}`));
}

/** @param {Observed} round */
function heading({ time }) {
  const at = new Date(time);
  return h("th", { scope: "col" }, h("small", {}, at.toLocaleDateString(language, { day: "numeric", month: "short" })), at.toLocaleTimeString(language, { hour: "2-digit", minute: "2-digit", hourCycle: "h23" }));
}

/** @param {string} patient */
export function newsChart(patient) {
  const element = h("section", { class: "card", "aria-label": t("tab.news2") });
  const fetched = async () => {
    const { admitted, name } = await ask("person", { patient });
    /** @type {Observed[]} */
    const all = await ask("observations", { patient, since_ms: Date.parse(admitted) });
    const now = live.patients.get(patient)?.news2;
    return { title: `${name ?? ""} (${patient})`, score: now ? t("newschart.now", { score: scoreInWords(now) }) : "", all: all.filter((round) => !round.withdrawn_by).slice(0, ROUNDS + 1) };
  };
  const load = loader(element, fetched, ({ title, score, all }) => {
    if (all.length === 0) return [h("p", { class: "empty" }, t("newschart.none"))];
    // The gateway gives no points for a child.
    const isScored = all.some(({ points }) => points);
    const rounds = all.slice(0, ROUNDS).reverse();
    const row = (/** @type {string} */ label, /** @type {(round: Observed) => HTMLElement} */ cell) => h("tr", {}, h("th", { scope: "row" }, label), rounds.map(cell));
    // The container starts scrolled to its end, where the newest round is.
    return [h("h2", {}, h("bdi", {}, title)), h("p", {}, isScored ? score : t("score.child")), h("div", { class: "news-chart", tabindex: "0" }, h("table", {}, h("thead", {}, row(t("observed"), heading)),
      h("tbody", {}, isScored && row("NEWS2", total), Object.keys(PARTS).map((part) => row(t(`part_of_score.${part}`), (round) => value(round, part))),
        row(t("who"), ({ by }) => h("td", {}, h("small", {}, by)))))),
    h("small", {}, isScored && t("newschart.hint"), all.length > ROUNDS && ` ${t("list.cut", { count: ROUNDS })}`)];
  });
  return { element, load };
}
