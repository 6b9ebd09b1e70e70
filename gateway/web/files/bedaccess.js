// Shows a bed or a former patient to users who have access, and an explanation to others. Access changes with grants,
// duties and alarms.

import { isMine, refusal, watchAccess } from "./access.js";
import { bedPage } from "./bedpage.js";
import { fill, h } from "./dom.js";
import * as live from "./live.js";
import { pastPatientPage } from "./pastpatient.js";

/** @param {HTMLElement} main @param {string} path the patient's id, and optionally a tab */
export function guardedBedPage(main, path) {
  const [id = "", tab] = path.split("/");
  /** The access list; `null` until loaded. @type {import("./types.js").Access[] | null} */
  let all = null;
  /** @type {(() => void) | null} */
  let leave = null;
  let shown = "";
  const draw = () => {
    const isHere = live.patients.has(id);
    // Discard the access list while the bed is visible: it would be stale by the time the bed disappears.
    if (isHere) all = null;
    const closed = all?.find((one) => one.patient === id && !isMine(one));
    const now = isHere ? "bed" : all && !closed ? "past" : JSON.stringify(closed ?? null);
    if (now === shown) return;
    shown = now;
    leave?.();
    leave = now === "bed" ? bedPage(main, id, tab) : now === "past" ? pastPatientPage(main, id) : null;
    if (!leave) fill(main, h("h1", {}, id), closed && h("section", { class: "card refusal" }, refusal(closed)));
    document.title = `${main.querySelector("h1")?.textContent} - Vitalward`;
  };
  const ends = [live.watch(draw), watchAccess((told) => {
    all = told;
    draw();
  })];
  return () => [...ends, leave].forEach((end) => end?.());
}
