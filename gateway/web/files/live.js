// The ward's live state, streamed from the gateway. Readings keep ageing during an outage, so stale data never looks
// current.

import { call, Refused } from "./api.js";
import { localised, t } from "./words.js";

/** @import { Calls, Happened, Patient, Wearable } from "./types.js" */

/** Milliseconds without an event after which the gateway counts as unreachable. It normally sends one every second. */
const OUTAGE_MS = 6_000;
/** Interval between reconnection attempts, in milliseconds. */
const RECONNECT_MS = 5_000;
/** Maximum number of events held for the event log. */
const MAX_EVENTS = 200;

/** Beds by patient id, in display order. @type {Map<string, Patient>} */
export let patients = new Map();
/** @type {Wearable[]} */
export let wearables = [];
/** @type {any} */
export let status = null;
/** @type {Calls} */
export let calls = { alarms: [], sound: null, silent_ms: null, on_duty: [], staff: {} };
/** Recent events, newest first. @type {Happened[]} */
export const happened = [];
/** The number of events logged since the page loaded. */
export let count = 0;

const began = Date.now() - performance.now();
let lastEventAt = now();
/** When the alarm list was last updated, by `now()`. */
export let alarmsUpdatedAt = lastEventAt;
/** @type {Set<() => void>} */
const screens = new Set();
/** @type {Set<() => void>} */
const listeners = new Set();
/** @type {Set<(happened: any) => unknown>} */
const subscribers = new Set();
let isDrawing = false;
/** Display names of current and discharged patients, by id. @type {Map<string, string>} */
const names = new Map();
/** @type {any[]} */
let parts = [];

/** Milliseconds since page load. Takes the later of two clocks, because one may stop while the computer sleeps. */
export function now() {
  return Math.max(performance.now(), Date.now() - began);
}

/** Milliseconds since the gateway's last event; null below the outage timeout. @returns {number | null} */
export function silence() {
  const silent = now() - lastEventAt;
  return silent < OUTAGE_MS ? null : silent;
}

/** Whether new alarms reach this page. A superseded primary still responds, but raises none. */
export function isMonitoring() {
  return !isOut && silence() === null && !status?.replaced_since;
}

/** Calls `draw` on every change and once a second. Returns an unsubscribe function. @param {() => void} draw */
export function watch(draw) {
  screens.add(draw);
  draw();
  return () => screens.delete(draw);
}

/** Registers a callback for every gateway event and every second, even in a background tab. @param {() => void} callback */
export function listen(callback) {
  listeners.add(callback);
}

/**
 * Subscribes to journal events, including `missed` when some may have been lost. Returns an unsubscribe function.
 * @param {(happened: any) => unknown} callback
 */
export function subscribe(callback) {
  subscribers.add(callback);
  return () => subscribers.delete(callback);
}

/** @param {unknown} entry */
const publish = (entry) => subscribers.forEach((callback) => callback(entry));

/** Counts the changes that can affect any bed, including each passing second. */
let revision = 0;

/**
 * Wraps the drawing of one bed, so that new values of other beds do not repeat it.
 * @template {unknown[]} Inputs
 * @param {(...inputs: Inputs) => void} draw
 */
export function whenChanged(draw) {
  /** @type {unknown[]} */
  let drawn = [];
  return (/** @type {Inputs} */ ...inputs) => {
    const state = [revision, ...inputs];
    if (state.some((one, at) => one !== drawn[at])) draw(...inputs);
    drawn = state;
  };
}

/** @param {boolean} [isOnlyValues] */
function changed(isOnlyValues = false) {
  if (!isOnlyValues) revision += 1;
  for (const callback of listeners) callback();
  if (isDrawing) return;
  isDrawing = true;
  requestAnimationFrame(() => {
    isDrawing = false;
    for (const draw of screens) draw();
  });
}

/** The gateway's last reported uptime, and the page clock's offset from it, taken from the event with the least network delay. */
const clockOffset = { uptime: 0, ahead: Infinity };

/**
 * Estimates when the gateway sent an event, by `now()`, so that network delay counts towards a reading's age.
 * @param {number | undefined} uptime
 */
function estimateSendTime(uptime) {
  if (uptime === undefined) return now();
  // A large drop in uptime means that the gateway restarted; a small one only that events were reordered.
  if (uptime < clockOffset.uptime - OUTAGE_MS) clockOffset.ahead = Infinity;
  clockOffset.uptime = uptime;
  const ahead = now() - uptime;
  clockOffset.ahead = Math.min(clockOffset.ahead, ahead);
  // The stream is lagging or the local clock was changed, so reconnect to get the current state.
  if (ahead - clockOffset.ahead > OUTAGE_MS && now() - opened > RECONNECT_MS) open();
  return now() - (ahead - clockOffset.ahead);
}

/** Compares strings in natural order: 2 comes before 10. */
export const compare = new Intl.Collator(undefined, { numeric: true }).compare;

/** @typedef {{id: string, room?: string | null, name?: string | null}} Place */
/** Orders beds by room, name and id, so that alarms never move a bed. @param {Place} a @param {Place} b */
export const byPlace = (a, b) => Number(!a.room) - Number(!b.room) || compare(a.room ?? "", b.room ?? "") || compare(a.name ?? a.id, b.name ?? b.id) || compare(a.id, b.id);

/** The rooms and names by which the beds were last sorted. Live values may bring newer ones first. @type {Map<string, Place>} */
let placed = new Map();

