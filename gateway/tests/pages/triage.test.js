// The worklist and the alarm pages, on a SIMULATED ward with 30 patients and seven alarms.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { browser, navigate, openPage, pictures, until, Ward } from "./support.js";

const SIZES = [[390, 844], [1366, 768], [1920, 1080]];
const [LONG, ARABIC, ARREST] = ["Maximiliane Wolfeschlegelsteinhausen-Bergerdorff", "مريض تجريبي", "Zoë Sample"];
const pageErrors = [];
let ward;
let opened;
let pin;

const openAlarms = () => JSON.parse(ward.ask("alarms", "--json"));

before(async () => {
  ward = await Ward.open([{ name: "Patient 1" }, { name: LONG, scenario: "hypoxia" }, { name: ARABIC }]);
  ({ pin } = JSON.parse(ward.ask("staff", "add", "Nurse A", "--role", "nurse", "--json")));
  ward.ask("duty", "Nurse A", "on");
  for (let room = 4; room <= 30; room += 1) ward.ask("patient", "add", room === 29 ? ARREST : `Patient ${room}`, "--room", String(room), "--born", `${1930 + room}-02-01`);
  const { code } = JSON.parse(ward.ask("pair", "--wearable", "P029", "--json"));
  await ward.run("wearable", ["--name", "W029", "--create", "--headless", "--gateway", ward.at.wearables, "--pair", code]).line('"session"');
  const normal = "--bp 120/80 --acvpu A --oxygen no --temp 37 --rr 16 --spo2 97".split(" ");
  ward.ask("observe", "P010", ...normal, "--pulse", "95");
  ward.ask("observe", "P011", "--temp", "39.6");
  ward.ask("observe", "P020", "--bp", "78/40", "--rr", "28", "--acvpu", "V");
  ward.wearable("W003", "battery", "9");
  await until("the last wearable measures", () => /Zoë Sample +29 +\d+/.test(ward.ask("patients")), 60_000);
  ward.wearable("W029", "heart", "stop");
  await until("seven alarms are open", () => openAlarms().length >= 7 && openAlarms()[0].condition === "no_heartbeat", 90_000);
  opened = await browser();
});
after(async () => {
  await opened?.close();
  await ward?.close();
  assert.deepEqual(pageErrors.filter((error) => !/status of 4\d\d/.test(error)), []);
});

/** Opens the first page as Nurse A. */
async function nurse(t, [width, height], options = {}) {
  const page = await openPage(opened, { baseURL: ward.at.web, viewport: { width, height }, ...options }, pageErrors);
  t.after(() => page.context().close());
  await page.request.post("/enter", { headers: { Origin: ward.at.web }, data: { name: "Nurse A", pin } });
  await page.goto("/");
  await page.locator(".alarm-line", { hasText: ARREST }).waitFor();
  return page;
}

