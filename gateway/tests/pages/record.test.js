// Follows one SIMULATED patient through two stays, and compares the screens with the handover and with other programs.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { browser, openPage, pictures, until, Ward } from "./support.js";

const python = process.env.VITALWARD_PYTHON ?? "python3";
const skip = (spawnSync(python, ["-c", "import fhirpy, openpyxl, pandas"]).status !== 0 && "SKIP: pip install -r .ci/requirements.txt")
  || (spawnSync("soffice", ["--version"]).error && "SKIP: apt-get install libreoffice-calc-nogui");
const [NAME, NOTE] = ["Zoë Sample", "=1+1 <b>daughter</b> rang"];

// The pages add a date to yesterday's times, so every process runs in a time zone where it is now noon.
const hoursWest = new Date().getUTCHours() - 12;
process.env.TZ = `Etc/GMT${hoursWest < 0 ? "" : "+"}${hoursWest}`;

/** A time as typed into a form, in the local time zone. */
const local = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

async function open(t) {
  const [ward, opened, pageErrors] = [await Ward.open([]), await browser(), []];
  t.after(() => Promise.all([opened.close(), ward.close()]));
  const page = await openPage(opened, { viewport: { width: 1280, height: 900 } }, pageErrors);
  await page.goto(JSON.parse(ward.ask("web", "--json")).link);
  await page.getByRole("navigation").first().waitFor();
  const dialog = page.getByRole("dialog").last();
  const press = async (name) => ((await page.getByRole("dialog").count()) > 0 ? dialog : page).getByRole("button", { name, exact: true }).first().click();
  return {
    ward, page, dialog, press,
    // The browser logs each refused request.
    errors: () => pageErrors.filter((error) => !/status of 4\d\d/.test(error)),
    visit: async (path) => {
      await page.goto(ward.at.web + path);
      await page.locator("h1").first().waitFor();
    },
    shows: (text) => until(`the page shows ${text}`, async () => text.test(await page.locator("body").innerText()))
      .catch(async () => assert.match(await page.locator("body").innerText(), text)),
    closed: () => page.getByRole("dialog").first().waitFor({ state: "detached" }),
    async submit(button, values, last = "OK") {
      await page.getByRole("button", { name: button, exact: true }).first().click();
      for (const [label, value] of Object.entries(values)) {
        const field = dialog.getByLabel(label, { exact: true });
        await ((await field.evaluate(({ tagName }) => tagName)) === "SELECT" ? field.selectOption(value) : value === true ? field.check() : field.fill(value));
      }
      await press(last);
    },
    async look(name) {
      const { violations } = await new AxeBuilder({ page }).analyze();
      assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], name);
      await page.screenshot({ path: join(pictures, `record-${name}.png`), fullPage: true });
    },
  };
}

