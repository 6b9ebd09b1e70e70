// Browser tests of assigning, monitoring and unassigning a legacy device. Its data is SIMULATED.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { createCipheriv } from "node:crypto";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { browser, navigate, openPage, pictures, until, Ward } from "./support.js";

const KEY = { id: "box1", key: "k7Qw2mZp9XcV4bNt", iv: "r5Ty8uLs3DfG6hJe" };
const ward = new Ward();
const [pageErrors, sockets] = [[], []];
let [opened, page, temperature] = [undefined, undefined, 36.6];

/** Builds record `n`, encrypted block by block like the legacy simulator. Records differ so that none counts as a replay. */
function record(n, { key, iv }) {
  const bump = (at, width, height) => height * Math.exp(-((((n % 36) - at) / width) ** 2));
  const PulseSig = 2 + bump(7, 1.5, 0.12) + bump(13, 0.8, 1.1) + bump(15, 0.8, -0.25) + bump(23, 2.5, 0.28);
  const values = { Temp: temperature, TempMcu: 27 + n / 1000, PulseSig, Acel_x: -0.25, Acel_y: 0.1, Acel_z: 0.98, TempMpu: 26.5 };
  const text = JSON.stringify(values, (name, value) => (name ? value.toFixed(3) : value)) + "&".repeat(16);
  return text.match(/.{16}/g).map((block) => createCipheriv("aes-128-cbc", key, iv).update(block, "ascii", "hex")).join("+");
}

function send(key) {
  const socket = connect({ host: "127.0.0.1", port: Number(ward.at.legacy.split(":")[1]), noDelay: true });
  let n = 0;
  const sending = setInterval(() => socket.write(record(n++, key)), 52);
  sockets.push(socket.on("error", () => undefined).on("close", () => clearInterval(sending)));
}

async function owner(options) {
  const own = await openPage(opened, options, pageErrors);
  own.setDefaultTimeout(90_000);
  await own.goto(JSON.parse(ward.ask("web", "--json")).link);
  return own;
}

async function checkAccessibility(seen, name) {
  const { violations } = await new AxeBuilder({ page: seen }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], name);
  assert.ok(await seen.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  await seen.screenshot({ path: join(pictures, `legacy-${name}.png`), fullPage: true });
}

const fetched = (path) => page.evaluate(async (from) => (await fetch(from)).text(), path);

before(async () => {
  writeFileSync(join(ward.home, "keys.txt"), JSON.stringify(KEY));
  writeFileSync(join(ward.home, "gateway.toml"), '[legacy]\nlisten = "127.0.0.1:0"\nkeys = "keys.txt"\n');
  await ward.begin([], "127.0.0.1:0", ["--config", join(ward.home, "gateway.toml")]);
  ward.ask("patient", "add", "Patient A", "--room", "1");
  ward.ask("patient", "add", "Patient B", "--room", "2");
  send(KEY);
  opened = await browser();
  page = await owner({ viewport: { width: 1100, height: 720 }, colorScheme: "dark" });
});
after(async () => {
  for (const socket of sockets) socket.destroy();
  await opened?.close();
  await ward.close();
});

test("an unassigned legacy device is assigned from the ward overview", async () => {
  await page.getByText("Device box1 is sending but unassigned").waitFor();
  await checkAccessibility(page, "waiting");
  await page.getByRole("button", { name: "Assign to a patient" }).click();
  assert.equal(await page.getByLabel("Worn by").inputValue(), "");
  await page.getByLabel("Worn by").selectOption("P002");
  await page.getByRole("button", { name: "OK", exact: true }).click();
  const bed = page.locator("li.bed").nth(1);
  await bed.getByText("only temperature · insecure link").waitFor();
  assert.deepEqual(await bed.locator(".value").allTextContents(), ["--", "--", "--", "36.6"]);
  await page.locator(".waiting").waitFor({ state: "hidden" });
});

test("a legacy device's values and history are marked as insecure", async () => {
  await page.getByRole("link", { name: "Patient B" }).click();
  await page.getByText(/^Only temperature is monitored/).waitFor();
  await page.getByRole("tab", { name: "Devices" }).click();
  const values = page.getByRole("region", { name: "All values" });
  await values.getByText("36.6 °C").waitFor();
  assert.equal(await values.getByText("box1 (insecure link)").count(), 7);
  await page.getByRole("tab", { name: "Overview" }).click();
  assert.equal(await page.getByRole("img", { name: /ECG/ }).count(), 0);
  await until("the pulse waveform fills half of the canvas height", () => page.getByRole("img", { name: "pulse signal" }).evaluate((canvas) => {
    const { data, width, height } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
    return (data.findLastIndex(Boolean) - data.findIndex(Boolean)) / 4 / width > height / 2;
  }), 60_000);
  await checkAccessibility(page, "bed");
  const time = `patient=P002&since=${Date.now() - 600_000}&until=${Date.now()}`;
  await until("the samples are stored", async () => (await fetched(`/vitals.csv?${time}`)).includes(',"insecure link",'));
  assert.match(await fetched(`/chart.svg?${time}&width=400&height=200`), /TEMP °C \(insecure link\)/);
});

test("a fever alarm names the insecure link on a phone and in the handover", async () => {
  temperature = 39.5;
  const phone = await owner({ viewport: { width: 360, height: 740 }, locale: "de-DE" });
  await phone.locator(".alarm-line").getByText("39.5 > 38.5 (unsichere Verbindung)").waitFor();
  assert.ok(await phone.locator("header nav").evaluate((nav) => nav.scrollWidth <= nav.clientWidth), "no tab is cut off");
  await checkAccessibility(phone, "phone-wall");
  await phone.getByRole("link", { name: "Patient B", exact: true }).click();
  await phone.getByText("Pulssignal · unsichere Verbindung").waitFor();
  await checkAccessibility(phone, "phone-bed");
  await phone.context().close();
  assert.match(await fetched("/handover?hours=1&german=true"), /Nur die Temperatur.*38\.5 \(unsichere Verbindung\).*°C \(unsichere Verbindung\)/s);
});

test("Devices lists refused legacy devices and offers only Unassign", async () => {
  send({ ...KEY, key: KEY.iv });
  await navigate(page, "Devices");
  await page.getByText(/the device's key is unknown/).waitFor();
  const buttons = page.getByRole("row", { name: /box1 \(insecure link\)/ }).getByRole("button");
  assert.deepEqual(await buttons.allTextContents(), ["Unassign"]);
  await checkAccessibility(page, "devices");
  await buttons.click();
  await page.getByRole("dialog").getByRole("button", { name: "Unassign" }).click();
  await page.getByText("Device box1 is sending but unassigned").waitFor();
  assert.deepEqual(pageErrors, []);
});
