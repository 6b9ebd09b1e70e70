// Limits, latched alarms and spot readings in the browser. All data is SIMULATED.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { browser, openPage, pictures, Ward } from "./support.js";

let ward;
let opened;
let page;
const pageErrors = [];

before(async () => {
  ward = await Ward.open([{ name: "Patient A" }, { name: "Patient B" }, { name: "Patient C" }]);
  opened = await browser();
});
afterEach(() => page?.context().close());
after(async () => {
  await opened?.close();
  await ward?.close();
  assert.deepEqual(pageErrors.filter((text) => !/status of 400/.test(text)), []);
});

/** @param {string} path */
const visit = (path) => page.goto(new URL(path, page.url()).href);
/** @param {string} name */
const press = (name) => page.getByRole("button", { name, exact: true }).last().click();
/** @param {string} selector @param {string | RegExp} text */
const shows = (selector, text) => page.locator(selector).getByText(text).first().waitFor({ timeout: 60_000 });
/** @param {string[]} args */
const json = (...args) => JSON.parse(ward.ask(...args, "--json"));

/** @param {string} path @param {object} options */
async function open(path, options = {}) {
  page = await openPage(opened, { reducedMotion: "reduce", ...options }, pageErrors);
  await page.goto(json("web").link);
  await page.locator("nav").waitFor();
  await visit(path);
}

/** Checks accessibility and saves a screenshot. @param {string} name */
async function inspect(name) {
  await page.screenshot({ path: join(pictures, `alarms-${name}.png`) });
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), []);
}

test("a risky limit needs confirmation and marks the bed", async () => {
  await open("/bed/P001/alarms", { viewport: { width: 390, height: 800 } });
  await press("Change limits");
  await page.getByRole("group", { name: "SpO₂ %" }).getByLabel("Low").fill("58");
  await inspect("limits");
  await press("OK");
  await shows("dialog", /dangerous for most adults/);
  assert.equal(json("limits", "P001").limits.sp_o2.range, "90..");
  await press("Yes, set these limits");
  await shows(".monitoring", "RISKY SpO₂ limit: below 58");
  await visit("/ward");
  await shows("li.bed", "RISKY SpO₂ limit: below 58");
});

test("ordering scale 2 offers matching limits", async () => {
  await open("/bed/P002");
  await press("Order SpO₂ scale 2 (88 to 92 %)");
  const high = page.getByRole("dialog").getByLabel("High");
  assert.equal(await high.inputValue(), "92");
  await high.clear();
  await press("Change limits");
  await shows(".monitoring", /^SpO₂ limit: below 88$/);
});

test("a child is admitted with a warning and observed without a score", async () => {
  await open("/patients");
  await press("Admit a patient");
  await page.getByLabel("Name", { exact: true }).fill("Patient D");
  await page.locator("[name=born]").fill(`${new Date().getFullYear() - 3}-01-01`);
  await press("OK");
  await shows("#notice", /default alarm limits are for adults/);
  await visit("/bed/P004");
  await shows(".card", /Children get no NEWS2 score/);
  await press("Record observations");
  await page.getByRole("dialog").getByLabel("Blood pressure").fill("60/30");
  await press("OK");
  await shows(".card", /pressure 60\/30/);
  await shows(".monitoring", /BP 60\/30! \(\d+ s ago\)/);
  assert.doesNotMatch(await page.locator("#panel-overview .cards").innerText(), /(?<!Children get no )NEWS2/);
  await visit("/");
  await shows("li.bed", /BP 60\/30! \(\d+ s ago\)/);
  await shows("li.bed", "Child with ADULT limits");
  await press("Accept");
  await shows(".alarm-line[data-priority=accepted]", /Patient D/);
  await inspect("wall");
  await visit("/worklist");
  assert.doesNotMatch(await page.getByRole("row", { name: /Patient D/ }).innerText(), /No observations yet/);
});

