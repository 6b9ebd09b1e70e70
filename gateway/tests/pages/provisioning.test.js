// Settings > Network on a technician's phone, with real programs behind it and a video in the place of its camera.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { browser, look, pictures, until, Ward } from "./support.js";
import { record } from "./video.js";

const PAGE = "/settings/network/provisioning";
// A typed code is looked for by multicast DNS, which stays on loopback where everybody listens there.
const ward = new Ward({ VITALWARD_MDNS: "on" });
const video = join(ward.home, "camera.y4m");
const [pins, troubles] = [{}, []];
let opened;

before(async () => {
  await ward.begin([{ name: "Patient A" }], "127.0.0.1:0", ["--profile", "development"]);
  ward.ask("patient", "add", "Patient B", "--room", "2");
  for (const role of ["technician", "administrator", "nurse"]) pins[role] = JSON.parse(ward.ask("staff", "add", role, "--role", role, "--json")).pin;
  record(video, "");
  opened = await browser(["--use-fake-device-for-media-stream", `--use-file-for-fake-video-capture=${video}`, "--deny-permission-prompts"]);
});
afterEach(async () => {
  for (const context of opened.contexts()) {
    await context.request.post(`${ward.at.web}/api/provision_cancel`, { data: {} });
    await context.close();
  }
  // Browsers note each refusal.
  assert.deepEqual(troubles.splice(0).filter((trouble) => !/status of 40[09]/.test(trouble)), []);
});
after(async () => {
  await opened?.close();
  await ward.close();
});

async function phone(role, options = {}, path = PAGE) {
  const page = await look(opened, { baseURL: ward.at.web, viewport: { width: 360, height: 740 }, hasTouch: true, colorScheme: "dark", ...options }, troubles);
  if (role) await page.request.post("/enter", { data: { name: role, pin: pins[role] } });
  if (path) await page.goto(path);
  return page;
}

/** A new wearable, and what its QR code says. */
async function wearable(name, env = {}) {
  const program = ward.run("wearable", ["--name", name, "--create", "--provision", "--headless"], env);
  return { program, shown: JSON.parse(JSON.parse(await program.line("pairingToken")).qrCodeData) };
}

const drawn = (name) => ward.wearable(name, "provision", "show");
const press = (within, name) => within.getByRole("button", { name, exact: true }).click();
const state = (page, name) => page.locator(".job").getByRole("heading", { name, exact: true }).waitFor();
const isFilming = (camera) => camera.evaluate((element) => Boolean(element.srcObject?.active));

async function isForEverybody(page, name) {
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], name);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  await page.screenshot({ path: join(pictures, `provision-${name}.png`), fullPage: true });
}

test("a technician holds a phone before a wearable, and its vitals stand on the wall", async (t) => {
  const page = await phone("technician", { permissions: ["camera"] }, "/");
  await page.getByRole("link", { name: "Settings" }).click();
  await page.getByLabel("Whose device").selectOption("P002");
  await wearable("W1");
  record(video, drawn("W1"));
  const began = Date.now();
  await press(page, "Enter provisioning mode");
  await state(page, "Provisioned");
  t.diagnostic(`provisioned ${Date.now() - began} ms after the tap`);
  await page.getByText("W1 → Patient B, room 2").waitFor();
  assert.equal(await isFilming(page.locator("video")), false);
  assert.equal(await page.getByLabel("Whose device").inputValue(), "", "the next one is not theirs by oversight");
  await page.getByRole("link", { name: "Ward", exact: true }).click();
  await page.locator("li.bed", { hasText: "Patient B" }).locator(".hr .value", { hasText: /^\d+$/ }).waitFor();
  t.diagnostic(`a heart rate after ${Date.now() - began} ms`);
});