async function look(page, name) {
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], name);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is wider than the screen`);
  await page.screenshot({ path: join(pictures, `triage-${name}.png`) });
}

/** Whether the element is on the screen, with nothing on top of its centre. */
const isInView = (element) => element.evaluate((own) => {
  const { x, y, width, height } = own.getBoundingClientRect();
  return own.contains(document.elementFromPoint(x + width / 2, y + height / 2));
});

for (const [at, size] of SIZES.entries()) {
  test(`at ${size.join("x")}, the most urgent patient is in view and the strip is two presses away`, async (t) => {
    const page = await nurse(t, size, { colorScheme: at === 1 ? "dark" : "light" });
    assert.equal(await page.locator("h1").textContent(), at === 0 ? "Worklist" : "Ward overview");
    await navigate(page, "Worklist");
    const rows = page.locator(".worklist tbody tr");
    assert.match(await rows.first().innerText(), /Zoë Sample.*room 29 · P029.*NO HEARTBEAT/s);
    assert.ok(await isInView(rows.first()));
    await look(page, `worklist-${size[0]}`);
    await navigate(page, "Ward");
    await page.locator("li.bed", { hasText: ARREST }).locator("canvas:visible").waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), /backup|maintenance/i);
    await page.locator("li.bed .hr .trend").first().waitFor();
    await until("the ECG is tall enough", async () => (await page.locator("li.bed", { hasText: ARREST }).locator("canvas:visible").boundingBox()).height >= 36);
    const clipped = (lines) => lines.filter((line) => line.getBoundingClientRect().bottom > line.parentElement.getBoundingClientRect().bottom).map((line) => line.textContent);
    assert.deepEqual(await page.locator("li.bed .need").evaluateAll(clipped), []);
    assert.ok(at === 0 || (await page.locator("header").boundingBox()).height < 50, "the header has one line");
    await look(page, `ward-${size[0]}`);
    await navigate(page, "Alarms");
    await until("every open alarm is listed", async () => await page.locator(".alarm-groups .needs li").count() === openAlarms().length);
    await look(page, `alarms-${size[0]}`);
    await page.locator(".alarm-groups").getByRole("link", { name: /NO HEARTBEAT/ }).click();
    await page.locator(".strip figcaption", { hasText: /SIMULATED.*25 mm\/s, 10 mm\/mV/ }).first().waitFor({ timeout: 60_000 });
    assert.ok(await isInView(page.locator(".strip svg:has(.onset)").first()), "the strip opens at the alarm's onset");
    await look(page, `alarm-${size[0]}`);
  });
}

test("a nurse is warned in German when alarms may not reach phones", async (t) => {
  const owner = await openPage(opened, {}, pageErrors);
  await owner.goto(JSON.parse(ward.ask("web", "--json")).link);
  await owner.locator("header nav").waitFor();
  const configure = (values) => owner.request.post(`${ward.at.web}/api/configure_service`, { headers: { Origin: ward.at.web }, data: { kind: "ntfy", values, untested: true } });
  t.after(() => configure(null).then(() => owner.context().close()));
  await configure({ server: `${ward.at.web}/none` });
  const page = await nurse(t, SIZES[0], { locale: "de" });
  const warning = page.locator(".worries .care", { hasText: "Alarme erreichen die Telefone womöglich nicht" });
  await warning.waitFor();
  assert.ok(await isInView(warning) && await isInView(page.locator(".worklist tbody tr").first()));
  await look(page, "warning-390");
  await warning.click();
  await warning.getByText(/alarms reach no phone/).waitFor();
});

test("a tile never shows part of an alarm's value", async (t) => {
  const page = await nurse(t, SIZES[1]);
  await navigate(page, "Ward");
  // The live tile repaints, so end a still copy of its line inside the value. Hiding the value must then change no pixel.
  await page.locator("li.bed .need", { hasText: "39.6" }).evaluate((own) => {
    const line = Object.assign(own.cloneNode(true), { id: "still" });
    line.style = "position: fixed; top: 20px; left: 20px; z-index: 999; margin: 0; padding: 0; color: #000; background: #fff; outline: 20px solid #fff";
    document.body.append(line);
    line.style.width = `${line.querySelector("span").getBoundingClientRect().right - 18}px`;
  });
  const still = page.locator("#still");
  const shown = await still.screenshot({ path: join(pictures, "triage-cut-value.png") });
  await still.getByText(/^39\.6/).evaluate((value) => { value.style.color = "transparent"; });
  assert.ok(shown.equals(await still.screenshot()));
});

test("the ward overview points to an alarm that is out of view", async (t) => {
  const page = await nurse(t, SIZES[0]);
  await navigate(page, "Ward");
  const pointer = page.getByRole("button", { name: /Alarm below:.*room 29, Zoë Sample/ });
  await pointer.click();
  await pointer.waitFor({ state: "detached" });
  assert.ok(await isInView(page.locator("li.bed", { hasText: ARREST })));
  assert.equal(await page.locator("li.bed .hr .limits").first().textContent(), "50–120");
});

test("the alarm banner does not change the ward overview's columns", async (t) => {
  const quiet = await Ward.open([]);
  const page = await openPage(opened, { viewport: { width: 1366, height: 768 } }, pageErrors);
  t.after(() => page.context().close().then(() => quiet.close()));
  for (let room = 1; room <= 12; room += 1) quiet.ask("patient", "add", `Patient ${room}`, "--room", String(room));
  const member = JSON.parse(quiet.ask("staff", "add", "Nurse A", "--role", "nurse", "--json"));
  quiet.ask("duty", "Nurse A", "on");
  await page.request.post(`${quiet.at.web}/enter`, { headers: { Origin: quiet.at.web }, data: { name: "Nurse A", pin: member.pin } });
  await page.goto(quiet.at.web);
  await page.locator("li.bed").nth(11).waitFor();
  const places = () => page.locator("li.bed").evaluateAll((tiles) => tiles.map((tile) => tile.offsetLeft));
  await look(page, "ward-quiet");
  const original = await places();
  quiet.ask("observe", "P001", "--temp", "39.9");
  await page.locator(".alarm-line").waitFor();
  await look(page, "ward-banner");
  assert.deepEqual(await places(), original);
});

test("a discharge moves no tile, and the next patient takes the place", async (t) => {
  const page = await nurse(t, SIZES[2]);
  const order = () => page.locator(".wall > li").evaluateAll((all) => all.map((tile) => tile.querySelector("h2 a")?.textContent ?? tile.textContent));
  await page.locator("li.bed").nth(29).waitFor();
  const original = await order();
  ward.ask("patient", "discharge", "P005", "--yes");
  await page.locator("li.vacant").waitFor();
  assert.deepEqual(await order(), original.with(4, "room 5"));
  ward.ask("patient", "add", "Patient 31", "--room", "5");
  await page.locator("li.vacant").waitFor({ state: "detached" });
  assert.deepEqual(await order(), original.with(4, "Patient 31"));
});

test("a patient's tabs work by keyboard, and one round needs one acceptance", async (t) => {
  const page = await nurse(t, SIZES[1]);
  await page.goto("/bed/P020");
  await page.locator(".needs li").nth(4).waitFor();
  assert.equal(await page.locator(".needs").getByRole("button", { name: "Accept" }).count(), 1);
  assert.equal(await page.locator(".needs li", { hasText: "grouped: accept" }).count(), await page.locator(".needs li").count() - 1);
  await look(page, "grouped");
  await page.goto("/bed/P029");
  await page.getByRole("tab", { name: "Overview" }).focus();
  for (const tab of ["overview", "trends", "news2", "plan", "alarms", "messages", "notes", "devices"]) {
    await page.locator(`#panel-${tab} .card`).first().waitFor();
    await look(page, `patient-${tab}`);
    await page.keyboard.press("ArrowRight");
  }
  assert.equal(new URL(page.url()).pathname, "/bed/P029");
  await page.setViewportSize({ width: 390, height: 844 });
  await look(page, "patient-390");
});

