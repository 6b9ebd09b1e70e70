// Browser tests of the web interface against the real programs. `.ci/pages` runs them, or reports missing
// prerequisites.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { browser, navigate, openPage, pictures, programs, until, Ward } from "./support.js";

const PARTS = ["/ward", "/worklist", "/alarms", "/alarms/history", "/bed/P002", "/messages", "/patients", "/access", "/devices", "/staff", "/events", "/gateway", "/settings"];
let ward;
let opened;
const pageErrors = [];

before(async () => {
  ward = await Ward.open([{ name: "Anna Berg" }, { name: "Ben <b>Carr</b>", scenario: "hypoxia" }, { name: "Cem Ak" }]);
  for (const [name, role] of [["Ann", "nurse"], ["Ben", "doctor"]]) {
    ward.ask("staff", "add", name, "--role", role, "--json");
    ward.ask("duty", name, "on");
  }
  opened = await browser();
});
after(async () => {
  await opened?.close();
  await ward?.close();
});

/** Opens a page signed in with the owner's link. */
async function owner(options = {}) {
  const page = await openPage(opened, options, pageErrors);
  const { link } = JSON.parse(ward.ask("web", "--json"));
  await page.goto(link);
  await page.locator("nav").waitFor();
  return page;
}

const go = (page, path) => page.evaluate((to) => {
  history.pushState(null, "", to);
  dispatchEvent(new PopStateEvent("popstate"));
}, path);

const slow = process.env.VITALWARD_ALARMS_ONLY !== undefined && "slow: run .ci/pages without --alarms";

test("the ward overview shows live vitals and escapes patient names", async () => {
  const page = await owner({ viewport: { width: 1280, height: 720 } });
  const bed = page.locator("li.bed").nth(1);
  await bed.locator(".hr .value", { hasText: /^\d+$/ }).waitFor();
  assert.equal(await bed.locator("h2 a").textContent(), "Ben <b>Carr</b>");
  const pulses = [];
  page.on("websocket", (socket) => socket.on("framereceived", ({ payload }) => payload[1] === 1 && pulses.push((payload.length - 24) / 4)));
  await bed.locator("button.waves").click();
  await until("five pulse waveform chunks arrive", () => pulses.length >= 5);
  assert.deepEqual(pulses.slice(0, 5), Array(5).fill(100), "the pulse waveform must arrive in one-second chunks, like the ECG");
  await until("signals are drawn", () => page.evaluate(async () => (await import("/files/waves.js")).drawn.samples > 500));
  await bed.getByText(/^waveform delay: \d+ s$/).waitFor();
  await page.screenshot({ path: join(pictures, "wall.png") });
  await page.context().close();
});

test("a lost waveform chunk leaves a gap, but a late one does not", async () => {
  const page = await owner({ locale: "de" });
  const seen = await page.evaluate(async () => {
    const { sweep } = await import("/files/waves.js");
    let [now, frame, socket] = [0, null, null];
    performance.now = () => now * 1000;
    globalThis.requestAnimationFrame = (draw) => { frame = draw; };
    globalThis.WebSocket = class { constructor() { socket = this; } send() {} close() {} };
    const canvas = document.body.appendChild(document.createElement("canvas"));
    canvas.style.width = "1200px";
    sweep("W", canvas);
    socket.onopen();
    // The arrival time of each one-second ECG chunk: the third is 2 s late and the sixth is lost.
    const comes = [1, 2, 5, 5, 5, null, 7, 8];
    for (let tenth = 0; tenth <= 100; tenth += 1) {
      now = tenth / 10;
      comes.forEach((at, second) => {
        if (at !== now) return;
        const piece = new DataView(new ArrayBuffer(24 + 4 * 100));
        piece.setUint16(2, 1, true);
        piece.setFloat32(4, 100, true);
        piece.setFloat64(8, 100 * second, true);
        piece.setFloat64(16, 1e9 + second, true);
        socket.onmessage({ data: piece.buffer });
      });
      frame();
    }
    const isInked = (x) => canvas.getContext("2d").getImageData(x, 0, 1, canvas.height).data.some(Boolean);
    const line = Array.from({ length: canvas.width }, (_, x) => (isInked(x) ? "-" : " ")).join("").trim();
    return { seconds: line.match(/-+| +/g).map(({ length }) => Math.round(length / 94.5)), said: canvas.nextSibling.textContent };
  });
  assert.deepEqual(seen, { seconds: [5, 1, 2], said: "Kurvenverzögerung: 2 s" });
  await page.context().close();
});

