// Signals as they come, swept over their canvases at 25 mm a second like on a monitor: each sample has its time, and where none came the
// line has a gap. What is old is wiped off by the bar that runs ahead. Below them stands how late they are.

import { h, say } from "./dom.js";
import { duration, t } from "./words.js";

/** CSS pixels in a second: 25 mm. */
const SPEED = (25 * 96) / 25.4;
/** Pixels that are wiped ahead of the line. */
const BAR = 14;
/** Seconds for which a piece waits before it is drawn, so that the next one is there in time. */
const SPARE = 1;
/** Seconds by which a piece may come too late and is drawn in its place all the same, at once; half a sweep at most. A later one sets the line back, with a gap. */
const CATCH_UP = 2;
/** Longest that a line lags behind. */
const LATEST = 6;
/**
 * How each signal is drawn, by its number: ECG, light, and the pulse signal of an old device.
 * - `slowest`: slower changes, in Hz, are no heartbeat: the line would leave the picture.
 * - `least`: what fills the height at least: the noise of a heart that stands still must not look like a wild one.
 * - `forgets`: which part of its height the picture forgets in a second.
 * - `slack`: by how many seconds a piece may miss the end of the last, and `pull`: how much of that it makes up. An old device has no clock.
 */
const KINDS = [
  { colour: "--hr", slowest: 0.5, least: 1, forgets: 0.2, slack: 0.5, pull: 0 },
  { colour: "--spo2", slowest: 0.5, least: 0.01, forgets: 0.2, slack: 0.5, pull: 0 },
  { colour: "--temp", slowest: 0.02, least: 0.5, forgets: 0.01, slack: 1, pull: 0.3 },
];
/** The number of that last one. It has so few samples that it is swept half as fast. */
const OLD = 2;

/** A piece of a signal: when its first sample is drawn, and how many are. @typedef {{at: number, rate: number, samples: number[], drawn: number, joins: boolean}} Piece */

/** One line. */
class Trace {
  /** @type {Piece[]} */
  waiting = [];
  /** When the last piece ends, and which number the next has. */
  end = 0;
  number = -1;
  /** The last sample as it came, and as it is drawn. @type {[number, number]} */
  last = [0, 0];
  /** Where the line ends. @type {{x: number, y: number} | null} */
  pen = null;
  range = [0, 0];

  /** @param {(typeof KINDS)[number]} kind */
  constructor(kind) {
    this.kind = kind;
  }

  /** @param {number} rate @param {number} first @param {Float32Array} samples @param {number} at when the first is to be drawn */
  take(rate, first, samples, at) {
    const isNext = first === this.number;
    // Across a gap no line is drawn that nobody measured.
    const joins = isNext && Math.abs(this.end - at) < this.kind.slack;
    const begins = joins ? this.end : at;
    if (!isNext) this.last = [samples[0] ?? 0, 0];
    const kept = 1 / (1 + (2 * Math.PI * this.kind.slowest) / rate);
    const filtered = Array.from(samples, (sample) => {
      this.last = [sample, kept * (this.last[1] + sample - this.last[0])];
      return this.last[1];
    });
    // After a pause the rate of an old device is told too low: its pieces must not lie over one another.
    const room = Math.max(0.01, at + this.kind.slack - begins);
    const pace = this.kind.pull ? Math.max(rate * (1 + (begins - at) * this.kind.pull), samples.length / room) : rate;
    this.waiting.push({ at: begins, rate: pace, samples: filtered, drawn: 0, joins });
    [this.number, this.end] = [first + samples.length, begins + samples.length / pace];
  }

  /**
   * Draws what is due.
   * @param {CanvasRenderingContext2D} to
   * @param {{top: number, height: number, width: number, speed: number, now: number}} place
   */
  draw(to, { top, height, width, speed, now }) {
    const { least, forgets, pull } = this.kind;
    const span = least < 0.1 ? Math.max(Math.abs(this.last[0]), 10_000) * least : least;
    to.beginPath();
    if (this.pen) to.moveTo(this.pen.x, this.pen.y);
    for (const piece of this.waiting) {
      const due = Math.min(piece.samples.length, Math.floor((now - piece.at) * piece.rate));
      if (due <= piece.drawn) break;
      if (piece.drawn === 0) {
        if (!piece.joins) this.pen = null;
        // The picture has room for what is highest and lowest in the whole piece, and forgets it slowly.
        const kept = Math.max(0, 1 - forgets * (piece.samples.length / piece.rate));
        // Those of an old device are shorter than a beat: all that wait count.
        const ahead = pull ? this.waiting.flatMap(({ samples }) => samples) : piece.samples;
        this.range = [Math.min((this.range[0] ?? 0) * kept, ...ahead), Math.max((this.range[1] ?? 0) * kept, ...ahead)];
      }
      const [low = 0, high = 0] = this.range;
      for (; piece.drawn < due; piece.drawn += 1) {
        const sample = piece.samples[piece.drawn] ?? 0;
        const at = piece.at + piece.drawn / piece.rate;
        // The bar has been over its place again.
        if ((now - at) * speed > width - BAR) {
          this.pen = null;
          continue;
        }
        const x = (at * speed) % width;
        const y = top + height / 2 - ((sample - (low + high) / 2) / Math.max(span, high - low)) * height * 0.86;
        if (!this.pen || x < this.pen.x) to.moveTo(x, y);
        else to.lineTo(x, y);
        this.pen = { x, y };
      }
    }
    to.stroke();
    this.waiting = this.waiting.filter((piece) => piece.drawn < piece.samples.length);
  }
}

