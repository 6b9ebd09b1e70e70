// Browser tests of conversations and care teams against the real programs. All messages are SIMULATED.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { browser, openPage, pictures, until, Ward } from "./support.js";

const pins = {};
const pageErrors = [];
let ward;
let opened;
/** A browser context signed in as the owner, for API requests. */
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
  // These tests deliberately cause refused requests and lost responses.
  assert.deepEqual(pageErrors.splice(0).filter((said) => !/status of 40[03]|ERR_FAILED/.test(said)), []);
});
after(async () => {
  await opened?.close();
  await ward?.close();
});

async function owner(operation, data = {}) {
  const answer = await office.request.post(`${ward.at.web}/api/${operation}`, { data });
  assert.ok(answer.ok(), await answer.text());
  return answer.json();
}
const write = (patient, text) => owner("message", { patient, text, id: crypto.randomUUID() });
const patientDoes = (what) => computer.child.stdin.write(`${JSON.stringify(what)}\n`);

/** Opens a signed-in page. `page.asked(part)` counts its requests whose URL contains `part`. */
async function signedIn(entry, path, options = {}) {
  const page = await openPage(opened, { viewport: { width: 1280, height: 900 }, ...options }, pageErrors);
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
/** Waits until the page has received a journal event whose message contains `text`. */
const waitForJournalEvent = (page, text) => until(`the page receives the event ${text}`, () => page.evaluate(async (part) => (await import("/files/live.js")).happened.some((one) => one.said.includes(part)), text));

async function checkAccessibility(page, name) {
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), [], name);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  await page.screenshot({ path: join(pictures, `consultation-${name}.png`) });
}

test("staff open, read and answer a patient's question", async () => {
  const page = await signedIn("Night", "/");
  const picture = join(ward.home, "arm.png");
  await page.locator("li.bed").first().screenshot({ path: picture });
  patientDoes({ say: "Is this <b>rash</b> bad?", attach: picture });
  await page.locator("li.bed", { hasText: /Patient A/ }).getByText("awaiting reply").waitFor();
  await page.getByRole("link", { name: "Messages" }).click();
  await page.getByRole("region", { name: "Awaiting reply" }).getByRole("link", { name: "Patient A" }).click();
  await page.getByText(/^Awaiting reply since/).waitFor();
  assert.equal((await owner("conversations"))[0].unread, 1);
  assert.equal(page.asked("/api/messages"), 0);

  await open(page);
  await message(page, "Is this <b>rash</b> bad?").getByText(/read by Night/).waitFor();
  await until("the picture is drawn", () => page.locator(".thread img").evaluate((drawn) => drawn.naturalWidth > 0));
  await page.getByLabel("Your message").fill("It is harmless.");
  patientDoes({ say: "It itches." });
  await message(page, "It itches.").getByText("awaiting reply").waitFor();
  await page.getByLabel("Your message").press("Control+Enter");
  await computer.line("It is harmless.");
  await message(page, "It is harmless.").getByText(/^delivered/).waitFor();
  patientDoes({ read: true });
  await message(page, "It is harmless.").getByText(/^read \d/).waitFor();
  const waitUntilAnswered = () => until("no message is awaiting a reply", async () => (await page.getByText(/awaiting reply/i).count()) === 0);
  await waitUntilAnswered();
  assert.equal(page.asked("/attachment?"), 1);

  patientDoes({ say: "Thank you." });
  await message(page, "Thank you.").waitFor();
  await press(page, "No reply needed");
  await waitUntilAnswered();
  assert.equal(await page.getByRole("button", { name: "Withdraw" }).count(), 1, "staff can withdraw only their own messages");
  await press(page, "Withdraw");
  await press(page.getByRole("dialog"), "Withdraw");
  await message(page, "Withdrawn").waitFor();
  assert.equal(await page.getByText("It is harmless.").count(), 0);
  await checkAccessibility(page, "light-1280");
  await checkAccessibility(await open(await signedIn("Day", "/bed/P001/messages", { colorScheme: "dark", locale: "de-DE", viewport: { width: 360, height: 740 } })), "dark-360");
});