test("gateway warnings, timestamps and limits are shown readably", async () => {
  const page = await owner();
  await page.locator(".worries").getByRole("link", { name: /maintenance warning/ }).click();
  await page.getByText(/NO BACKUP is set up/).waitFor();
  await page.goBack();
  const said = await page.evaluate(async () => new (await import("/files/api.js")).Refused("failed", "since 2020-03-04T12:00:00Z").message);
  assert.match(said, /^since Mar \d, 2020 \d\d:\d\d$/);
  await go(page, "/bed/P001/alarms");
  await page.getByRole("cell", { name: "below 90" }).waitFor();
  await page.context().close();
});

test("the patient sees who accepted their call for help", async () => {
  const patient = await ward.computer("P003");
  const page = await owner();
  patient.child.stdin.write("help\n");
  const line = page.locator(".alarm-line");
  await line.getByText("Cem Ak: CALLS FOR HELP").waitFor();
  await until("the alarm sounds", () => page.evaluate(async () => (await import("/files/sound.js")).played > 0));
  // An alarm can be accepted while a form is open.
  await go(page, "/messages");
  await page.getByRole("button", { name: "Message", exact: true }).click();
  await page.keyboard.type("Lunch is late.");
  assert.equal(await page.getByLabel("Text").inputValue(), "Lunch is late.", "the form must keep keyboard focus during an alarm");
  await page.keyboard.press("Escape");
  await page.getByText(/Press Esc again to discard/).waitFor();
  await line.getByRole("button", { name: "Accept" }).click();
  // The alarm did not notify Ben, so he needs a PIN to accept it. Cancelling the PIN dialog leaves the alarm in the
  // banner.
  await page.getByRole("dialog").last().getByRole("button", { name: /^Ben/ }).click();
  await page.getByRole("dialog", { name: "Ben" }).getByRole("button", { name: "Cancel" }).click();
  await line.getByRole("button", { name: "Accept" }).click();
  await page.getByRole("dialog").last().getByRole("button", { name: /^Ann/ }).click();
  const told = JSON.parse(await patient.line('"coming"'));
  assert.equal(told.by, "Ann");
  patient.child.stdin.write("over\n");
  await page.context().close();
});

test("an accepted high-priority alarm stays in the banner and count", async () => {
  const page = await owner();
  const shown = await page.evaluate(async () => {
    const [live, { alarmLine, counts, needsList }] = await Promise.all([import("/files/live.js"), import("/files/alarms.js")]);
    const high = { alarm: 901, patient: "P001", condition: "help", priority: "high", state: "ack", for_ms: 0, text: "", owner: "Ann", call: { with: "taken", by: "Ann" } };
    const low = { ...high, alarm: 902, patient: "P002", condition: "finger_off", priority: "low", state: "on", owner: null, call: null };
    live.calls.alarms = [high, low];
    const [line, list] = [alarmLine(), document.createElement("ul")];
    needsList(list)([{ text: "", priority: "low", alarm: low }, { text: "", priority: "high", alarm: high }]);
    return [line.querySelector("p").textContent.split(": ")[1], line.querySelector("button").hidden, counts().alarms,
      ...[...list.querySelectorAll("button:not([hidden])")].map((button) => button.textContent)];
  });
  assert.deepEqual(shown, ["CALLS FOR HELP", true, 1, "Accept", "Escalate"]);
  await page.context().close();
});