/** @typedef {{canvas: HTMLCanvasElement, traces: Trace[], speed: number, lag: number | null, behind: number, label: HTMLElement, wiped: number, colours: string[]}} Strip */

/** By the device that is shown. @type {Map<string, Strip>} */
const strips = new Map();
/** What this connection was told to send, by the number of each list: pieces of the last one may still be on their way. @type {string[][]} */
let lists = [];
/** @type {WebSocket | null} */
let socket = null;
let isRunning = false;
/** Frames that were drawn, and the longest wait between two, for whoever measures. */
export const drawn = { frames: 0, longest: 0, samples: 0 };

function connect() {
  const own = new WebSocket(`wss://${location.host}/signals`);
  [socket, lists] = [own, []];
  own.binaryType = "arraybuffer";
  own.onopen = tell;
  own.onmessage = ({ data }) => socket === own && take(data);
  own.onclose = () => {
    if (socket !== own) return;
    socket = null;
    setTimeout(() => !socket && strips.size > 0 && connect(), 2_000);
  };
}

function tell() {
  if (socket?.readyState !== WebSocket.OPEN) return;
  lists.push([...strips.keys()]);
  socket.send(JSON.stringify(lists.at(-1)));
}

/** @param {ArrayBuffer} piece */
function take(piece) {
  // Nobody looks, and nothing would be drawn.
  if (document.hidden) return;
  const view = new DataView(piece);
  const strip = strips.get(lists[view.getUint16(2, true) - 1]?.[view.getUint8(0)] ?? "");
  const [samples, rate] = [new Float32Array(piece, 24), view.getFloat32(4, true)];
  drawn.samples += samples.length;
  if (!strip || samples.length === 0) return;
  const now = performance.now() / 1000;
  const length = samples.length / rate;
  const taken = view.getFloat64(16, true) || now - length;
  // By the time of what is measured, both lines lag equally: what stands below each other happened together.
  const least = now - taken;
  const catchUp = Math.min(CATCH_UP, strip.canvas.clientWidth / strip.speed / 2);
  if (strip.lag === null || strip.lag < least - catchUp || strip.lag > least + LATEST) [strip.lag, strip.behind] = [least + SPARE, 0];
  // Numbers come the same way as a piece's last sample, and are shown at once. No clocks are compared: the browser's may be wrong.
  strip.behind = Math.max(strip.behind, strip.lag - least + length);
  say(strip.label, t("waves.behind", { time: duration(Math.round(strip.behind) * 1000) }));
  strip.traces.find(({ kind }) => kind === KINDS[view.getUint8(1)])?.take(rate, view.getFloat64(8, true), samples, taken + strip.lag);
}

/** Shows a device's signals on a canvas; gives what ends that. @param {string} device @param {HTMLCanvasElement} canvas @param {boolean} [isOld] */
export function sweep(device, canvas, isOld = false) {
  const style = getComputedStyle(canvas);
  const kinds = isOld ? KINDS.slice(OLD) : KINDS.slice(0, OLD);
  const colours = kinds.map(({ colour }) => style.getPropertyValue(colour));
  const label = h("p", { class: "behind" }, t("waves.waiting"));
  canvas.after(label);
  strips.set(device, { canvas, label, behind: 0, traces: kinds.map((kind) => new Trace(kind)), speed: isOld ? SPEED / 2 : SPEED, lag: null, wiped: performance.now() / 1000, colours });
  if (socket) tell();
  else connect();
  if (!isRunning) {
    isRunning = true;
    requestAnimationFrame(draw);
  }
  return () => {
    label.remove();
    if (strips.get(device)?.canvas !== canvas) return undefined;
    strips.delete(device);
    if (strips.size > 0) return tell();
    const last = socket;
    socket = null;
    return last?.close();
  };
}

let before = 0;

function draw() {
  const now = performance.now() / 1000;
  drawn.frames += 1;
  drawn.longest = Math.max(drawn.longest, before ? now - before : 0);
  before = now;
  for (const strip of strips.values()) drawStrip(strip, now);
  isRunning = strips.size > 0;
  if (isRunning) requestAnimationFrame(draw);
  else before = 0;
}

/** @param {Strip} strip @param {number} now */
function drawStrip(strip, now) {
  const { canvas, traces, speed, colours } = strip;
  const [width, height, scale] = [canvas.clientWidth, canvas.clientHeight, devicePixelRatio];
  const to = canvas.getContext("2d");
  if (!to || width === 0) return;
  if (canvas.width !== Math.round(width * scale) || canvas.height !== Math.round(height * scale)) {
    canvas.width = Math.round(width * scale);
    canvas.height = Math.round(height * scale);
    for (const trace of traces) trace.pen = null;
  }
  to.setTransform(scale, 0, 0, scale, 0, 0);
  // From where it was wiped last up to the bar.
  const length = Math.min((now - strip.wiped) * speed, width);
  const from = (strip.wiped * speed + BAR) % width;
  to.clearRect(from, 0, length + 1, height);
  if (from + length > width) to.clearRect(0, 0, from + length - width, height);
  strip.wiped = now;
  traces.forEach((trace, at) => {
    to.strokeStyle = colours[at] ?? "";
    to.lineWidth = 1.5;
    to.lineJoin = "round";
    trace.draw(to, { top: (at * height) / traces.length, height: height / traces.length, width, speed, now });
  });
}