test("a bed's notes omit a normal typed value beside a live one", async (t) => {
  const page = await nurse(t, SIZES[1]);
  ward.ask("observe", "P001", "--bp", "120/80", "--spo2", "97");
  await page.goto("/bed/P001");
  await page.locator(".numbers .spo2 dd span", { hasText: /\d/ }).waitFor();
  assert.doesNotMatch(await page.locator(".monitoring", { hasText: "BP 120/80" }).innerText(), /SpO₂ 97/);
});

test("an abnormal spot reading has its priority's colour on the worklist", async (t) => {
  const page = await nurse(t, SIZES[1]);
  await navigate(page, "Worklist");
  const value = page.locator("tr", { hasText: "P011" }).locator("td.sign span", { hasText: "39.6" });
  assert.equal(await value.getAttribute("data-alarm"), "medium");
});

test("a search or filter says that it hides urgent patients", async (t) => {
  const page = await nurse(t, SIZES[1]);
  await page.goto("/bed/P010");
  await page.getByRole("button", { name: "Assign to me" }).click();
  await page.getByRole("button", { name: "End my assignment" }).waitFor();
  await navigate(page, "Worklist");
  const names = () => page.locator(".worklist tbody th a").allTextContents();
  await page.getByRole("searchbox").fill("zoe 29");
  assert.deepEqual(await names(), [ARREST]);
  await page.getByRole("searchbox").fill("no such name");
  await look(page, "worklist-empty");
  await page.getByRole("button", { name: /urgent alarms outside this filter: [3-9]/ }).click();
  assert.equal((await names()).length, 30);
  await page.getByRole("button", { name: "Mine" }).click();
  await until("the assigned patient is listed", async () => (await names()).includes("Patient 10"));
  assert.ok(!(await names()).includes("Patient 12"));
  await page.getByRole("button", { name: "Observations due" }).click();
  assert.ok((await names()).includes("Patient 13"), "a patient without observations is due");
  await page.getByRole("row", { name: /Patient 13.*No observations yet/ }).waitFor();
  assert.ok(!(await names()).includes("Patient 10"));
  ward.ask("plan", "P013", "--bp", "8");
  await until("a plan replaces the reminder", async () => !(await names()).includes("Patient 13"));
});

