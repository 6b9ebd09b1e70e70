// The closed app in Firefox, which subscribes at a mock push service and decrypts the gateway's messages itself.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { WebSocket, WebSocketServer } from "ws";
import { PortalWard } from "./phone-support.js";
import { until } from "./support.js";

const FIREFOX = process.env.FIREFOX ?? "firefox-esr";
/** The code with which Firefox acknowledges a message that it has decrypted and delivered. */
const DELIVERED = 100;

/** Speaks Mozilla's push protocol to the browser, and returns the list of its acknowledgements. */
function relayPushes(ward) {
  const acknowledgements = [];
  new WebSocketServer({ server: ward.pushServer }).on("connection", (socket) => {
    const send = (message) => socket.send(JSON.stringify(message));
    socket.on("message", (data) => {
      const { messageType, channelID, updates } = JSON.parse(data);
      if (messageType === "hello") send({ messageType, status: 200, uaid: "phone", use_webpush: true });
      if (messageType === "register") send({ messageType, status: 200, channelID, pushEndpoint: `${ward.pushService}/${channelID}` });
      if (messageType === "unregister") send({ messageType, status: 200, channelID });
      if (messageType === "ack") acknowledgements.push(...updates.map(({ code }) => code));
    });
    ward.onPush = (path, body) => send({
      messageType: "notification", channelID: path.slice(1), version: randomUUID(), data: body.toString("base64url"), headers: { encoding: "aes128gcm" },
    });
  });
  return acknowledgements;
}

function startFirefox(ward) {
  const profile = join(ward.home, "firefox");
  const preferences = {
    "dom.push.serverURL": ward.pushService.replace("http", "ws"),
    "dom.push.connection.enabled": true,
    "dom.push.testing.allowInsecureServerURL": true,
    "permissions.default.desktop-notification": 1,
    "alerts.useSystemBackend": false,
    "network.manage-offline-status": false,
    // The browser must reach nothing but the loopback address.
    "network.dns.disabled": true,
  };
  mkdirSync(profile);
  writeFileSync(join(profile, "user.js"), Object.entries(preferences).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`).join(""));
  const flags = ["--headless", "--no-remote", "--profile", profile, "--remote-debugging-port", "0"];
  return spawn(FIREFOX, flags, { env: { ...process.env, HOME: profile }, stdio: ["ignore", "ignore", "pipe"] });
}

/** Opens a WebDriver BiDi session, and returns a function that sends a command. */
async function drive(firefox) {
  let log = "";
  firefox.stderr.on("data", (data) => { log += data; });
  const socket = new WebSocket(`${await until("Firefox listens", () => /BiDi listening on (\S+)\n/.exec(log)?.[1], 60_000)}/session`);
  await once(socket, "open");
  const replies = new Map();
  socket.on("message", (data) => replies.set(JSON.parse(data).id, JSON.parse(data)));
  let commands = 0;
  const send = async (method, params) => {
    const id = commands += 1;
    socket.send(JSON.stringify({ id, method, params }));
    const reply = await until(`Firefox answers ${method}`, () => replies.get(id), 60_000);
    assert.equal(reply.type, "success", reply.message);
    return reply.result;
  };
  await send("session.new", { capabilities: {} });
  return send;
}

async function openTab(send, url) {
  const { context } = await send("browsingContext.create", { type: "tab" });
  await send("browsingContext.navigate", { context, url, wait: "complete" });
  const evaluate = async (expression) => (await send("script.evaluate", { expression, target: { context }, awaitPromise: true, userActivation: true })).result?.value;
  const button = (name) => `[...document.querySelectorAll("button:enabled")].find((button) => button.textContent === ${JSON.stringify(name)})`;
  return {
    see: (text) => until(`the app says "${text}"`, async () => (await evaluate("document.body.innerText")).includes(text)),
    press: (name) => until(`the app offers "${name}"`, () => evaluate(`{ const found = ${button(name)}; found?.click(); Boolean(found) }`)),
    close: () => send("browsingContext.close", { context }),
  };
}

const skip = spawnSync(FIREFOX, ["--version"]).error && "Firefox is missing: apt-get install firefox-esr";

test("a closed app returns a verified receipt for a pushed emergency", { skip }, async (t) => {
  const ward = new PortalWard();
  let firefox = null;
  t.after(async () => {
    if (firefox?.kill()) await once(firefox, "exit");
    await ward.close();
  });
  await ward.begin([]);
  ward.ask("patient", "add", "Test Patient");
  const acknowledgements = relayPushes(ward);
  firefox = startFirefox(ward);
  const send = await drive(firefox);

  const setup = await openTab(send, ward.json("invite", "P001").url);
  await setup.press("Connect this phone");
  await setup.see("Notifications work");
  await setup.close();

  const id = await ward.broadcast("alert", "Use the west stairs");
  await until("the worker's receipt is verified", () => ward.provedStage(id) === "decrypted");
  await until("Firefox acknowledges the test and the emergency", () => acknowledgements.length >= 2);
  assert.deepEqual(acknowledgements, [DELIVERED, DELIVERED]);

  const app = await openTab(send, ward.origin);
  await app.see("Use the west stairs");
  await app.press("I have read this");
  await until("the read receipt is verified", () => ward.provedStage(id) === "acknowledged");
});
