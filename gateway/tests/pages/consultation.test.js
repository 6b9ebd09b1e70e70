// Conversations and who has which patient, in a real browser with real programs. All that is said is SIMULATED.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { browser, look, pictures, until, Ward } from "./support.js";

const pins = {};
const troubles = [];
let ward;
let opened;
/** The owner's requests, and the computer of P001. */
let office;
let computer;

before(async () => {
  [ward, opened] = [await Ward.open([]), await browser()];
  for (const name of ["Patient A", "Patient B", "Patient C"]) ward.ask("patient", "add", name);
  for (const [name, role] of [["Day", "doctor"], ["Night", "doctor"], ["Nurse", "nurse"]]) pins[name] = JSON.parse(ward.ask("staff", "add", name, "--role", role, "--json")).pin;
  computer = await ward.computer("P001");
  office = await opened.newContext({ ignoreHTTPSErrors: true });
  await office.request.post(`${ward.at.web}/enter`, { data: { link: JSON.parse(ward.ask("web", "--json")).link.split("#")[1] } });
});
afterEach(async () => {
  for (const context of opened.contexts()) if (context !== office) await context.close();
  // Refusals and lost answers are played here.
  assert.deepEqual(troubles.splice(0).filter((said) => !/status of 40[03]|ERR_FAILED/.test(said)), []);
});
after(async () => {
  await opened?.close();
  await ward?.close();
});

async function owner(verb, data = {}) {
  const answer = await office.request.post(`${ward.at.web}/api/${verb}`, { data });
  assert.ok(answer.ok(), await answer.text());
  return answer.json();
}
const write = (patient, text) => owner("message", { patient, text, id: crypto.randomUUID() });
const patientDoes = (what) => computer.child.stdin.write(`${JSON.stringify(what)}\n`);

/** A page of somebody who is signed in; `page.asked(part)` counts its requests. */
async function signedIn(entry, path, options = {}) {
  const page = await look(opened, { viewport: { width: 1280, height: 900 }, ...options }, troubles);
  const requests = [];
  page.on("request", (request) => requests.push(request.url()));
  page.asked = (part) => requests.filter((url) => url.includes(part)).length;
  await page.context().request.post(`${ward.at.web}/enter`, { data: typeof entry === "string" ? { name: entry, pin: pins[entry] } : entry });
  await page.goto(ward.at.web + path);
  return page;
}

const press = (within, name) => within.getByRole("button", { name, exact: true }).click();
const message = (page, text) => page.locator(".thread li", { hasText: text });
async function open(page) {
  await page.locator(".conversation [aria-expanded=false]").click();
  await page.getByRole("log").waitFor();
  return page;
}
async function send(page, text) {
  await page.getByLabel("Your message").fill(text);
  await press(page, "Send");
}
/** The page has heard of something, whatever it does about it. */
const hasHeard = (page, said) => until(`the page hears ${said}`, () => page.evaluate(async (part) => (await import("/files/live.js")).happened.some((one) => one.said.includes(part)), said));

async function isForEverybody(page, name) {
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], name);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  await page.screenshot({ path: join(pictures, `consultation-${name}.png`) });
}

test("a question shows on the wall unread, is read by a click, and is answered; its picture is fetched once", async () => {
  const page = await signedIn("Night", "/");
  const picture = join(ward.home, "arm.png");
  await page.locator("li.bed").first().screenshot({ path: picture });
  patientDoes({ say: "Is this <b>rash</b> bad?", attach: picture });
  await page.locator("li.bed", { hasText: "Patient A" }).getByText("waits for an answer").waitFor();
  await page.getByRole("link", { name: "Messages" }).click();
  await page.getByRole("region", { name: "Waiting for an answer" }).getByRole("link", { name: "Patient A" }).click();
  await page.getByText(/^Waits for an answer since/).waitFor();
  assert.equal((await owner("conversations"))[0].unread, 1);
  assert.equal(page.asked("/api/messages"), 0);

  await open(page);
  await message(page, "Is this <b>rash</b> bad?").getByText(/read by Night/).waitFor();
  await until("the picture is drawn", () => page.locator(".thread img").evaluate((drawn) => drawn.naturalWidth > 0));
  await page.getByLabel("Your message").fill("It is harmless.");
  patientDoes({ say: "It itches." });
  await message(page, "It itches.").getByText("waits for an answer").waitFor();
  await page.getByLabel("Your message").press("Control+Enter");
  await computer.line("It is harmless.");
  await message(page, "It is harmless.").getByText(/^arrived/).waitFor();
  patientDoes({ read: true });
  await message(page, "It is harmless.").getByText(/^read \d/).waitFor();
  const nobodyWaits = () => until("nobody waits", async () => (await page.getByText(/waits for an answer/i).count()) === 0);
  await nobodyWaits();
  assert.equal(page.asked("/attachment?"), 1);

  patientDoes({ say: "Thank you." });
  await message(page, "Thank you.").waitFor();
  await press(page, "Needs no answer");
  await nobodyWaits();
  assert.equal(await page.getByRole("button", { name: "Withdraw" }).count(), 1, "only one's own");
  await press(page, "Withdraw");
  await press(page.getByRole("dialog"), "Withdraw");
  await message(page, "Withdrawn").waitFor();
  assert.equal(await page.getByText("It is harmless.").count(), 0);
  await isForEverybody(page, "light-1280");
  await isForEverybody(await open(await signedIn("Day", "/bed/P001", { colorScheme: "dark", locale: "de-DE", viewport: { width: 360, height: 740 } })), "dark-360");
});

