// A phone's camera as a scanner. Most browsers read no QR codes themselves: the gateway is sent grey pictures, one after the other.

import { call, Refused } from "./api.js";
import { h } from "./dom.js";
import { t } from "./words.js";

/** Pixels from edge to edge, by turns: a dense code needs many, and what is not read at one size often is at another. */
const SIDES = [960, 1024, 880];
/** Between an answer and the next picture. */
const PAUSE = 100;

/** The square in the middle, which is what the page shows. @param {HTMLVideoElement} video @param {HTMLCanvasElement} canvas @param {number} side */
function picture(video, canvas, side) {
  const { videoWidth: width, videoHeight: height } = video;
  const seen = Math.min(width, height);
  canvas.width = canvas.height = side;
  const pen = canvas.getContext("2d", { willReadFrequently: true });
  pen?.drawImage(video, (width - seen) / 2, (height - seen) / 2, seen, seen, 0, 0, side, side);
  const colours = pen?.getImageData(0, 0, side, side).data ?? [];
  // Green is what a camera sees sharpest.
  return new Blob([new Uint8Array(side * side).map((_, at) => colours[4 * at + 1] ?? 0)], { type: "application/octet-stream" });
}

/** What to do about it. @param {unknown} error */
function advice(error) {
  if (error instanceof Refused) return error.code === "not_started" ? "" : error.message;
  return t(error instanceof Error && error.name === "NotAllowedError" ? "camera.refused" : "camera.none");
}

/**
 * Switches the camera on, until what it gives is called.
 * @param {HTMLVideoElement} video
 * @param {(texts: string[]) => void} seen told what the QR codes of each picture say
 * @param {(why: string) => void} failed
 */
export function film(video, seen, failed) {
  let isOn = true;
  /** @type {MediaStream | undefined} */
  let stream;
  const stop = () => {
    isOn = false;
    for (const track of stream?.getTracks() ?? []) track.stop();
  };
  const look = async () => {
    stream = await navigator.mediaDevices.getUserMedia({ video: { facingMode: "environment", width: { ideal: 1920 }, height: { ideal: 1080 } } });
    if (!isOn) return;
    video.muted = true;
    video.srcObject = stream;
    await video.play();
    const canvas = h("canvas");
    for (let count = 0; isOn; count += 1) {
      if (!stream.active) throw new Error("the camera was taken away");
      const { texts } = await call("/camera", picture(video, canvas, SIDES[count % SIDES.length] ?? 0));
      if (isOn) seen(texts);
      await new Promise((resolve) => setTimeout(resolve, PAUSE));
    }
  };
  look().catch((error) => isOn && failed(advice(error))).finally(stop);
  return stop;
}
