// Fixtures for the patient's web app: a ward with a portal, and a mock push service.
import axe from "axe-core";
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { pictures, programs, Ward } from "./support.js";

const WCAG = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];
/** Language, width and colour scheme. A screen of 320 pixels is 160 wide at 200 % zoom. */
const APPEARANCES = [["de", 160, "light"], ["en", 160, "dark"], ["de", 320, "dark"], ["en", 320, "light"]];

/** Runs in the page. Lists where the help button is out of view, and the focused controls that it covers. */
function helpProblems(help) {
  const box = (element) => element.getBoundingClientRect();
  const [focused, scrolled, problems] = [document.activeElement, scrollY, []];
  for (const top of [0, document.body.scrollHeight]) {
    window.scrollTo(0, top);
    if (box(help).top < 0 || box(help).bottom > innerHeight) problems.push(`out of view at ${top}`);
  }
  for (const control of [...document.querySelectorAll("main :is(a, button:enabled)")].reverse().filter((one) => one.checkVisibility())) {
    control.focus();
    if (box(control).top + box(control).height / 2 < box(help).bottom) problems.push(`covers ${control.textContent}`);
    control.blur();
  }
  focused.focus();
  window.scrollTo(0, scrolled);
  return problems;
}

/** Checks the current screen in every appearance, and saves a picture of each. */
export async function checkScreen(page, name) {
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate(axe.source);
  await page.evaluate(() => Promise.all(document.getAnimations().map(({ finished }) => finished)).then(() => {}));
  for (const [language, width, colorScheme] of APPEARANCES) {
    await page.setViewportSize({ width, height: width * 2 });
    await page.emulateMedia({ colorScheme });
    await page.evaluate(async (code) => (await import("/words.js")).setLanguage(code), language);
    const where = `${name}-${language}-${width}`;
    const { violations, passes } = await page.evaluate((runOnly) => window.axe.run({ runOnly, resultTypes: ["violations"] }), WCAG);
    assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(" ")}`), [], where);
    for (const rule of ["color-contrast", "target-size"]) assert.ok(passes.some(({ id }) => id === rule), `${rule} was checked`);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= width, `${where} scrolls sideways`);
    for (const help of await page.getByRole("button", { name: /^(I need help|Ich brauche Hilfe)$/ }).all()) assert.deepEqual(await help.evaluate(helpProblems), [], where);
    await page.screenshot({ path: join(pictures, `phone-${where}.png`), fullPage: true });
  }
}

/** A ward whose gateway serves the portal, and sends push messages only to its own mock service. */
export class PortalWard extends Ward {
  /** Receives the path and encrypted body of each push message. */
  onPush = () => {};
  pushServer = createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray());
    response.writeHead(201).end();
    this.onPush(request.url, body);
  });

  async begin(patients, web = "off") {
    await once(this.pushServer.listen(0, "127.0.0.1"), "listening");
    this.pushService = `http://127.0.0.1:${this.pushServer.address().port}`;
    this.config = join(this.home, "gateway.toml");
    writeFileSync(this.config, `[portal]\nemergency_number = "112"\npush_services = ["${this.pushService}"]\n`);
    await super.begin(patients, web, ["--config", this.config, "--portal", "127.0.0.1:0"]);
    this.origin = this.json("status").portal;
    return this;
  }

  json(...args) {
    return JSON.parse(this.ask(...args, "--json"));
  }

  /** Starts the stopped gateway again, on the same ports. */
  async restart() {
    const addresses = ["--listen", this.at.patients, "--wearable-listen", this.at.wearables, "--web", this.at.web ? new URL(this.at.web).host : "off", "--portal", new URL(this.origin).host];
    this.gateway = this.run("gateway", ["--id", "D001", "--data-dir", this.data, "--config", this.config, "--headless", ...addresses]);
    await this.gateway.line('"listening"');
  }

  /** Runs `gateway alert` or `gateway message` without blocking the mock service, and returns the alert's ID. */
  async broadcast(...args) {
    await this.run("gateway", [...args, "--yes", "--wait", "1s", "--data-dir", this.data]).ended;
    return this.json("alerts")[0].alert;
  }

  /** Exports the alert's proof of delivery, and returns the furthest stage that `gateway alerts verify` accepts. */
  provedStage(id) {
    const file = join(this.home, "proof.json");
    writeFileSync(file, this.ask("alerts", "export", id));
    const { received, wrong } = JSON.parse(execFileSync(join(programs, "gateway"), ["alerts", "verify", file, "--json"]));
    assert.deepEqual(wrong, []);
    return received.at(-1)?.stage;
  }

  /** Registers a nurse, who accepts the alarm. */
  acceptAs(name, alarm) {
    const { pin } = this.json("staff", "add", name, "--role", "nurse");
    execFileSync(join(programs, "gateway"), ["--as", name, "alarm", "accept", String(alarm), "--data-dir", this.data], { input: `${pin}\n` });
  }

  async close() {
    this.pushServer.close();
    await super.close();
  }
}