test("a file goes on from where the gateway has it, and lost answers double nothing", async () => {
  const page = await open(await signedIn("Day", "/bed/P002"));
  await page.getByText(/The patient has no computer/).waitFor();
  const choose = (name, buffer) => page.getByLabel("Picture or document").setInputFiles({ name, mimeType: "application/octet-stream", buffer });
  const large = join(ward.home, "large.pdf");
  writeFileSync(large, Buffer.alloc((20 << 20) + 1));
  await page.getByLabel("Picture or document").setInputFiles(large);
  await send(page, "Your letter.");
  await page.getByText(/larger than 20 MB/).waitFor();
  assert.equal(page.asked("/api/attach"), 0);
  await choose("letter.pdf", Buffer.from("MZ\0\0"));
  await press(page, "Send");
  await page.getByText(/this is no picture/).waitFor();

  const [letter, offsets] = [Buffer.concat([Buffer.from("%PDF-"), Buffer.alloc(2 << 20, "0123456")]), []];
  const loseAnswer = (route) => route.fetch().then(() => route.abort());
  await page.route("**/api/attach", (route) => (offsets.push(route.request().postDataJSON().offset >> 20) === 2 ? loseAnswer(route) : route.continue()));
  await page.route("**/api/message", loseAnswer, { times: 1 });
  // Else the page would see that it has arrived.
  await page.route("**/api/messages", (route) => route.abort());
  await choose("letter.pdf", letter);
  await press(page, "Send");
  await page.getByText(/Press Send again/).waitFor();
  await press(page, "Send");
  await until("it is sent", async () => (await page.getByLabel("Your message").inputValue()) === "");
  assert.deepEqual(offsets, [0, 1, 1, 2]);
  assert.equal((await owner("messages", { patient: "P002", last: 9 })).messages.length, 1);
  await page.unroute("**/api/messages");
  const [saved] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "letter.pdf" }).click()]);
  assert.equal(saved.suggestedFilename(), "letter.pdf");
  assert.ok(readFileSync(await saved.path()).equals(letter));
});

test("older messages come on demand and are withdrawn, too; nothing is read by itself or where nobody sees it", async () => {
  for (let number = 1; number <= 52; number += 1) await write("P003", `Note ${number}.`);
  const page = await open(await signedIn("Day", "/bed/P003"));
  assert.equal(await page.locator(".thread li").count(), 50);
  await hasHeard(page, "Day read messages 3 to 52");
  await press(page, "Older messages");
  await message(page, "Note 1.").waitFor();
  assert.equal(page.asked("/api/messages"), 2, "its own reading is no news");
  await owner("withdraw", { patient: "P003", message: 1 });
  await page.locator(".thread li").first().getByText("Withdrawn").waitFor();

  const hide = (value) => page.evaluate((hidden) => {
    Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
    document.dispatchEvent(new window.Event("visibilitychange"));
  }, value);
  await hide(true);
  const asked = page.asked("/api/messages");
  await write("P003", "Unseen.");
  await hasHeard(page, "message 54 to P003");
  assert.equal(page.asked("/api/messages"), asked);
  await hide(false);
  await message(page, "Unseen.").waitFor();
  assert.ok(await page.getByRole("log").evaluate((log) => log.scrollHeight - log.scrollTop - log.clientHeight < 2), "what counts as read is shown");
  await page.getByRole("link", { name: "Ward", exact: true }).click();
  await page.getByRole("link", { name: "Patient C" }).click();
  await page.getByRole("button", { name: "Read and write" }).waitFor();
  assert.equal(await page.getByRole("log").count(), 0);
});

