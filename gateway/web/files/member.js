// A nurse's or doctor's page: the channels that send alarms to their phone, their rota and their quiet hours.

import { may, me } from "./alarms.js";
import { ask } from "./api.js";
import { table } from "./chart.js";
import { attempt, loader, request, show } from "./dialog.js";
import { fill, h, setText } from "./dom.js";
import * as live from "./live.js";
import { moment, t } from "./words.js";

/** @import { Child } from "./dom.js" */
/** @import { Schemas } from "./types.js" */

/** @param {string} title @param {Child[]} content */
const inform = (title, content) => show(title, (close) => [content, h("p", { class: "buttons" }, h("button", { class: "main", onclick: close }, t("ok")))]);

/** Adds a channel, and says what to do on the phone. @param {string} name @param {string} kind */
async function addChannel(name, kind) {
  const title = `${t(`channel.${kind}`)}: ${name}`;
  const fields = [...kind === "mail" ? [{ name: "address", label: t("channel.mailbox"), type: "email", required: true }] : [],
    { name: "names", label: t("channel.names"), type: "checkbox", hint: t("channel.names.hint") }];
  await request(title, fields, t("ok"), async ({ address, names }) => {
    /** @type {Schemas["AddedChannel"]} */
    const { code, link } = await ask("add_channel", { name, kind, address, names: names === "yes" });
    await inform(title, [code && h("p", {}, t("channel.code", { name })), code && h("p", {}, h("code", {}, `/start ${code}`)),
      kind === "ntfy" && h("p", {}, t("channel.subscribe")), link && h("p", { class: "text" }, h("a", { href: link, target: "_blank", rel: "noreferrer" }, link)), h("p", {}, t("channel.then"))]);
  });
}

/** Tests a staff member's channels, or a server. @param {string} name @param {boolean} [isPerson] */
export async function testChannels(name, isPerson = true) {
  /** @type {Schemas["ChannelTest"][]} */
  const results = await ask("test_channel", { name });
  await inform(t(isPerson ? "channel.test" : "setting.test"), results.map(({ channel, confirmed, answer }) =>
    h("p", { class: confirmed ? "" : "bad" }, `${channel}: ${confirmed ? (isPerson ? t("channel.confirmed") : answer) : t("channel.failed", { why: answer })}`)));
}

/** @param {string} name @param {Schemas["ChannelView"][]} all @param {boolean} mayEdit @param {() => Promise<void>} reload */
function channels(name, all, mayEdit, reload) {
  const [own, servers] = [all.filter(({ who }) => who === name), all.filter(({ who, kind }) => !who && kind !== "webhook")];
  /** @param {string} kind */
  const remove = (kind) => request(t("channel.remove.sure", { name, kind: t(`channel.${kind}`) }), [], t("staff.remove"),
    () => ask("remove_channel", { name, kind }).then(reload), t("channel.remove.hint"));
  const rows = own.map(({ kind, address, trouble, confirmed }) => [t(`channel.${kind}`), h("span", { class: "text" }, address),
    trouble ? h("strong", {}, t("channel.failed", { why: trouble })) : confirmed ? t("channel.last", { time: moment(confirmed) }) : t("channel.untested"),
    mayEdit && h("button", { onclick: () => remove(kind) }, t("staff.remove"))]);
  return h("section", { class: "card" }, h("h2", {}, t("member.channels")),
    rows.length > 0 ? table([t("channel"), t("channel.address"), t("channel.state"), ""], rows) : h("p", {}, t(servers.length > 0 ? "member.channels.none" : "member.servers.none")),
    mayEdit && h("div", { class: "buttons" }, own.length > 0 && h("button", { class: "main", onclick: () => attempt(() => testChannels(name)).then(reload) }, t("channel.test")),
      servers.filter((server) => own.every(({ kind }) => kind !== server.kind)).map(({ kind }) =>
        h("button", { onclick: () => addChannel(name, kind).then(reload) }, t("channel.add", { kind: t(`channel.${kind}`) })))));
}

/** @param {string} name @param {"rota" | "quiet"} kind @param {Schemas["HoursView"][]} all @param {boolean} mayEdit @param {() => Promise<void>} reload */
function schedule(name, kind, all, mayEdit, reload) {
  const [title, current] = [t(`hours.${kind}`), all.find(({ who }) => who === name)?.hours];
  const change = () => request(`${title}: ${name}`, [{ name: "hours", label: t("hours.field"), type: "textarea", value: current ?? "", hint: t("hours.example") }], t("ok"),
    async ({ hours = "" }) => {
      const save = () => ask(kind === "rota" ? "rota" : "quiet_hours", { name, hours: hours.trim() || "off" }).then(reload);
      const doubt = kind === "rota" && await ask("check_rota", { hours });
      if (!doubt) await save();
      else if (!(await request(t("hours.sure"), [], t("hours.sure.yes"), save, doubt))) throw new Error(t("not_saved"));
    }, t(`hours.${kind}.hint`));
  return h("section", { class: "card", "aria-label": title }, h("h2", {}, title), h("p", {}, current ?? t("nothing")), h("p", { class: "quiet" }, t(`hours.${kind}.hint`)),
    mayEdit && h("div", { class: "buttons" }, h("button", { onclick: change }, t("hours.change"))));
}

/** @param {HTMLElement} main @param {string} name */
export function memberPage(main, name) {
  const [content, gaps] = [h("div"), h("p", { class: "worries", role: "status" })];
  fill(main, h("h1", {}, name), gaps, content);
  const mayEdit = may("phone") && (me.name === name || may("staff"));
  const fetched = () => Promise.all([ask("staff", {}), ask("channels", {}), ask("hours", { kind: "rota" }), ask("hours", { kind: "quiet" })]);
  /** @type {() => Promise<void>} */
  const load = loader(content, fetched, ([staff, all, rotas, quiet]) => {
    if (!staff.some((/** @type {Schemas["MemberView"]} */ one) => one.name === name && ["nurse", "doctor"].includes(one.role))) return [h("p", { class: "empty" }, t("member.unknown"))];
    return [channels(name, all, mayEdit, load), h("div", { class: "cards" }, schedule(name, "rota", rotas, may("duty"), load), schedule(name, "quiet", quiet, mayEdit, load))];
  });
  load();
  const ends = [live.subscribe(({ event }) => ["channel", "hours", "missed"].includes(event) && load()), live.watch(() => {
    const hours = live.status?.coverage?.uncovered;
    gaps.hidden = !hours;
    setText(gaps, hours ? t("hours.uncovered", { hours }) : "");
  })];
  return () => ends.forEach((end) => end());
}
