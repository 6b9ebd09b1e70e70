// Alarm sounds: played when an alarm starts, and repeated until it is accepted. The page also sounds when the gateway
// is unreachable.

import { t } from "./words.js";

/** @import { Alarm, Calls, Priority } from "./types.js" */

/** The sound's repeat interval for each priority, in milliseconds. */
const REPEAT_MS = { high: 10_000, medium: 30_000, low: Infinity };
/** Each tone's start time in seconds and frequency in hertz. */
const TONES = {
  high: [0, 0.25, 0.5, 0.95, 1.2].map((at) => [at, 880]),
  medium: [0, 0.35, 0.7].map((at) => [at, 660]),
  low: [[0, 440]],
};

/** @type {AudioContext | null} */
let audio = null;
let last = -Infinity;
/** @type {Set<string>} */
let known = new Set();
let isOutage = false;
let quietUntil = 0;
/** The number of sounds played, for tests. */
export let played = 0;

/** Whether sound is enabled. Browsers normally allow audio only after a user gesture. */
export function isOn() {
  return audio?.state === "running";
}

/** Enables sound as soon as the browser allows it: at once on a kiosk, otherwise at the first click or key press. */
export function prepare() {
  // Without this, the silent switch of an iPhone or iPad mutes alarms.
  if ("audioSession" in navigator) /** @type {{type: string}} */ (navigator.audioSession).type = "playback";
  audio = new AudioContext();
  // An alarm that opened while sound was blocked is due at once.
  audio.addEventListener("statechange", () => { last = -Infinity; });
  for (const event of ["click", "keyup", "visibilitychange"]) document.addEventListener(event, () => audio?.resume());
}

/** Enables sound and plays a test tone. */
export async function switchOn() {
  await audio?.resume();
  play("medium");
}

/** @param {Priority} priority */
function play(priority) {
  if (!audio || !isOn()) return;
  played += 1;
  for (const [at = 0, pitch = 440] of /** @type {number[][]} */ (TONES[priority])) {
    const [begins, ends] = [audio.currentTime + at, audio.currentTime + at + 0.16];
    const [tone, volume] = [new OscillatorNode(audio, { type: "triangle", frequency: pitch }), new GainNode(audio, { gain: 0 })];
    volume.gain.setTargetAtTime(0.6, begins, 0.01);
    volume.gain.setTargetAtTime(0, ends - 0.03, 0.01);
    tone.connect(volume).connect(audio.destination);
    tone.start(begins);
    tone.stop(ends);
  }
}

/** Mutes the gateway outage sound for two minutes. Patients' alarms are silenced on the gateway instead. @param {number} now */
export function quiet(now) {
  quietUntil = now + 120_000;
}

/**
 * Plays the alarm sound if it is due.
 * @param {Calls} calls
 * @param {boolean} isSilent whether new alarms cannot reach this page
 * @param {number} now
 */
export function ring({ alarms, sound }, isSilent, now) {
  const open = new Set(alarms.filter((alarm) => !alarm.owner).map((alarm) => `${alarm.alarm} ${alarm.priority}`));
  const rank = (/** @type {string | null | undefined} */ priority) => ["low", "medium", "high"].indexOf(priority ?? "");
  const isNew = [...open].some((alarm) => !known.has(alarm) && rank(alarm.split(" ")[1]) >= rank(sound)) || (isSilent && !isOutage);
  known = open;
  if (isSilent !== isOutage) quietUntil = 0;
  isOutage = isSilent;
  const priority = isSilent ? (now >= quietUntil ? "high" : null) : sound;
  if (!priority || (!isNew && now - last < REPEAT_MS[priority])) return;
  last = now;
  play(priority);
}

/** The sound button's label. */
export function label() {
  return !isOn() ? t("sound.off") : isOutage ? t("sound.quiet") : t("sound.test");
}
