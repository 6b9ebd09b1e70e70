// Before a bed: it is shown to who may see it, and the others read why not. Beds come and go with grants and with alarms.

import { isMine, refusal, watchAccess } from "./access.js";
import { bedPage } from "./bedpage.js";
import { fill, h } from "./dom.js";
import * as live from "./live.js";

/** @param {HTMLElement} main @param {string} id */
export function door(main, id) {
  /** `null`: it is not known yet. @type {import("./types.js").Access[] | null} */
  let all = null;
  /** @type {(() => void) | null} */
  let leave = null;
  let shown = "";
  const draw = () => {
    const isHere = live.patients.has(id);
    // Should the bed go, it is not known why.
    if (isHere) all = null;
    const closed = all?.find((one) => one.patient === id && !isMine(one));
    const now = isHere || (all && !closed) ? "bed" : JSON.stringify(closed ?? null);
    if (now === shown) return;
    shown = now;
    leave?.();
    leave = now === "bed" ? bedPage(main, id) : null;
    if (!leave) fill(main, h("h1", {}, id), closed && h("section", { class: "card refusal" }, refusal(closed)));
    document.title = `${main.querySelector("h1")?.textContent} - Vitalward`;
  };
  const ends = [live.watch(draw), watchAccess((told) => {
    all = told;
    draw();
  })];
  return () => [...ends, leave].forEach((end) => end?.());
}
