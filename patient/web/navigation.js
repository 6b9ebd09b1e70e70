// Moves between screens through the browser's history, so that the phone's own Back button works.

import { state, update } from "./state.js";

/** @import { Place } from "./state.js" */

/** The number of history entries since the home screen. */
const depth = () => history.state?.depth ?? 0;

/** @param {Place} place */
export function go(place) {
  history.pushState({ place, depth: depth() + 1 }, "", "/");
  update({ place });
}

export function back() {
  if (depth() > 0) history.back();
  else update({ place: "home" });
}

export function goHome() {
  if (state.place === "home") return;
  history.replaceState(null, "", "/");
  update({ place: "home" });
}

export function begin() {
  history.scrollRestoration = "manual";
  addEventListener("popstate", () => update({ place: history.state?.place ?? "home" }));
}