test("an unanswered alarm stays latched through standby and discharge", async () => {
  await open("/bed/P003");
  ward.wearable("W003", "heart", "stop");
  await shows(".needs", "NO HEARTBEAT");
  await press("Standby");
  await shows("dialog", /ACTIVE ALARM: NO HEARTBEAT.*stay latched/);
  await press("OK");
  await shows("#notice", /on standby for 1 h/);
  await shows(".needs", /NO HEARTBEAT at .*\d\d:\d\d, put on standby by .*: check the patient/);
  await inspect("standby");
  // A long alarm text must not displace the standby note, and the arrest must stay highlighted.
  await visit("/");
  await shows("li.bed .monitoring", "device alarms OFF");
  await page.locator("li.bed", { hasText: "Patient C" }).locator('.hr [data-alarm="high"]').waitFor();
  await visit("/handover?hours=1&german=false");
  await shows("section", /NO HEARTBEAT, put on standby/);
  json("patient", "discharge", "P003", "--yes");
  await visit("/");
  const row = page.locator(".needs li", { hasText: "Patient C: NO HEARTBEAT" });
  await row.waitFor();
  await inspect("discharged");
  await row.getByRole("button", { name: "Accept" }).click();
  await row.waitFor({ state: "detached" });
});

test("reminder times are set in the escalation times form", async () => {
  await open("/gateway");
  await press("Escalation times");
  await page.getByLabel(/accepted high-priority alarm/).fill("2.5");
  await press("OK");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.equal(json("alarm", "times").remind_high_ms, 150_000);
});

test("monitoring of a lost parameter can be stopped from its alarm", async () => {
  await open("/bed/P002");
  json("alarm", "times", "--no-data", "5s");
  ward.wearable("W002", "finger", "off");
  await shows(".needs", "SpO2 not measured");
  await page.locator(".needs li", { hasText: "SpO2 not measured" }).getByRole("button", { name: "Stop monitoring" }).click();
  await shows("dialog[open]", "cardiac arrest is NOT detected");
  await press("Stop monitoring");
  await shows(".monitoring", "SpO₂ NOT MONITORED");
});

test("translated alarm texts claim no unobserved recovery", async () => {
  await open("/", { locale: "de", timezoneId: "UTC" });
  await page.locator("nav").waitFor();
  const heart = { condition: "no_heartbeat", state: "on", text: "", what: "NO HEARTBEAT", since: "2020-03-04T12:00:00Z" };
  const low = { ...heart, condition: "heart_rate_low", sign: "HR", figures: "HR 28 < 50", count: 3 };
  for (const [alarm, text] of [
    [{ ...heart, state: "latched", latch: "late", advice: "check", lasted_ms: 25_000 }, "KEINE HERZAKTION um 4. März 2020 12:00 für 25 s, verspätet gemeldet: nach dem Patienten sehen"],
    [{ ...heart, state: "latched", latch: "undated", advice: "check" }, "KEINE HERZAKTION, verspätet gemeldet, Zeit unbekannt: nach dem Patienten sehen"],
    [{ ...heart, reminder: true, text: "reminder: NO HEARTBEAT" }, "Erinnerung: KEINE HERZAKTION"],
    [{ ...low, advice: "settling" }, "HR 28 < 50 (3-mal), vorerst behoben"],
    [{ ...low, advice: "partly_late" }, "HR 28 < 50 (3-mal), teilweise verspätet gemeldet: nach dem Patienten sehen"],
    [{ ...low, advice: "unmeasured" }, "HR 28 < 50 (3-mal) (letzter Wert, keine aktuelle Messung)"],
    [{ ...heart, condition: "ventricular_tachycardia", value: 180 }, "Kammertachykardie 180 /min"],
    [{ ...heart, condition: "ventricular_fibrillation", advice: "ended" }, "KAMMERFLIMMERN beendet: nach dem Patienten sehen"],
    [{ ...heart, condition: "computer_lost" }, "App offline"],
    [{ ...heart, condition: "consciousness", figures: "ACVPU V" }, "Vigilanzminderung (ACVPU V)"],
    [{ ...heart, condition: "news2", priority: "medium", risk: "low_medium", value: 3, worst: 3 }, "NEWS2 3: dringend ärztlich beurteilen lassen"],
  ]) assert.equal(await page.evaluate(async (one) => (await import("/files/bed.js")).said(one), alarm), text);
});

