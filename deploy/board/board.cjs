// State of the Node-RED dashboard: each device's latest value per topic, and the device selected for the charts.
"use strict";

/** Maps each MQTT topic below `Pico/<id>/` to its table column. */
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
/** Milliseconds without a message after which a device's values are hidden, as on the gateway's console. */
const STALE = 12_000;
const WAVE = 400;
const MAX_DEVICES = 1_000;

/** @type {Map<string, {lastSeen: number, values: Map<string, string>}>} */
const devices = new Map();
let chosen = "";
/** @type {number[]} */
let wave = [];

/** @param {{topic: string, payload: string}} message */
exports.hear = ({ topic, payload }) => {
  const [, id = "", ...rest] = topic.split(/\/+/);
  const column = COLUMNS.get(rest.join("/"));
  // Validate the message: any client of the broker can publish, and the widgets render HTML.
  const isPlain = /^[\w.-]{1,32}$/.test(id) && /^[\da-f.:-]{1,45}$/.test(payload);
  if (!column || !isPlain || (!devices.has(id) && devices.size >= MAX_DEVICES)) return;
  devices.set(id, { lastSeen: Date.now(), values: (devices.get(id)?.values ?? new Map()).set(column, payload) });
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
  return device && Date.now() - device.lastSeen < STALE ? device.values.get(column) : undefined;
}

/** Returns one table row per device. */
exports.rows = () => [...devices.keys()].sort().map((id) =>
  Object.fromEntries([["Device", id], ...[...COLUMNS.values()].map((column) => [column, current(id, column) ?? "--"])]));

/** Returns the pulse signal, plotted by record number because records have no timestamp and a backlog arrives in a burst. */
exports.wave = () => (current(chosen, "Pulse V") ? wave.map((y, x) => ({ x, y })) : []);

/** Returns the chart title, which names the selected device. */
exports.title = () => {
  if (!chosen) return "No device has sent data yet";
  return current(chosen, "Body °C") ? `Charts: ${chosen}` : `Charts: ${chosen}, which is SILENT`;
};

/**
 * Returns the selected device's current value in each of `columns`, as chart points.
 * @param {string[]} columns
 */
exports.points = (columns) => columns.filter((topic) => current(chosen, topic)).map((topic) => ({ topic, payload: Number(current(chosen, topic)) }));
