// The last hour's trend of each vital sign on a tile. It is loaded once, and then extended with the live values.

import { ask } from "./api.js";
import { svg } from "./dom.js";
import * as live from "./live.js";

const [MINUTE, MINUTES] = [60_000, 60];
/** Each sign's trend, and the least range of its line, which keeps normal variation flat. @type {Record<string, [string[], number]>} */
const SIGNS = { hr: [["heart rate", "pulse rate"], 30], spo2: [["SpO2"], 10], resp: [["respiration"], 12], temp: [["body temperature"], 2] };

/** The lowest and highest values by patient, sign and minute. `version` changes when they are loaded. @type {Map<string, {version: number, signs: Record<string, Map<number, number[]>>}>} */
const histories = new Map();
let versions = 0;
/** Loads one trend at a time, so that a full ward does not delay other requests. @type {Promise<unknown>} */
let queue = Promise.resolve();
// A correction may have withdrawn values, and a gap in the events may hide one.
live.subscribe(({ event, patient }) => (event === "missed" ? histories.clear() : ["record_entry", "observation_withdrawn", "patient"].includes(event) && histories.delete(patient)));

/** @param {string} patient */
function history(patient) {
  const known = histories.get(patient);
  if (known) return known;
  const own = { version: (versions += 1), signs: Object.fromEntries(Object.keys(SIGNS).map((sign) => [sign, new Map()])) };
  histories.set(patient, own);
  queue = queue.then(async () => {
    const first = Math.floor(Date.now() / MINUTE) - MINUTES;
    /** @type {import("./types.js").Schemas["TrendView"]} */
    const trend = await ask("trend", { patient, since_ms: first * MINUTE, until_ms: Date.now(), step_ms: MINUTE, overview: true });
    for (const [sign, [names]] of Object.entries(SIGNS)) {
      trend.signs.find(({ name }) => names.includes(name))?.points.forEach((range, at) =>
        range && own.signs[sign]?.set(Math.round((trend.since_ms + at * trend.step_ms) / MINUTE), range.map(Number)));
    }
    own.version = (versions += 1);
  }).catch(() => undefined);
  return own;
}

/** @param {string} patient @param {string} sign */
export function sparkline(patient, sign) {
  const path = svg("path", {});
  let drawn = "";
  /** @param {number} value the current value, or NaN */
  const draw = (value) => {
    const [{ version, signs }, now] = [history(patient), Math.floor(Date.now() / MINUTE)];
    /** @type {Map<number, number[]>} */
    const values = signs[sign] ?? new Map();
    if (!Number.isNaN(value)) values.set(now, [Math.min(value, ...values.get(now) ?? []), Math.max(value, ...values.get(now) ?? [])]);
    if (drawn === `${version} ${now}`) return;
    drawn = `${version} ${now}`;
    for (const minute of values.keys()) if (minute < now - MINUTES) values.delete(minute);
    const [low, high] = [Math.min(...[...values.values()].flat()), Math.max(...[...values.values()].flat())];
    const y = (/** @type {number} */ level) => (10 - (18 * (level - (low + high) / 2)) / Math.max(high - low, SIGNS[sign]?.[1] ?? 1)).toFixed(1);
    // Each minute shows its whole range, so that a short dip is visible. A minute without a value breaks the line.
    path.setAttribute("d", [...values].sort(([a], [b]) => a - b).map(([minute, [least = 0, most = 0]]) =>
      `${values.has(minute - 1) ? "L" : "M"}${minute - now + MINUTES},${y(least)}V${y(most)}`).join(""));
  };
  return { element: svg("svg", { viewBox: `0 0 ${MINUTES} 20`, preserveAspectRatio: "none", "aria-hidden": "true" }, path), draw };
}