test("a rhythm is shown by name, and only while it is current", async () => {
  await open("/", { locale: "de" });
  await page.locator("nav").waitFor();
  const quantities = [{ name: "heart rate", reason: "no beat" }, { name: "rhythm", value: 10 }];
  const vf = { status: "analysed", finding: "ventricular fibrillation" };
  for (const [rhythm, age_ms, expected] of [
    [vf, 0, ["VF", "Rhythmus: Kammerflimmern"]],
    [vf, 61_000, ["--", "kein aktueller Rhythmus"]],
    [{ status: "ecg_off" }, 0, ["--", "EKG AUS: keine Rhythmusanalyse"]],
    [{ status: "no_analysis" }, 61_000, ["--", "keine Rhythmusanalyse"]],
  ]) {
    const readings = quantities.map((quantity) => ({ quantity, age_ms, current: true, limit_ms: 60_000 }));
    if (rhythm === vf) readings[1].tile = { sign: "heart_rate", text: "VF", mark: "" };
    assert.deepEqual(await page.evaluate(async (sent) => {
      const [{ number, SIGNS }, { showMonitoring }, { now }] = await Promise.all(["bed", "monitoring", "live"].map((name) => import(`/files/${name}.js`)));
      const [bed, notes] = [{ ...sent, sentAt: now() }, document.createElement("p")];
      showMonitoring(notes, bed);
      return [number(bed, SIGNS[0]).text, notes.textContent];
    }, { rhythm, readings }), expected);
  }
});

test("VF on standby and a blood pressure with a MAP alarm are highlighted", async () => {
  await open("/");
  assert.deepEqual(await page.evaluate(async () => {
    const [{ alarmOf, SIGNS }, { pressureAlarm }, { now }] = await Promise.all(["bed", "hospital", "live"].map((name) => import(`/files/${name}.js`)));
    const bed = {
      sentAt: now(),
      rhythm: { status: "analysed", finding: "ventricular fibrillation" },
      readings: [{ quantity: { name: "rhythm" }, age_ms: 0, current: true, limit_ms: 60_000 }],
      needs: [{ condition: "mean_pressure_low", priority: "medium" }],
      beyond: ["systolic"],
    };
    return [alarmOf(bed, SIGNS[0]), pressureAlarm(bed)];
  }), ["high", "medium"]);
});

test("an arrest keeps its own status beside other high-priority alarms", async () => {
  const accept = (patient) => json("alarms").filter((open) => open.patient === patient && !open.owner && open.call).forEach(({ alarm }) => ward.ask("alarm", "accept", String(alarm)));
  ward.ask("observe", "P001", "--bp", "60/30");
  await open("/ward");
  await shows(".alarm-line", /Patient A/);
  accept("P001");
  await shows("li.bed:has-text('Patient A') .need", /SYS 60[^·]*\(accepted by/);
  ward.wearable("W001", "heart", "stop");
  await shows("li.bed .need", /^NO HEARTBEAT · (?!.*accepted by).*60/);
  await inspect("unaccepted-arrest");
  accept("P001");
  ward.ask("observe", "P002", "--bp", "60/30");
  await shows(".alarm-line[data-priority=high] a:not([href='/alarms'])", /Patient A: NO HEARTBEAT \(accepted by/);
  await inspect("accepted-arrest");
  await shows("li.bed .need", /^NO HEARTBEAT \(accepted by/);
  ward.ask("observe", "P001", "--acvpu", "U");
  await shows("li.bed .need", /^NO HEARTBEAT · (?!.*accepted by)/);
});

test("the banner counts further unanswered alarms", async () => {
  ward.ask("alarm", "times", "--next", "1s", "--all", "2s", "--nobody", "3s");
  for (const name of ["Patient D", "Patient E"]) ward.ask("observe", json("patient", "add", name).id, "--bp", "60/30");
  await open("/");
  await shows(".alarm-line", /more \(\d+ UNANSWERED\)/);
  await inspect("unanswered");
});
