// Browser tests of MQTT monitors through a real broker. The data is SIMULATED, and unencrypted because Node.js has no
// Ascon.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { browser, openPage, pictures, until, Ward } from "./support.js";

const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
const skip = ["mosquitto", "mosquitto_pub"].some((name) => spawnSync(name, ["--help"], { env }).error) && "SKIP: apt-get install mosquitto mosquitto-clients";
const WELL = { heart_rate: 72, spo2: 98, bp_systolic: 120.6, bp_diastolic: 78, respiratory_rate: 16, etco2: 38, fio2: 21, temperature: 36.8, wbc_count: 7.2, lactate: 1.1, blood_glucose: 95, simulated: true };

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return String(port);
}

function send(port, patient, vitals) {
  const envelope = JSON.stringify({ device_id: `h1_${patient}`, encrypted: false, vitals });
  spawnSync("mosquitto_pub", ["-h", "127.0.0.1", "-p", port, "-t", `hospital/h1/ward/w1/patient/${patient}`, "-m", envelope], { timeout: 5_000 });
}

async function checkAccessibility(page, name) {
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], name);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  await page.screenshot({ path: join(pictures, `hospital-${name}.png`), fullPage: true });
}

test("MQTT monitor beds show only current values and supported actions", { skip }, async (t) => {
  const [ward, port, opened, pageErrors] = [new Ward(), await freePort(), await browser(), []];
  const broker = spawn("mosquitto", ["-p", port], { env, stdio: "ignore" });
  const other = { ...WELL, lactate: null };
  const sending = setInterval(() => [send(port, "patient_10", other), send(port, "patient_2", WELL)], 500);
  t.after(() => Promise.all([clearInterval(sending), broker.kill(), opened.close(), ward.close()]));
  const settings = join(ward.home, "gateway.toml");
  writeFileSync(settings, `[[mqtt]]\nbroker = "mqtt://127.0.0.1:${port}"\nallow_plain = true\nsubscribe = "hospital/+/ward/+/patient/+"\n`);
  await ward.begin([], "127.0.0.1:0", ["--config", settings, "--profile", "development"]);
  ward.ask("keys", "provision", "h1_patient_2", "h1_patient_10", "--json");
  const page = await openPage(opened, { viewport: { width: 390, height: 800 } }, pageErrors);
  page.on("websocket", () => pageErrors.push("the page requested waveforms, which MQTT monitors do not have"));
  await page.goto(JSON.parse(ward.ask("web", "--json")).link);
  const shows = (text) => until(`the page shows ${text}`, async () => text.test(await page.locator("main").innerText()), 40_000);
  const visit = (path) => page.goto(new URL(path, page.url()).href);

  await page.getByRole("link", { name: "Ward", exact: true }).click();
  await shows(/patient_2.*BP 121\/78\s+Anomaly [01]\.\d\d\s+no rhythm analysis\s+insecure link.*patient_10.*Anomaly --/s);
  await page.locator(".waves").first().waitFor({ state: "hidden" });
  await checkAccessibility(page, "wall");
  await page.getByRole("button", { name: "No name yet" }).first().click();
  await page.getByLabel("Name", { exact: true }).fill("Patient A");
  await page.getByRole("button", { name: "OK", exact: true }).click();
  await shows(/Patient A/);
  assert.equal(await page.getByRole("button", { name: "No name yet" }).count(), 1);

  // The smallest tile still shows its values and alarm text when every value is marked.
  Object.assign(other, { heart_rate: 136, spo2: 86, respiratory_rate: 30, temperature: 39.6, bp_systolic: 82, bp_diastolic: 35 });
  await page.setViewportSize({ width: 256, height: 420 });
  await shows(/39\.6.*SpO2 86/s);
  const [tile, text, value] = await Promise.all([".bed", ".need", ".value"].map((selector) => page.locator(selector).last().boundingBox()));
  assert.ok(text.y + text.height <= tile.y + tile.height, "the alarm text is clipped");
  assert.ok(value.x + value.width <= tile.x + tile.width, "the temperature is clipped");
  await page.screenshot({ path: join(pictures, "hospital-alarms.png"), fullPage: true });
  await page.setViewportSize({ width: 390, height: 800 });

  await visit("/devices");
  await shows(/h1_patient_2.*h1_patient_10/s);
  assert.deepEqual(await page.locator("td button").allInnerTexts(), ["Unassign", "Unassign"]);
  await visit("/handover?hours=1&german=true");
  await shows(/Noch ohne Namen\s+Gerät: unsichere Verbindung\.\s+HR \d+ .*Blutdruck 121\/78 mmHg · gemessen .*ersetzt weder NEWS2.*SYS mmHg/s);

  await visit("/bed/patient_2");
  await page.getByRole("tab", { name: "Devices" }).click();
  await shows(/38 mmHg.*7\.2 × 10⁹\/L/s);
  await page.getByRole("tab", { name: "Overview" }).click();
  await shows(/121\/78.*never replaces NEWS2 or an alarm/s);
  assert.equal(await page.locator("canvas:visible").count(), 0);
  await checkAccessibility(page, "bed");
  clearInterval(sending);
  await shows(/no rhythm analysis.*BP mmHg\s+--\s+Anomaly --/s);
  assert.deepEqual(pageErrors, []);
});
