// Scans QR codes with the camera. Most browsers cannot decode them, so greyscale frames are sent to the gateway one at
// a time.

import { call, Refused } from "./api.js";
import { h } from "./dom.js";
import { t } from "./words.js";

/**
 * Frame sizes in pixels, used in rotation: dense codes need high resolution, and a code that fails at one size often
 * decodes at another.
 */
const SIDES = [960, 1024, 880];
/** Delay in milliseconds between a response and the next frame. */
const PAUSE = 100;

/**
 * Captures the video's central square, which the preview shows, as greyscale bytes.
 * @param {HTMLVideoElement} video
 * @param {HTMLCanvasElement} canvas
 * @param {number} side
 */
function picture(video, canvas, side) {
  const { videoWidth: width, videoHeight: height } = video;
  const seen = Math.min(width, height);
  canvas.width = canvas.height = side;
  const pen = canvas.getContext("2d", { willReadFrequently: true });
  pen?.drawImage(video, (width - seen) / 2, (height - seen) / 2, seen, seen, 0, 0, side, side);
  const colours = pen?.getImageData(0, 0, side, side).data ?? [];
  // Use the green channel, which is a camera's sharpest.
  return new Blob([new Uint8Array(side * side).map((_, at) => colours[4 * at + 1] ?? 0)], { type: "application/octet-stream" });
}

/** The message to display for a camera or scanning error. @param {unknown} error */
function advice(error) {
  if (error instanceof Refused) return error.code === "not_started" ? "" : error.message;
  return t(error instanceof Error && error.name === "NotAllowedError" ? "camera.refused" : "camera.none");
}

/**
 * Starts scanning, and returns a function that stops the camera.
 * @param {HTMLVideoElement} video
 * @param {(texts: string[]) => void} seen receives the decoded QR codes of each frame
 * @param {(why: string) => void} failed
 */
export function startScanner(video, seen, failed) {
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
      if (!stream.active) throw new Error("the camera was disconnected");
      const { texts } = await call("/camera", picture(video, canvas, SIDES[count % SIDES.length] ?? 0));
      if (isOn) seen(texts);
      await new Promise((resolve) => setTimeout(resolve, PAUSE));
    }
  };
  look().catch((error) => isOn && failed(advice(error))).finally(stop);
  return stop;
}
