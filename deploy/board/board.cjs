// What the flow remembers: the last value of each topic of each device, and which device the charts show.
"use strict";

/** The column of each topic, after `Pico/<id>/`. */
const COLUMNS = new Map([
  ["Physiological_Data/Temperature", "Body °C"],
  ["Physiological_Data/Pulse_Signal", "Pulse V"],
  ["Physiological_Data/Accelerometer/x", "x"],
  ["Physiological_Data/Accelerometer/y", "y"],
  ["Physiological_Data/Accelerometer/z", "z"],
  ["Internal_Device_Data/Temperature/MCU", "MCU °C"],
  ["Internal_Device_Data/Temperature/MPU", "MPU °C"],
  ["Ip_address", "Address"],
  ["Port_address", "Port"],
  ["Internal_Server/Ip_address", "Server"],
  ["Internal_Server/Port_address", "Server port"],
]);
/** After so many milliseconds a value is not shown any more, as on the ward's screen. */
const STALE = 12_000;
const WAVE = 400;
const MOST_DEVICES = 1_000;

/** @type {Map<string, {heard: number, values: Map<string, string>}>} */
const devices = new Map();
let chosen = "";
/** @type {number[]} */
let wave = [];

/** @param {{topic: string, payload: string}} message */
exports.hear = ({ topic, payload }) => {
  const [, id = "", ...rest] = topic.split(/\/+/);
  const column = COLUMNS.get(rest.join("/"));
  // Whoever reaches the broker may have sent it, and widgets take HTML.
  const isPlain = /^[\w.-]{1,32}$/.test(id) && /^[\da-f.:-]{1,45}$/.test(payload);
  if (!column || !isPlain || (!devices.has(id) && devices.size >= MOST_DEVICES)) return;
  devices.set(id, { heard: Date.now(), values: (devices.get(id)?.values ?? new Map()).set(column, payload) });
  chosen ||= id;
  if (id === chosen && column === "Pulse V") wave = [...wave, Number(payload)].slice(-WAVE);
};

/** @param {string} id */
exports.choose = (id) => {
  if (devices.has(id)) [chosen, wave] = [id, []];
};

/**
 * @param {string} id
 * @param {string} column
 */
function current(id, column) {
  const device = devices.get(id);
  return device && Date.now() - device.heard < STALE ? device.values.get(column) : undefined;
}

/** A row for each device. */
exports.rows = () => [...devices.keys()].sort().map((id) =>
  Object.fromEntries([["Device", id], ...[...COLUMNS.values()].map((column) => [column, current(id, column) ?? "--"])]));

/** The pulse signal by the number of its records: a backlog comes at once, and says no time. */
exports.wave = () => (current(chosen, "Pulse V") ? wave.map((y, x) => ({ x, y })) : []);

/** Which device the charts show. */
exports.title = () => {
  if (!chosen) return "No device has sent yet";
  return current(chosen, "Body °C") ? `Charts: ${chosen}` : `Charts: ${chosen}, which is SILENT`;
};

/**
 * The next point of each of these columns.
 * @param {string[]} columns
 */
exports.points = (columns) => columns.filter((topic) => current(chosen, topic)).map((topic) => ({ topic, payload: Number(current(chosen, topic)) }));
