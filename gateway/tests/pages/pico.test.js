// Browser test of a simulated Pico device's setup page on a phone, from the empty form to samples at a real gateway.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { browser, openPage, pictures, Ward } from "./support.js";

test("the Pico setup form configures the device and sends no plaintext", async (t) => {
  const [ward, opened, pageErrors, requests] = [new Ward(), await browser(), [], []];
  t.after(() => Promise.all([opened.close(), ward.close()]));
  const box = ward.run("wearable", ["--protocol", "pico", "--name", "box1", "--headless"]);
  const eventOf = async (event) => JSON.parse(await box.line(`"event":"${event}"`));
  const settings = join(ward.home, "gateway.toml");
  writeFileSync(settings, `[legacy]\nlisten = '127.0.0.1:0'\nkeys = '${(await eventOf("key_for_gateway")).file}'\npatients = { box1 = 'P001' }`);
  await ward.begin([], "127.0.0.1:0", ["--config", settings]);
  const { url, keys } = await eventOf("access_point");
  const { key, iv } = JSON.parse(readFileSync(keys, "utf8"));

  const page = await openPage(opened, { viewport: { width: 360, height: 740 }, hasTouch: true }, pageErrors);
  page.on("request", (request) => requests.push(request));
  await page.goto(url);
  t.diagnostic(await page.getByText(`${(await eventOf("page")).bytes} bytes, loaded in`).textContent());
  assert.equal((await fetch(url)).status, 409);

  // Simulate an insecure context, where Web Crypto is unavailable.
  const without = await page.context().newPage();
  await without.addInitScript(() => Object.defineProperty(crypto, "subtle", { value: undefined }));
  await without.goto(url);
  await without.getByRole("alert").getByText("cannot encrypt").waitFor();
  assert.equal(await without.locator("input").count(), 0);
  await without.close();

  const [Server, Port] = ward.at.legacy.split(":");
  const good = { Server, Port, "Wi-Fi network": "Station Süd, second floor", "Wi-Fi password": '#a "long" password & more', "Key 1": key, "Key 2": iv };
  async function save(changed, role, answer) {
    for (const [label, value] of Object.entries({ ...good, ...changed })) await page.getByLabel(new RegExp(`^${label}`)).fill(value);
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByRole(role).getByText(answer).waitFor();
  }
  await save({ "Key 1": "short" }, "alert", "Key 1 must have 16 characters");
  await save({ "Key 2": key }, "alert", "Check both keys");
  await save({ Server: "127.0.0.256" }, "alert", "must be an IP address");
  await save({ Port: "70000" }, "alert", "from 1 to 65535");
  assert.deepEqual((await new AxeBuilder({ page }).analyze()).violations.map(({ id }) => id), []);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
  await page.screenshot({ path: join(pictures, "pico-form.png"), fullPage: true });
  await save({}, "status", "Saved.");
  await ward.gateway.line('"event":"vitals"');

  assert.deepEqual(Object.values(JSON.parse(readFileSync((await eventOf("saved")).file, "utf8"))), Object.values(good).slice(0, 4));
  assert.deepEqual(new Set(requests.map((request) => request.url())), new Set([`${url}/`]));
  const forms = requests.map((request) => request.postDataBuffer()).filter(Boolean);
  assert.equal(new Set(forms.map((form) => form.toString("hex", 0, 12))).size, 4, "each submission must use a fresh IV");
  assert.ok(forms.every((form) => Object.values(good).every((value) => !form.includes(value))));
  // The browser logs every refused request as a console error.
  assert.deepEqual(pageErrors.filter((trouble) => !/status of (403|422)/.test(trouble)), []);
});
