// An unattended screen stays awake and audible, and keeps its alarms during an outage. All data is SIMULATED.
import { AxeBuilder } from "@axe-core/playwright";
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { browser, openPage, pictures, until, Ward } from "./support.js";

let ward;
let opened;
let page;
const pageErrors = [];

before(async () => {
  ward = await Ward.open([]);
  for (const number of [1, 2]) {
    ward.ask("patient", "add", `Patient ${number}`, "--room", `1${number}`, "--phone", `555 010${number}`);
    // This raises two urgent alarms, for the systolic and the mean pressure.
    ward.ask("observe", `P00${number}`, "--bp", "60/30");
  }
  opened = await browser();
});
afterEach(() => page?.context().close());
after(async () => {
  await opened?.close();
  await ward?.close();
  assert.deepEqual(pageErrors, []);
});

/** Opens the ward overview. @param {() => void} [prepare] runs in the page before its own scripts */
async function open(prepare) {
  page = await openPage(opened, { reducedMotion: "reduce" }, pageErrors);
  if (prepare) await page.addInitScript(prepare);
  await page.goto(JSON.parse(ward.ask("web", "--json")).link);
}

const sounds = () => until("the alarm sounds", () => page.evaluate(async () => (await import("/files/sound.js")).played > 0));
/** @param {string} start */
const titled = (start) => until(`the title starts with ${start}`, async () => (await page.title()).startsWith(start));

/** Checks accessibility and saves screenshots at wall and phone size. @param {string} name */
async function inspect(name) {
  for (const [width, height] of [[1920, 1080], [390, 800]]) {
    await page.setViewportSize({ width, height });
    await page.screenshot({ path: join(pictures, `screen-${name}-${width}.png`) });
  }
  const { violations } = await new AxeBuilder({ page }).analyze();
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`), []);
}

test("a kiosk sounds without a click, also after a reload", async () => {
  await open(() => { navigator.audioSession = {}; });
  await sounds();
  await page.reload();
  await sounds();
  assert.deepEqual(await page.evaluate(async () => [navigator.audioSession.type, (await navigator.locks.query()).held.length]), ["playback", 1]);
});

test("a page with sound reports that it is audible", async () => {
  await open();
  assert.ok((await page.waitForResponse("**/api/report_audible")).ok());
});

test("a discarded tab warns, and any click enables blocked sound", async () => {
  await open(() => {
    Object.defineProperty(document, "wasDiscarded", { value: true });
    window.AudioContext = class extends AudioContext {
      isBlocked = true;
      get state() { return this.isBlocked ? "suspended" : super.state; }
      async resume() {
        this.isBlocked = false;
        this.dispatchEvent(new window.Event("statechange"));
      }
    };
  });
  await titled("4 ALARMS - SOUND OFF");
  await inspect("discarded");
  await page.getByText("The browser unloaded this tab").getByRole("button").click();
  await sounds();
});

test("a released wake lock is requested again, and a refusal is shown", async () => {
  await open(() => {
    navigator.wakeLock.request = async () => (window.held ? Promise.reject(new Error("power saving")) : (window.held = { released: false }));
  });
  await until("the page holds a wake lock", () => page.evaluate(() => window.held));
  assert.ok(await page.getByText("screen may sleep").isHidden());
  await page.evaluate(() => { window.held.released = true; });
  await page.getByText("screen may sleep").waitFor();
});

test("a background tab shows alarms in its title and in a notification", async () => {
  await open(() => {
    Object.defineProperty(document, "hidden", { value: true });
    window.requestAnimationFrame = () => 0;
    window.Notification = class extends Notification {
      static permission = "granted";
      constructor(title) {
        super(title);
        window.notified = title;
      }
    };
  });
  await titled("4 ALARMS");
  assert.equal(await page.evaluate(() => window.notified), "Vitalward: 4 ALARMS");
});

test("a wall display without a session sounds, also after a reload, unless a user signed it out", async () => {
  const enter = async () => {
    const { number, token } = JSON.parse(ward.ask("token", "create", "--role", "nurse", "--expires", "1d", "--json"));
    await page.getByText("Sign in as a wall display").click();
    await page.locator("[name=token]").fill(token);
    await page.keyboard.press("Enter");
    await titled("4 ALARMS");
    return String(number);
  };
  page = await openPage(opened, {}, pageErrors);
  await page.goto(ward.at.web);
  ward.ask("token", "revoke", await enter());
  await titled("NOT MONITORING - Sign in");
  await page.reload();
  await page.getByText("SIGNED OUT").waitFor();
  await sounds();

  await enter();
  // A network failure during start-up does not end the session.
  await page.addInitScript(() => {
    if (globalThis.sessionStorage.getItem("failed")) return;
    const working = window.fetch.bind(window);
    window.fetch = (path, options) => {
      if (path !== "/me" || globalThis.sessionStorage.getItem("failed")) return working(path, options);
      globalThis.sessionStorage.setItem("failed", "yes");
      return Promise.reject(new TypeError("offline"));
    };
  });
  await page.reload();
  await page.locator(".who > .menu summary").waitFor();
  assert.equal(await page.evaluate(() => globalThis.sessionStorage.getItem("failed")), "yes");

  await page.locator(".who > .menu summary").click();
  await page.getByRole("button", { name: "Sign out" }).click();
  await titled("Sign in");
  await page.getByText("SIGNED OUT").waitFor({ state: "detached" });
});

// This test must be last, because it stops the gateway.
test("a disconnected page lists every open alarm with room and telephone", async () => {
  await open();
  await titled("4 ALARMS");
  await Promise.all([page.waitForResponse("**/api/people"), page.goto(`${ward.at.web}/events`)]);
  await titled("4 ALARMS");
  await ward.gateway.stop();
  await titled("NOT MONITORING");
  for (const number of [1, 2]) {
    await page.locator(".last-alarms li", { hasText: new RegExp(`room 1${number}, Patient ${number}: .*SYS 60.*555 010${number}`) }).waitFor();
  }
  await page.locator("a.clinic").click();
  await inspect("outage");
});