test("an emergency alert lists unconfirmed patients and can be withdrawn", async () => {
  const page = await owner();
  await go(page, "/messages");
  await page.getByRole("button", { name: "EMERGENCY", exact: true }).click();
  await page.getByText(/no app, so inform them yourself: Anna Berg, room 1; Ben/).waitFor();
  await page.getByLabel("Text").fill("Leave by the west stairs.");
  await page.getByRole("button", { name: /^Send EMERGENCY alert/ }).click();
  assert.deepEqual(JSON.parse(ward.ask("alerts", "--json")).filter(({ kind }) => kind === "emergency"), [], "an emergency needs a confirmation");
  await page.getByRole("button", { name: "Send now" }).click();
  const sent = page.locator("li.emergency").first();
  await sent.getByRole("row", { name: /Cem Ak ?, room 3 (?!no patient app)/ }).waitFor();
  await page.screenshot({ path: join(pictures, "broadcast.png") });
  const [proof] = await Promise.all([page.waitForEvent("download"), sent.getByRole("button", { name: "Download proof" }).click()]);
  assert.equal(spawnSync(join(programs, "gateway"), ["alerts", "verify", await proof.path()]).status, 0);
  await sent.getByRole("button", { name: "Cancel alert" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Yes, it is over" }).click();
  await page.locator("li.emergency").getByText("cancelled", { exact: true }).waitFor();
  await page.context().close();
});

test("a signed-in nurse accepts alarms and records observations", async () => {
  const { pin } = JSON.parse(ward.ask("staff", "pin", "Ann", "--json"));
  const page = await openPage(opened, {}, pageErrors);
  await page.goto(ward.at.web);
  await page.getByLabel("Name").fill("Ann");
  await page.getByLabel("PIN").fill("0000");
  await page.getByRole("button", { name: "Sign in" }).first().click();
  await page.getByText("Name or PIN is wrong.").waitFor();
  await page.getByLabel("PIN").fill(pin);
  await page.getByRole("button", { name: "Sign in" }).first().click();
  await page.locator("header").getByText("Ann").waitFor();
  const patient = ward.programs.find(({ lines }) => lines.some((line) => line.includes('"group"')));
  patient.child.stdin.write("help\n");
  const line = page.locator(".alarm-line");
  await line.getByText("Cem Ak: CALLS FOR HELP").waitFor();
  await line.getByRole("button", { name: "Accept" }).click();
  await page.locator("li.bed").getByText("CALLS FOR HELP (accepted by Ann)").waitFor();
  // The discharge dialog warns of the patient's active alarm.
  const desk = await owner();
  await go(desk, "/patients");
  await desk.getByRole("row", { name: /Cem Ak/ }).getByRole("button", { name: "Discharge" }).click();
  await desk.getByRole("dialog").getByText(/ACTIVE ALARM: CALLS FOR HELP/).waitFor();
  await desk.keyboard.press("Escape");
  await go(desk, "/bed/P003");
  await desk.getByRole("heading", { name: /^NEWS2 at least \d+ \(incomplete\)$/ }).waitFor();
  await desk.getByText(/Missing: .*systolic blood pressure/).waitFor();
  await desk.getByRole("button", { name: "Discharge" }).click();
  await desk.getByRole("dialog", { name: "Discharge Cem Ak?" }).getByText(/ACTIVE ALARM/).waitFor();
  await desk.context().close();
  await go(page, "/bed/P003");
  await page.getByRole("button", { name: "Record observations", exact: true }).click();
  const form = page.getByRole("dialog", { name: "Record observations: Cem Ak, room 3" });
  await form.getByLabel("Blood pressure").fill("95/60");
  await form.getByLabel("Consciousness (ACVPU)").selectOption("C");
  await form.getByRole("button", { name: "OK", exact: true }).click();
  await page.getByText("Blood pressure 95/60, C: new confusion").waitFor();
  // Record a fever as if for the wrong patient, then withdraw the observation.
  ward.ask("observe", "P003", "--temp", "39.6");
  const fever = page.locator(".needs").getByText("observed TEMP 39.6: outside limits");
  await fever.waitFor();
  await page.getByRole("row", { name: /39\.6.*Withdraw/ }).getByRole("button").click();
  await page.getByRole("dialog").getByRole("button", { name: "Withdraw", exact: true }).click();
  await page.getByRole("row", { name: /39\.6.* ENTERED IN ERROR, withdrawn by Ann/ }).waitFor();
  assert.ok(await page.locator(".card .table").evaluateAll((all) => all.every((one) => one.scrollWidth <= one.clientWidth)), "no table may overflow horizontally");
  await page.locator(".needs li", { hasText: /TEMP 39\.6.*observation withdrawn/ }).getByRole("button", { name: "Accept" }).click();
  await fever.waitFor({ state: "detached" });
  patient.child.stdin.write("over\n");
  await page.context().close();
});

test("home pairing prints an invitation and hides the code once used", async (t) => {
  const clinic = Object.assign(new Ward(), { listen: "0.0.0.0:0" });
  t.after(() => clinic.close());
  await clinic.begin([], "127.0.0.1:0", ["--address", "clinic.example"]);
  if (!JSON.parse(clinic.ask("status", "--json")).patients_address) return t.skip("SKIP: this machine has no network card");
  clinic.ask("patient", "add", "Dora <b>Eng");
  const page = await openPage(opened, {}, pageErrors);
  await page.goto(JSON.parse(clinic.ask("web", "--json")).link);
  await page.getByRole("link", { name: "Patients" }).click();
  await page.getByRole("button", { name: "Pair patient app" }).click();
  await page.getByLabel("Where will the patient set up the app?").selectOption("home");
  await page.getByRole("button", { name: "Continue" }).click();
  const code = await page.locator("dialog .code").textContent();
  await page.screenshot({ path: join(pictures, "invite.png") });
  const [sheet] = await Promise.all([page.context().waitForEvent("page"), page.getByRole("dialog").getByRole("link", { name: "Print invitation" }).click()]);
  await sheet.getByText("For Dora <b>Eng").waitFor();
  await sheet.screenshot({ path: join(pictures, "invitation.png"), fullPage: true });
  const port = clinic.at.patients.split(":")[1];
  assert.equal(await sheet.locator("code").textContent(), `patient --invite "D001@clinic.example:${port} ${code}"`);
  clinic.run("patient", ["--gateway", `127.0.0.1:${port}`, "--id", "P001", "--pair", code, "--headless"]);
  await page.getByRole("dialog").getByText("Pairing complete.").waitFor();
  assert.equal(await page.locator("dialog .code").count(), 0);

  await page.getByRole("button", { name: "OK", exact: true }).click();
  await page.getByRole("button", { name: "Add device" }).click();
  await page.getByLabel("Code shown on the device").fill("ABC-DEF-GH2");
  await page.getByRole("button", { name: "Continue" }).click();
  await page.getByText("Waiting for the device that shows this code").waitFor();
  await page.context().close();
});

test("discharging from the bed page returns to the ward overview", async () => {
  const { id } = JSON.parse(ward.ask("patient", "add", "Dora Eng", "--json"));
  const page = await owner();
  await page.getByRole("link", { name: "Dora Eng" }).waitFor();
  await go(page, `/bed/${id}`);
  // Pressing Enter twice by accident must not discharge the patient.
  await page.getByRole("button", { name: "Discharge" }).press("Enter");
  await page.getByRole("dialog").waitFor();
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.ok(JSON.parse(ward.ask("patient", "list", "--json")).some((patient) => patient.id === id && !patient.discharged));
  await page.getByRole("button", { name: "Discharge" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Discharge" }).click();
  await page.locator("li.bed").first().waitFor();
  await page.getByRole("link", { name: "Dora Eng" }).waitFor({ state: "detached" });
  await page.context().close();
});

test("trends, CSV, handover and event log show a patient's history", async () => {
  const page = await owner({ viewport: { width: 1280, height: 900 } });
  await go(page, "/bed/P002/trends");
  const [area, picture, said] = [page.locator(".drawing"), page.locator(".drawing img"), page.locator(".chart output")];
  await until("the chart is drawn", () => picture.evaluate((drawn) => drawn.naturalWidth > 0));
  const shown = async () => {
    const asked = new URL(await picture.evaluate((drawn) => drawn.src)).searchParams;
    return Number(asked.get("until")) - Number(asked.get("since"));
  };
  const hour = await shown();
  await area.scrollIntoViewIfNeeded();
  const { x, y, width } = await area.boundingBox();
  // One pixel covers 3 s and there may be only a few pixels of data, so try several positions.
  let tries = 0;
  await until("the chart shows the values under the pointer", async () => {
    await page.mouse.move(x + width - 5 - (tries++ % 8), y + 40);
    return /HR \d+/.test(await said.textContent());
  });
  await page.mouse.move(x + width / 2, y + 40);
  assert.match(await said.textContent(), /HR --/, "a time without measurements must show no value");
  await page.mouse.down();
  await page.mouse.move(x + width - 5, y + 40, { steps: 4 });
  await page.mouse.up();
  await until("the chart zooms to the selection", async () => (await shown()) < hour * 0.6);
  const table = await page.context().request.get(new URL(await page.getByRole("link", { name: "CSV" }).getAttribute("href"), ward.at.web).href);
  assert.match(table.headers()["content-disposition"], /vitals-P002\.csv/);
  assert.ok((await table.text()).trim().split("\n").length > 10);
  await page.goto(`${ward.at.web}/handover?hours=8&german=false`);
  await page.getByRole("heading", { name: "Ben <b>Carr</b>, room 2 (P002)" }).waitFor();
  await page.locator("section", { hasText: "Cem Ak, room 3" }).getByRole("row", { name: /blood pressure 95\/\d+, .* Ann$/ }).waitFor();
  await page.getByRole("row", { name: /39\.6.* ENTERED IN ERROR, withdrawn by Ann/ }).waitFor();
  assert.ok(await page.locator("section svg").count() >= 3);
  await page.locator("section", { hasText: "Cem Ak, room 3" }).getByText(/^HR \d+ .*\(skin\) · measured/).waitFor();
  await page.screenshot({ path: join(pictures, "handover.png"), fullPage: true });
  await page.goto(`${ward.at.web}/events`);
  await page.getByText(/observations of Cem Ak \(blood/).waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /logged in|a pairing code for|a code to link/);
  await page.screenshot({ path: join(pictures, "events.png") });
  await page.context().close();
});

test("taking the last staff member off duty needs confirmation", async () => {
  const page = await owner();
  await go(page, "/staff");
  const leave = (name) => page.getByRole("row", { name }).getByRole("button", { name: "Take off duty" }).click();
  await leave(/^Ben/);
  await page.getByRole("button", { name: "Put on duty" }).waitFor();
  await leave(/^Ann/);
  await page.getByRole("dialog", { name: /Ann is the last one on duty/ }).getByRole("button", { name: "Cancel" }).click();
  assert.deepEqual(JSON.parse(ward.ask("duty", "Ben", "on", "--json")).on_duty, ["Ann", "Ben"]);
  await page.context().close();
});

test("an off-duty nurse sees guidance instead of duty buttons", async () => {
  const { pin } = JSON.parse(ward.ask("staff", "pin", "Ann", "--json"));
  ward.ask("duty", "Ann", "off", "--json");
  const page = await openPage(opened, {}, pageErrors);
  await page.goto(ward.at.web);
  await page.getByLabel("Name").fill("Ann");
  await page.getByLabel("PIN").fill(pin);
  await page.getByRole("button", { name: "Sign in" }).first().click();
  await navigate(page, "Staff");
  await page.getByText(/^You are not on duty for the ward\. Ask/).waitFor();
  assert.equal(await page.getByRole("button", { name: /duty/ }).count(), 0);
  await page.screenshot({ path: join(pictures, "staff-off-duty.png") });
  ward.ask("duty", "Ann", "on", "--json");
  await page.reload();
  await page.getByRole("row", { name: /^Ben/ }).getByRole("button", { name: "Take off duty" }).waitFor();
  await page.context().close();
});

// Keep this test after the call-for-help tests. On a busy machine it runs so long that P002's hypoxia alarm takes over
// the banner.
test("every page is accessible in both themes and languages, and on a phone", { skip: slow }, async () => {
  for (const [colorScheme, locale, width] of [["dark", "en-US", 1280], ["light", "de-DE", 360]]) {
    const page = await owner({ colorScheme, locale, viewport: { width, height: 740 }, reducedMotion: "reduce" });
    for (const part of PARTS) {
      await go(page, part);
      await page.locator("main h1").first().waitFor({ state: "attached" });
      // Wait for the page's data to load.
      if (part.startsWith("/bed")) await page.locator(".card tbody").nth(2).waitFor({ state: "attached" });
      else await page.waitForLoadState("networkidle", { timeout: 700 }).catch(() => undefined);
      const { violations } = await new AxeBuilder({ page }).analyze();
      assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], `${part} ${colorScheme}`);
      const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
      assert.ok(wide <= 0, `${part} is ${wide} pixels too wide for ${width}`);
      await page.screenshot({ path: join(pictures, `${colorScheme}-${part.split("/")[1] || "wall"}.png`), fullPage: true });
    }
    await page.keyboard.press("Tab");
    assert.ok(await page.evaluate(() => document.activeElement?.matches("a, button, input, summary")), "Tab must focus a control");
    await page.context().close();
  }
});

test("switching an alarm off needs confirmation and marks the bed", async () => {
  const page = await owner();
  await go(page, "/bed/P002/alarms");
  await page.getByRole("button", { name: "Change limits" }).click();
  const form = page.getByRole("dialog", { name: /^Change limits: Ben/ });
  const oxygen = form.getByRole("group", { name: "SpO₂ %" });
  await oxygen.getByLabel("Low").fill("9");
  await form.getByRole("button", { name: "OK", exact: true }).click();
  await form.locator(".trouble").getByText(/between 50 and 100$/).waitFor();
  await oxygen.getByLabel("Off").check();
  await form.getByRole("button", { name: "OK", exact: true }).click();
  await page.getByRole("button", { name: "Yes, set these limits" }).click();
  await form.waitFor({ state: "detached" });
  await go(page, "/");
  await page.locator("li.bed").nth(1).locator(".spo2").getByText("ALARM OFF").waitFor();
  assert.equal(await page.getByText("ALARM OFF").filter({ visible: true }).count(), 1);
  await page.context().close();
});

test("the Gateway page shows uptime, connections and disk use", async () => {
  const page = await owner();
  await go(page, "/gateway");
  const fact = (name) => page.locator(`dt:text-is("${name}") + dd`).textContent();
  assert.match(await fact("Uptime"), /^\d+ (s|min)/);
  assert.equal(await fact("Devices"), "3 / 3");
  assert.equal(await fact("Connections refused since start-up"), "0");
  assert.match(await fact("Disk space used"), /^[1-9].*B$/);
  await page.context().close();
});

test("the firmware form publishes only signed images", async () => {
  const file = (name) => join(ward.home, name);
  writeFileSync(file("app.bin"), "firmware".repeat(100));
  for (const args of [["keygen", "--out", file("maker")], ["sign", file("app.bin"), "--key", file("maker"), "--hardware", "other-board", "--version", "7", "--out", file("v7.img")]]) {
    assert.equal(await ward.run("maker", ["firmware", ...args]).ended, 0);
  }
  const page = await owner();
  await go(page, "/devices");
  await page.getByRole("button", { name: "Publish firmware" }).click();
  const form = page.getByRole("dialog");
  const publish = async (name) => {
    await form.getByLabel("File", { exact: true }).setInputFiles(file(name));
    await form.getByRole("button", { name: "OK", exact: true }).click();
  };
  await publish("app.bin");
  await form.locator(".trouble").getByText(/image/).waitFor();
  await publish("v7.img");
  await page.getByRole("row", { name: /other-board 7 NO DEVICE .* did not verify the signature/ }).waitFor();
  await page.context().close();
});

test("the patient's page shows an emergency alert and calls for help", async () => {
  const { code } = JSON.parse(ward.ask("pair", "P001", "--json"));
  const program = ward.run("patient", ["--id", "P001", "--gateway", ward.at.patients, "--pair", code, "--web"]);
  const url = (await program.line("http://")).match(/http:\S+/)[0];
  const page = await openPage(opened, { viewport: { width: 900, height: 700 } }, pageErrors);
  await page.goto(url);
  await page.getByText("You are connected to your clinic.").waitFor();
  ward.ask("alert", "Fire on floor 2.", "--to", "P001", "--yes", "--json");
  const shown = page.getByRole("dialog").getByText("Fire on floor 2.");
  await shown.waitFor();
  await page.screenshot({ path: join(pictures, "patient-emergency.png") });
  await page.getByRole("dialog").getByRole("button", { name: "I need help" }).click();
  await page.getByRole("dialog").getByText(/HELP REQUESTED/).waitFor();
  await until("the alert is confirmed as read", async () => {
    await page.getByRole("dialog").getByRole("button", { name: "I have read this" }).click({ timeout: 1_000 }).catch(() => undefined);
    return !(await shown.isVisible());
  });
  await page.locator("#call").getByText(/Help requested/).waitFor();
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), []);
  await page.screenshot({ path: join(pictures, "patient.png") });
  await page.getByRole("button", { name: "I no longer need help" }).click();
  await page.context().close();
});

