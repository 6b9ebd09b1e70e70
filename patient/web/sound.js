// The app's two sounds. A browser may block them until the patient has touched the page.

import { update } from "./state.js";

/** Each tone's start in seconds and frequency in hertz. Low pitches remain audible with age-related hearing loss. */
const TUNES = {
  urgent: [0, 0.3, 0.6, 1.2, 1.5, 1.8].map((start, at) => ({ start, frequency: at % 3 === 1 ? 660 : 520 })),
  gentle: [{ start: 0, frequency: 440 }, { start: 0.3, frequency: 587 }],
};
const TONE_SECONDS = 0.24;

/** @type {AudioContext | undefined} */
let audio;

export const isBlocked = () => audio?.state !== "running";

/** @param {keyof typeof TUNES} tune */
export function play(tune) {
  if (tune === "urgent" && navigator.userActivation?.hasBeenActive) navigator.vibrate?.([600, 200, 600, 200, 600]);
  if (!audio || isBlocked()) return;
  for (const { start, frequency } of TUNES[tune]) {
    const at = audio.currentTime + start;
    const tone = new OscillatorNode(audio, { type: tune === "urgent" ? "square" : "triangle", frequency });
    const volume = new GainNode(audio, { gain: 0 });
    volume.gain.setTargetAtTime(0.5, at, 0.01);
    volume.gain.setTargetAtTime(0, at + TONE_SECONDS - 0.04, 0.01);
    tone.connect(volume).connect(audio.destination);
    tone.start(at);
    tone.stop(at + TONE_SECONDS);
  }
}

/** @param {keyof typeof TUNES} tune */
export async function unblockAndPlay(tune) {
  await audio?.resume();
  play(tune);
}

export function begin() {
  if (!("AudioContext" in window)) return;
  // Otherwise an iPhone's silent switch mutes the open app.
  if ("audioSession" in navigator) /** @type {{type: string}} */ (navigator.audioSession).type = "playback";
  audio = new AudioContext();
  audio.addEventListener("statechange", () => update());
  for (const event of ["click", "keyup", "visibilitychange"]) document.addEventListener(event, () => audio?.resume());
}
