// The Staff page: accounts, duty status and access tokens.

import { may, me } from "./alarms.js";
import { ask } from "./api.js";
import { table } from "./chart.js";
import { attempt, request, show } from "./dialog.js";
import { fill, h } from "./dom.js";
import { importButton } from "./imports.js";
import { moment, t } from "./words.js";

const ROLES = ["nurse", "doctor", "technician", "administrator"];

/** @param {string} title @param {string} secret */
const showSecret = (title, secret) => show(title, (close) => [h("p", { class: "code" }, secret), h("p", {}, t("once")), h("button", { class: "main", onclick: close }, t("ok"))]);

/** @param {HTMLElement} main */
export function staff(main) {
  const [list, tokens] = [h("div"), h("div")];
  const role = { name: "role", label: t("role"), type: "select", options: ROLES.map((known) => /** @type {[string, string]} */ ([known, t(`role.${known}`)])) };
  const add = () => request(t("staff.add"), [{ name: "name", label: t("name"), required: true }, role], t("ok"), async (values) => {
    const { name, pin } = await ask("add_staff", values);
    await showSecret(t("pin.of", { name }), pin);
  }).then(draw);
  const token = () => request(t("token.add"), [{ name: "label", label: t("token.label"), required: true }, role, { name: "days", label: t("token.days"), type: "number", value: "366", required: true }], t("ok"), async (values) => {
    const made = await ask("create_token", { role: values["role"], label: values["label"], valid_ms: Number(values["days"]) * 86_400_000 });
    await showSecret(t("token"), made.token);
  }, t("token.hint")).then(drawTokens);
  fill(main, h("h1", {}, t("part.staff")), h("div", { class: "buttons" }, may("staff") && [h("button", { class: "main", onclick: add }, t("staff.add")), importButton("staff", () => attempt(draw))],
    may("duty") && importButton("rota", () => attempt(draw))), list,
    may("staff") && [h("h2", {}, t("tokens")), tokens, h("div", { class: "buttons" }, h("button", { onclick: token }, t("token.add")))]);

  async function draw() {
    const all = await ask("staff", {});
    const hasWard = (/** @type {any} */ member) => member.duties.some((/** @type {any} */ duty) => duty.patient === null);
    /**
     * Sets a duty status. Taking the last person off duty needs confirmation, because no nurse could undo it.
     * @param {string} name
     * @param {boolean} on
     */
    const duty = (name, on) => {
      const set = () => ask("duty", { name, on }).then(draw);
      return on || all.filter(hasWard).length > 1 ? attempt(set) : request(t("duty.last", { name }), [], t("duty.end"), set, t("duty.last.hint"));
    };
    // A token session has no staff record and is never on duty.
    const own = all.find((/** @type {any} */ member) => member.name === me.name);
    const isOffDuty = me.role === "nurse" && !(own && hasWard(own));
    fill(list, own && isOffDuty && h("p", { class: "quiet" }, t("duty.ask")), table([t("name"), t("role"), t("duty"), ""], all.map((/** @type {any} */ member) => {
      const [isOn, { name }] = [hasWard(member), member];
      return [["nurse", "doctor"].includes(member.role) ? h("a", { href: `/staff/${encodeURIComponent(name)}` }, name) : name, t(`role.${member.role}`), isOn ? t("on_duty") : "", h("div", { class: "buttons" },
        ["nurse", "doctor"].includes(member.role) && may("duty") && !isOffDuty && h("button", { onclick: () => duty(name, !isOn) }, t(isOn ? "duty.end" : "duty.begin")),
        may("staff") && h("button", { onclick: () => request(t("pin.new", { name }), [], t("ok"), async () => { await showSecret(t("pin.of", { name }), (await ask("change_pin", { name })).pin); }) }, t("pin.change")),
        may("staff") && h("button", { onclick: () => request(t("staff.remove.sure", { name }), [], t("staff.remove"), async () => { await ask("remove_staff", { name }); await draw(); }) }, t("staff.remove")))];
    })));
  }

  async function drawTokens() {
    const all = await ask("tokens", {});
    fill(tokens, table([t("token.label"), t("role"), t("until"), ""], all.map((/** @type {any} */ made) => [made.label ?? made.number, t(`role.${made.role}`), moment(made.expires),
      h("button", { onclick: () => attempt(() => ask("revoke_token", { number: made.number }).then(drawTokens)) }, t("revoke"))])));
  }
  attempt(draw);
  if (may("staff")) attempt(drawTokens);
}