test("the API conforms to its OpenAPI description", { skip: slow || (!process.env.SCHEMATHESIS && "schemathesis is not installed") }, async () => {
  const other = await Ward.open([{ name: "A" }]);
  try {
    const { link } = JSON.parse(other.ask("web", "--json"));
    const context = await opened.newContext({ ignoreHTTPSErrors: true });
    await context.request.post(`${other.at.web}/enter`, { data: { link: link.split("#")[1] } });
    const [{ name, value }] = await context.cookies(other.at.web);
    const args = ["run", `${other.at.web}/openapi.json`, "-H", `Cookie: ${name}=${value}`, "--tls-verify=false", "--checks", "not_a_server_error,status_code_conformance",
      // Exclude this operation because the gateway would connect to addresses that the fuzzer invents. Addresses in QR
      // codes are safe: they need a signature, which the fuzzer cannot produce.
      "--exclude-path", "/api/provision_enter",
      "--phases", "fuzzing", "--max-examples", "3", "--workers", "2", "--request-timeout", "70", "--no-color"];
    const tried = spawnSync(process.env.SCHEMATHESIS, args, { encoding: "utf8", timeout: 300_000 });
    assert.equal(tried.status, 0, tried.stdout.slice(-4_000) + tried.stderr.slice(-1_000));
  } finally {
    await other.close();
  }
});

