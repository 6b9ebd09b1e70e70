// End-to-end tests of legacy devices, with an independent client implementation, mosquitto, aedes, and Node-RED as
// started by `deploy/up`. Run them with `.ci/pages devices`.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { createCipheriv, createDecipheriv } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Aedes } from "aedes";
import { Ward, browser, openPage, pictures, until } from "./support.js";

const source = process.env.VITALWARD_SOURCE;
const gateway = join(process.env.VITALWARD_PROGRAMS, "gateway");
const old = join(source, "../shared/pico");
const noCaptures = !existsSync(old) && `SKIP: there are no captures in ${old}`;
const noMosquitto = spawnSync("mosquitto_sub", ["--help"]).error && "SKIP: apt-get install mosquitto mosquitto-clients";
/** The number of devices and minutes of data; smaller for debug builds. */
const [MAX_DEVICES, MINUTES] = basename(process.env.VITALWARD_PROGRAMS) === "debug" ? [20, 3] : [100, 60];
const RATE = 19.3;
const TIMEOUT_MS = 240_000;
const IV = "A".repeat(16);
/** The record fields in the order in which they are published over MQTT. */
const PUBLISHED = ["Temp", "PulseSig", "Acel_x", "Acel_y", "Acel_z", "TempMcu", "TempMpu"];

const keyOf = (n) => `key-${String(n).padStart(12, "0")}`;
const keyLine = (id, n) => JSON.stringify({ id, key: keyOf(n), iv: IV });
const range = (count) => [...Array(count).keys()];

/** Encrypts a record as one CBC chain, like a real legacy device, or block by block, like the legacy simulator. */
function encrypted(record, key, isChained) {
  const json = JSON.stringify(record);
  const filled = json.padEnd(json.length - (json.length % 16) + 16, "&");
  const cbc = (text) => createCipheriv("aes-128-cbc", key, IV).setAutoPadding(false).update(text, "ascii", "hex");
  return (isChained ? cbc(filled).match(/.{32}/g) : filled.match(/.{16}/g).map(cbc)).join("+");
}

/** Decrypts the records in the two captured traffic files. */
function captures() {
  return [["capture_simulator.bin", IV], ["capture_negative_axes.bin", "1234567890123456"]].map(([file, key]) => {
    const plain = (block) => createDecipheriv("aes-128-cbc", key, IV).setAutoPadding(false).update(block, "hex", "ascii");
    const records = readFileSync(join(old, file), "ascii").match(/\w{32}(\+\w{32})*/g);
    return records.map((record) => JSON.parse(record.split("+").map(plain).join("").replace(/&+$/, "")));
  });
}

/** Sends `rate` records per second as device `n`. Half of the devices use the legacy simulator's encryption. */
async function send(address, n, records, rate) {
  const socket = connect(Number(address.split(":")[1]), "127.0.0.1").setNoDelay();
  await once(socket, "connect");
  const began = performance.now();
  let sent = 0;
  for (const record of records) {
    const ahead = began + (sent++ * 1000) / rate - performance.now();
    if (ahead > 0) await pause(ahead);
    if (!socket.write(encrypted(record, keyOf(n), n % 4 < 2))) await once(socket, "drain");
  }
  socket.end();
}

/** Starts a gateway with `count` legacy devices, each assigned to a patient. */
async function wardOf(t, count, more = "") {
  const ward = new Ward();
  t.after(() => ward.close());
  writeFileSync(join(ward.home, "keys.txt"), range(count).map((n) => keyLine(`box${n}`, n)).join("\n"));
  const patients = range(count).map((n) => `box${n} = "P${n}"`).join(", ");
  writeFileSync(join(ward.home, "gateway.toml"), `[legacy]\nlisten = "127.0.0.1:0"\nkeys = "keys.txt"\npatients = { ${patients} }\n${more}`);
  return ward.begin([], "off", ["--config", join(ward.home, "gateway.toml")]);
}

/** Waits until `count` samples are stored, and asserts that none was refused, missed or renumbered. */
async function hasStored(ward, count) {
  await until(`${count} samples are stored`, () => JSON.parse(ward.ask("status", "--json")).samples === count, TIMEOUT_MS);
  assert.deepEqual(ward.gateway.lines.filter((line) => /"event":"(gap|refused|renumbered)"/.test(line)), []);
}

for (const count of [5, MAX_DEVICES]) {
  test(`captures from ${count} devices are stored and published in order`, { skip: noCaptures }, async (t) => {
    const heard = range(count).map(() => []);
    const broker = await Aedes.createBroker();
    broker.subscribe("Pico/#", ({ topic, payload }, done) => {
      if (!topic.endsWith("_address")) heard[Number(topic.match(/\d+/)[0])].push(String(payload));
      done();
    });
    const server = createServer(broker.handle).listen(0, "127.0.0.1");
    await once(server, "listening");
    t.after(() => { broker.close(); server.close(); });
    const ward = await wardOf(t, count, `[[mqtt]]\nbroker = "mqtt://127.0.0.1:${server.address().port}"\nallow_plain = true\ntopics = "pico"`);
    const both = captures();
    const sent = range(count).map((n) => both[n % 2]);
    await Promise.all(sent.map((records, n) => send(ward.at.legacy, n, records, RATE)));
    await until("the broker has received every value", () => sent.every((records, n) => heard[n].length >= 7 * records.length), TIMEOUT_MS);
    await hasStored(ward, sent.flat().length);
    sent.forEach((records, n) => assert.deepEqual(heard[n], records.flatMap((record) => PUBLISHED.map((field) => record[field]))));
  });
}

