// Browser test fixtures: a ward running the real programs, and Chromium.
import { spawn, execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

export const programs = process.env.VITALWARD_PROGRAMS ?? join(import.meta.dirname ?? ".", "../../../target/debug");
/** The directory for screenshots, which are saved for manual review. */
export const pictures = process.env.VITALWARD_PICTURES ?? join(programs, "../pages");
mkdirSync(pictures, { recursive: true });

/** Polls `is` and returns its first truthy result. Throws an error naming `what` after `timeout` ms. */
export async function until(what, is, timeout = 20_000) {
  const end = Date.now() + timeout;
  for (;;) {
    const found = await is();
    if (found) return found;
    if (Date.now() > end) throw new Error(`timed out after ${timeout / 1000} s waiting until ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** Starts a program and collects its output lines. */
export function start(name, args, home, more = {}) {
  const env = { ...process.env, VITALWARD_HOME: home, VITALWARD_MDNS: "off", VITALWARD_PROVISION_LISTEN: "127.0.0.1:0", ...more };
  const child = spawn(join(programs, name), args, { env, stdio: ["pipe", "pipe", "inherit"] });
  const lines = [];
  createInterface({ input: child.stdout }).on("line", (line) => lines.push(line));
  const ended = new Promise((resolve) => child.on("exit", resolve));
  return {
    child, lines, ended,
    /** Waits for the first output line that contains `part`. */
    line: (part) => until(`${name} prints ${part}`, () => lines.find((line) => line.includes(part))),
    stop: async (signal = "SIGTERM") => { child.kill(signal); await ended; },
  };
}

/** A running gateway with its patients and their wearables. */
export class Ward {
  home = mkdtempSync(join(tmpdir(), "vitalward-pages-"));
  programs = [];
  /** The address on which the gateway listens for patient clients. */
  listen = "127.0.0.1:0";

  /** `env` holds extra environment variables for the gateway. */
  constructor(env = {}) {
    this.env = env;
  }

  static async open(patients, web = "127.0.0.1:0") {
    const ward = new Ward();
    try {
      return await ward.begin(patients, web);
    } catch (error) {
      await ward.close();
      throw error;
    }
  }

  /** Starts the gateway, with nothing set up. */
  async launch(web, flags = []) {
    this.data = join(this.home, "gateway-D001");
    this.gateway = this.run("gateway", ["--id", "D001", "--create", "--data-dir", this.data, "--listen", this.listen, "--wearable-listen", "127.0.0.1:0", "--web", web, "--headless", ...flags]);
    this.at = JSON.parse(await this.gateway.line('"listening"'));
  }

  async begin(patients, web, flags = []) {
    await this.launch(web, flags);
    this.ask("clinic", "--name", "Clinic North", "--phone", "030 1234");
    for (const [place, { name, scenario }] of patients.entries()) {
      const id = `P00${place + 1}`;
      this.ask("patient", "add", name, "--room", String(place + 1));
      const wearable = JSON.parse(this.ask("pair", "--wearable", id, "--json")).code;
      this.run("wearable", ["--name", `W00${place + 1}`, "--create", "--headless", "--gateway", this.at.wearables, "--pair", wearable, "--scenario", scenario ?? "normal"]);
    }
    return this;
  }

  run(name, args, env = name === "gateway" ? this.env : {}) {
    const program = start(name, args, this.home, env);
    this.programs.push(program);
    return program;
  }

  /** Runs a gateway command as the owner and returns its output. */
  ask(...args) {
    const env = { ...process.env, VITALWARD_HOME: this.home };
    return execFileSync(join(programs, "gateway"), [...args, "--data-dir", this.data], { env, input: "", encoding: "utf8" });
  }

  /** Sends a `wearable ctl` command to a running wearable. */
  wearable(name, ...words) {
    return execFileSync(join(programs, "wearable"), ["ctl", "--name", name, ...words], { env: { ...process.env, VITALWARD_HOME: this.home }, encoding: "utf8" });
  }

  /** Starts and pairs a headless patient client. */
  async computer(id) {
    const { code } = JSON.parse(this.ask("pair", id, "--json"));
    const program = this.run("patient", ["--id", id, "--gateway", this.at.patients, "--pair", code, "--headless"]);
    await program.line('"group"');
    return program;
  }

  async close() {
    for (const program of this.programs.reverse()) if (program.child.exitCode === null && !program.child.signalCode) await program.stop();
    rmSync(this.home, { recursive: true, force: true });
  }
}

export const launchOptions = (flags = []) => ({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: [...(process.getuid?.() === 0 ? ["--no-sandbox"] : []), "--disable-background-networking", "--disable-component-update", "--disable-sync", "--autoplay-policy=no-user-gesture-required", ...flags],
});

export const browser = (flags = []) => chromium.launch(launchOptions(flags));

/** Opens a page through the main navigation, whether or not it is under More. */
export async function navigate(page, name) {
  const link = page.locator("header nav a", { hasText: name });
  await link.waitFor({ state: "attached" });
  if (!(await link.isVisible())) await page.locator("header nav summary").click();
  await link.click();
}

/** Opens a page that records its script and console errors in `pageErrors`. */
export async function openPage(opened, options, pageErrors) {
  const context = await opened.newContext({ ignoreHTTPSErrors: true, ...options });
  const page = await context.newPage();
  page.on("pageerror", (error) => pageErrors.push(error.message));
  page.on("console", (message) => {
    // Ignore the expected errors: 401 before sign-in, and connection failures after a gateway stops.
    if (message.type() === "error" && !/401|ERR_CONNECTION|ERR_NETWORK|ERR_INCOMPLETE|ERR_EMPTY/.test(message.text())) pageErrors.push(`${message.text()} (${message.location().url})`);
  });
  return page;
}
