// Simulates hand-held camera footage of a QR code in a dark terminal: slightly skewed, low in contrast and noisy.
import { Buffer } from "node:buffer";
import { renameSync, writeFileSync } from "node:fs";

const SIDE = 960;

/**
 * Renders the half-block QR code in `drawn` as a square greyscale image. `part` is the fraction of the width that the
 * code fills; `tilt` is the perspective distortion.
 */
export function photo(drawn, { side = SIDE, part = 0.8, turn = 0.05, tilt = 0.04 } = {}) {
  const rows = drawn.split("\n").filter((row) => /^[ █▀▄]{21,}$/.test(row));
  const modules = rows.flatMap((row) => ["█▀", "█▄"].map((dark) => [...row].map((block) => (dark.includes(block) ? 50 : 205))));
  const [count, cos, sin] = [rows[0]?.length ?? 0, Math.cos(turn), Math.sin(turn)];
  const at = (column, row) => {
    const x = (column / side - 0.5) / part;
    const y = (row / side - 0.5) / part;
    const far = 1 + tilt * y;
    const u = ((x * cos + y * sin) / far + 0.5) * count;
    const v = ((y * cos - x * sin) / far + 0.5) * count;
    return u >= 0 && v >= 0 && u < count && v < count ? modules[Math.floor(v)][Math.floor(u)] : 35;
  };
  let noise = 1;
  return Buffer.alloc(side * side).map((_, place) => {
    const x = place % side;
    const y = (place - x) / side;
    noise = (noise * 75) % 65_537;
    return (at(x - 0.7, y - 0.3) + at(x + 0.3, y - 0.7) + at(x + 0.7, y + 0.3) + at(x - 0.3, y + 0.7)) / 4 + (noise % 9) - 4;
  });
}

/** Writes the video that Chromium's fake camera plays the next time it starts. */
export function record(file, drawn) {
  const frames = [0.03, 0.05, 0.07].flatMap((turn) => [Buffer.from("FRAME\n"), photo(drawn, { turn }), Buffer.alloc(SIDE * SIDE / 2, 128)]);
  writeFileSync(`${file}.new`, Buffer.concat([Buffer.from(`YUV4MPEG2 W${SIDE} H${SIDE} F5:1 Ip A1:1 C420jpeg\n`), ...frames]));
  renameSync(`${file}.new`, file);
}