const made = (n) => ({ Temp: "37.125", TempMcu: "24.250", PulseSig: (n / 1000).toFixed(3), Acel_x: "-0.11", Acel_y: "-0.22", Acel_z: "0.933", TempMpu: "25.375" });

test(`${MINUTES} minutes of records survive kill -9, once each and in order`, async (t) => {
  const ward = await wardOf(t, 5);
  const records = range(Math.round(60 * MINUTES * RATE)).map(made);
  await Promise.all(range(5).map((n) => send(ward.at.legacy, n, records, Infinity)));
  await hasStored(ward, 5 * records.length);
  await ward.gateway.stop("SIGKILL");
  await ward.begin([], "off");
  const follow = ["follow", "--data-dir", ward.data, "--reader", "test", "--stream", "samples", "--after", "0", "--once", "--json"];
  const reader = spawn(gateway, follow, { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => reader.kill());
  const next = new Map();
  for await (const line of createInterface({ input: reader.stdout })) {
    const { patient, quantities, origin } = JSON.parse(line);
    const at = next.get(patient) ?? 0;
    assert.deepEqual([quantities[2].text, origin], [records[at].PulseSig, "insecure link"]);
    next.set(patient, at + 1);
  }
  assert.deepEqual([...next.values()], range(5).map(() => records.length));
});

test("deploy/up shows a new device on the ward overview and dashboard", { skip: noMosquitto }, async (t) => {
  const home = mkdtempSync(join(tmpdir(), "vitalward-up-"));
  const env = { ...process.env, VITALWARD_HOME: home, BROKER_PORT: "0", BOARD_PORT: "0", LEGACY_PORT: "0", WEB_PORT: "0" };
  const up = spawn(join(source, "deploy/up"), [home], { env, stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(up, "exit");
  let [said, isOn] = ["", true];
  t.after(async () => { isOn = false; up.kill(); await ended; rmSync(home, { recursive: true }); });
  up.stdout.on("data", (more) => { said += more; });
  await until("deploy/up has started", () => said.includes("Ctrl-C") || assert.equal(up.exitCode, null, said), 2 * TIMEOUT_MS);
  const at = Object.fromEntries([...said.matchAll(/^ {2}(\w+) +(.*)/gm)].map(([, part, where]) => [part, where]));
  const ask = (...words) => execFileSync(gateway, words, { env });
  writeFileSync(join(home, "own.txt"), keyLine("own", 1));
  ask("legacy", "import", join(home, "own.txt"));
  ask("patient", "add", "Fourth bed");
  ask("legacy", "assign", "own", "P004");

  const opened = await browser();
  t.after(() => opened.close());
  const page = await openPage(opened, { viewport: { width: 1280, height: 1080 } }, []);
  page.setDefaultTimeout(TIMEOUT_MS / 4);
  const sending = send(at.boxes, 1, (function* records() {
    if (!noCaptures) yield* captures()[1];
    for (let n = 0; isOn; n++) yield made(1000 + n);
  })(), RATE);
  await page.goto(at.ward);
  await page.locator("li.bed").filter({ hasText: "Fourth bed" }).filter({ hasText: "37.1" }).filter({ hasText: "insecure link" }).waitFor();
  await page.screenshot({ path: join(pictures, "boxes.png") });

  await page.goto(at.board);
  await page.getByText("SIMULATED").first().waitFor();
  for (const box of ["box1", "box2", "box3"]) await page.getByRole("row").filter({ hasText: box }).getByText("36.600").waitFor();
  const own = page.getByRole("row").filter({ hasText: "own" });
  const row = new RegExp(`^own 37.125 \\d.\\d{3} -0.11 -0.22 0.933 24.250 25.375 127.0.0.1 \\d+ ${at.boxes.replace(":", " ")}$`);
  await until("the dashboard shows every topic", async () => row.test((await own.innerText()).trim().split(/\s+/).join(" ")));
  await page.screenshot({ path: join(pictures, "board.png") });
  await own.click();
  await page.getByText("Charts: own").waitFor();
  isOn = false;
  await sending;
  await page.getByText("own, which is SILENT").waitFor();
  await own.filter({ hasNotText: "37.125" }).waitFor();
  assert.equal((await fetch(new URL("/flows", at.board))).status, 404, "the Node-RED editor must be disabled");

  up.kill();
  assert.deepEqual(await ended, [0, null]);
  assert.equal(String(spawnSync("pgrep", ["-af", home]).stdout), "", "deploy/up must leave no processes running");
});
