// What alarms sound like here, and when: at once when one begins, and again until somebody has it. Without a gateway to tell of alarms this
// screen sounds by itself.

import { t } from "./words.js";

/** @import { Alarm, Calls, Priority } from "./types.js" */

/** How soon it sounds again, in milliseconds. */
const AGAIN = { high: 10_000, medium: 30_000, low: Infinity };
/** When each tone begins, in seconds, and how high it is. */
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
let isDeaf = false;
let quietUntil = 0;
/** How often it has sounded. */
export let played = 0;

/** Whether an alarm would be heard here. Browsers let a page sound only after somebody has touched it. */
export function isOn() {
  return audio?.state === "running";
}

/** Switches the sound on, and lets it be heard. */
export async function switchOn() {
  audio ??= new AudioContext();
  await audio.resume();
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

/** No sound of this screen's own for two minutes; the gateway's alarms are silenced there. @param {number} now */
export function quiet(now) {
  quietUntil = now + 120_000;
}

/**
 * Sounds if it is time to.
 * @param {Calls} calls
 * @param {boolean} isSilent whether the gateway says nothing
 * @param {number} now
 */
export function ring({ alarms, sound }, isSilent, now) {
  const open = new Set(alarms.filter((alarm) => !alarm.owner).map((alarm) => `${alarm.alarm} ${alarm.priority}`));
  const rank = (/** @type {string | null | undefined} */ priority) => ["low", "medium", "high"].indexOf(priority ?? "");
  const isNew = [...open].some((alarm) => !known.has(alarm) && rank(alarm.split(" ")[1]) >= rank(sound)) || (isSilent && !isDeaf);
  known = open;
  if (isSilent !== isDeaf) quietUntil = 0;
  isDeaf = isSilent;
  const priority = isSilent ? (now >= quietUntil ? "high" : null) : sound;
  if (!priority || (!isNew && now - last < AGAIN[priority])) return;
  last = now;
  play(priority);
}

/** What stands on the button. */
export function label() {
  return !isOn() ? t("sound.off") : isDeaf ? t("sound.quiet") : t("sound.test");
}
