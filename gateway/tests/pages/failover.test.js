// Browser tests of the warning about a lagging replica, and of reviewing a superseded primary's erasures.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, test } from "node:test";
import { browser, openPage, pictures, until, Ward } from "./support.js";

const [primary, replica, pageErrors] = [new Ward(), new Ward(), []];
const opened = await browser();
after(() => Promise.all([opened.close(), primary.close(), replica.close()]));

const anyPort = (...flags) => flags.flatMap((flag) => [flag, "127.0.0.1:0"]);

async function openAsOwner(ward, path) {
  const page = await openPage(opened, { locale: "en-GB" }, pageErrors);
  page.setDefaultTimeout(90_000);
  const { link, url } = JSON.parse(ward.ask("web", "--json"));
  await page.goto(link);
  await page.locator("#main").waitFor();
  await page.goto(url + path);
  return page;
}

async function startReplica() {
  const program = replica.run("gateway", ["--data-dir", replica.data, "--web", "127.0.0.1:0", "--headless"]);
  await program.line('"following"');
  return program;
}

test("the owner is warned of a lagging replica, and reviews erasures after failover", async () => {
  await primary.begin([], "127.0.0.1:0");
  primary.ask("staff", "add", "Ann", "--role", "nurse");
  for (const id of ["P001", "P002"]) primary.ask("patient", "add", `Patient ${id}`);
  primary.ask("patient", "discharge", "P002", "--yes");
  replica.data = join(replica.home, "gateway-D001");
  replica.ask("replica", "follow", "--id", "D001", "--no-start", ...anyPort("--on", "--listen", "--wearable-listen"));
  const following = await startReplica();
  const { address, code } = JSON.parse(replica.ask("replica", "follow", "--json"));
  primary.ask("replica", "add", address, code);
  await following.stop();

  const staff = await openAsOwner(primary, "/staff");
  await staff.getByRole("button", { name: /^Remove/ }).click();
  await staff.locator("dialog form button.main").click();
  await staff.getByText("does not have this change yet").waitFor();
  await staff.close();
  primary.ask("patient", "discharge", "P001", "--yes");
  for (const id of ["P001", "P002"]) assert.throws(() => primary.ask("erase", id, "--yes"), { status: 3 });
  await primary.gateway.stop();
  const promoted = await startReplica();
  replica.ask("failover", "--yes");
  primary.run("gateway", ["--data-dir", primary.data, ...anyPort("--web", "--listen", "--wearable-listen"), "--headless"]);
  await promoted.line('"completed"');

  const stale = await openAsOwner(primary, "/");
  await stale.getByRole("alert").getByText("another server has taken over").waitFor();
  await until("the superseded primary's page sounds", () => stale.evaluate(async () => (await import("/files/sound.js")).played > 0));
  assert.match(await stale.title(), /^NOT MONITORING/);
  await stale.screenshot({ path: join(pictures, "superseded.png") });
  await stale.close();

  const page = await openAsOwner(replica, "/gateway");
  const row = (id) => page.getByRole("listitem").filter({ hasText: `Patient ${id}` });
  await row("P001").getByText("still admitted").waitFor();
  replica.ask("patient", "discharge", "P001", "--yes");
  await page.screenshot({ path: join(pictures, "pending-erasures.png") });
  await row("P001").getByRole("button", { name: "Erase record" }).click();
  await page.getByLabel("Type P001 to erase").fill("P001");
  await page.locator("dialog form button.main").click();
  await row("P001").waitFor({ state: "detached" });
  await row("P002").getByRole("button", { name: "Keep record" }).click();
  await page.locator("dialog form button.main").click();
  await until("no erasure is pending", () => JSON.parse(replica.ask("replica", "erasures", "--json")).length === 0);
  assert.deepEqual(JSON.parse(replica.ask("patient", "list", "--json")).map(({ id }) => id), ["P002"]);
  assert.deepEqual(pageErrors, []);
});