test("an upload resumes after lost responses without duplicates", async () => {
  const page = await open(await signedIn("Day", "/bed/P002/messages"));
  await page.getByText(/No patient app is paired/).waitFor();
  const choose = (name, buffer) => page.getByLabel("Picture or document").setInputFiles({ name, mimeType: "application/octet-stream", buffer });
  const large = join(ward.home, "large.pdf");
  writeFileSync(large, Buffer.alloc((20 << 20) + 1));
  await page.getByLabel("Picture or document").setInputFiles(large);
  await send(page, "Your letter.");
  await page.getByText(/larger than 20 MB/).waitFor();
  assert.equal(page.asked("/api/attach"), 0);
  await choose("letter.pdf", Buffer.from("MZ\0\0"));
  await press(page, "Send");
  await page.getByText(/unsupported file type/).waitFor();

  const [letter, offsets] = [Buffer.concat([Buffer.from("%PDF-"), Buffer.alloc(2 << 20, "0123456")]), []];
  const loseAnswer = (route) => route.fetch().then(() => route.abort());
  await page.route("**/api/attach", (route) => (offsets.push(route.request().postDataJSON().offset >> 20) === 2 ? loseAnswer(route) : route.continue()));
  await page.route("**/api/message", loseAnswer, { times: 1 });
  // Block the message list, or the page would learn from it that the message arrived.
  await page.route("**/api/messages", (route) => route.abort());
  await choose("letter.pdf", letter);
  await press(page, "Send");
  await page.getByText(/Press Send again/).waitFor();
  await press(page, "Send");
  await until("the message is sent", async () => (await page.getByLabel("Your message").inputValue()) === "");
  assert.deepEqual(offsets, [0, 1, 1, 2]);
  assert.equal((await owner("messages", { patient: "P002", last: 9 })).messages.length, 1);
  await page.unroute("**/api/messages");
  const [saved] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "letter.pdf" }).click()]);
  assert.equal(saved.suggestedFilename(), "letter.pdf");
  assert.ok(readFileSync(await saved.path()).equals(letter));
});

test("messages load only on demand and while the page is visible", async () => {
  for (let number = 1; number <= 52; number += 1) await write("P003", `Note ${number}.`);
  const page = await open(await signedIn("Day", "/bed/P003/messages"));
  assert.equal(await page.locator(".thread li").count(), 50);
  await waitForJournalEvent(page, "Day read messages 3 to 52");
  await press(page, "Older messages");
  await message(page, "Note 1.").waitFor();
  assert.equal(page.asked("/api/messages"), 2, "the page's own read event must not trigger a reload");
  await owner("withdraw", { patient: "P003", message: 1 });
  await page.locator(".thread li").first().getByText("Withdrawn").waitFor();

  const hide = (value) => page.evaluate((hidden) => {
    Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
    document.dispatchEvent(new window.Event("visibilitychange"));
  }, value);
  await hide(true);
  const asked = page.asked("/api/messages");
  await write("P003", "Unseen.");
  await waitForJournalEvent(page, "message 54 to P003");
  assert.equal(page.asked("/api/messages"), asked);
  await hide(false);
  await message(page, "Unseen.").waitFor();
  assert.ok(await page.getByRole("log").evaluate((log) => log.scrollHeight - log.scrollTop - log.clientHeight < 2), "a message marked as read must be scrolled into view");
  await page.getByRole("link", { name: "Ward", exact: true }).click();
  await page.getByRole("link", { name: "Patient C" }).click();
  await page.getByRole("tab", { name: /^Messages/ }).click();
  await page.getByRole("button", { name: "Open messages" }).waitFor();
  assert.equal(await page.getByRole("log").count(), 0);
});

test("conversations close on idle screens and wall displays", async () => {
  await write("P002", "Confidential.");
  const page = await signedIn("Day", "/");
  await page.clock.install();
  await page.goto(`${ward.at.web}/bed/P002/messages`);
  await open(page);
  await page.getByLabel("Your message").fill("Half a sentence");
  await page.route("**/api/conversations", (route) => route.fulfill({ status: 401, json: { code: "show_again", error: "" } }), { times: 1 });
  await page.clock.fastForward(30_000);
  await page.getByText("The conversation was closed after inactivity.").waitFor();
  assert.equal(await page.locator("dialog, .thread, textarea").count(), 0);
  await open(page);
  assert.equal(await page.getByLabel("Your message").inputValue(), "Half a sentence");

  const wall = await signedIn(await owner("create_token", { role: "nurse", label: "corridor", valid_ms: 3_600_000 }).then(({ token }) => ({ token })), "/");
  await wall.clock.install();
  await wall.goto(`${ward.at.web}/bed/P002/messages`);
  await press(wall, "Open messages");
  await wall.getByLabel("Name", { exact: true }).fill("Nurse");
  await wall.getByLabel("PIN", { exact: true }).fill(pins.Nurse);
  await press(wall, "OK");
  await wall.getByRole("dialog", { name: "Conversation: Patient B" }).getByText("Confidential.").waitFor();
  assert.equal(await wall.locator("textarea, .thread a").count(), 0);
  await checkAccessibility(wall, "glance");
  await wall.clock.fastForward(60_000);
  await wall.locator(".thread").waitFor({ state: "detached" });
});

