// Runs the Rust client in the page, and carries out its effects.

import { load } from "./core.js";
import * as socket from "./socket.js";
import { state, update } from "./state.js";
import * as storage from "./storage.js";

/** @import { Core } from "./core.js" */
/** @import { Command, Effect } from "./types.js" */

/** @type {Core | undefined} */
let core;
let timer = 0;
/** @type {((effect: Effect) => void)[]} */
const listeners = [];

export async function prepare() {
  core = await load(await fetch("/phone.wasm"));
}

/** Passes on the effects that other modules handle. @param {(effect: Effect) => void} listener */
export function listen(listener) {
  listeners.push(listener);
}

/** Stops for good after an unexpected error, so that the screen cannot go on claiming a connection. @param {unknown} error */
export function fail(error) {
  core = undefined;
  socket.close();
  update({ phase: "failed" });
  console.error(error);
}

/** @param {Command} command @param {Uint8Array} [payload] */
export function step(command, payload) {
  try {
    core?.(command, payload).forEach(carryOut);
  } catch (error) {
    fail(error);
  }
}

/** @param {Effect} effect */
function carryOut(effect) {
  switch (effect.do) {
    case "dial": return socket.dial(effect.payload, step);
    case "transmit": return socket.transmit(effect.payload);
    case "close": return socket.close();
    case "show": return update({ view: { ...state.view, ...effect.view } });
    case "store": return void storage.apply(effect.changes, effect.payload).then((ok) => step({ done: { request: effect.request, ok } }));
    case "load": return void storage.file(effect.key).then((file) => step({ done: { request: effect.request, ok: Boolean(file) } }, file));
    case "timer":
      clearTimeout(timer);
      if (effect.after !== null) timer = setTimeout(step, effect.after, "tick");
      return undefined;
    default: return listeners.forEach((listener) => listener(effect));
  }
}
