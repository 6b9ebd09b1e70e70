// Browser tests of conversations on the patient's page, against two real gateways.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { browser, openPage, pictures, until, Ward } from "./support.js";

let north;
let south;
let opened;
let page;
const pageErrors = [];

const messagesAt = (ward) => JSON.parse(ward.ask("messages", "P001", "--json")).messages;
const letter = (text) => page.locator("#letters li", { hasText: text });
const press = (name, within = page) => within.getByRole("button", { name }).click();

before(async () => {
  north = await Ward.open([]);
  south = new Ward();
  south.data = join(south.home, "gateway-D002");
  south.gateway = south.run("gateway", ["--id", "D002", "--create", "--data-dir", south.data, "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0", "--web", "127.0.0.1:0", "--headless"]);
  south.at = JSON.parse(await south.gateway.line('"listening"'));
  south.ask("clinic", "--name", "Clinic South");
  const program = north.run("patient", ["--id", "P001", "--doctor_id", `D001@${north.at.patients}`, "--doctor_id", `D002@${south.at.patients}`, "--web"]);
  opened = await browser();
  page = await openPage(opened, { viewport: { width: 900, height: 900 } }, pageErrors);
  await page.goto((await program.line("http://")).match(/http:\S+/)[0]);
  for (const [ward, at] of [[north, 0], [south, 1]]) {
    await page.locator(`#clinic-${at}[aria-pressed=true]`, { hasText: "needs a pairing code" }).waitFor();
    await page.locator("#typed").fill(JSON.parse(ward.ask("pair", "P001", "--json")).code);
    await press("OK");
  }
  await page.getByText("You are connected to Clinic South.").waitFor();
  await press(/Clinic North/);
});
after(async () => {
  await opened?.close();
  await north?.close();
  await south?.close();
});

test("a message with a picture reaches only the selected clinic", async () => {
  await page.getByLabel("Write to Clinic North").fill("Is this rash bad?");
  await page.locator("#picker").setInputFiles({ name: "run.png", mimeType: "image/png", buffer: Buffer.from("<script>1</script>") });
  await press("Send");
  await page.getByText(/NOT SENT. Unsupported file type.*file was removed/).waitFor();
  assert.equal(await page.locator("#chosen").isVisible(), false);
  await page.locator("#picker").setInputFiles({ name: "rash.jpg", mimeType: "image/jpeg", buffer: await page.locator("#help").screenshot() });
  await press("Send");
  await letter("Is this rash bad?").getByText("at the clinic").waitFor();
  assert.equal(await page.locator("#words").inputValue(), "");
  const image = letter("Is this rash bad?").getByRole("img");
  await image.scrollIntoViewIfNeeded();
  await until("the picture is drawn", () => image.evaluate((drawn) => drawn.naturalWidth > 0));
  const headers = (await page.request.get(await image.evaluate((drawn) => drawn.src))).headers();
  assert.deepEqual([headers["content-type"], headers["x-content-type-options"]], ["image/png", "nosniff"]);
  assert.match(headers["content-security-policy"], /^sandbox/);
  assert.deepEqual([messagesAt(north).map(({ text }) => text), messagesAt(south)], [["Is this rash bad?"], []]);
  await letter("Is this rash bad?").getByText("read", { exact: true }).waitFor();
});

test("a reply is shown safely and stays unread until confirmed", async () => {
  const document = join(north.home, "care.txt");
  writeFileSync(document, "<script>1</script>");
  north.ask("message", "Keep it <b>dry</b>.", "--to", "P001", "--attach", document);
  const answer = letter("Keep it <b>dry</b>.");
  const link = answer.getByRole("link", { name: "Save care.txt" });
  const saved = await page.request.get(await link.evaluate((to) => to.href));
  assert.equal(saved.headers()["content-disposition"], "attachment");
  await page.getByText("Clinic North has written to you.").waitFor();
  await until("the reply is delivered but unread", () => messagesAt(north).at(-1).state === "delivered");
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), []);
  await page.screenshot({ path: join(pictures, "patient-conversation.png"), fullPage: true });
  await press("I have read this", answer);
  await until("the reply is marked as read", () => messagesAt(north).at(-1).state === "read");
});

test("withdrawing a message needs confirmation", async () => {
  await press("Withdraw", letter("Is this rash bad?"));
  await press("Yes, withdraw it");
  await letter("This message was withdrawn").waitFor();
  assert.equal(await page.locator("#letters img").count(), 0);
  await until("the message is withdrawn", () => messagesAt(north)[0].state === "withdrawn");
});

test("a draft survives another clinic's emergency alert", async () => {
  await page.getByLabel("Write to Clinic North").fill("Half a sentence");
  south.ask("alert", "Fire on floor 2.", "--yes");
  const shown = page.getByRole("dialog").getByText(/Fire on floor 2.\s+From Clinic South/);
  await shown.waitFor();
  assert.notEqual(await page.locator(":focus").getAttribute("id"), "read", "typing a space must not confirm the alert");
  await until("the alert is confirmed as read", async () => {
    await page.locator("#read").click({ timeout: 1_000 }).catch(() => undefined);
    return !(await shown.isVisible());
  });
  await page.keyboard.type("and the rest");
  assert.equal(await page.getByLabel("Write to Clinic South").inputValue(), "");
  await press(/Clinic North/);
  assert.equal(await page.getByLabel("Write to Clinic North").inputValue(), "Half a sentence");
  await south.gateway.stop();
  await page.locator("#clinic-1.notable", { hasText: "NO CONNECTION" }).waitFor();
  assert.deepEqual(pageErrors, []);
});

test("discharge during a call for help shows a notice and hides the controls", async () => {
  await press("I need help");
  await page.getByText("Help requested", { exact: true }).waitFor();
  const call = JSON.parse(north.ask("alarms", "--json")).find(({ condition }) => condition === "help");
  north.ask("alarm", "accept", String(call.alarm));
  north.ask("patient", "discharge", "P001", "--yes");
  await press(/Clinic North/);
  await page.getByText(/Clinic North no longer monitors you/).waitFor();
  for (const gone of ["#call", "#over", "#return", "#write"]) assert.equal(await page.locator(gone).isVisible(), false, gone);
});