test("a message to one patient is confidential, not an announcement", async () => {
  const page = await signedIn("Nurse", "/messages");
  await press(page, "Message");
  await page.getByText(/announcement that all staff can read/).waitFor();
  await page.getByLabel("Text").fill("Your results are here.");
  await press(page, "Send");
  await page.getByText("The message was added to the conversation with Patient A.").waitFor();
  assert.deepEqual(await owner("alerts", { limit: 9 }), []);
  assert.equal((await owner("messages", { patient: "P001", last: 1 })).messages[0].text, "Your results are here.");
});

test("staff outside a care team need emergency access", async () => {
  const nurse = await open(await signedIn("Nurse", "/bed/P002/messages", { viewport: { width: 360, height: 740 } }));
  const doctor = await signedIn("Day", "/access", { colorScheme: "dark" });
  const [row, dialog] = [doctor.locator("tr", { hasText: "P002" }), doctor.getByRole("dialog")];
  await press(row, "Grant access");
  await dialog.getByText(/All other staff and wall displays lose access.*You join the care team automatically/).waitFor();
  await dialog.getByLabel("To").selectOption("Day");
  await press(dialog, "Grant access");
  await nurse.getByText("You have no access to P002.").waitFor();
  assert.doesNotMatch(await nurse.locator("main").innerText(), /Patient B|letter/);
  await nurse.reload();
  await nurse.getByText("Who has access: Day").waitFor();
  await checkAccessibility(nurse, "refused");

  await press(nurse, "Emergency access");
  await nurse.getByText(/Your name and reason are logged and shown to the patient/).waitFor();
  await nurse.getByLabel("Reason").fill("Found on the floor.");
  await press(nurse, "Get access and notify the patient");
  await message(await open(nurse), "Emergency access Found on the floor.").waitFor();
  await row.getByText(/Nurse \(emergency access until/).waitFor();
  await checkAccessibility(doctor, "access");
  await press(row, "Revoke: Day");
  await dialog.getByText(/care team will be empty/).waitFor();
  await press(dialog, "Cancel");
  await press(row, "Revoke: Nurse");
  await press(dialog, "Revoke");
  await nurse.getByText("You have no access to P002.").waitFor();
  await nurse.getByRole("link", { name: "Care teams" }).click();
  await nurse.locator("tr", { hasText: "P002" }).getByRole("button", { name: "Emergency access" }).waitFor();
  await press(row, "Restore ward access");
  await press(dialog, "Restore ward access");
  await nurse.locator("tr", { hasText: "Patient B" }).getByText("all ward staff").waitFor();
});

test("a call for help reveals a restricted bed but not its conversation", async () => {
  await owner("grant_access", { name: "Day", patient: "P001" });
  const page = await signedIn("Nurse", "/bed/P001/messages");
  await page.getByText("You have no access to P001.").waitFor();
  computer.child.stdin.write("help\n");
  await page.getByRole("heading", { name: "Patient A" }).waitFor();
  await page.getByRole("region", { name: "Conversation" }).getByRole("button", { name: "Emergency access" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Open messages" }).count(), 0);
  await checkAccessibility(page, "alarm");
  computer.child.stdin.write("over\n");
});

test("the alarm delay for unanswered messages is edited in minutes", async () => {
  await owner("alarm_times", { times: { ...await owner("alarm_times"), question_ms: 90 * 60_000 } });
  const page = await signedIn("Day", "/gateway");
  await press(page, "Escalation times");
  assert.equal(await page.getByLabel(/^Alarm for an unanswered patient message after \(minutes\)/).inputValue(), "90");
  await press(page, "OK");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.equal((await owner("alarm_times")).question_ms, 90 * 60_000);
});