test("the worklist collapses accepted alarms, but no high or unaccepted one", async (t) => {
  const page = await nurse(t, SIZES[1]);
  const own = () => openAlarms().filter(({ patient }) => patient === "P020");
  await page.goto("/bed/P020");
  await page.locator(".needs").getByRole("button", { name: "Accept" }).click();
  await until("the round is accepted", () => own().every(({ owner }) => owner));
  await navigate(page, "Worklist");
  const rows = page.locator(".worklist tbody tr");
  const row = rows.filter({ hasText: "P020" });
  await row.getByText(/accepted by/).first().waitFor();
  assert.equal(await row.locator(".finding:visible").count(), own().filter(({ priority }) => priority === "high").length);
  assert.equal(await rows.locator(".finding:not(:visible)", { hasNotText: "accepted by" }).count(), 0);
  await look(page, "worklist-accepted");
  await row.getByText(/\d accepted alarms/).click();
  assert.equal(await row.locator(".finding:visible").count(), own().length);
});

test("a strip is drawn to scale, and lost samples leave a gap", async (t) => {
  const page = await nurse(t, SIZES[2]);
  const [box, calibration, trace, gap] = await page.evaluate(async () => {
    // One second at 1 mV, in microvolts, and then half a second of lost samples.
    const samples = [0, ...Array(100).fill(500), 0, ...Array(50).fill(null), 0, 0];
    const figure = (await import("/files/strip.js")).strip({ samples, rate_hz: 100, scale: 2, unit: "uV", simulated: true, time: null });
    document.body.append(figure);
    const millimetres = (part) => ["width", "height"].map((side) => Math.round((figure.querySelector(part).getBoundingClientRect()[side] * 25.4) / 96));
    return [millimetres("svg"), millimetres(".calibration"), figure.querySelector(".trace").getAttribute("d"), millimetres(".gap")];
  });
  assert.deepEqual([box, calibration[1], gap], [[160, 40], 10, [12, 40]]);
  assert.match(trace, /^M10.00 25.00L10.25 15.00.*L35.00 15.00L35.25 25.00M48.00 25.00L48.25 25.00$/);
});

test("a mostly flat strip does not clip the rhythm before the arrest", async (t) => {
  const page = await nurse(t, SIZES[2]);
  const caption = await page.evaluate(async () => {
    const samples = Array.from({ length: 3_000 }, (_, at) => (at < 1_200 ? 2_500 * Math.sin(at / 5) : 0));
    return (await import("/files/strip.js")).strip({ samples, rate_hz: 100, scale: 1, unit: "uV", time: null }, "").querySelector("figcaption").textContent;
  });
  assert.match(caption, / 5 mm\/mV$/);
});

