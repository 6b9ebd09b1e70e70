// The web interface's entry point: sign-in and routing.

import { access } from "./access.js";
import { administration } from "./admin.js";
import { alarmList } from "./alarmlist.js";
import { alarmPage } from "./alarmpage.js";
import { may, me } from "./alarms.js";
import { setReauthentication, call, Refused } from "./api.js";
import { headline, stayAwake } from "./awake.js";
import { reportAudible } from "./audible.js";
import { form, notice, request } from "./dialog.js";
import { fill, h, holdPress } from "./dom.js";
import { guardedBedPage } from "./bedaccess.js";
import { events } from "./events.js";
import { gateway } from "./gateway.js";
import { header, markCurrent, NOTICE, WALL_DISPLAY } from "./header.js";
import * as live from "./live.js";
import { memberPage } from "./member.js";
import { messages } from "./messages.js";
import { status as networkStatus } from "./network.js";
import { lastAlarms } from "./outage.js";
import { people } from "./people.js";
import { provisioning } from "./provisioning.js";
import { isOn, prepare, quiet, ring } from "./sound.js";
import { staff } from "./staff.js";
import { trust } from "./trust.js";
import { wall } from "./wall.js";
import { devices } from "./wearables.js";
import { loadCatalogue, t } from "./words.js";
import { worklist } from "./worklist.js";

/**
 * Renders a page into `main`, and may return a clean-up function.
 * @typedef {(main: HTMLElement, rest: string) => (() => void) | void} Part
 */

/** The Settings page, which opens Provisioning by default for users who may provision devices. @type {Part} */
const settings = (place, rest) => (rest === "network/provisioning" || (rest !== "network/status" && may("equip")) ? provisioning : networkStatus)(place);

/** The alarm lists, or one alarm by its number. @type {Part} */
const alarms = (place, rest) => (/^\d+$/.test(rest) ? alarmPage(place, Number(rest)) : alarmList(place, rest));

/** The pages by first path segment, which `src/page.rs` must list too. @type {Record<string, Part>} */
const PARTS = { ward: wall, worklist, alarms, bed: guardedBedPage, messages, patients: people, access, devices, staff: (place, rest) => (rest ? memberPage(place, rest) : staff(place)), events, gateway, settings, admin: administration };

const SIGN_IN_LINK = /^[0-9a-f]{32}$/;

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
  const [first, ...rest] = location.pathname.slice(1).split("/");
  // A phone has no room for the ward overview, so it starts with the worklist.
  const name = first || (matchMedia("(width < 700px)").matches ? "worklist" : "ward");
  end?.();
  const part = PARTS[name] ?? wall;
  end = part(main, decodeURIComponent(rest.join("/")));
  pageName = main.querySelector("h1")?.textContent ?? "";
  showTitle();
  markCurrent(name);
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
  // The banner must not change the patient behind an open form.
  if (!link.closest("dialog .alarm-line")) go(link.pathname);
});
document.addEventListener("pointerdown", holdPress);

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
  }, me.role === "owner" && t("show_again.owner"));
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
  // A sign-in link that is opened in this tab changes only the fragment, which does not load the page again.
  addEventListener("hashchange", () => SIGN_IN_LINK.test(location.hash.slice(1)) && location.reload());
  history.replaceState(null, "", location.pathname);
  try {
    if (SIGN_IN_LINK.test(link)) await call("/enter", { link });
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
  const left = globalThis.sessionStorage.getItem(NOTICE);
  globalThis.sessionStorage.removeItem(NOTICE);
  if (left) notice(left);
  // Renew the session regularly, so that an open page stays signed in.
  setInterval(() => call("/me").catch(() => undefined), 600_000);
  return undefined;
}

await start();
