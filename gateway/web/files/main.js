// The web interface's entry point: sign-in, the header and routing.

import { access } from "./access.js";
import { alarmLine, counts, may, me } from "./alarms.js";
import { setReauthentication, call, Refused } from "./api.js";
import { allowNotifications, headline, maySleep, stayAwake } from "./awake.js";
import { reportAudible } from "./audible.js";
import { form, request } from "./dialog.js";
import { fill, h, setText } from "./dom.js";
import { guardedBedPage } from "./bedaccess.js";
import { events } from "./events.js";
import { gateway } from "./gateway.js";
import * as live from "./live.js";
import { messages } from "./messages.js";
import { status as networkStatus } from "./network.js";
import { discardWarning, lastAlarms } from "./outage.js";
import { people } from "./people.js";
import { provisioning } from "./provisioning.js";
import { isOn, label, prepare, quiet, ring, switchOn } from "./sound.js";
import { staff } from "./staff.js";
import { trust } from "./trust.js";
import { wall } from "./wall.js";
import { devices } from "./wearables.js";
import { counted, duration, language, loadCatalogue, setLanguage, t } from "./words.js";

/**
 * Renders a page into `main`, and may return a clean-up function.
 * @typedef {(main: HTMLElement, rest: string) => (() => void) | void} Part
 */

/** The Settings page, which opens Provisioning by default for users who may provision devices. @type {Part} */
const settings = (place, rest) => (rest === "network/provisioning" || (rest !== "network/status" && may("equip")) ? provisioning : networkStatus)(place);

/** The pages by first path segment, which `src/page.rs` must list too. @type {Record<string, Part>} */
const PARTS = { "": wall, bed: guardedBedPage, messages, patients: people, access, devices, staff, events, gateway, settings };

/** The storage key that marks a wall display, which must sound if it restarts unattended without a session. */
const WALL_DISPLAY = "wall-display";

const main = h("main", { id: "main", tabindex: "-1" });
const notices = h("div", { id: "notice", role: "status" });
/** @type {(() => void) | void} */
let end;
let pageName = "";

/** Puts alarms first in the title, where a background tab shows them. */
function showTitle() {
  const title = [headline(), !isOn() && t("title.muted"), pageName, "Vitalward"].filter(Boolean).join(" - ");
  if (document.title !== title) document.title = title;
}

/** Renders the page for the current URL. @param {boolean} [isFirst] */
function route(isFirst = false) {
  const [name = "", ...rest] = location.pathname.slice(1).split("/");
  end?.();
  const part = PARTS[name] ?? wall;
  end = part(main, decodeURIComponent(rest.join("/")));
  pageName = main.querySelector("h1")?.textContent ?? "";
  showTitle();
  for (const link of document.querySelectorAll("header nav a")) {
    if (link.getAttribute("href") === `/${name}`) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  if (!isFirst) main.focus({ preventScroll: true });
}

/** @param {string} path */
export function go(path) {
  history.pushState(null, "", path);
  scrollTo(0, 0);
  route();
}

document.addEventListener("click", (event) => {
  const link = event.target instanceof Element ? event.target.closest("a") : null;
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.button !== 0) return;
  if (link.origin !== location.origin || link.target || link.hasAttribute("download")) return;
  event.preventDefault();
  go(link.pathname);
});

/** @returns {HTMLElement} */
function header() {
  const [clinic, beds, urgent, looks, reach, simulated, clock, silent] = [
    h("a", { class: "clinic", href: "/" }), h("span"), h("span", { class: "badge high" }), h("span", { class: "badge" }),
    h("span"), h("span", { class: "badge" }, "SIMULATED"), h("span", { class: "clock" }), h("p", { class: "silent", role: "alert" })];
  const phones = h("a", { class: "badge", href: "/gateway" }, t("phones.down"));
  const sound = h("button", { onclick: () => (!live.isMonitoring() && isOn() ? quiet(live.now()) : switchOn().then(draw)) });
  sound.addEventListener("click", allowNotifications);
  const sleep = h("span", { class: "badge", title: t("sleep.hint") }, t("sleep"));
  const who = h("span", {}, me.name);
  const out = h("button", { onclick: async () => { await call("/leave", {}); localStorage.removeItem(WALL_DISPLAY); location.reload(); } }, t("sign_out"));
  const other = language === "de" ? ["en", "English"] : ["de", "Deutsch"];
  const tongue = h("button", { lang: other[0], onclick: () => setLanguage(other[0] ?? "en") }, other[1]);
  const names = ["", "messages", "patients", "access", "devices", "settings", "staff", "events", "gateway"];
  const nav = h("nav", { "aria-label": t("parts") }, names.map((name) => h("a", { href: `/${name}` }, t(`part.${name}`))));
  const top = h("header", {}, h("div", { class: "state" }, clinic, beds, urgent, looks, phones, sleep, simulated, reach, clock),
    h("div", { class: "who" }, nav, sound, h("details", { class: "menu" }, h("summary", {}, who), h("div", {}, tongue, out))));

  function draw() {
    const [status, silence] = [live.status, live.silence()];
    const { alarms, looks: low } = counts();
    setText(clinic, status?.clinic?.name ?? status?.doctor ?? "Vitalward");
    setText(beds, counted("patients.count", live.patients.size));
    setText(urgent, counted("alarms.count", alarms));
    urgent.hidden = alarms === 0;
    setText(looks, t("looks.count", { count: low }));
    looks.hidden = low === 0;
    simulated.hidden = ![...live.patients.values()].some((bed) => bed.readings.some((reading) => reading.simulated));
    phones.hidden = !status?.channels?.some((/** @type {{ kind: string, trouble: ?string }} */ one) => one.trouble && one.kind !== "webhook");
    const reached = status?.reach;
    // Hide the count of online patient apps while the gateway is unreachable, as it may be stale.
    setText(reach, reached?.patients && silence === null ? t(reached.asleep ? "reached.asleep" : "reached", { proved: reached.proved, patients: reached.patients, asleep: reached.asleep }) : "");
    setText(clock, new Date().toLocaleTimeString(language, { hourCycle: "h23" }));
    setText(sound, label());
    sound.classList.toggle("off", !isOn());
    sleep.hidden = !maySleep;
    setText(who, me.name);
    document.body.classList.toggle("deaf", silence !== null);
    setText(silent, status?.replaced_since ? t("superseded") : silence === null ? "" : t("silent", { age: duration(silence) }));
    silent.hidden = live.isMonitoring();
  }
  live.watch(draw);
  return h("div", { class: "above" }, top, discardWarning(), silent, alarmLine());
}