test("an Accept button that has moved ignores clicks for a moment", async (t) => {
  const page = await nurse(t, SIZES[2]);
  await navigate(page, "Alarms");
  const button = page.locator(".alarm-groups > li", { hasText: "room 3," }).getByRole("button", { name: "Accept" });
  await button.click({ trial: true });
  await button.evaluate((own) => {
    const top = own.offsetTop;
    const check = () => (own.offsetTop === top ? requestAnimationFrame(check) : own.setAttribute("data-moved", own.disabled ? "disabled" : "enabled"));
    check();
  });
  ward.ask("observe", "P012", "--temp", "39.9");
  assert.equal(await page.locator("[data-moved]").getAttribute("data-moved"), "disabled");
});

test("the banner does not change the page behind a form", async (t) => {
  const page = await nurse(t, SIZES[1]);
  await page.goto("/bed/P006");
  await page.getByRole("button", { name: "Record observations" }).click();
  await page.getByRole("dialog").getByRole("link", { name: /NO HEARTBEAT/ }).click();
  assert.equal(await page.locator("h1").textContent(), "Patient 6");
});

test("a spot reading does not take the colour of an earlier, worse one", async (t) => {
  const page = await nurse(t, SIZES[1]);
  await navigate(page, "Worklist");
  const row = page.locator("tr", { hasText: "P014" });
  for (const [pulse, priority] of [["190", "high"], ["125", "medium"]]) {
    ward.ask("observe", "P014", "--pulse", pulse);
    assert.equal(await row.locator("td.sign span", { hasText: pulse }).getAttribute("data-alarm"), priority);
    assert.equal(await row.getAttribute("data-priority"), "high", "the unaccepted alarm keeps its priority");
  }
  await row.getByText("observed HR 125: outside limits, worst value 190").waitFor();
  await look(page, "worklist-improved");
});

test("an outcome is recorded by keyboard, and stays with the ended alarm", async (t) => {
  const page = await nurse(t, SIZES[1]);
  const { alarm } = openAlarms()[0];
  await page.goto(`/alarms/${alarm}`);
  await page.getByRole("button", { name: "Record the outcome" }).press("Enter");
  await page.getByRole("combobox").selectOption("treated");
  await page.getByLabel("What you found and did").fill("CPR <b>started</b>");
  await page.getByRole("button", { name: "OK" }).press("Enter");
  await page.getByText("CPR <b>started</b>", { exact: true }).waitFor();
  await page.locator(".episode").getByRole("button", { name: "Accept" }).click();
  await page.locator("ol").getByText("accepted by Nurse A").waitFor();
  await page.pdf({ path: join(pictures, "triage-alarm.pdf"), format: "A4" });
  ward.ask("revoke", "W029");
  ward.ask("patient", "discharge", "P029", "--yes");
  await until("the alarm has ended", () => openAlarms().every((open) => open.alarm !== alarm));
  await page.goto("/alarms/history");
  await page.locator("main").getByRole("link", { name: /NO HEARTBEAT/ }).waitFor();
  await look(page, "history");
  await page.locator("main").getByRole("link", { name: /NO HEARTBEAT/ }).click();
  await page.getByText("True alarm, treated").waitFor();
  assert.match(ward.ask("alarm", "outcome", String(alarm), "artefact"), /false alarm/);
  await page.goto("/alarms/99999");
  await page.getByRole("button", { name: "Try again" }).waitFor();
  await look(page, "error");
});

test("the sign-in link works in a tab that shows the sign-in page", async (t) => {
  const page = await openPage(opened, {}, pageErrors);
  t.after(() => page.context().close());
  await page.goto(ward.at.web);
  await page.getByLabel("PIN").waitFor();
  await page.goto(JSON.parse(ward.ask("web", "--json")).link);
  await page.getByRole("link", { name: "Worklist" }).waitFor();
});
