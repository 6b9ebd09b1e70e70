// Browser tests of Settings > Network on a technician's phone, against the real programs. A video file replaces the
// camera.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { browser, navigate, openPage, pictures, until, Ward } from "./support.js";
import { record } from "./video.js";

const PAGE = "/settings/network/provisioning";
// Typed codes need multicast DNS to find the device. It stays on loopback because all programs listen only there.
const ward = new Ward({ VITALWARD_MDNS: "on" });
const video = join(ward.home, "camera.y4m");
const [pins, pageErrors] = [{}, []];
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
  // The browser logs every refused request as a console error.
  assert.deepEqual(pageErrors.splice(0).filter((trouble) => !/status of 40[09]/.test(trouble)), []);
});
after(async () => {
  await opened?.close();
  await ward.close();
});

async function phone(role, options = {}, path = PAGE) {
  const page = await openPage(opened, { baseURL: ward.at.web, viewport: { width: 360, height: 740 }, hasTouch: true, colorScheme: "dark", ...options }, pageErrors);
  if (role) await page.request.post("/enter", { data: { name: role, pin: pins[role] } });
  if (path) await page.goto(path);
  return page;
}

/** Starts a new wearable and returns it with the contents of its QR code. */
async function wearable(name, env = {}) {
  const program = ward.run("wearable", ["--name", name, "--create", "--provision", "--headless"], env);
  return { program, shown: JSON.parse(JSON.parse(await program.line("pairingToken")).qrCodeData) };
}

const drawn = (name) => ward.wearable(name, "provision", "show");
const press = (within, name) => within.getByRole("button", { name, exact: true }).click();
const state = (page, name) => page.locator(".job").getByRole("heading", { name, exact: true }).waitFor();
const isFilming = (camera) => camera.evaluate((element) => Boolean(element.srcObject?.active));

async function checkAccessibility(page, name) {
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], name);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  await page.screenshot({ path: join(pictures, `provision-${name}.png`), fullPage: true });
}

test("scanning a wearable's QR code provisions it and shows its vitals", async (t) => {
  const page = await phone("technician", { permissions: ["camera"] }, "/");
  await navigate(page, "Settings");
  await page.getByLabel("Assign to").selectOption("P002");
  await wearable("W1");
  record(video, drawn("W1"));
  const began = Date.now();
  await press(page, "Enter provisioning mode");
  await state(page, "Provisioned");
  t.diagnostic(`provisioned ${Date.now() - began} ms after the tap`);
  await page.getByText("W1 → Patient B, room 2").waitFor();
  assert.equal(await isFilming(page.locator("video")), false);
  assert.equal(await page.getByLabel("Assign to").inputValue(), "", "the patient selection must be cleared for the next device");
  await page.getByRole("link", { name: "Ward", exact: true }).click();
  await page.locator("li.bed", { hasText: "Patient B" }).locator(".hr .value", { hasText: /^\d+$/ }).waitFor();
  t.diagnostic(`a heart rate after ${Date.now() - began} ms`);
});