test("the patient list tracks admissions and app connections", async () => {
  const page = await owner();
  await go(page, "/patients");
  await page.getByRole("row", { name: /Anna Berg/ }).waitFor();
  const { id } = JSON.parse(ward.ask("patient", "add", "Newcomer", "--json"));
  const says = (name) => page.getByRole("row", { name: /Newcomer/ }).getByRole("cell", { name, exact: true }).waitFor();
  await says("no patient app");
  const computer = await ward.computer(id);
  await says("online");
  await page.reload();
  await says("online");
  await computer.stop();
  await says("offline");
  await page.context().close();
});

// This test must be last, because it kills the gateway.
test("a lost gateway is reported within 10 s and stale values are hidden", async () => {
  const page = await owner();
  const value = page.locator(".hr .value").first();
  await value.getByText(/^\d+$/).waitFor();
  const began = Date.now();
  await ward.gateway.stop("SIGKILL");
  await page.getByText(/GATEWAY NOT RESPONDING/).waitFor();
  assert.ok(Date.now() - began < 10_000);
  await until("the stale value is hidden", async () => (await value.textContent()) === "--");
  await page.screenshot({ path: join(pictures, "silent.png") });
  assert.deepEqual(pageErrors.filter((said) => !/status of 40[09]/.test(said)), []);
});
