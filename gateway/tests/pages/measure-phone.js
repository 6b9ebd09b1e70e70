// Measures the patient's web app on a first visit: the bytes that the portal sends, and the time from opening the
// invitation to "Connected" with the processor slowed fourfold. The patient's own time is not counted.
// Run it with `.ci/pages measure-phone`.
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { PortalWard } from "./phone-support.js";
import { browser } from "./support.js";

const [RUNS, THROTTLING, GOAL_BYTES, GOAL_SECONDS] = [5, 4, 400_000, 5];

const ward = new PortalWard();
const opened = await browser();

/** Counts every byte from the portal, with headers, until the service worker has cached the app. */
async function firstLoadBytes() {
  let bytes = 0;
  const relay = createServer((client) => {
    const portal = connect(Number(new URL(ward.origin).port), "127.0.0.1");
    portal.on("data", (data) => { bytes += data.length; });
    for (const [from, to] of [[client, portal], [portal, client]]) from.on("error", () => to.destroy()).pipe(to);
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  const page = await opened.newPage({ proxy: { server: `http://127.0.0.1:${relay.address().port}`, bypass: "<-loopback>" } });
  await page.goto(ward.origin);
  await page.getByRole("button", { name: "Connect this phone" }).waitFor();
  await page.evaluate(() => navigator.serviceWorker.ready.then(() => {}));
  await page.close();
  relay.close();
  return bytes;
}

/** Runs in the page: presses each button as soon as it appears, and notes when the app says that it is connected. */
function pressAtOnce() {
  const labels = ["Connect this phone", "Not now"];
  window.connected = new Promise((resolve, reject) => {
    setTimeout(reject, 60_000, new Error("not connected after a minute"));
    new window.MutationObserver(() => {
      const button = [...document.querySelectorAll("button")].find(({ textContent }) => textContent === labels[0]);
      if (button) labels.shift();
      button?.click();
      if (document.querySelector("[role=status]")?.textContent === "Connected") resolve(performance.now());
    }).observe(document, { subtree: true, childList: true });
  });
}

async function secondsToConnect() {
  const { url } = ward.json("invite", "P001", "--replace");
  const page = await opened.newPage();
  await (await page.context().newCDPSession(page)).send("Emulation.setCPUThrottlingRate", { rate: THROTTLING });
  await page.addInitScript(pressAtOnce);
  await page.goto(url, { waitUntil: "commit" });
  const seconds = await page.evaluate(() => window.connected) / 1000;
  await page.close();
  return seconds;
}

try {
  await ward.begin([]);
  ward.ask("patient", "add", "Test Patient");
  const bytes = await firstLoadBytes();
  const times = [];
  while (times.length < RUNS) times.push(await secondsToConnect());
  times.sort((a, b) => a - b);
  const median = times[Math.floor(RUNS / 2)];
  console.log(`First load: ${(bytes / 1000).toFixed(0)} kB (goal ${GOAL_BYTES / 1000} kB)`);
  console.log(`Invitation to connected: median ${median.toFixed(1)} s, slowest ${times.at(-1).toFixed(1)} s of ${RUNS} (goal ${GOAL_SECONDS} s)`);
  if (bytes > GOAL_BYTES || median > GOAL_SECONDS) process.exitCode = 1;
} finally {
  await opened.close();
  await ward.close();
}
