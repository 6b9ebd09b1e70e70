// Settings > Network > Provisioning. The page offers only the actions that the gateway allows in the current state.

import { may } from "./alarms.js";
import { ask, Refused } from "./api.js";
import { startScanner } from "./camera.js";
import { table } from "./chart.js";
import { attempt, form, notice, request } from "./dialog.js";
import { fill, h, refill, setText } from "./dom.js";
import * as live from "./live.js";
import { deviceName, certificate, heading, POLL_MS, poll } from "./network.js";
import { isKnown, language, t } from "./words.js";

/** @import { Device, Job } from "./types.js" */

/** A provisioning error, translated if the catalogue has it. @param {{code: string, summary: string}} error */
function reason({ code, summary }) {
  const key = `provision.refused.${code}`;
  return language !== "en" && isKnown(key) ? t(key) : live.named(summary);
}

/** The beds to choose from. @returns {[string, string][]} */
const beds = () => [...live.patients.values()].map(({ id, without }) => [id, live.nameAndRoom(id) + (without === "no_wearable" ? ` (${t("without.no_wearable")})` : "")]);

/** The fields for the next device's patient and Wi-Fi network. The network is remembered between devices. */
function choice() {
  const patient = h("select", { id: "whose" });
  const ssid = h("input", { id: "ssid", autocomplete: "off", autocapitalize: "none" });
  const passphrase = h("input", { id: "passphrase", type: "password", autocomplete: "new-password" });
  const summary = h("summary");
  const field = (/** @type {HTMLElement} */ input) => h("div", { class: "field" }, h("label", { for: input.id }, t(`provision.${input.id}`)), input);
  const network = () => (ssid.value ? [ssid.value, passphrase.value] : null);
  return {
    patient, network,
    element: h("div", {}, field(patient), h("details", {}, summary, field(ssid), field(passphrase))),
    draw() {
      setText(summary, ssid.value ? `${t("network")}: ${ssid.value}` : t("provision.network"));
      const all = beds();
      refill(patient, all, () => [["", t("provision.new_bed")], ...all].map(([id, said]) => h("option", { value: id, selected: id === patient.value }, said)));
    },
  };
}

/**
 * Fetches an operation's consequences from the gateway, and runs it once the user confirms them.
 * @param {string} verb
 * @param {Device} device
 * @param {Record<string, unknown>} [more]
 */
async function confirmAndRun(verb, device, more = {}) {
  const act = (/** @type {boolean} */ confirmed) => ask(verb, { ...more, device: device.id, confirmed });
  const would = await act(false).catch((error) => {
    if (error instanceof Refused && error.code === "unconfirmed") return error.said;
    throw error;
  });
  return request(`${t(verb)}: ${deviceName(device)}`, [], t(verb), () => act(true), live.named(would));
}

/**
 * Asks which patient gets a re-provisioned wearable; null if cancelled.
 * @param {Device} device
 * @param {string} chosen the preselected patient
 */
async function wearer(device, chosen) {
  let patient = null;
  const options = beds().map(([id, said]) => /** @type {[string, string]} */ ([id, id === device.patient ? t("provision.stays", { who: said }) : said]));
  await request(`${t("reprovision")}: ${deviceName(device)}`, [{ name: "patient", label: t("provision.whose"), type: "select", options, value: chosen || (device.patient ?? "") }],
    t("provision.further"), async (values) => { patient = values["patient"]; });
  return patient;
}

/**
 * The table of devices and their available actions.
 * @param {Device[]} all
 * @param {boolean} canStart
 * @param {(verb: string, device: Device) => Promise<void>} act
 */
function deviceList(all, canStart, act) {
  return table([t("network.device"), t("patient"), t("state"), t("certificate"), ""], all.map((device) => {
    const [isPaired, isBare] = [device.state === "Provisioned", device.certificate_status === "none"];
    const verbs = { reprovision: canStart, rotate_certificate: may("equip") && device.connected && !isBare, provision_reset: may("equip"), factory_reset: may("erase") && device.connected };
    const buttons = Object.entries(verbs).filter(([, isAllowed]) => isPaired && isAllowed).map(([verb]) =>
      h("button", { class: isBare && verb === "reprovision" && "main", "aria-label": `${t(verb)}: ${deviceName(device)}`, onclick: () => attempt(() => act(verb, device)) }, t(verb)));
    return [h("b", {}, deviceName(device)), device.patient ? live.nameAndRoom(device.patient) : "--", t(`state.${device.state}`),
      [certificate(device), isPaired && isBare && h("small", {}, t("provision.bare"))], h("div", { class: "buttons" }, buttons)];
  }));
}

