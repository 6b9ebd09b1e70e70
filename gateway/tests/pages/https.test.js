// Certificates, and the web interface behind a real nginx with deploy/nginx.conf. All data is SIMULATED.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { createServer } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { afterEach, beforeEach, test } from "node:test";
import { browser, openPage, until, Ward } from "./support.js";

const NAME = "ward.clinic.example";
let ward;
/** The clinic's own certificate. */
let own;

/** @param {string} name */
const file = (name) => join(ward.home, name);
/** @param {string[]} args */
const json = (...args) => JSON.parse(ward.ask(...args, "--json"));

beforeEach(() => {
  ward = new Ward();
  execFileSync("openssl", ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", `/CN=${NAME}`,
    "-addext", `subjectAltName=DNS:${NAME}`, "-keyout", file("ward.key"), "-out", file("ward.crt")], { stdio: "pipe" });
  own = readFileSync(file("ward.crt"));
});
afterEach(() => ward.close());

/** Starts the gateway. @param {string} config @param {object[]} patients */
function begin(config, patients = []) {
  writeFileSync(file("gateway.toml"), config);
  return ward.begin(patients, "127.0.0.1:0", ["--config", file("gateway.toml")]);
}

/** Sends a request for `host` to a loopback port, by default the gateway's. */
async function send(host, path, { body, headers, ...options }) {
  const sent = request({ host: "127.0.0.1", port: new URL(ward.at.web).port, path, agent: false, signal: AbortSignal.timeout(20_000),
    method: body ? "POST" : "GET", headers: { host, ...headers }, ...options });
  const [response] = await once(sent.end(JSON.stringify(body)), "response");
  return { status: response.statusCode, headers: response.headers, fingerprint: response.socket.getPeerCertificate().fingerprint256, body: await buffer(response) };
}

const authority = async () => new X509Certificate((await send("localhost", "/authority.crt", { rejectUnauthorized: false })).body).toString();
/** @param {string} text */
const warns = (text) => until(`the status warns: ${text}`, () => json("status").worries.some((warning) => warning.includes(text)));
/** @param {string} text */
const journals = (text) => until(`the journal has ${text}`, () => ward.ask("journal", "--json").includes(text));

test("a new name keeps the CA until its key is rotated", async () => {
  await begin("");
  const ca = await authority();
  const first = await send("localhost", "/", { ca });
  await ward.gateway.stop();
  await begin(`address = "${NAME}"`);
  assert.equal((await send("localhost", "/", { ca })).fingerprint, first.fingerprint);
  await assert.rejects(send(NAME, "/", { ca }), { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
  await warns(`cannot cover ${NAME}`);
  json("keys", "rotate", "web", "--yes");
  await journals((await send(NAME, "/", { ca: await authority() })).fingerprint);
  await warns("the web certificate changed");
});

test("the clinic's certificate serves its name, and local clients keep the CA", async () => {
  await begin(`[https]\npublic_url = "https://${NAME}"\ncertificate = "ward.crt"\ncertificate_key = "ward.key"`);
  const { status, fingerprint, headers } = await send(NAME, "/", { ca: own });
  assert.deepEqual([status, headers["x-accel-buffering"]], [200, "no"]);
  await journals(fingerprint);
  assert.equal((await send("127.0.0.1", "/", { ca: await authority() })).status, 200);
});

test("nginx carries sign-in, live values, waveforms and client addresses", async (context) => {
  // nginx cannot listen on port 0, so reserve a port until it starts.
  const reserved = createServer().listen(0, "127.0.0.1").unref();
  await once(reserved, "listening");
  const { port } = reserved.address();
  const url = `https://${NAME}:${port}`;
  await begin(`[https]\npublic_url = "${url}"\ntrusted_proxies = ["127.0.0.1"]`, [{ name: "Patient A" }]);
  writeFileSync(file("gateway-ca.pem"), await authority());
  const site = readFileSync(new URL("nginx.conf", import.meta.url), "utf8").replace("listen 443", `listen 127.0.0.1:${port}`)
    .replace("https://127.0.0.1:8443", ward.at.web).replaceAll("/etc/nginx/vitalward", ward.home);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`).join(" ");
  writeFileSync(file("nginx.conf"), `daemon off; master_process off; pid nginx.pid; events {} http { access_log off; ${temporary}\n${site} }`);
  await once(reserved.close(), "close");
  const nginx = spawn("nginx", ["-p", ward.home, "-c", "nginx.conf", "-e", "stderr"], { stdio: "inherit", env: { PATH: `${process.env.PATH}:/usr/sbin` } });
  context.after(() => nginx.kill());
  const proxied = (path, options) => send(NAME, path, { port, ca: own, ...options });
  await until("nginx listens", () => proxied("/").catch(() => false));

  const { token } = json("token", "create", "--role", "doctor", "--expires", "1h");
  const bundle = JSON.parse((await proxied("/fhir/Patient", { headers: { authorization: `Bearer ${token}` } })).body);
  assert.ok(bundle.link[0].url.startsWith(`${url}/fhir/`));
  assert.equal((await proxied("/enter", { body: { token }, headers: { origin: "https://other.example" } })).status, 403);

  // Wrong PINs lock out only their own client, whichever address it claims.
  const { pin } = json("staff", "add", "Nurse A", "--role", "nurse");
  const enter = async (localAddress, tried) =>
    (await proxied("/enter", { localAddress, body: { name: "Nurse A", pin: tried }, headers: { "x-forwarded-for": "127.0.0.3" } })).status;
  for (let attempt = 0; attempt < 5; attempt += 1) await enter("127.0.0.2", `${pin}0`);
  assert.notEqual(await enter("127.0.0.2", pin), 200);
  assert.equal(await enter("127.0.0.3", pin), 200);
  await journals("127.0.0.2");

  const opened = await browser([`--host-resolver-rules=MAP ${NAME} 127.0.0.1`, "--no-proxy-server"]);
  context.after(() => opened.close());
  const pageErrors = [];
  const page = await openPage(opened, {}, pageErrors);
  let frames = 0;
  page.on("websocket", (socket) => socket.on("framereceived", () => { frames += 1; }));
  await page.goto(json("web").link.replace(ward.at.web, url));
  await page.locator(".hr .value").getByText(/^\d+$/).waitFor();
  await page.getByRole("button", { name: "Waveform" }).click();
  await until("waveforms arrive", () => frames > 2);
  assert.deepEqual(pageErrors, []);

  await ward.gateway.stop();
  assert.equal(await page.evaluate(async () => (await import("/files/api.js")).call("/me").catch(({ code }) => code)), "not_reached");
});