/** Shows the sign-in page, with an optional error message. @param {string} [why] */
function signIn(why) {
  const enter = (/** @type {Record<string, string>} */ values) => call("/enter", values).then(() => location.reload());
  const name = { name: "name", label: t("name"), required: true, autocomplete: "username" };
  const pin = { name: "pin", label: t("pin"), type: "password", required: true, autocomplete: "current-password" };
  const token = { name: "token", label: t("token"), type: "password", required: true, hint: t("token.hint") };
  fill(document.body, h("main", { class: "enter" }, h("h1", {}, "Vitalward"), why && h("p", { class: "trouble", role: "alert" }, why),
    h("p", {}, t("enter.staff")), form([name, pin], t("enter"), enter),
    h("p", {}, t("enter.owner"), " ", h("code", {}, "gateway web")),
    h("details", {}, h("summary", {}, t("enter.wall")), form([token], t("enter"), enter)),
    h("p", {}, h("a", { href: "/trust", target: "_self" }, t("trust.link")))));
  document.title = `${t("enter")} - Vitalward`;
}

/**
 * Prompts for a name and PIN, then runs the action as that user. For the signed-in user, this also renews the session.
 * @param {(login?: import("./api.js").Login) => Promise<any>} act
 */
async function reauthenticate(act) {
  const who = { name: "name", label: t("name"), value: live.calls.staff[me.name] ? me.name : "", required: true };
  const secret = { name: "pin", label: t("pin"), type: "password", required: true };
  /** @type {any} */
  let done;
  const isDone = await request(t("show_again"), [who, secret], t("ok"), async ({ name = "", pin = "" }) => {
    const isSame = name.trim().toLowerCase() === me.name.toLowerCase();
    if (isSame) Object.assign(me, await call("/enter", { name, pin }));
    done = await act(isSame ? undefined : { name, pin });
  });
  if (!isDone) throw new Refused("show_again", t("show_again"));
  return done;
}

/** Starts sounding alarms, including the alarm for a lost connection or session. @param {boolean} isSignedIn */
function monitor(isSignedIn) {
  prepare();
  live.listen(() => ring(live.calls, !live.isMonitoring(), live.now()));
  live.listen(showTitle);
  stayAwake();
  live.listen(reportAudible);
  live.follow(isSignedIn, () => {
    end?.();
    pageName = t("enter");
    signIn(t("signed_out"));
    document.querySelector("h1")?.after(h("button", { type: "button", onclick: () => quiet(live.now()) }, t("sound.quiet")));
  });
}

/** Lets a wall display recover unattended if its session is valid, but the first request failed. */
function reloadOnceSignedIn() {
  setTimeout(() => call("/me").then(() => location.reload(), reloadOnceSignedIn), 2_000);
}

async function start() {
  await loadCatalogue();
  if (location.pathname === "/trust") return trust(document.body);
  const link = location.hash.slice(1);
  history.replaceState(null, "", location.pathname);
  try {
    if (/^[0-9a-f]{32}$/.test(link)) await call("/enter", { link });
    Object.assign(me, await call("/me"));
  } catch (error) {
    const isOut = error instanceof Refused && error.code === "signed_out";
    if (localStorage.getItem(WALL_DISPLAY)) {
      monitor(false);
      if (!isOut) reloadOnceSignedIn();
    } else signIn(isOut || !(error instanceof Error) ? undefined : error.message);
    return undefined;
  }
  if (/^token \d/.test(me.name)) localStorage.setItem(WALL_DISPLAY, "yes");
  setReauthentication(reauthenticate);
  fill(document.body, h("a", { class: "skip", href: "#main", target: "_self" }, t("skip")), header(), lastAlarms(), main, notices);
  monitor(true);
  addEventListener("popstate", () => route());
  route(true);
  // Renew the session regularly, so that an open page stays signed in.
  setInterval(() => call("/me").catch(() => undefined), 600_000);
  return undefined;
}

await start();
