// The patient's web app in Chromium, against a real gateway. The tests follow one patient, in order.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createDecipheriv, createECDH, hkdfSync, randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { chromium } from "playwright-core";
import { de } from "./app/de.js";
import { en } from "./app/en.js";
import { checkScreen, PortalWard } from "./phone-support.js";
import { launchOptions, until } from "./support.js";

const ward = new PortalWard();
const pushKey = createECDH("prime256v1");
const [publicKey, auth] = [pushKey.generateKeys(), randomBytes(16)];
/** The decrypted push messages that the browser has not been given yet. */
const pushes = [];
const pageErrors = [];
let context;
let page;
let devtools;
let registrationId;
let invitation;

const press = (name, within = page) => within.getByRole("button", { name }).click();
const see = (text, within = page) => within.getByText(text, { exact: true }).first().waitFor();
const heading = (name) => page.getByRole("heading", { name, level: 1 }).waitFor();
const conversation = () => ward.json("messages", "P001").messages;
const helpAlarm = () => ward.json("alarms").find(({ condition }) => condition === "help");
const proved = (id, stage) => until(`a verified receipt says ${stage}`, () => ward.provedStage(id) === stage);
const tones = () => page.evaluate(() => window.tones);

/** A headless page is always visible, so the test says otherwise. */
const setHidden = (hidden) => page.evaluate((value) => {
  Object.defineProperty(document, "hidden", { value, configurable: true });
  document.dispatchEvent(new window.Event("visibilitychange"));
}, hidden);

/** Replaces the browser's own subscription, which would contact a public push service. */
function subscribeAtMock({ endpoint, keys }) {
  self.unsubscribed = 0;
  const unsubscribe = async () => { self.unsubscribed += 1; };
  const subscription = { endpoint, options: {}, getKey: (name) => Uint8Array.from(keys[name]).buffer, unsubscribe };
  self.PushManager.prototype.subscribe = self.PushManager.prototype.getSubscription = async () => subscription;
}

/** Decrypts a push message as RFC 8291 describes. */
function decrypt(body) {
  const [salt, sender, sealed] = [body.subarray(0, 16), body.subarray(21, 86), body.subarray(86)];
  const secret = hkdfSync("sha256", pushKey.computeSecret(sender), auth, Buffer.concat([Buffer.from("WebPush: info\0"), publicKey, sender]), 32);
  const derive = (name, length) => Buffer.from(hkdfSync("sha256", Buffer.from(secret), salt, `Content-Encoding: ${name}\0`, length));
  const cipher = createDecipheriv("aes-128-gcm", derive("aes128gcm", 16), derive("nonce", 12)).setAuthTag(sealed.subarray(-16));
  const padded = Buffer.concat([cipher.update(sealed.subarray(0, -16)), cipher.final()]);
  return padded.subarray(0, padded.lastIndexOf(2)).toString();
}

async function deliverPush(kind) {
  const data = await until(`the gateway pushes "${kind}"`, () => pushes.splice(0).find((json) => JSON.parse(json).notification.data.kind === kind));
  await devtools.send("ServiceWorker.deliverPushMessage", { origin: ward.origin, registrationId, data });
}

/** Delivers a push message that carries no alert. */
function pushKind(kind, tag = kind) {
  const data = JSON.stringify({ notification: { title: kind, tag, data: { kind, sent: Date.now() } } });
  return devtools.send("ServiceWorker.deliverPushMessage", { origin: ward.origin, registrationId, data });
}

