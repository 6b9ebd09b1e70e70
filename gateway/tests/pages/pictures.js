// Regenerates the manual's pictures in docs/images from SIMULATED wards: `.ci/pages pictures`. It needs tmux.
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { browser, navigate, openPage, pictures, programs, until, Ward } from "./support.js";

/** The pictures that are screenshots from a browser test, each with the name of that screenshot. */
const FROM_TESTS = { consultation: "consultation-light-1280", device: "legacy-bed", hospital: "hospital-wall", provision: "provision-camera" };
const image = (name) => join(process.env.VITALWARD_SOURCE, "docs/images", `${name}.png`);

const [ward, opened] = [new Ward(), await browser()];
const tmux = (...words) => execFileSync("tmux", ["-u", "-S", join(ward.home, "tmux"), ...words], { encoding: "utf8", env: { ...process.env, VITALWARD_HOME: ward.home, VITALWARD_MDNS: "off", LANG: "C.UTF-8" } });

/** Starts a program in a terminal. Returns a function that presses keys, waits for a text and saves the picture. */
function terminal(program, args, [cols, rows]) {
  tmux("new-session", "-d", "-s", program, "-x", String(cols), "-y", String(rows), join(programs, program), ...args);
  return async (name, keys, expected) => {
    if (keys.length > 0) tmux("send-keys", "-t", program, ...keys);
    await until(`${program} shows ${expected}`, () => expected.test(tmux("capture-pane", "-p", "-t", program)));
    // Let the waveforms fill the screen.
    await pause(8_000);
    const page = await opened.newPage();
    await page.setContent('<div style="display: inline-block; padding: 8px; background: #000"></div>');
    await page.addStyleTag({ path: "node_modules/@xterm/xterm/css/xterm.css" });
    await page.addScriptTag({ path: "node_modules/@xterm/xterm/lib/xterm.js" });
    await page.evaluate(([size, text]) => new Promise((resolve) => {
      const screen = new globalThis.Terminal({ ...size, convertEol: true, fontFamily: "DejaVu Sans Mono", fontSize: 14, theme: { brightBlack: "#999" } });
      screen.open(document.querySelector("div"));
      screen.write(text, () => requestAnimationFrame(() => requestAnimationFrame(resolve)));
    }), [{ cols, rows }, tmux("capture-pane", "-e", "-N", "-p", "-t", program).replace(/\n$/, "")]);
    await page.locator("body > div").screenshot({ path: image(name) });
  };
}

try {
  const demo = ward.run("demo", ["--patients", "12", "--seconds", "900"], { TMPDIR: ward.home });
  const [link] = /https:\S+/.exec(await demo.line("Open the ward"));
  ward.data = join(ward.home, readdirSync(ward.home).find((name) => name.startsWith("vitalward-demo-")), "gateway-D001");
  const page = await openPage(opened, { viewport: { width: 1366, height: 768 }, colorScheme: "dark" }, []);
  await page.goto(link);
  await until("the demo's cardiac arrest is over", () => /"no_heartbeat"/.test(ward.ask("alarms", "--past", "50", "--json")) && !/"no_heartbeat"/.test(ward.ask("alarms", "--json")), 180_000);
  for (const bed of [0, 2]) await page.getByRole("button", { name: "Waveform" }).nth(bed).click();
  await pause(15_000);
  await page.screenshot({ path: image("wall") });
  await page.emulateMedia({ colorScheme: "light" });
  for (const name of ["Worklist", "Administration"]) {
    await navigate(page, name);
    await page.locator(".worklist tbody tr, .checklist").first().waitFor();
    await page.screenshot({ path: image(name.toLowerCase()) });
  }
  await page.close();

  const ofConsole = terminal("gateway", ["console", "--data-dir", ward.data], [120, 32]);
  await ofConsole("ward", [], /Patient 12/);
  await ofConsole("bed", ["Enter"], /ECG/);
  const { id } = JSON.parse(ward.ask("patient", "add", "Patient 13", "--json"));
  const [{ code }, { patients_listen: address }] = [["pair", id], ["status"]].map((words) => JSON.parse(ward.ask(...words, "--json")));
  const ofPatient = terminal("patient", ["--id", id, "--gateway", address, "--pair", code], [80, 24]);
  // The demo's broadcast reaches every patient who is admitted later.
  await ofPatient("emergency", [], /fire drill/);
  await ofPatient("patient", ["Space"], /Demo clinic/);
} finally {
  if (existsSync(join(ward.home, "tmux"))) tmux("kill-server");
  await opened.close();
  await ward.close();
}

execFileSync(process.execPath, ["--test", "--test-concurrency=1", "consultation.test.js", "legacy.test.js", "hospital.test.js", "provisioning.test.js"], { stdio: "inherit" });
for (const [name, screenshot] of Object.entries(FROM_TESTS)) copyFileSync(join(pictures, `${screenshot}.png`), image(name));
