// Measures the resource use and display latency of the ward overview in a real browser: 64 beds, 16 of them with two
// waveforms. Then it searches a worklist of 2,000 patients. Run it with `.ci/pages measure`.
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { browser, openPage, start, until, Ward } from "./support.js";

const [BEDS, WAVES, SECONDS, LISTED] = [64, 16, 30, 2_000];
const ticks = Number(execFileSync("getconf", ["CLK_TCK"]));
/** Returns a process's CPU time in seconds and resident memory in MB. */
const cost = (pid) => {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
  const [, resident] = readFileSync(`/proc/${pid}/status`, "utf8").match(/VmRSS:\s+(\d+)/);
  return { cpu: (Number(stat[11]) + Number(stat[12])) / ticks, memory: Number(resident) / 1024 };
};
const wait = (seconds) => new Promise((resolve) => setTimeout(resolve, seconds * 1000));
const share = async (pid) => {
  const before = cost(pid).cpu;
  await wait(SECONDS);
  return ((cost(pid).cpu - before) / SECONDS) * 100;
};

async function filled(web) {
  const ward = await Ward.open([], web);
  const codes = [];
  for (let bed = 1; bed <= BEDS; bed += 1) {
    const id = `P${String(bed).padStart(3, "0")}`;
    ward.ask("patient", "add", `Patient ${bed}`, "--room", String(bed));
    codes.push(JSON.parse(ward.ask("pair", "--wearable", id, "--json")).code);
  }
  const fleet = start("wearable", ["fleet", "--count", String(BEDS), "--gateway", ward.at.wearables, "--codes", "-", "--json"], ward.home);
  ward.programs.push(fleet);
  fleet.child.stdin.end(`${codes.join("\n")}\n`);
  await until("all wearables send", () => JSON.parse(ward.ask("patients", "--json")).filter((bed) => bed.vitals_current).length === BEDS, 120_000);
  return ward;
}

const off = await filled("off");
await wait(5);
const memoryOff = cost(off.gateway.child.pid).memory;
await off.close();

const ward = await filled("127.0.0.1:0");
const { pid } = ward.gateway.child;
await wait(5);
const [memoryOn, alone] = [cost(pid).memory, await share(pid)];
const opened = await browser();
const page = await openPage(opened, { viewport: { width: 1920, height: 1080 } }, []);
await page.goto(JSON.parse(ward.ask("web", "--json")).link);
await page.locator("li.bed").nth(BEDS - 1).waitFor();
for (let bed = 0; bed < WAVES; bed += 1) await page.locator("button.waves").nth(bed).click();
await wait(8);
await page.evaluate(async () => {
  const [live, { drawn }] = await Promise.all([import("/files/live.js"), import("/files/waves.js")]);
  const sent = performance.now();
  await fetch("/files/icon.svg", { cache: "no-store" });
  const way = (performance.now() - sent) / 2;
  const [seen, late] = [new Map(), []];
  Object.assign(drawn, { frames: 0, longest: 0 });
  globalThis.measured = { late, drawn, began: performance.now() };
  live.watch(() => {
    for (const bed of live.patients.values()) {
      const newest = bed.readings[0];
      if (!newest || seen.get(bed.id) === newest.seq) continue;
      const isFirst = !seen.has(bed.id);
      seen.set(bed.id, newest.seq);
      // Measure up to the animation frame that displays the value.
      if (!isFirst) requestAnimationFrame(() => late.push(newest.age_ms + way + live.now() - bed.sentAt));
    }
  });
});
const watched = await share(pid);
const { late, frames, longest } = await page.evaluate(() => {
  const { late: all, drawn, began } = globalThis.measured;
  return { late: all, frames: drawn.frames / ((performance.now() - began) / 1000), longest: drawn.longest * 1000 };
});
if (process.env.VITALWARD_PICTURES) await page.screenshot({ path: `${process.env.VITALWARD_PICTURES}/wall-64.png` });
const memoryWatched = cost(pid).memory;

// The worklist, from a key press to the frame that shows its result.
const table = ["name,room", ...Array.from({ length: LISTED - BEDS }, (_, number) => `Resident${number},H${number}`)].join("\n");
writeFileSync(join(ward.home, "patients.csv"), table);
await page.goto(`${ward.at.web}/worklist`);
ward.ask("import", "patients", join(ward.home, "patients.csv"), "--yes");
await page.getByText(`${LISTED} patients`, { exact: true }).waitFor({ timeout: 120_000 });
const searches = await page.evaluate(async () => {
  const [field, times] = [document.querySelector("[type=search]"), []];
  for (const text of Array(5).fill(["r", "resident1", "resident19", "h7", "patient", ""]).flat()) {
    const began = performance.now();
    field.value = text;
    field.dispatchEvent(new globalThis.Event("input"));
    await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
    times.push(performance.now() - began);
  }
  return times.sort((a, b) => a - b);
});
await opened.close();
await ward.close();

late.sort((a, b) => a - b);
const at = (part) => late[Math.floor(late.length * part)]?.toFixed(0);
const { stdout } = spawnSync("nproc", { encoding: "utf8" });
console.log(`${BEDS} beds, ${WAVES} with two waveforms, ${stdout.trim()} processors, ${SECONDS} s
sample to pixel           p50 ${at(0.5)} ms, p99 ${at(0.99)} ms (${late.length} values)
worklist search           p50 ${searches[searches.length / 2].toFixed(0)} ms, at most ${searches.at(-1).toFixed(0)} ms (${LISTED} patients)
frames                    ${frames.toFixed(0)} a second, the longest wait ${longest.toFixed(0)} ms
gateway CPU               ${alone.toFixed(1)} % of one core without a page, ${watched.toFixed(1)} % with it
gateway memory            ${memoryOff.toFixed(0)} MB with --web off, ${memoryOn.toFixed(0)} MB with it on, ${memoryWatched.toFixed(0)} MB with a page`);