test("re-provisioning issues a certificate and uses the camera only to scan", async () => {
  const page = await phone("technician", { permissions: ["camera"] });
  const row = page.getByRole("row", { name: /W001/ });
  await row.getByText(/Re-provisioning issues one/).waitFor();
  await checkAccessibility(page, "done");
  await page.route("**/camera", (route) => route.fulfill({ json: { texts: [] } }));
  // Select another patient first, so that re-provisioning would reassign the device.
  await page.getByLabel("Assign to").selectOption("P002");
  await press(row, "Re-provision: W001");
  await press(page.getByRole("dialog"), "Continue");
  await page.getByText(/assigns it to Patient B\. Patient A is left WITHOUT A DEVICE.* Patient B already wears another device/).waitFor();
  await press(page.getByRole("dialog"), "Cancel");
  await press(row, "Re-provision: W001");
  await page.getByRole("dialog").getByLabel("Assign to").selectOption({ label: "Patient A, room 1 (current patient)" });
  await press(page.getByRole("dialog"), "Continue");
  await page.getByText(/This gives Patient A's wearable W001 new keys/).waitFor();
  await press(page.getByRole("dialog"), "Re-provision");
  await state(page, "Re-provisioning");
  const camera = await page.locator("video").elementHandle();
  await until("the camera is on", () => isFilming(camera));
  await checkAccessibility(page, "camera");
  await page.route("**/camera", (route) => route.fulfill({ json: { texts: ['{"pairingToken":"a"}', '{"pairingToken":"b"}'] } }));
  await page.getByText(/Several devices are in view/).waitFor();
  await page.getByRole("link", { name: "Status" }).click();
  assert.equal(await isFilming(camera), false);
  await page.unrouteAll();
  await page.goBack();
  await until("the wearable shows a QR code", () => drawn("W001").includes("█"));
  record(video, drawn("W001"));
  await press(page, "Scan with the camera");
  await row.getByText(/valid until/).waitFor();
});

test("a typed code works without a camera, with errors in German", async () => {
  const [page, { program, shown }] = [await phone("technician", { locale: "de-DE", colorScheme: "light" }), await wearable("W2", ward.env)];
  await page.getByText("WLAN für das Gerät").click();
  await page.getByLabel("Netzwerkname (SSID)").fill("Station 3");
  await page.getByLabel("Passwort").fill("long enough");
  const started = page.waitForRequest("**/provision_start");
  await page.getByRole("button", { name: /Einrichtung starten|Nächstes Gerät/ }).press("Enter");
  assert.deepEqual((await started).postDataJSON(), { assignment: { patient: null, network: ["Station 3", "long enough"] } });
  await page.getByText(/Der Kamerazugriff ist blockiert/).waitFor();
  for (const key of ["Tab", "Tab"]) await page.keyboard.press(key);
  await page.keyboard.type(`${shown.pairingCode.slice(0, 4)}AAA-AAA\n`);
  await page.getByText(/^Ungültiger Kopplungscode/).waitFor();
  await checkAccessibility(page, "error");
  assert.match(await page.getByLabel("Oder den Code eingeben").inputValue(), /AAA-AAA$/, "the typed code must remain after an error");
  await page.getByLabel("Oder den Code eingeben").fill(shown.pairingCode.toLowerCase());
  await press(page, "Koppeln");
  await state(page, "Eingerichtet");
  await page.getByText("Netzwerk: Station 3").waitFor();
  await program.stop();
});

test("pending intervals are shown beside the device's current ones", async () => {
  const page = await phone("technician", {}, "/devices");
  // The previous test provisioned W2 and then stopped it.
  const row = page.getByRole("row", { name: /W2/ });
  await press(row, "Intervals");
  await page.getByLabel("Measurement interval (seconds)").fill("300");
  await press(page.getByRole("dialog"), "OK");
  await row.getByText("set to 300 s / 300 s").waitFor();
  await checkAccessibility(page, "intervals");
});

test("the firmware list refreshes and counts higher versions separately", async () => {
  const page = await phone("technician", {}, "/devices");
  await page.getByRole("row", { name: /W1/ }).waitFor();
  const image = { image: 1, hardware: "vitalward-sim", version: -1, verified: true, published: new Date().toISOString() };
  await page.route("**/api/firmware", (route) => route.fulfill({ json: [image] }));
  const counts = page.getByText(/^installed on 0 of (\d), \1 run a HIGHER version/);
  await counts.waitFor();
  await page.unrouteAll();
  await counts.waitFor({ state: "detached" });
});

test("the firmware list names devices whose version is unknown", async () => {
  const page = await phone("technician", {}, "/devices");
  await page.getByRole("row", { name: /W1/ }).waitFor();
  const image = { image: 1, hardware: "vitalward-sim", version: 9, verified: true, published: new Date().toISOString() };
  await page.route("**/api/firmware", (route) => route.fulfill({ json: [image] }));
  // Add a paired device that has not reported its status, as after a gateway restart.
  await page.addInitScript(() => {
    const parse = JSON.parse;
    JSON.parse = (text) => {
      const told = parse(text);
      if (told?.event === "picture") told.wearables.push({ id: "1", name: "AWAY", patient: "P001", connected: false, since: null, status: null, set: null });
      return told;
    };
  });
  await page.reload();
  await page.getByText(/installed on \d+ of \d+, VERSION UNKNOWN, .*: AWAY/).waitFor();
  await page.context().close();
});

test("failed provisioning can be retried, cancelled or simulated", async () => {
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

test("provisioning buttons depend on the state and the role", async () => {
  const [scan, cancel, start] = [["Scan with the camera", "Pair"], "Cancel provisioning", "Enter provisioning mode"];
  // Mock the provisioning states, because three of them last only milliseconds.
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

test("the read-only status page flags expiring certificates and stale data", async () => {
  const page = await phone("nurse", {}, "/settings/network/status");
  const row = page.getByRole("row", { name: /Patient B/ });
  await row.waitFor();
  assert.match((await row.locator("td").allTextContents()).join("|"), /^W1\|Patient B, room 2\|Connected\|\S+127\.0\.0\.1:\d+\|valid until .+\|.*\d\d:\d\d\|\d+ \w+\|[1-9]\d* [kM]?B\|0$/);
  assert.equal(await page.locator("main :is(button, input, select)").count(), 0);
  const all = await (await page.request.post("/api/devices", { data: {} })).json();
  await page.route("**/api/devices", (route) => route.fulfill({ json: all.map((device) => ({ ...device, certificate_status: "expiring" })) }));
  await row.locator(".caution", { hasText: "EXPIRES" }).waitFor();
  await checkAccessibility(page, "status");
  await page.route("**/api/devices", () => undefined);
  await page.getByText(/NOT UP TO DATE/).waitFor();
  await row.getByText("Unknown").waitFor();
  await page.unrouteAll();
  await row.getByText("Connected", { exact: true }).waitFor();
});

test("the pairing API accepts a code once and returns uniform errors", async () => {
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

test("/camera accepts only bounded square images during provisioning", async () => {
  const [technician, nurse, stranger] = await Promise.all(["technician", "nurse", null].map((role) => phone(role, {}, null)));
  const send = async (page, bytes = 64 * 64) => (await page.request.post("/camera", { data: Buffer.alloc(bytes) })).status();
  assert.equal(await send(technician), 409);
  for (const page of [technician, nurse]) await page.request.post("/api/provision_start", { data: {} });
  assert.deepEqual([await send(technician), await send(nurse), await send(stranger)], [200, 409, 401]);
  for (const bytes of [0, 1, 64 * 65, 1025 * 1025]) assert.equal(await send(technician, bytes), 400, `${bytes}`);
});

test("resets need confirmation, but certificate renewal does not", async () => {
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

test("Devices revokes a lost device and lists patients without one", async () => {
  const page = await phone("technician", {}, "/devices");
  const row = page.getByRole("row", { name: /W2/ });
  await press(row, "Revoke");
  await page.getByLabel("The device is lost or stolen").check();
  await checkAccessibility(page, "lost");
  await press(page.getByRole("dialog"), "Revoke");
  // A revocation takes effect before its commit. The dialog closes after it.
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  await row.waitFor({ state: "detached" });
  assert.match(ward.ask("journal"), /device W2 was revoked as lost by technician/);
  for (const { id } of JSON.parse(ward.ask("wearables", "--json"))) ward.ask("revoke", "--wearable", id);
  await page.getByText(/^Without a device: .*Patient A/).waitFor();
});

test("Add device recognises a provisioning code, and a batch provisions and labels its devices", async () => {
  const { id } = JSON.parse(ward.ask("patient", "add", "Patient Z", "--room", "26", "--json"));
  ward.ask("duty", "nurse", "on");
  const [single, listed] = [await wearable("W26", ward.env), await wearable("W27", ward.env)];
  const add = async (role) => {
    const page = await phone(role, {}, `/bed/${id}/devices`);
    await press(page, "Add device");
    await page.getByLabel("Code shown on the device").fill(single.shown.pairingCode);
    await press(page, "Continue");
    return page;
  };
  await (await add("nurse")).getByText(/This is a provisioning code.*Ask a technician/).waitFor();
  const page = await add("technician");
  await press(page, "Provision the device");
  await page.getByText("Pairing complete.").waitFor();

  await page.goto("/admin/equipment");
  await press(page, "Provision a batch");
  await page.getByLabel("File").setInputFiles({ name: "devices.csv", mimeType: "text/csv", buffer: Buffer.from(`Patient;Code\r\n${id};${listed.shown.pairingCode}\r\n`) });
  await press(page, "Preview");
  await press(page, "Provision");
  await page.getByText("Provisioned: 1 of 1.").waitFor();
  await page.goto("/labels");
  assert.equal(await page.locator("div", { hasText: `${id}, room 26` }).count(), 2);
});
