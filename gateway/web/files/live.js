// How everything stands, as the gateway tells it. When it falls silent, ages grow on, and nothing old is shown as new.

import { call, Refused } from "./api.js";
import { localised, t } from "./words.js";

/** @import { Calls, Happened, Patient, Wearable } from "./types.js" */

/** Told every second; without a word for so long nothing is known any more. */
const SILENT = 6_000;
/** How soon a silent gateway is asked again. */
const AGAIN = 5_000;
/** What happened is kept as far as anybody reads. */
const KEPT = 200;

/** Beds by id, in their places. @type {Map<string, Patient>} */
export let patients = new Map();
/** @type {Wearable[]} */
export let wearables = [];
/** @type {any} */
export let status = null;
/** @type {Calls} */
export let calls = { alarms: [], sound: null, silent_ms: null, on_duty: [], staff: {} };
/** Newest first. @type {Happened[]} */
export const happened = [];
/** How much has happened since the page was opened. */
export let count = 0;

const began = Date.now() - performance.now();
let heard = now();
/** When `calls` was told. */
export let called = heard;
/** @type {Set<() => void>} */
const screens = new Set();
/** @type {Set<() => void>} */
const listeners = new Set();
/** @type {Set<(happened: any) => unknown>} */
const hearers = new Set();
let isDrawing = false;
/** What people call those who are here, or were. @type {Map<string, string>} */
const names = new Map();
/** @type {any[]} */
let parts = [];

/** Milliseconds that only grow. A browser that slept may have stopped one of its clocks. */
export function now() {
  return Math.max(performance.now(), Date.now() - began);
}

/** For how long the gateway has said nothing, if that is too long. @returns {number | null} */
export function silence() {
  const silent = now() - heard;
  return silent < SILENT ? null : silent;
}

/** Calls `draw` whenever something has changed, and often enough for ages; gives what ends that. @param {() => void} draw */
export function watch(draw) {
  screens.add(draw);
  draw();
  return () => screens.delete(draw);
}

/** Calls `hear` at each word of the gateway and once a second, also while nobody looks. @param {() => void} hear */
export function listen(hear) {
  listeners.add(hear);
}

/** Tells each thing that happens, and the event `missed` where some may have been; gives what ends that. @param {(happened: any) => unknown} tell */
export function hear(tell) {
  hearers.add(tell);
  return () => hearers.delete(tell);
}

/** @param {unknown} happening */
const pass = (happening) => hearers.forEach((tell) => tell(happening));

function changed() {
  for (const hear of listeners) hear();
  if (isDrawing) return;
  isDrawing = true;
  requestAnimationFrame(() => {
    isDrawing = false;
    for (const draw of screens) draw();
  });
}

/** The gateway's clock, and by how much this page's is ahead of it where a word came soonest. */
const way = { uptime: 0, ahead: Infinity };

/** When the gateway said something: what waited on a bad network is older than it looks. @param {number | undefined} uptime */
function said(uptime) {
  if (uptime === undefined) return now();
  // It was started again; a word may overtake another one.
  if (uptime < way.uptime - SILENT) way.ahead = Infinity;
  way.uptime = uptime;
  const ahead = now() - uptime;
  way.ahead = Math.min(way.ahead, ahead);
  // So late, or this machine's clock was set: a new stream begins with what is so now.
  if (ahead - way.ahead > SILENT && now() - opened > AGAIN) open();
  return now() - (ahead - way.ahead);
}

/** As people sort: 2 comes before 10. */
export const compare = new Intl.Collator(undefined, { numeric: true }).compare;

/** Beds stand by room, name and id, and nothing that happens moves one. @param {any[]} beds @param {number} told */
function place(beds, told) {
  const kept = beds.map((bed) => ({ ...bed, told }));
  kept.sort((a, b) => Number(!a.room) - Number(!b.room) || compare(a.room ?? "", b.room ?? "")
    || compare(a.name ?? a.id, b.name ?? b.id) || compare(a.id, b.id));
  patients = new Map(kept.map((bed) => [bed.id, bed]));
  // Two of one name are told apart.
  const called = kept.map(({ name }) => name?.toLowerCase());
  for (const { id, name } of kept) {
    const isOne = called.indexOf(name?.toLowerCase()) === called.lastIndexOf(name?.toLowerCase());
    names.set(id, name ? name + (isOne ? "" : ` (${id})`) : id);
  }
}

