// A nurse adds a SIMULATED HL7 monitor, and decides about values that come with another patient's id.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { browser, openPage, pictures, Ward } from "./support.js";

test("a monitor is added in the browser, and a contradicting id needs a decision", async (t) => {
  const [ward, pageErrors, opened] = [new Ward(), [], await browser()];
  const settings = join(ward.home, "gateway.toml");
  writeFileSync(settings, '[hl7]\nlisten = "127.0.0.1:0"\n[[hl7.peer]]\nname = "ward"\naddress = "127.0.0.1"\n');
  await ward.begin([], "127.0.0.1:0", ["--config", settings]);
  const link = connect(Number(JSON.parse(ward.ask("status", "--json")).hl7.listen.split(":")[1]), "127.0.0.1");
  t.after(() => Promise.all([link.destroy(), opened.close(), ward.close()]));
  let number = 0;
  const send = async (id, rows, kind = "R01") => {
    link.write(`\x0bMSH|^~\\&|||||||ORU^${kind}|${number += 1}|T|2.6\rPID|||${id}\rPV1||I|ICU^^3\r${rows}\x1c\r`);
    return String(await once(link, "data")).match(/MSA\|(..)/)[1];
  };
  const rate = "OBX||NM|147842^^MDC||72|/min";
  ward.ask("patient", "add", "Patient A", "--room", "3");
  const { pin } = JSON.parse(ward.ask("staff", "add", "Nurse A", "--role", "nurse", "--json"));
  ward.ask("duty", "Nurse A", "on");
  assert.equal(await send("42", rate), "AE");

  const page = await openPage(opened, { baseURL: ward.at.web, viewport: { width: 1366, height: 768 } }, pageErrors);
  const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
  await page.request.post("/enter", { headers: { Origin: ward.at.web }, data: { name: "Nurse A", pin } });
  await page.goto("/worklist");
  await page.getByText("not assigned and raise no alarms: ICU-3").waitFor();
  await page.goto("/patients");
  await press("Add device");
  await page.getByLabel("Bedside monitor").selectOption({ label: "ICU-3 · patient id 42 · HR 72 · SIMULATED" });
  await press("Continue");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.deepEqual([await send("42", rate), await send("77", "OBX||ST|150020^^MDC||60/30|mmHg"), await send("77", "OBX||CWE|196616^^MDC||1^MDC_EVT_APNEA|||PH", "R40")], ["AA", "AA", "AA"]);

  await page.goto("/bed/P001");
  await page.locator(".needs").getByText("MONITOR ALARM: APNEA (identity unconfirmed, monitor ICU-3)").waitFor();
  await page.getByText("Monitor ICU-3 has sent the patient id 77").waitFor();
  assert.deepEqual((await new AxeBuilder({ page }).analyze()).violations.map(({ id }) => id), []);
  await page.screenshot({ path: join(pictures, "hl7-identity.png") });
  assert.match(ward.ask("news2"), /IDENTITY UNCONFIRMED: .* P001/);
  await press("It is this patient");
  await press("Add the values", page.getByRole("dialog"));
  await page.getByText("Monitor ICU-3 has sent").waitFor({ state: "hidden" });
  assert.equal(JSON.parse(ward.ask("vitals", "P001", "--json")).length, 2);
  await page.goto("/");
  for (let beat = 0; beat < 11; beat += 1) {
    await send("42", `${rate}\rOBX||NM|150037^^MDC||120|mmHg\rOBX||NM|150038^^MDC||70|mmHg`);
    // Readings count as a series only if their times differ.
    await page.waitForTimeout(50);
  }
  await page.getByText("ART 120/70").waitFor();
  await page.getByText("BP 60/30!").waitFor();
  assert.equal(await page.getByText("120/70", { exact: true }).getAttribute("data-alarm"), "", "only the cuff is in alarm");
  await page.screenshot({ path: join(pictures, "hl7-cuff-and-line.png") });
  assert.match(ward.ask("vitals", "P001"), /arterial line/);
  await send("42", `${rate}\rOBX||NM|170^NIBP S||60`);
  await page.goto("/bed/P001");
  await page.locator(".needs").getByText("unreadable vital sign: check the monitor").waitFor();
  assert.match(ward.ask("news2"), /UNREADABLE VITAL SIGN: .* P001/);
  await page.screenshot({ path: join(pictures, "hl7-unreadable.png") });
  await page.goto("/handover?hours=8");
  assert.match(await page.locator("body").innerText(), /\(ART\) 120\/70[^]*\(NIBP\) 60\/30/);
  await page.screenshot({ path: join(pictures, "hl7-handover.png"), fullPage: true });
  assert.deepEqual(pageErrors, []);
});
