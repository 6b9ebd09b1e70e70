// A patient sends SIMULATED readings from home, typed and through the browser's own Web Bluetooth. The tests run in order.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawn, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { chromium } from "playwright-core";
import { en } from "./app/en.js";
import { checkScreen, PortalWard } from "./phone-support.js";
import { launchOptions, openPage, pictures, until } from "./support.js";

const BERRY = "49535343-1e4d-4bd9-ba61-23c647249616";
const GATT = ["1810:2a35", "180d:2a37", "1809:2a1c", "181d:2a9d", "1805:2a2b", `49535343-fe7d-4ae5-8fa9-9fafd205e455:${BERRY}`];
const skip = spawnSync("/usr/bin/python3", ["-c", "import dbusmock"]).status !== 0 && "needs Debian's python3-dbusmock";
const [ward, pageErrors] = [new PortalWard(), []];
let device, answers, opened, phone, staff;

const press = (name, page = phone) => page.getByRole("button", { name }).click();
const see = (text, page = phone) => page.getByText(text).first().waitFor();
const stored = () => ward.json("vitals", "P001").map(({ quantities: [{ name, value, method }] }) => `${name} ${value}, ${method}`);

async function type(kind, fields) {
  await press(new RegExp(`^${kind}`));
  for (const [label, text] of Object.entries(fields)) await phone.getByLabel(label).fill(text);
  await press("Continue");
}

async function connect(kind) {
  await press(new RegExp(`^${kind}`));
  await press(en["bluetooth.connect"]);
  await see(en["bluetooth.connected"]);
}

async function checkStaffPage(name) {
  assert.deepEqual((await new AxeBuilder({ page: staff }).analyze()).violations.map(({ id }) => id), []);
  await staff.screenshot({ path: join(pictures, `home-${name}.png`) });
}

before(async () => {
  await ward.begin([], "127.0.0.1:0");
  ward.ask("patient", "add", "Patient A", "--phone", "030 5678");
  const { pin } = ward.json("staff", "add", "Doctor A", "--role", "doctor");
  const env = { ...process.env };
  if (!skip) {
    device = spawn("/usr/bin/python3", ["bluez.py", ...GATT], { stdio: ["pipe", "pipe", "inherit"] });
    answers = createInterface(device.stdout)[Symbol.asyncIterator]();
    env.DBUS_SYSTEM_BUS_ADDRESS = (await answers.next()).value;
  }
  opened = await chromium.launch({ ...launchOptions(["--enable-features=WebBluetooth"]), env });
  staff = await openPage(opened, { baseURL: ward.at.web, viewport: { width: 1366, height: 768 } }, pageErrors);
  await staff.request.post("/enter", { headers: { Origin: ward.at.web }, data: { name: "Doctor A", pin } });
  phone = await openPage(opened, { viewport: { width: 320, height: 640 }, locale: "en-GB", timezoneId: "Asia/Kolkata" }, pageErrors);
  await phone.goto(ward.json("invite", "P001").url);
  await press("Connect this phone");
  await until("the phone has logged in", () => ward.json("patients")[0]?.connected);
  await phone.goto(ward.origin);
  // Chromium crashes if a chooser is answered twice.
  const [devtools, answered] = [await phone.context().newCDPSession(phone), new Set()];
  devtools.on("DeviceAccess.deviceRequestPrompted", ({ id, devices: [first] }) => {
    if (first && !answered.has(id) && answered.add(id)) devtools.send("DeviceAccess.selectPrompt", { id, deviceId: first.id });
  });
  await devtools.send("DeviceAccess.enable");
});
after(async () => {
  await opened?.close();
  device?.stdin.end();
  await ward.close();
});

test("a plan reaches the open app, and a weight gain calls staff", async () => {
  await staff.goto("/bed/P001/plan");
  await press("Change plan", staff);
  await staff.getByLabel("Weight is due by").fill("soon");
  await staff.getByLabel("gain of more than").fill("2");
  await press("Save", staff);
  await see("weight: write up to 8 times", staff);
  await checkStaffPage("plan-form");
  await staff.getByLabel("Weight is due by").fill("10");
  await press("Save", staff);
  await see("gets no reminders", staff);
  assert.match(ward.ask("plan", "P001", "--bp", "8, 20"), /blood pressure +08:00, 20:00.*weight +10:00.*over 2 kg in 3 days/s);
  await press(en["measure.title"]);
  await phone.getByRole("button", { name: /^Weight .*\d:\d\d/ }).waitFor();
  await type("Weight", { Weight: "٨٠,5" });
  await press(en["confirm.send"]);
  await see(en["measure.stored"]);
  await checkScreen(phone, "measure");
  await type("Weight", { Weight: "185" });
  await see(en["confirm.different"]);
  await press(en["confirm.correct"]);
  await press("Use lb instead");
  await press("Continue");
  await see("185.0 lb");
  await press(en["confirm.send"]);
  await see(en["advice.abnormal"]);
  await see("weight gain 3.4 kg", staff);
  await see("weight 83.91 kg", staff);
  await checkStaffPage("plan");
  await press(en["advice.done"]);
});

