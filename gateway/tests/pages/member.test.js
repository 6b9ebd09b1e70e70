// A staff member's notification channel, rota and quiet hours, set in the browser.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { browser, navigate, openPage, pictures, Ward } from "./support.js";

test("a nurse's phone is set up and tested, and their rota is validated", async (t) => {
  const published = [];
  const ntfy = createServer(async (request, response) => {
    published.push(request.url + (await request.toArray()).join(""));
    response.setHeader("content-type", "application/json").end('{"id": "a"}');
  });
  await new Promise((resolve) => ntfy.listen(0, "127.0.0.1", resolve));
  const [ward, opened, pageErrors] = [new Ward(), await browser(), []];
  t.after(() => Promise.all([opened.close(), ward.close()]).then(() => ntfy.close()));
  const settings = join(ward.home, "settings.toml");
  writeFileSync(settings, `[ntfy]\nserver = "http://127.0.0.1:${ntfy.address().port}"\nallow_plain = true\n`);
  await ward.begin([], "127.0.0.1:0", ["--config", settings]);
  ward.ask("staff", "add", "Nurse A", "--role", "nurse", "--json");
  const page = await openPage(opened, {}, pageErrors);
  await page.goto(JSON.parse(ward.ask("web", "--json")).link);
  await navigate(page, "Staff");
  await page.getByRole("link", { name: "Nurse A" }).click();
  const dialog = page.getByRole("dialog").last();
  const confirm = () => dialog.getByRole("button", { name: "OK" }).click();

  await page.getByRole("button", { name: "Add ntfy" }).click();
  await confirm();
  const topic = (await dialog.getByRole("link", { name: /vitalward-/ }).textContent()).split("/").at(-1);
  await confirm();
  await page.getByRole("button", { name: "Send a test notification" }).click();
  await dialog.getByText(/The server accepted the message/).waitFor();
  assert.ok(published.some((message) => message.includes(topic)), published.join());
  await confirm();

  await page.getByRole("region", { name: "Rota" }).getByRole("button").click();
  await dialog.getByLabel("Hours").fill("early");
  await confirm();
  await dialog.getByText(/write hours like/).waitFor();
  await dialog.getByLabel("Hours").fill("9-5");
  await confirm();
  await dialog.getByText(/is a shift of 20 hours/).waitFor();
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await dialog.getByText("Nothing was changed.").waitFor();
  await dialog.getByLabel("Hours").fill("6-14");
  await confirm();
  await page.getByText("No rota covers 14:00-06:00.").waitFor();
  await page.getByRole("region", { name: "Quiet hours" }).getByRole("button").click();
  await dialog.getByLabel("Hours").fill("22-6");
  await confirm();
  await page.getByText("22:00-06:00", { exact: true }).waitFor();
  assert.deepEqual((await new AxeBuilder({ page }).analyze()).violations, []);
  await page.screenshot({ path: join(pictures, "member.png") });
  assert.deepEqual(pageErrors.filter((error) => !/status of 4\d\d/.test(error)), []);
});