/** @param {HTMLElement} main */
export function provisioning(main) {
  const [lamp, timer, whose, message] = [h("h2", { class: "lamp", tabindex: "-1" }, t("loading")), h("span", { role: "timer" }), h("p", { class: "warning" }), h("p")];
  const [trouble, scanning, typing, buttons, starting, list] = [h("p", { class: "trouble", role: "alert" }), h("div"), h("div"), h("div", { class: "buttons" }), h("div"), h("div")];
  const video = h("video", { playsinline: true, "aria-hidden": "true", hidden: true });
  const next = choice();
  const typed = form([{ name: "code", label: t("provision.code"), required: true }], t("provision.enter"), async ({ code = "" }) => { await step("enter", { code: code.trim() }); });
  /** @type {Job | undefined} */
  let job;
  /** @type {Device[] | undefined} */
  let devices;
  /** @type {(() => void) | undefined} */
  let stopCamera;
  let [wantsCamera, isStale, isOver] = [false, false, false];
  /** Actions in progress, to prevent duplicate requests. @type {Set<string>} */
  const asked = new Set();
  const allows = (/** @type {Job["actions"][number]} */ action) => may("equip") && !isStale && Boolean(job?.actions.includes(action));
  const button = (/** @type {string} */ key, /** @type {() => unknown} */ onclick, isMain = false) => h("button", { class: isMain && "main", onclick }, t(`provision.${key}`));

  /**
   * Runs a provisioning action, and returns the job if it succeeds.
   * @param {string} action
   * @param {Record<string, unknown>} [fields]
   * @returns {Promise<Job | undefined>}
   */
  async function step(action, fields) {
    if (asked.has(action)) return undefined;
    asked.add(action);
    camera(false);
    const done = await ask(`provision_${action}`, fields).catch((error) => error);
    await jobs.again();
    asked.delete(action);
    listed.again();
    if (!(done instanceof Error)) return done;
    const error = done instanceof Refused ? done : new Refused("failed", done.message);
    if (error.code !== "cancelled" && error.said !== job?.error) setText(trouble, reason(error));
    return undefined;
  }

  /** @param {boolean} isWanted */
  function camera(isWanted, why = "") {
    wantsCamera = isWanted;
    setText(trouble, why);
    draw();
    if (isWanted) lamp.scrollIntoView();
  }

  /**
   * Submits a scanned code only if it is the only one in the frame, so that a neighbouring device is not assigned by
   * mistake.
   * @param {string[]} texts
   */
  function seen(texts) {
    const codes = texts.filter((text) => text.includes('"pairingToken"'));
    if (codes.length === 1) step("scan", { text: codes[0] });
    else if (texts.length > 0) setText(trouble, t(codes.length > 1 ? "camera.several" : "camera.other"));
  }

  async function start() {
    if (await step("start", { assignment: { patient: next.patient.value || null, network: next.network() } })) camera(true);
  }

  async function simulate() {
    const done = await step("simulate");
    if (done) notice(t("provision.simulated", { ms: done.took_ms ?? 0 }));
  }

  /** @param {string} verb @param {Device} device */
  async function change(verb, device) {
    const isAgain = verb === "reprovision";
    const chosen = (job?.state === "Error" ? job.patient : next.patient.value) ?? "";
    const patient = isAgain && device.kind === "wearable" ? await wearer(device, chosen) : undefined;
    if (patient === null) return;
    const done = verb === "rotate_certificate" ? ask(verb, { device: device.id }) : confirmAndRun(verb, device, isAgain ? { assignment: { patient, network: next.network() } } : {});
    if (!await done) return;
    await Promise.all([jobs.again(), listed.again()]);
    if (isAgain) camera(true);
    else notice(t(`${verb}.done`, { name: deviceName(device) }));
  }

  /** @param {Job} now */
  function drawState({ state, patient, device, remaining_s: left, attempts, error }) {
    lamp.dataset["state"] = isStale ? "unknown" : state;
    setText(lamp, t(isStale ? "network.unknown" : `state.${state}`));
    setText(timer, left > 0 && !isStale ? t("provision.remaining", { time: `${Math.floor(left / 60)}:${String(left % 60).padStart(2, "0")}` }) : "");
    const who = patient ? live.nameAndRoom(patient) : t("provision.new_bed");
    // Warn if the patient already has a wearable: a wrong selection would mix two people's vitals on one bed.
    const others = (devices ?? []).filter((other) => other.patient === patient && other.kind === "wearable" && other.state === "Provisioned" && other.name !== device);
    const wears = others.length > 0 && ` ${t("provision.wears", { names: others.map(deviceName).join(", ") })}`;
    refill(whose, [state, device, who, wears], () => (state === "NotProvisioned" ? [] : [device && `${device} → `, state === "Provisioned" ? h("a", { href: `/bed/${patient}` }, who) : who, wears]));
    setText(message, isStale ? "" : error ? reason({ code: job?.error_code ?? "", summary: job?.error_summary ?? error }) : t(`state.${state}.said`, { attempts }));
    message.classList.toggle("trouble", Boolean(error));
  }

  function drawCamera() {
    const isOn = wantsCamera && allows("scan") && !document.hidden && !isOver;
    if (!isOn) stopCamera?.();
    stopCamera = isOn ? stopCamera ?? startScanner(video, seen, (why) => camera(false, why)) : undefined;
    video.hidden = !isOn;
    refill(scanning, [allows("scan"), isOn], () => [allows("scan") && button(isOn ? "camera_off" : "scan", () => camera(!isOn), !isOn)]);
  }

  function draw() {
    const focused = document.activeElement;
    if (job) drawState(job);
    drawCamera();
    next.draw();
    refill(typing, allows("enter"), () => [allows("enter") && typed]);
    const steps = /** @type {const} */ (["retry", "cancel"]).filter(allows);
    refill(buttons, steps, () => steps.map((action) => button(action, () => step(action))));
    const [canStart, isNext] = [allows("start"), job?.state === "Provisioned"];
    // Hide the patient selector while scanning is possible after an error, as the selection would not apply to the
    // scanned device.
    const canChoose = canStart && !allows("scan");
    refill(starting, [canChoose, isNext, allows("simulate")], () => (canChoose
      ? [next.element, h("div", { class: "buttons" }, button(isNext ? "next" : "start", start, true), allows("simulate") && button("simulate", simulate))] : []));
    const shown = devices?.map((device) => [device.id, device.name, device.state, device.connected, device.certificate_status, device.certificate_expires, live.nameAndRoom(device.patient ?? "")]);
    refill(list, [shown, canStart], () => [devices && deviceList(devices, canStart, change)]);
    // Move keyboard focus to the status heading if the focused button was removed.
    if (focused !== document.activeElement) lamp.focus({ preventScroll: true });
  }

  const jobs = poll("provisioning", 400, (/** @type {Job} */ now, isOld) => {
    // Clear the selection, so that the next device is not assigned to the same patient by accident.
    if (now.state === "Provisioned" && job?.state !== now.state) next.patient.value = "";
    if (now.state === "NotProvisioned" && job?.actions.includes("scan") && !asked.has("cancel")) setText(trouble, t("provision.refused.not_started"));
    if (!now.actions.includes("scan")) wantsCamera = false;
    // Clear the typed code only when provisioning ends, so that a typo can be corrected.
    if (now.state.endsWith("Provisioned")) typed.reset();
    [job, isStale] = [now, isOld];
    draw();
  });
  const listed = poll("devices", POLL_MS, (/** @type {Device[]} */ all) => {
    devices = all.filter(({ id }) => id);
    draw();
  });
  const card = h("section", { class: "card job" }, jobs.warning, timer, h("div", { role: "status" }, lamp, whose, message), trouble, video, scanning, typing, buttons, starting);
  fill(main, heading("provisioning"), may("equip") ? card : h("p", {}, t("provision.not_yours")), h("section", { class: "paired" }, h("h2", {}, t("part.devices")), listed.warning, list));
  document.addEventListener("visibilitychange", drawCamera);
  return () => {
    isOver = true;
    drawCamera();
    document.removeEventListener("visibilitychange", drawCamera);
    jobs.end();
    listed.end();
  };
}