test("a device without a certificate is offered one, and the camera is on only while it is needed", async () => {
  const page = await phone("technician", { permissions: ["camera"] });
  const row = page.getByRole("row", { name: /W001/ });
  await row.getByText(/Re-provisioning gives it one/).waitFor();
  await isForEverybody(page, "done");
  await page.route("**/camera", (route) => route.fulfill({ json: { texts: [] } }));
  // For another patient, who was chosen before.
  await page.getByLabel("Whose device").selectOption("P002");
  await press(row, "Re-provision: W001");
  await press(page.getByRole("dialog"), "Go on");
  await page.getByText(/makes it Patient B's\. Patient A is left WITHOUT A DEVICE.* Patient B wears another one already/).waitFor();
  await press(page.getByRole("dialog"), "Cancel");
  await press(row, "Re-provision: W001");
  await page.getByRole("dialog").getByLabel("Whose device").selectOption({ label: "Patient A, room 1, as now" });
  await press(page.getByRole("dialog"), "Go on");
  await page.getByText(/This gives Patient A's wearable W001 new keys/).waitFor();
  await press(page.getByRole("dialog"), "Re-provision");
  await state(page, "Re-provisioning");
  const camera = await page.locator("video").elementHandle();
  await until("it films", () => isFilming(camera));
  await isForEverybody(page, "camera");
  await page.route("**/camera", (route) => route.fulfill({ json: { texts: ['{"pairingToken":"a"}', '{"pairingToken":"b"}'] } }));
  await page.getByText(/Several devices are in the picture/).waitFor();
  await page.getByRole("link", { name: "Status" }).click();
  assert.equal(await isFilming(camera), false);
  await page.unrouteAll();
  await page.goBack();
  await until("it shows a code", () => drawn("W001").includes("█"));
  record(video, drawn("W001"));
  await press(page, "Scan with the camera");
  await row.getByText(/valid until/).waitFor();
});

test("without the camera a code is typed, and errors are told in German", async () => {
  const [page, { program, shown }] = [await phone("technician", { locale: "de-DE", colorScheme: "light" }), await wearable("W2", ward.env)];
  await page.getByText("Netzwerk für das Gerät").click();
  await page.getByLabel("Name des Netzwerks").fill("Station 3");
  await page.getByLabel("Passwort").fill("long enough");
  const started = page.waitForRequest("**/provision_start");
  await page.getByRole("button", { name: /Einrichtung starten|Nächstes Gerät/ }).press("Enter");
  assert.deepEqual((await started).postDataJSON(), { assignment: { patient: null, network: ["Station 3", "long enough"] } });
  await page.getByText(/Die Kamera ist nicht erlaubt/).waitFor();
  for (const key of ["Tab", "Tab"]) await page.keyboard.press(key);
  await page.keyboard.type(`${shown.pairingCode.slice(0, 4)}AAA-AAA\n`);
  await page.getByText(/^Ungültiger Kopplungscode/).waitFor();
  await isForEverybody(page, "error");
  assert.match(await page.getByLabel("Oder den Code eingeben").inputValue(), /AAA-AAA$/, "what was typed stays");
  await page.getByLabel("Oder den Code eingeben").fill(shown.pairingCode.toLowerCase());
  await press(page, "Koppeln");
  await state(page, "Eingerichtet");
  await page.getByText("Netzwerk: Station 3").waitFor();
  await program.stop();
});

test("intervals that a device was not told yet stand beside those that it has", async () => {
  const page = await phone("technician", {}, "/devices");
  // It was switched off after it was provisioned.
  const row = page.getByRole("row", { name: /W2/ });
  await press(row, "Intervals");
  await page.getByLabel("Seconds between two measurements").fill("300");
  await press(page.getByRole("dialog"), "OK");
  await row.getByText("set to 300 s / 300 s").waitFor();
  await isForEverybody(page, "intervals");
});

test("images that others publish come and go on an open page, and a higher version does not count as having one", async () => {
  const page = await phone("technician", {}, "/devices");
  await page.getByRole("row", { name: /W1/ }).waitFor();
  const image = { image: 1, hardware: "vitalward-sim", version: -1, verified: true, published: new Date().toISOString() };
  await page.route("**/api/firmware", (route) => route.fulfill({ json: [image] }));
  const counts = page.getByText(/^0 of (\d) have it, \1 run a HIGHER version/);
  await counts.waitFor();
  await page.unrouteAll();
  await counts.waitFor({ state: "detached" });
});

test("a device that was not heard since the gateway's start is named where an image is counted", async () => {
  const page = await phone("technician", {}, "/devices");
  await page.getByRole("row", { name: /W1/ }).waitFor();
  const image = { image: 1, hardware: "vitalward-sim", version: 9, verified: true, published: new Date().toISOString() };
  await page.route("**/api/firmware", (route) => route.fulfill({ json: [image] }));
  // As after a restart: one that is paired, and has told nothing.
  await page.addInitScript(() => {
    const parse = JSON.parse;
    JSON.parse = (text) => {
      const told = parse(text);
      if (told?.event === "picture") told.wearables.push({ id: "1", name: "AWAY", patient: "P001", connected: false, since: null, status: null, set: null });
      return told;
    };
  });
  await page.reload();
  await page.getByText(/have it, NOT KNOWN of these, .*: AWAY/).waitFor();
  await page.context().close();
});

test("a device that does not answer is tried again or given up; in development all is simulated", async () => {
  const [page, { program, shown }] = [await phone("technician"), await wearable("W3")];
  await program.stop();
  assert.equal((await (await page.request.post("/api/provisioning/pair", { data: shown })).json()).code, "network_error");
  await page.getByText(/^Network Error/).waitFor();
  const retried = page.waitForResponse("**/provision_retry");
  await press(page, "Retry");
  assert.equal((await (await retried).json()).code, "network_error");
  await press(page, "Cancel provisioning");
  await state(page, "Not Provisioned");
  await press(page, "Simulate configuration");
  await page.getByText(/^SIMULATED: configuration pushed/).waitFor();
});

test("buttons that a state or a role does not allow are not in the page", async () => {
  const [scan, cancel, start] = [["Scan with the camera", "Pair"], "Cancel provisioning", "Enter provisioning mode"];
  // Three of the states last only milliseconds: here the page is told them.
  const matrix = [
    ["NotProvisioned", "Not Provisioned", ["start"], [start]],
    ["ReadyToPair", "Ready to Pair", ["scan", "enter", "cancel"], [...scan, cancel]],
    ["Pairing", "Pairing", ["cancel"], [cancel]],
    ["Configuring", "Configuring", ["cancel"], [cancel]],
    ["Validating", "Validating", [], []],
    ["Provisioned", "Provisioned", ["start", "simulate"], ["Provision the next device", "Simulate configuration"]],
    ["Error", "Error", ["start", "scan", "enter", "retry", "cancel"], [...scan, "Retry", cancel]],
    ["Reprovisioning", "Re-provisioning", ["scan", "enter", "cancel"], [...scan, cancel]],
  ];
  const ofDevice = async (page) => {
    const row = page.getByRole("row", { name: /^(Device: )?W1 / });
    await row.waitFor();
    return row.locator("button").allTextContents();
  };
  const page = await phone("technician");
  for (const [name, said, actions, buttons] of matrix) {
    const json = { state: name, actions, patient: "P002", device: null, error: null, attempts: 1, remaining_s: actions.includes("scan") ? 525 : 0 };
    await page.route("**/api/provisioning", (route) => route.fulfill({ json }));
    await page.reload();
    await state(page, said);
    assert.deepEqual(await page.locator(".job button").allTextContents(), buttons, name);
    assert.match(await page.locator(".job [role=status] p").last().textContent(), /^[A-Z].+\.$/, name);
    assert.equal(await page.locator("[role=timer]").textContent(), json.remaining_s ? "8:45 remaining" : "", name);
    assert.deepEqual(await ofDevice(page), [...(actions.includes("start") ? ["Re-provision"] : []), "Renew certificate", "Reset"], name);
  }
  for (const [role, buttons] of [["administrator", ["Factory reset"]], ["nurse", []]]) {
    const other = await phone(role);
    assert.deepEqual(await ofDevice(other), buttons, role);
    assert.equal(await other.locator(".job").count(), 0, role);
  }
});

test("the status is only read, warns of a certificate's end, and says when it is not up to date", async () => {
  const page = await phone("nurse", {}, "/settings/network/status");
  const row = page.getByRole("row", { name: /Patient B/ });
  await row.waitFor();
  assert.match((await row.locator("td").allTextContents()).join("|"), /^W1\|Patient B, room 2\|Connected\|\S+127\.0\.0\.1:\d+\|valid until .+\|.*\d\d:\d\d\|\d+ \w+\|[1-9]\d* [kM]?B\|0$/);
  assert.equal(await page.locator("main :is(button, input, select)").count(), 0);
  const all = await (await page.request.post("/api/devices", { data: {} })).json();
  await page.route("**/api/devices", (route) => route.fulfill({ json: all.map((device) => ({ ...device, certificate_status: "expiring" })) }));
  await row.locator(".caution", { hasText: "EXPIRES" }).waitFor();
  await isForEverybody(page, "status");
  await page.route("**/api/devices", () => undefined);
  await page.getByText(/NOT UP TO DATE/).waitFor();
  await row.getByText("Not known").waitFor();
  await page.unrouteAll();
  await row.getByText("Connected", { exact: true }).waitFor();
});

test("a technician's program pairs by three fields, once, and each refusal has the same form", async () => {
  const [technician, nurse, stranger] = await Promise.all(["technician", "nurse", null].map((role) => phone(role, {}, null)));
  const { deviceId, pairingCode, pairingToken } = (await wearable("W4")).shown;
  const fields = { deviceId, pairingCode, pairingToken };
  const pair = (page, data) => page.request.post("/api/provisioning/pair", { data });
  const isRefused = async (page, data, status, code) => {
    const answer = await pair(page, data);
    const { error, ...rest } = await answer.json();
    assert.deepEqual([answer.status(), rest, typeof error], [status, { success: false, code }, "string"]);
  };
  await isRefused(stranger, fields, 401, "signed_out");
  await isRefused(nurse, fields, 403, "not_allowed");
  for (const data of ["no JSON", { deviceId }]) await isRefused(technician, data, 400, "usage");
  await isRefused(technician, { ...fields, deviceId: "another" }, 409, "invalid_pairing_code");
  const { success, configuration } = await (await pair(technician, fields)).json();
  assert.deepEqual([success, configuration.deviceId], [true, deviceId]);
  const { paths } = await (await stranger.request.get("/openapi.json")).json();
  const { schema } = paths["/api/provisioning/pair"].post.responses[200].content["application/json"];
  assert.deepEqual(Object.keys(configuration).sort(), schema.properties.configuration.required.sort());
  await isRefused(technician, fields, 409, "invalid_pairing_code");
  pins.guesser = JSON.parse(ward.ask("staff", "add", "guesser", "--role", "technician", "--json")).pin;
  const guesser = await phone("guesser", {}, null);
  for (let guess = 0; guess < 10; guess++) await isRefused(guesser, { ...fields, deviceId: "another" }, 409, "invalid_pairing_code");
  await isRefused(guesser, fields, 429, "locked");
});

test("pictures are read only for a technician who waits for a code, and only squares of a bounded size", async () => {
  const [technician, nurse, stranger] = await Promise.all(["technician", "nurse", null].map((role) => phone(role, {}, null)));
  const send = async (page, bytes = 64 * 64) => (await page.request.post("/camera", { data: Buffer.alloc(bytes) })).status();
  assert.equal(await send(technician), 409);
  for (const page of [technician, nurse]) await page.request.post("/api/provision_start", { data: {} });
  assert.deepEqual([await send(technician), await send(nurse), await send(stranger)], [200, 409, 401]);
  for (const bytes of [0, 1, 64 * 65, 1025 * 1025]) assert.equal(await send(technician, bytes), 400, `${bytes}`);
});

test("a certificate is renewed at once; a reset and a factory reset only after the gateway's own question", async () => {
  const page = await phone("technician");
  await press(page, "Renew certificate: W1");
  await page.getByText("W1 has a new certificate.").waitFor();
  for (const [at, what, name, question] of [[page, "Reset", "W1", /This revokes Patient B's wearable W1/], [await phone("administrator"), "Factory reset", "W4", /This erases .* unsent sample/]]) {
    for (const answer of ["Cancel", what]) {
      await press(at, `${what}: ${name}`);
      await at.getByText(question).waitFor();
      await press(at.getByRole("dialog"), answer);
    }
    await at.locator("tr", { hasText: name }).getByText("Not Provisioned").waitFor();
  }
});

test("a device is revoked as lost, and Devices says who is left without one", async () => {
  const page = await phone("technician", {}, "/devices");
  const row = page.getByRole("row", { name: /W2/ });
  await press(row, "Revoke");
  await page.getByLabel("It is lost or stolen").check();
  await isForEverybody(page, "lost");
  await press(page.getByRole("dialog"), "Revoke");
  await row.waitFor({ state: "detached" });
  assert.match(ward.ask("journal"), /device W2 is revoked as lost, by technician/);
  for (const { id } of JSON.parse(ward.ask("wearables", "--json"))) ward.ask("revoke", "--wearable", id);
  await page.getByText(/^Without a device: .*Patient A/).waitFor();
});