test("a cuff's 60/30 arrives through Web Bluetooth and appears on the worklist", { skip }, async () => {
  await staff.goto("/worklist");
  await connect("Blood pressure");
  const clock = await until("the app sets the cuff's clock", async () => device.stdin.write("2a2b\n") && (await answers.next()).value);
  device.stdin.write("2a35 00ff07ff07ff07\n");
  await see(en["problem.failed"]);
  await checkScreen(phone, "enter");
  device.stdin.write(`2a35 063c001e000000${clock.slice(0, 14)}${Buffer.of(110, 0).toString("hex")}\n`);
  await see("60/30 mmHg");
  await checkScreen(phone, "confirm");
  await press(en["confirm.send"]);
  await see(en["advice.dangerous"]);
  await see(/BP 60\/30! \(.* ago, home device\)/, staff.locator('tr[data-priority="high"]'));
  await checkStaffPage("worklist");
  await press(en["advice.done"]);
});

test("each other kind of device is read", { skip }, async () => {
  for (const [kind, sent, expected] of [["Pulse", "2a37 0048", "pulse rate 72"], ["Temperature", "2a1c 00720100ff", "body temperature 37"],
    ["Weight", "2a9d 00803e", "weight 80"], ["Oxygen", `${BERRY} 853107585f`, "pulse rate 88"]]) {
    await connect(kind);
    device.stdin.write(`${sent}\n`);
    await press(en["confirm.send"]);
    await until(`${expected} is stored`, () => stored().includes(`${expected}, home device`));
  }
});

test("offline, a dangerous reading shows whom to telephone, and is stored once later", async () => {
  await phone.evaluate(() => navigator.serviceWorker.ready);
  await staff.close();
  ward.gateway.child.kill("SIGKILL");
  await ward.gateway.ended;
  await type("Oxygen", { Oxygen: "780" });
  await see(en["problem.impossible"]);
  await phone.getByLabel("Oxygen").fill("78");
  await press("Continue");
  await press(en["confirm.send"]);
  await see(en["measure.unsent"]);
  await checkScreen(phone, "advice");
  await phone.reload();
  await see(en["advice.dangerous"]);
  const link = await phone.getByRole("alert").locator('a[href="tel:0301234"]').boundingBox();
  assert.ok(link.y + link.height <= 640, "the number is visible without scrolling");
  assert.ok((await phone.getByRole("button", { name: en["help.call"] }).boundingBox()).y < link.y);
  await ward.restart();
  await phone.reload();
  await see(en["measure.stored"]);
  assert.deepEqual(stored().filter((text) => text.startsWith("SpO2")), ["SpO2 78, typed by patient"]);
  assert.equal(ward.json("alarms").find(({ condition }) => condition === "spo2_low").priority, "high");
  assert.match(ward.ask("vitals", "P001"), /weight 80.5 kg; typed by patient/);
  for (const format of ["html", "csv-utf8", "fhir"]) {
    const file = join(ward.home, `record.${format}`);
    ward.ask("export", "P001", "--format", format, "--out", file);
    assert.match(readFileSync(file, "utf8"), /typed by patient/, format);
  }
  assert.deepEqual(pageErrors.filter((text) => !/status of 400|WebSocket connection|ERR_FAILED/.test(text)), []);
});

test("pairing again keeps an unsent reading for the same patient, but not for another", async () => {
  ward.ask("patient", "add", "Patient B");
  for (const [patient, value, counts] of [["P001", "96", [1, 0]], ["P002", "95", [0, 0]]]) {
    await phone.goto(ward.origin);
    await press(en["measure.title"]);
    ward.gateway.child.kill("SIGKILL");
    await ward.gateway.ended;
    await type("Oxygen", { Oxygen: value });
    await press(en["confirm.send"]);
    await see(en["measure.unsent"]);
    // This read waits for the reading's write, which leaving the page would abort.
    await phone.evaluate(async () => (await import("/storage.js")).entries());
    await phone.goto("about:blank");
    await ward.restart();
    ward.ask("revoke", "P001", "--yes");
    await phone.goto(ward.json("invite", patient).url);
    await press("Connect this phone");
    await until("the phone has logged in", () => ward.json("patients").find(({ id }) => id === patient)?.connected);
    await phone.goto(ward.origin);
    await press(en["measure.title"]);
    await type("Pulse", { Pulse: "71" });
    await press(en["confirm.send"]);
    await until("a later reading is stored", () => ward.json("vitals", patient).some(({ quantities: [one] }) => one.value === 71));
    assert.deepEqual(["P001", "P002"].map((id) => ward.json("vitals", id).filter(({ quantities: [one] }) => one.value === Number(value)).length), counts);
  }
});