/** Stores the beds in display order. @param {any[]} beds @param {number} sentAt */
function place(beds, sentAt) {
  const isInPlace = (/** @type {Place} */ { id, room, name }) => placed.has(id) && placed.get(id)?.room === room && placed.get(id)?.name === name;
  if (beds.length === patients.size && beds.every(isInPlace)) {
    // Sorting a large ward every second would delay the screen.
    for (const bed of beds) patients.set(bed.id, Object.assign(bed, { sentAt }));
    return;
  }
  const sorted = beds.map((bed) => ({ ...bed, sentAt })).sort(byPlace);
  patients = new Map(sorted.map((bed) => [bed.id, bed]));
  placed = new Map(sorted.map(({ id, room, name }) => [id, { id, room, name }]));
  // Append the id to duplicate patient names.
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const { name } of sorted) counts.set(name?.toLowerCase(), (counts.get(name?.toLowerCase()) ?? 0) + 1);
  for (const { id, name } of sorted) {
    const isOne = counts.get(name?.toLowerCase()) === 1;
    names.set(id, name ? name + (isOne ? "" : ` (${id})`) : id);
  }
}

/** Technical events that affect no page. */
const TECHNICAL_EVENTS = ["refused", "more_refused", "waveform_asked", "renumbered", "broken_chain", "firmware", "pruned", "key_rotated", "key_protected", "own_keys_rotated", "audited", "read"];
/** @param {{event: string, stage?: string}} entry */
const isForWard = ({ event, stage }) => !TECHNICAL_EVENTS.includes(event) && stage !== "decrypted";

/** @param {Happened} entry */
function note(entry) {
  count += 1;
  happened.unshift(entry);
  if (happened.length <= MAX_EVENTS) return;
  // Evict an undisplayed event first, so that many logins cannot displace an alarm. Keep the newest, which bed pages
  // check for changes.
  const unlisted = happened.findLastIndex(({ care }) => !care);
  happened.splice(unlisted >= MAX_EVENTS / 4 ? unlisted : -1, 1);
}

/** @param {any} event */
function applyEvent(event) {
  lastEventAt = now();
  switch (event.event) {
    case "beds":
      // A large snapshot arrives in parts. Discard it if one is missing, or patients would appear discharged.
      if (event.before === 0) parts = [];
      if (event.before === parts.length) parts.push(...event.patients);
      return;
    case "picture":
      // The alarms count even if beds are missing, because an alarm list may have been lost with them.
      ({ calls } = event);
      alarmsUpdatedAt = estimateSendTime(event.status.uptime_ms);
      if (event.before === parts.length) {
        place([...parts, ...event.patients], alarmsUpdatedAt);
        ({ status, wearables } = event);
      }
      parts = [];
      break;
    case "values": {
      const sentAt = estimateSendTime(event.uptime_ms);
      // Ignore values that are older than the ones already held.
      for (const bed of event.patients) if ((patients.get(bed.id)?.sentAt ?? Infinity) <= sentAt) patients.set(bed.id, { ...bed, sentAt });
      break;
    }
    case "alarms":
      calls = event;
      alarmsUpdatedAt = lastEventAt;
      break;
    case "lines_lost":
      publish({ event: "missed" });
      break;
    case "past":
      happened.splice(0, happened.length, ...event.entries.filter(isForWard).map((/** @type {any} */ entry) => ({ ...entry, at: Date.parse(entry.time) })));
      count += happened.length;
      publish({ event: "missed" });
      break;
    default:
      if (event.event === "patient_erased") names.delete(event.patient);
      publish(event);
      if (isForWard(event)) note({ at: Date.now(), said: event.said, care: event.care, tone: event.tone, patient: event.patient ?? null });
  }
  changed(event.event === "values");
}

/** @type {EventSource | null} */
let stream = null;
let opened = 0;
let isOut = false;
/** Whether the gateway has just closed the stream, as it does when the session ends. */
let wasClosed = false;

/**
 * Opens or reopens the event stream. The browser does not reconnect automatically if the gateway loses power without
 * closing it.
 */
function open() {
  stream?.close();
  clockOffset.ahead = Infinity;
  stream = new EventSource("/live");
  stream.addEventListener("message", (message) => applyEvent(JSON.parse(message.data)));
  stream.addEventListener("open", () => stream?.addEventListener("error", () => { wasClosed = true; }, { once: true }));
  opened = now();
}

/**
 * Starts the clock and the live stream, and reconnects after outages.
 * @param {boolean} isSignedIn
 * @param {() => void} signedOut called once the page has no session
 */
export function follow(isSignedIn, signedOut) {
  isOut = !isSignedIn;
  if (isOut) signedOut();
  else open();
  const clock = new Worker("/files/clock.js");
  clock.addEventListener("message", async () => {
    changed();
    if (isOut || (!wasClosed && (silence() === null || now() - opened < RECONNECT_MS))) return;
    wasClosed = false;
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

/** A patient's display name, or the id if unknown. @param {string | null | undefined} id */
export function nameOf(id) {
  return (id && names.get(id)) || id || "";
}

/** A patient's display name and room. @param {string} id */
export function nameAndRoom(id) {
  const room = patients.get(id)?.room;
  return nameOf(id) + (room ? `, ${t("room", { room })}` : "");
}

/** Replaces patient and device ids in a sentence with names, leaving quoted user text unchanged. @param {string} sentence */
export function named(sentence) {
  const quote = sentence.indexOf('"');
  const [ours, theirs] = quote < 0 ? [sentence, ""] : [sentence.slice(0, quote), sentence.slice(quote)];
  const device = (/** @type {string} */ id) => wearables.find((wearable) => wearable.id === id)?.name;
  return localised(ours).replace(/[\w-]+/g, (word) => names.get(word) ?? device(word) ?? word) + theirs;
}
