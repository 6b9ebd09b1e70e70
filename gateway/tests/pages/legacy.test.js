// An old device on the pages: from nobody's to a patient's and back. What it sends is made here, and SIMULATED.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { createCipheriv } from "node:crypto";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { browser, look, pictures, until, Ward } from "./support.js";

const KEY = { id: "box1", key: "k7Qw2mZp9XcV4bNt", iv: "r5Ty8uLs3DfG6hJe" };
const ward = new Ward();
const [troubles, sockets] = [[], []];
let [opened, page, temperature] = [undefined, undefined, 36.6];

/** The nth record, each block encrypted alone as a simulator does. No two are alike: that would be a replay. */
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
  const own = await look(opened, options, troubles);
  own.setDefaultTimeout(90_000);
  await own.goto(JSON.parse(ward.ask("web", "--json")).link);
  return own;
}

async function isForEverybody(seen, name) {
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

test("a device that is nobody's is given to a patient on the wall, whose tile says what it is", async () => {
  await page.getByText("Device box1 sends, and is nobody's").waitFor();
  await isForEverybody(page, "waiting");
  await page.getByRole("button", { name: "Give to a patient" }).click();
  assert.equal(await page.getByLabel("Who wears it").inputValue(), "");
  await page.getByLabel("Who wears it").selectOption("P002");
  await page.getByRole("button", { name: "OK" }).click();
  const bed = page.locator("li.bed").nth(1);
  await bed.getByText("only temperature · insecure link").waitFor();
  assert.deepEqual(await bed.locator(".value").allTextContents(), ["--", "--", "--", "36.6"]);
  await page.locator(".waiting").waitFor({ state: "hidden" });
});

test("its bed has all seven values and the pulse signal, and its past keeps the mark", async () => {
  await page.getByRole("link", { name: "Patient B" }).click();
  await page.getByText(/^Only the temperature is watched/).waitFor();
  const values = page.getByRole("region", { name: "All values" });
  await values.getByText("36.6 °C").waitFor();
  assert.equal(await values.getByText("box1 (insecure link)").count(), 7);
  assert.equal(await page.getByRole("img", { name: /ECG/ }).count(), 0);
  await until("a beat fills half of the height", () => page.getByRole("img", { name: "pulse signal" }).evaluate((canvas) => {
    const { data, width, height } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
    return (data.findLastIndex(Boolean) - data.findIndex(Boolean)) / 4 / width > height / 2;
  }), 60_000);
  await isForEverybody(page, "bed");
  const time = `patient=P002&since=${Date.now() - 600_000}&until=${Date.now()}`;
  await until("it is stored", async () => (await fetched(`/vitals.csv?${time}`)).includes(',"insecure link",'));
  assert.match(await fetched(`/chart.svg?${time}&width=400&height=200`), /TEMP °C \(insecure link\)/);
});

test("a fever says how it came, also in German, on a phone and on paper", async () => {
  temperature = 39.5;
  const phone = await owner({ viewport: { width: 360, height: 740 }, locale: "de-DE" });
  await phone.locator(".alarm-line").getByText("39.5 > 38.5 (unsichere Verbindung)").waitFor();
  assert.ok(await phone.locator("header nav").evaluate((nav) => nav.scrollWidth <= nav.clientWidth), "no tab is cut off");
  await isForEverybody(phone, "phone-wall");
  await phone.getByRole("link", { name: "Patient B" }).click();
  await phone.getByText("Pulssignal · unsichere Verbindung").waitFor();
  await isForEverybody(phone, "phone-bed");
  await phone.context().close();
  assert.match(await fetched("/handover?hours=1&german=true"), /Nur die Temperatur.*38\.5 \(unsichere Verbindung\).*°C \(unsichere Verbindung\)/s);
});

test("among the devices stands who was refused, and it can only be taken back", async () => {
  send({ ...KEY, key: KEY.iv });
  await page.getByRole("link", { name: "Devices" }).click();
  await page.getByText(/its key is unknown/).waitFor();
  const buttons = page.getByRole("row", { name: /box1 \(insecure link\)/ }).getByRole("button");
  assert.deepEqual(await buttons.allTextContents(), ["Take back"]);
  await isForEverybody(page, "devices");
  await buttons.click();
  await page.getByRole("dialog").getByRole("button", { name: "Take back" }).click();
  await page.getByText("Device box1 sends, and is nobody's").waitFor();
  assert.deepEqual(troubles, []);
});