before(async () => {
  await ward.begin([{ name: "Test Patient" }]);
  ward.onPush = (_, body) => pushes.push(decrypt(body));
  // A private window would refuse notifications.
  context = await chromium.launchPersistentContext(join(ward.home, "chromium"), {
    ...launchOptions(["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]), viewport: { width: 320, height: 640 }, locale: "en-GB",
  });
  context.setDefaultTimeout(20_000);
  const subscription = { endpoint: `${ward.pushService}/phone`, keys: { p256dh: [...publicKey], auth: [...auth] } };
  await context.addInitScript(subscribeAtMock, subscription);
  context.on("serviceworker", (worker) => worker.evaluate(subscribeAtMock, subscription).catch(() => {}));
  await context.addInitScript(() => {
    const { start } = OscillatorNode.prototype;
    window.tones = 0;
    OscillatorNode.prototype.start = function (at) { window.tones += 1; start.call(this, at); };
  });
  context.on("weberror", (error) => pageErrors.push(error.error().message));
  context.on("console", (message) => {
    if (message.type() === "error" && !/ERR_|WebSocket connection|status of 403/.test(message.text())) pageErrors.push(message.text());
  });
  [page] = context.pages();
  devtools = await context.newCDPSession(page);
  devtools.on("ServiceWorker.workerRegistrationUpdated", ({ registrations }) => { registrationId = registrations[0]?.registrationId ?? registrationId; });
  await devtools.send("ServiceWorker.enable");
});
after(async () => {
  await context?.close();
  await ward.close();
});

test("both catalogues use the same placeholders", () => {
  const placeholders = (catalogue) => Object.entries(catalogue).map(([key, text]) => [key, text.match(/{\w+}/g)?.sort()]);
  assert.deepEqual(placeholders(de), placeholders(en));
});

test("a wrong code is explained", async () => {
  invitation = ward.json("invite", "P001").url;
  const code = new URL(invitation).hash.slice(1);
  await page.goto(ward.origin);
  for (const [typed, problem] of [["ABC", "malformed"], [code.slice(0, -1) + (code.endsWith("2") ? "3" : "2"), "wrong"]]) {
    await page.getByLabel("Code from your invitation").fill(typed);
    await press("Connect this phone");
    await see(en[`setup.${problem}`]);
  }
  await checkScreen(page, "code");
});

test("an iPhone's browser tab asks for installation before pairing", async () => {
  const first = page;
  page = await context.newPage();
  await page.addInitScript(() => Object.defineProperties(navigator, { standalone: { value: false }, maxTouchPoints: { value: 5 } }));
  await page.goto(invitation);
  await see(new URL(invitation).hash.slice(1));
  await checkScreen(page, "install");
  await page.close();
  page = first;
});

test("the invitation pairs on a press, and setup ends when the test notification arrives", async () => {
  await page.goto(invitation);
  await page.getByLabel("Code from your invitation").waitFor({ state: "detached" });
  assert.equal(page.url(), `${ward.origin}/`, "the code is removed from the address");
  await checkScreen(page, "invitation");
  await press("Connect this phone");
  await see(en["notifications.off"]);
  await checkScreen(page, "notifications");
  await context.grantPermissions(["notifications"]);
  await press("Turn on notifications");
  await see(en["notifications.testing"]);
  await deliverPush("test");
  await see(en["notifications.on"]);
  await checkScreen(page, "notifications-on");
  await press("Done");
  await see("Connected");
  await checkScreen(page, "home");
  assert.deepEqual((await devtools.send("Page.getInstallabilityErrors")).installabilityErrors, []);
});

test("scanning the used invitation again opens the app", async () => {
  await page.goto("about:blank");
  await page.goto(invitation);
  await see("Connected");
});

test("an emergency rings, fills the screen, and returns both receipts", async () => {
  const [text, silent] = ["Fire. Use the <b>west</b> stairs.", await tones()];
  const id = await ward.broadcast("alert", text);
  await heading("Emergency");
  await see(text);
  assert.ok(await tones() > silent, "it rings");
  await proved(id, "decrypted");
  await checkScreen(page, "emergency");
  assert.equal(ward.provedStage(id), "decrypted", "it is unread until the press");
  await press("I have read this");
  await proved(id, "acknowledged");
  assert.match(ward.ask("alerts", "export", id), /"client":"phone"/);
  await ward.broadcast("alert", "--cancel", id);
  await heading("Emergency cancelled");
  await checkScreen(page, "cancellation");
  await press("I have read this");
  await heading("Clinic North");
});

test("the app follows a rotation of the gateway's keys", async () => {
  const credentials = () => page.evaluate(async () => JSON.parse((await (await import("/storage.js")).entries()).credentials));
  const old = await credentials();
  ward.ask("keys", "rotate", "login", "alert", "--yes", "--without-backup");
  await until("the new keys are stored", async () => {
    const { gateway_login: login, gateway_alerts: alerts } = await credentials();
    return login !== old.gateway_login && alerts !== old.gateway_alerts;
  });
  await page.reload();
  await see("Connected");
  await press("Announcements");
  await see("Cancelled");
  await press("Back");
});

test("an announcement does not interrupt, and keeps its writing direction", async () => {
  const text = "الغداء في الساعة الواحدة";
  const id = await ward.broadcast("message", text);
  await press("Read announcement");
  assert.equal(await page.getByText(text).evaluate((element) => getComputedStyle(element).direction), "rtl");
  await checkScreen(page, "announcements");
  await press("I have read this");
  await proved(id, "acknowledged");
  await press("Back");
});

test("a call for help shows who accepted it, and can be cancelled", async () => {
  await page.evaluate(() => {
    window.locks = 0;
    navigator.wakeLock.request = async () => {
      window.locks += 1;
      return { release: () => { window.locks -= 1; } };
    };
  });
  await page.setViewportSize({ width: 320, height: 400 });
  await page.evaluate(() => window.scrollTo(0, document.body.scrollHeight));
  // The driver's own click would scroll the page.
  await page.getByRole("button", { name: "I need help" }).dispatchEvent("click");
  await see("Your clinic has your call");
  const status = await page.locator("#call-status").boundingBox();
  assert.ok(status.y >= 0 && status.y + status.height <= 400, `the call's status scrolls into view: ${JSON.stringify(status)}`);
  assert.equal(await page.evaluate(() => window.locks), 1, "the screen stays on");
  await checkScreen(page, "help");
  ward.acceptAs("Nurse A", helpAlarm().alarm);
  await see("Nurse A has your call");
  await checkScreen(page, "help-accepted");
  assert.equal(await page.evaluate(() => window.locks), 0);
  await press("I no longer need help");
  await until("the call is over", () => !helpAlarm());
});

test("a call that is unanswered for two minutes advises telephoning, at the top of every screen", async () => {
  await press("I need help");
  await see(en["help.heard"]);
  await page.evaluate(async () => (await import("/storage.js")).apply([{ op: "put", key: "called", value: String(Date.now() - 120_000) }]));
  await page.reload();
  await see(en["help.unanswered"]);
  await press("My readings");
  await page.locator("header").getByText(en["help.unanswered"]).waitFor();
  await checkScreen(page, "help-overdue");
  await press("Back");
  ward.acceptAs("Nurse B", helpAlarm().alarm);
  await see("Nurse B has your call");
  await press("I no longer need help");
  await until("the call is over", () => !helpAlarm());
});

test("a hidden app sleeps, receipts a pushed emergency, and wakes without old readings", async () => {
  await press("My readings");
  await page.locator(".reading").first().waitFor();
  await see("SIMULATED");
  await setHidden(true);
  await see(en["readings.none"]);
  assert.equal(await page.locator(".reading").count(), 0);
  const id = await ward.broadcast("alert", "Gas leak");
  await deliverPush("emergency");
  await proved(id, "decrypted");
  const shown = await page.evaluate(async () => (await (await navigator.serviceWorker.ready).getNotifications()).map((one) => one.requireInteraction));
  assert.ok(shown.includes(true), "the notification stays on the screen");
  await setHidden(false);
  await see("Gas leak");
  await press("I have read this");
  await proved(id, "acknowledged");
  await page.locator(".reading").first().waitFor();
});

test("notifications count as working only for 8 days after one arrived", async () => {
  await page.evaluate(async () => {
    const storage = await import("/storage.js");
    await storage.saveSetting("proof", { ...await storage.setting("proof"), time: Date.now() - 9 * 86_400_000 });
  });
  await page.reload();
  await see(en["home.keepOpen"]);
  assert.equal(await page.evaluate(() => self.unsubscribed), 1, "a new subscription makes the gateway send a test");
  await pushKind("test");
  await page.getByText(en["home.keepOpen"]).waitFor({ state: "detached" });
});

test("the trend shows what this phone has received", async () => {
  await page.evaluate(async () => {
    const storage = await import("/storage.js");
    const point = (minutes, pulse) => ({ time: Date.now() - minutes * 60_000, simulated: true, values: [["pulse", pulse * 10]] });
    const value = JSON.stringify([[1500, 200], [60, 40], [57, 62], [54, 70], [30, 160], [27, 95], [24, 84]].map((pair) => point(...pair)));
    await storage.apply([{ op: "put", key: "trend", value }]);
    // Hold back the running app's further writes, which could replace this trend before the reload.
    globalThis.IDBDatabase.prototype.transaction = () => ({ objectStore: () => ({ put() {}, delete() {} }), addEventListener() {} });
  });
  await page.reload();
  await press("My readings");
  await page.getByText("Lowest 40, highest 160").waitFor();
  await page.locator(".reading").first().waitFor();
  await checkScreen(page, "readings");
  await press("Back");
});

test("photos travel in both directions", async () => {
  // The padding makes the transfer take several chunks.
  const photo = Buffer.concat([await page.screenshot(), randomBytes(100_000)]);
  await press("Messages");
  await press("Write a message");
  await press("Send");
  await see(en["write.empty"]);
  await page.getByLabel("Your message").fill("Is this rash bad?");
  await page.getByLabel("Add a photo").setInputFiles({ name: "rash.png", mimeType: "image/png", buffer: photo });
  await checkScreen(page, "write");
  await press("Send");
  await see("Delivered");
  const [saved, sent] = [join(ward.home, "saved.png"), join(ward.home, "cream.png")];
  ward.ask("messages", "P001", "--save", String(conversation()[0].number), "--out", saved);
  assert.ok(readFileSync(saved).equals(photo));
  await see("Read by your clinic");
  writeFileSync(sent, photo);
  ward.ask("message", "P001", "Use this cream.", "--attach", sent, "--wait", "0s");
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Save cream.png" }).click()]);
  assert.ok(readFileSync(await download.path()).equals(photo));
  assert.equal(await page.getByAltText("Photo: cream.png").evaluate((image) => image.decode().then(() => image.naturalWidth)), 320);
  await until("the reply is read", () => conversation().at(-1).state === "read");
  await checkScreen(page, "messages");
  await page.getByText("Take back", { exact: true }).click();
  await press("Take back this message");
  await see(en["messages.withdrawn"]);
  await until("the message is withdrawn", () => !JSON.stringify(conversation()).includes("rash"));
  await press("Back");
});

test("the access log lists who read the conversation", async () => {
  ward.ask("alarms", "--patient", "P001");
  await press("Who read my data");
  await see(en["event.read.alarms"]);
  await see("Opened a file in your messages");
  await page.getByText("This phone has checked the list").waitFor();
  await checkScreen(page, "access");
  await press("Back");
});

test("the chosen language is kept", async () => {
  await press("Settings");
  await checkScreen(page, "settings");
  await press("Deutsch verwenden");
  await until("the choice is stored", () => page.evaluate(async () => await (await import("/storage.js")).setting("language") === "de"));
  await page.reload();
  await press("Einstellungen");
  await press("Use English");
  await press("Back");
});

test("a second tab takes over, and hands back when it closes", async () => {
  const second = await context.newPage();
  await second.goto(ward.origin);
  await see("Connected", second);
  await heading(en["elsewhere.title"]);
  await checkScreen(page, "elsewhere");
  await press("Use this window");
  await see("Connected");
  await press("Use this window", second);
  await see("Connected", second);
  await second.close();
  await see("Connected");
});

test("without the gateway, the app starts, says to telephone, and later sends everything once", async () => {
  await ward.gateway.stop();
  await page.reload();
  await see("No connection");
  await checkScreen(page, "offline");
  await press("Settings");
  await heading("Settings");
  await see("No connection");
  await pushKind("emergency", "without its text");
  await pushKind("emergency", "a later one");
  await pushKind("cancellation", "a later one");
  await see(en["home.awaited"]);
  await press("Messages");
  await press("Write a message");
  await page.getByLabel("Your message").fill("Written offline");
  await setHidden(true);
  await until("the draft is stored", () => page.evaluate(async () => (await import("/storage.js")).setting("draft")));
  await page.reload();
  await see(en["home.awaited"]);
  await checkScreen(page, "emergency-awaited");
  await press("Messages");
  await press("Write a message");
  await press("Send");
  await see(en["messages.waiting"]);
  await press("I need help");
  await see("NOT SENT: telephone now");
  await checkScreen(page, "help-unsent");
  assert.deepEqual(await page.getByRole("link").evaluateAll((links) => links.map((link) => link.href)), ["tel:0301234", "tel:112"]);
  await ward.restart();
  await page.reload();
  await page.getByText(/Your clinic has your call|No one has answered/).waitFor();
  await page.getByText(en["home.awaited"]).waitFor({ state: "detached", timeout: 60_000 });
  await press("I no longer need help");
  await until("the cancelled call only awaits acceptance", () => helpAlarm().state === "latched");
  const copies = () => conversation().filter(({ text }) => text === "Written offline").length;
  await until("the message arrives", copies);
  await page.reload();
  await press("Messages");
  await see("Read by your clinic");
  assert.equal(copies(), 1);
  await press("Back");
});

test("a call for help interrupts an attempt to pair again", async () => {
  await page.goto(`${ward.origin}/#BCD-EFG-HJK`);
  await page.evaluate(() => {
    const { WebSocket } = window;
    window.WebSocket = class {
      close() { window.WebSocket = WebSocket; }
    };
  });
  await press("Connect this phone");
  await press("I need help");
  await see(en["help.heard"]);
});

test("a revoked phone says so, and offers only the telephone", async () => {
  ward.ask("revoke", "P001", "--yes");
  await see(en["connection.revoked.title"]);
  await see(en["help.unsent"]);
  await page.reload();
  await see(en["connection.revoked.title"]);
  await checkScreen(page, "revoked-call");
  await press("I no longer need help");
  await page.getByText(en["help.unsent"]).waitFor({ state: "detached" });
  assert.equal(await page.getByRole("button", { name: "I need help" }).count(), 0);
  await checkScreen(page, "revoked");
  await press("Enter a new code");
  await page.getByLabel("Code from your invitation").fill(ward.json("invite", "P001").url);
  await press("Connect this phone");
  await heading("Notifications");
  await until("the former pairing's subscription ends", () => page.evaluate(() => self.unsubscribed));
  await press("Back");
  await see("Connected");
});

test("cleared storage needs a new invitation, which can restore the conversation", async () => {
  await page.goto("about:blank");
  await devtools.send("Storage.clearDataForOrigin", { origin: ward.origin, storageTypes: "indexeddb" });
  await page.goto(ward.origin);
  await see(en["setup.lost"]);
  await page.goto(ward.json("invite", "P001", "--replace", "--restore-conversation").url);
  await page.getByLabel("Code from your invitation").waitFor({ state: "detached" });
  await press("Connect this phone");
  await press("Back");
  await press("Messages");
  await see("Written offline");
  await page.getByAltText("Photo: cream.png").waitFor();
  assert.equal(await page.getByText("New", { exact: true }).count(), 0, "restored messages are not news");
  assert.equal(conversation().filter(({ text }) => text === "Written offline").length, 1);
});

test("a browser without WebAssembly explains itself and offers the telephone", async () => {
  await page.addInitScript(() => delete window.WebAssembly);
  await page.reload();
  await heading(en["unsupported.title"]);
  await page.getByRole("link", { name: "Telephone the clinic" }).waitFor();
  await checkScreen(page, "unsupported");
});

test("no script failed", () => assert.deepEqual(pageErrors, []));