/** What changes nothing that a page shows. */
const OF_MACHINES = ["refused", "more_refused", "waveform_asked", "renumbered", "broken_chain", "firmware", "pruned", "key_rotated", "key_protected", "own_keys_rotated", "audited", "read"];
/** @param {{event: string, stage?: string}} happening */
const isForWard = ({ event, stage }) => !OF_MACHINES.includes(event) && stage !== "decrypted";

/** @param {Happened} entry */
function note(entry) {
  count += 1;
  happened.unshift(entry);
  if (happened.length <= KEPT) return;
  // What no page lists goes first, so that many logins push out no alarm. The newest stay: a bed's page looks at them.
  const unlisted = happened.findLastIndex(({ care }) => !care);
  happened.splice(unlisted >= KEPT / 4 ? unlisted : -1, 1);
}

/** @param {any} event */
function take(event) {
  heard = now();
  switch (event.event) {
    case "beds":
      // A picture of a large ward comes in parts. One of which a part is missing is none: nobody may seem to have left.
      if (event.before === 0) parts = [];
      if (event.before === parts.length) parts.push(...event.patients);
      return;
    case "picture":
      if (event.before === parts.length) {
        called = said(event.status.uptime_ms);
        place([...parts, ...event.patients], called);
        ({ status, wearables, calls } = event);
      }
      parts = [];
      break;
    case "values": {
      const told = said(event.uptime_ms);
      // One that came late says nothing new.
      for (const bed of event.patients) if ((patients.get(bed.id)?.told ?? Infinity) <= told) patients.set(bed.id, { ...bed, told });
      break;
    }
    case "alarms":
      calls = event;
      called = heard;
      break;
    case "lines_lost":
      pass({ event: "missed" });
      break;
    case "past":
      happened.splice(0, happened.length, ...event.entries.filter(isForWard).map((/** @type {any} */ entry) => ({ ...entry, at: Date.parse(entry.time) })));
      count += happened.length;
      pass({ event: "missed" });
      break;
    default:
      if (event.event === "patient_erased") names.delete(event.patient);
      pass(event);
      if (isForWard(event)) note({ at: Date.now(), said: event.said, care: event.care, tone: event.tone, patient: event.patient ?? null });
  }
  changed();
}

/** @type {EventSource | null} */
let stream = null;
let opened = 0;
let isOut = false;

/** Begins to listen, anew if need be. A gateway that lost its power has ended nothing: the browser waits for it without a word. */
function open() {
  stream?.close();
  way.ahead = Infinity;
  stream = new EventSource("/live");
  stream.addEventListener("message", (message) => take(JSON.parse(message.data)));
  opened = now();
}

/** Follows the gateway from now on. @param {() => void} signedOut */
export function follow(signedOut) {
  open();
  const clock = new Worker("/files/clock.js");
  clock.addEventListener("message", async () => {
    changed();
    if (isOut || silence() === null || now() - opened < AGAIN) return;
    opened = now();
    try {
      await call("/me");
      open();
    } catch (error) {
      if (!(error instanceof Refused) || error.code !== "signed_out") return;
      isOut = true;
      stream?.close();
      signedOut();
    }
  });
}

/** What people call a patient. @param {string | null | undefined} id */
export function nameOf(id) {
  return (id && names.get(id)) || id || "";
}

/** The same with where they lie. @param {string} id */
export function whoIs(id) {
  const room = patients.get(id)?.room;
  return nameOf(id) + (room ? `, ${t("room", { room })}` : "");
}

/** A sentence with names in the place of ids; what somebody wrote, in quotes, stays. @param {string} sentence */
export function named(sentence) {
  const quote = sentence.indexOf('"');
  const [ours, theirs] = quote < 0 ? [sentence, ""] : [sentence.slice(0, quote), sentence.slice(quote)];
  const device = (/** @type {string} */ id) => wearables.find((wearable) => wearable.id === id)?.name;
  return localised(ours).replace(/[\w-]+/g, (word) => names.get(word) ?? device(word) ?? word) + theirs;
}