test("a screen that is left alone closes it without asking, and somebody else's PIN is good for one look", async () => {
  await write("P002", "Confidential.");
  const page = await signedIn("Day", "/");
  await page.clock.install();
  await page.goto(`${ward.at.web}/bed/P002`);
  await open(page);
  await page.getByLabel("Your message").fill("Half a sentence");
  await page.route("**/api/conversations", (route) => route.fulfill({ status: 401, json: { code: "show_again", error: "" } }), { times: 1 });
  await page.clock.fastForward(30_000);
  await page.getByText("Closed, because this screen was left alone.").waitFor();
  assert.equal(await page.locator("dialog, .thread, textarea").count(), 0);
  await open(page);
  assert.equal(await page.getByLabel("Your message").inputValue(), "Half a sentence");

  const wall = await signedIn(await owner("create_token", { role: "nurse", label: "corridor", valid_ms: 3_600_000 }).then(({ token }) => ({ token })), "/");
  await wall.clock.install();
  await wall.goto(`${ward.at.web}/bed/P002`);
  await press(wall, "Read and write");
  await wall.getByLabel("Name").fill("Nurse");
  await wall.getByLabel("PIN").fill(pins.Nurse);
  await press(wall, "OK");
  await wall.getByRole("dialog", { name: "Conversation: Patient B" }).getByText("Confidential.").waitFor();
  assert.equal(await wall.locator("textarea, .thread a").count(), 0);
  await isForEverybody(wall, "glance");
  await wall.clock.fastForward(60_000);
  await wall.locator(".thread").waitFor({ state: "detached" });
});

test("a message to one patient is not among those that all staff read", async () => {
  const page = await signedIn("Nurse", "/messages");
  await press(page, "Message");
  await page.getByText(/all staff can read it/).waitFor();
  await page.getByLabel("Text").fill("Your results are here.");
  await press(page, "Send");
  await page.getByText("It stands in the conversation with Patient A.").waitFor();
  assert.deepEqual(await owner("alerts", { limit: 9 }), []);
  assert.equal((await owner("messages", { patient: "P001", last: 1 })).messages[0].text, "Your results are here.");
});

test("the first grant takes a patient from the others, who are refused and can take emergency access", async () => {
  const nurse = await open(await signedIn("Nurse", "/bed/P002", { viewport: { width: 360, height: 740 } }));
  const doctor = await signedIn("Day", "/access", { colorScheme: "dark" });
  const [row, dialog] = [doctor.locator("tr", { hasText: "P002" }), doctor.getByRole("dialog")];
  await press(row, "Give access");
  await dialog.getByText(/takes the patient from everybody else.*You too/).waitFor();
  await dialog.getByLabel("To").selectOption("Day");
  await press(dialog, "Give access");
  await nurse.getByText("You have no access to P002.").waitFor();
  assert.doesNotMatch(await nurse.locator("main").innerText(), /Patient B|letter/);
  await nurse.reload();
  await nurse.getByText("Who has access: Day").waitFor();
  await isForEverybody(nurse, "refused");

  await press(nurse, "Emergency access");
  await nurse.getByText(/The patient is told your name and your reason/).waitFor();
  await nurse.getByLabel("Reason").fill("Found on the floor.");
  await press(nurse, "Take access and tell the patient");
  await message(await open(nurse), "Emergency access Found on the floor.").waitFor();
  await row.getByText(/Nurse \(emergency access until/).waitFor();
  await isForEverybody(doctor, "access");
  await press(row, "Revoke: Day");
  await dialog.getByText(/nobody is left/).waitFor();
  await press(dialog, "Cancel");
  await press(row, "Revoke: Nurse");
  await press(dialog, "Revoke");
  await nurse.getByText("You have no access to P002.").waitFor();
  await nurse.getByRole("link", { name: "Who has which patient" }).click();
  await nurse.locator("tr", { hasText: "P002" }).getByRole("button", { name: "Emergency access" }).waitFor();
  await press(row, "Whole ward again");
  await press(dialog, "Whole ward again");
  await nurse.locator("tr", { hasText: "Patient B" }).getByText("the whole ward").waitFor();
});

test("a call for help shows somebody else's bed, and not its conversation", async () => {
  await owner("grant_access", { name: "Day", patient: "P001" });
  const page = await signedIn("Nurse", "/bed/P001");
  await page.getByText("You have no access to P001.").waitFor();
  computer.child.stdin.write("help\n");
  await page.getByRole("heading", { name: "Patient A" }).waitFor();
  await page.getByRole("region", { name: "Conversation" }).getByRole("button", { name: "Emergency access" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Read and write" }).count(), 0);
  await isForEverybody(page, "alarm");
  computer.child.stdin.write("over\n");
});

test("the time until a question is an alarm is set in minutes, and kept", async () => {
  await owner("alarm_times", { times: { ...await owner("alarm_times"), question_ms: 90 * 60_000 } });
  const page = await signedIn("Day", "/gateway");
  await press(page, "When alarms go on");
  assert.equal(await page.getByLabel(/^Minutes until a patient/).inputValue(), "90");
  await press(page, "OK");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.equal((await owner("alarm_times")).question_ms, 90 * 60_000);
});