test("two stays, a namesake, a late round and a wrong device agree everywhere", { skip }, async (t) => {
  const { ward, page, dialog, press, errors, visit, shows, closed, submit, look } = await open(t);
  const round = async (pressure, pulse, more = {}) => {
    await submit("Record observations", { "Blood pressure": pressure, "Consciousness (ACVPU)": "A", "On oxygen": "no", "Body temperature °C": "36,8", "Respiratory rate /min": "16", "SpO₂ %": "97", "Pulse /min": pulse, ...more });
    await closed();
  };

  // The first stay. An earlier round is entered late, and replaces no value.
  await visit("/patients");
  await submit("Admit a patient", { Name: NAME, Room: "12a", "Date of birth": "1950-02-01", "Hospital number": "0042", "Number issued by": "North", Allergies: "penicillin", Resuscitation: "dnacpr" });
  await closed();
  await visit("/bed/P001");
  await shows(/P001 · born 1950-02-01 · 0042 \(North\)\s+Allergies: penicillin\s+Resuscitation: DNACPR/);
  await round("120/80", "70");
  const earlier = local(Date.now() - 2 * 3_600_000);
  await round("130/85", "72", { "Time taken": earlier });
  await page.getByRole("row", { name: /blood pressure 130\/85.*entered \d\d:\d\d/ }).waitFor();
  await shows(/BP 120\/80.*systolic blood pressure\s+120 mmHg/s);
  await submit("Discharge", { "Discharge reason or destination": "home" }, "Discharge");
  await closed();

  // A namesake takes the bed, and the patient returns.
  await visit("/patients");
  await submit("Admit a patient", { Name: NAME, Room: "12a", "Date of birth": "1981-07-09" });
  await closed();
  await submit("Admit a patient", { Name: "SAMPLE, Zoe", Room: "3", "Date of birth": "1950-02-01", Allergies: "latex" });
  await dialog.getByText("P001 · born 1950-02-01").waitFor();
  assert.doesNotMatch(await dialog.innerText(), /P002/);
  await look("returning");
  await press("Yes, readmit P001");
  await closed();
  await visit("/bed/P001");
  await shows(/room 3.*Allergies: penicillin; latex\s+Resuscitation: not recorded/s);

  // Her device is on another person, who is very ill.
  const { code } = JSON.parse(ward.ask("pair", "--wearable", "P001", "--json"));
  ward.run("wearable", ["--name", "W1", "--create", "--headless", "--gateway", ward.at.wearables, "--pair", code]);
  await until("the device sends", () => JSON.parse(ward.ask("vitals", "P001", "--json")).length > 0);
  ward.wearable("W1", "heart-rate", "190");
  await until("the heart rate alarms", () => JSON.parse(ward.ask("alarms", "--json")).some(({ priority, patient }) => patient === "P001" && priority === "high"), 90_000);
  await visit("/devices");
  await submit("Revoke", { "The device was on another person": true }, "Revoke");
  await closed();
  await visit("/bed/P001/notes");
  await shows(/WRONG PATIENT.*Readings of W1 .* were entered in error/s);

  // Her own round scores 7.
  await round("95/60", "115", { "On oxygen": "yes", "Oxygen flow L/min": "4", "SpO₂ %": "95" });
  await page.locator(".needs").getByText(/NEWS2/).first().waitFor();
  await submit("Add a note", { Note: NOTE });
  await closed();
  await visit("/bed/P001");
  await shows(/BP 95\/60.*NEWS2: 7.*on oxygen 4 L\/min/s);
  await page.getByRole("tab", { name: "Notes" }).click();
  await shows(/<b>daughter<\/b>/);
  await look("bed");

  const files = [];
  for (const format of ["csv-utf8", "xlsx"]) {
    files.push(join(ward.home, `record.${format.split("-")[0]}`));
    ward.ask("export", "P001", "--format", format, "--out", files.at(-1));
  }
  execFileSync("timeout", ["120", "soffice", `-env:UserInstallation=file://${ward.home}/office`, "--headless", "--convert-to", "xlsx", "--outdir", join(ward.home, "office-saved"), files[1]]);
  files.push(join(ward.home, "office-saved/record.xlsx"));
  // The first stay's file, from the browser.
  const saved = page.waitForEvent("download");
  await page.getByRole("row", { name: /home 12a/ }).getByRole("button", { name: "Excel" }).click();
  files.push(join(ward.home, "first.xlsx"));
  await (await saved).saveAs(files.at(-1));

  const { token } = JSON.parse(ward.ask("token", "create", "--role", "doctor", "--expires", "1h", "--json"));
  const read = JSON.parse(execFileSync(python, [join(import.meta.dirname, "record_readers.py"), ward.at.web, token, "P001", ...files], { env: { ...process.env, NO_PROXY: "*" }, encoding: "utf8" }));
  const first = read.tables.pop();
  assert.deepEqual([first.samples, first.rounds.at(-1)], [0, [120, 70, 36.8, null, 0]]);
  for (const { rounds, times, samples, in_error: inError, heart_rates: heartRates, notes } of read.tables) {
    assert.deepEqual(rounds, [[130, 72, 36.8, null, 0], [120, 70, 36.8, null, 0], [95, 115, 36.8, 4, 7]]);
    assert.deepEqual([times[0], inError, heartRates, notes.map((note) => note.replace(/^'/, ""))], [earlier.slice(11), samples, 0, [NOTE]]);
    assert.ok(samples > 0);
  }
  assert.ok(readFileSync(files[0], "utf8").includes(`'${NOTE}`), "a formula in CSV is escaped");
  assert.deepEqual([read.latest, read.pressures, read.measured, read.by_number], [95, [95, 120, 130], ["entered-in-error"], ["P001"]]);

  await visit("/handover?hours=8&german=false");
  const rows = await page.locator(".summary tbody tr").allInnerTexts();
  assert.match(rows[0], /P001\s+1950-02-01\s+0042\s+3\s+.*7.*not recorded\s+penicillin; latex/s);
  assert.match(rows[1], /P002\s+1981-07-09\s+12a\s+--/);
  await page.getByRole("row", { name: /95\/60.*4 L\/min/ }).waitFor();
  await page.pdf({ path: join(pictures, "record-handover.pdf") });

  // Undoing the correction restores the readings.
  await visit("/bed/P001/notes");
  await page.getByRole("button", { name: "Restore readings" }).click();
  await press("Restore readings");
  await shows(/Withdrawn by/);
  assert.ok(JSON.parse(ward.ask("vitals", "P001", "--json")).length > 0);
  // The record offers an ended assignment too.
  await page.getByText("Device assignments").click();
  await submit("Mark as wrong patient", {}, "Mark as wrong patient");
  await page.getByRole("button", { name: "Restore readings" }).waitFor();
  assert.deepEqual(errors(), []);
});

test("the handover's first page holds 30 patients with long texts", async (t) => {
  const { ward, page, visit } = await open(t);
  const row = (number) => `${"Wolfeschlegelsteinhausen ".repeat(3)}${number},1950-02-01,Intensive care ${number},4857773456${number},"${"penicillin (anaphylaxis), ".repeat(5)}"`;
  const table = ["name,born,room,hospital number,allergies,patient", ...Array.from({ length: 31 }, (_, number) => `${row(number)},new`)];
  const imported = await page.request.post(`${ward.at.web}/api/import`, { headers: { Origin: ward.at.web }, data: { kind: "patients", data: Buffer.from(table.join("\n")).toString("base64"), apply: true } });
  assert.ok((await imported.json()).applied);
  await visit("/handover?hours=8&german=false");
  assert.equal(await page.locator(".summary tbody tr").count(), 30);
  await page.evaluate(() => document.querySelectorAll(".summary ~ *").forEach((detail) => detail.remove()));
  for (const format of ["A4", "Letter"]) assert.equal((await page.pdf({ format })).toString("latin1").match(/\/Type \/Page\b/g).length, 1, format);
});

test("a stale edit is refused, and a former patient is found, linked and readmitted", async (t) => {
  const { ward, page, dialog, press, errors, visit, shows, closed, submit, look } = await open(t);
  ward.ask("patient", "add", NAME, "--notes", "COPD", "--allergies", "iodine");
  await visit("/bed/P001");
  await press("Edit");
  await dialog.getByLabel("Notes").fill("COPD. Daughter rang");
  ward.ask("patient", "edit", "P001", "--notes", "COPD. Nil by mouth");
  await press("OK");
  await dialog.getByText(/NOT SAVED.*"COPD. Nil by mouth"/).waitFor();
  await look("stale");
  assert.equal(await dialog.getByLabel("Notes").inputValue(), "COPD. Daughter rang");
  await dialog.getByLabel("Notes").fill("COPD. Nil by mouth. Daughter rang");
  await press("OK");
  await closed();
  await page.getByRole("tab", { name: "Notes" }).click();
  await shows(/Notes: "COPD. Nil by mouth. Daughter rang" \(was "COPD. Nil by mouth"\)/);

  ward.ask("patient", "discharge", "P001", "--yes");
  ward.ask("patient", "add", NAME, "--patient", "P002");
  await visit("/bed/P002/notes");
  await submit("Link a duplicate record", { "Id of the other record": "p001" });
  await dialog.getByText("Are these the same person?").waitFor();
  await press("Link a duplicate record");
  await shows(/Allergies: iodine.*Same person as P001/s);
  await closed();
  await submit("Unlink", {}, "Unlink");
  await shows(/Allergies: not recorded/);

  await visit("/patients");
  await page.getByRole("searchbox").fill("zoe sam");
  await press("Search");
  await page.getByRole("row", { name: /P001.*Discharged/ }).getByRole("link").click();
  await shows(/Zoë Sample.*Allergies: iodine.*Discharged/s);
  assert.equal(await page.getByRole("button", { name: "Record observations" }).count(), 0);
  await page.setViewportSize({ width: 390, height: 800 });
  await look("former");
  await submit("Readmit", { Room: "7" }, "Readmit");
  await shows(/room 7.*Record observations/s);
  assert.deepEqual(errors(), []);
});

test("an import shows a preview, and imports nothing while a row is wrong", async (t) => {
  const { ward, dialog, press, errors, visit, look } = await open(t);
  const preview = async (text) => {
    await dialog.getByLabel("File").setInputFiles({ name: "patients.csv", mimeType: "text/csv", buffer: Buffer.from(text, "latin1") });
    await press("Preview");
  };
  await visit("/patients");
  await press("Import patients");
  await preview("Bed;Name;DOB\r\n#12;Zoë Sample;13.02.1950\r\n4;John Sample;31.02.1950\r\n");
  await dialog.getByRole("row", { name: /3 error/ }).waitFor();
  await look("import");
  assert.equal(await dialog.getByRole("button", { name: /^Import/ }).count(), 0);
  await press("Cancel");
  await until("the preview closes", async () => !(await dialog.getByRole("row").count()));
  await preview("Bed;Name;DOB\r\n#12;Zoë Sample;13.02.1950\r\n4;John Sample;03.02.1950\r\n");
  await dialog.getByRole("button", { name: "Import (2)" }).waitFor();
  assert.deepEqual(JSON.parse(ward.ask("patient", "list", "--json")), []);
  await press("Import (2)");
  await dialog.getByRole("row", { name: /2 imported Zoë Sample.*P001/ }).waitFor();
  assert.deepEqual(JSON.parse(ward.ask("patient", "list", "--json")).map(({ name, room, born }) => [name, room, born]), [[NAME, "#12", "1950-02-13"], ["John Sample", "4", "1950-02-03"]]);
  assert.deepEqual(errors(), []);
});

test("a click counts if the page moves during it, but not if the pointer is dragged away", async (t) => {
  const { page, visit } = await open(t);
  await visit("/patients");
  const movePage = () => page.locator("main").evaluate((main) => { main.style.paddingTop = "200px"; });
  for (const [duringPress, dialogs] of [[() => page.mouse.move(600, 800, { steps: 5 }), 0], [movePage, 1]]) {
    await until("the button is pressed", async () => {
      await page.mouse.up();
      await page.getByRole("button", { name: "Admit a patient" }).first().hover();
      await page.mouse.down();
      return await page.locator("button:active").count() === 1;
    });
    await duringPress();
    await page.mouse.up();
    await until(`${dialogs} dialogs are open`, async () => await page.getByRole("dialog").count() === dialogs);
  }
});
