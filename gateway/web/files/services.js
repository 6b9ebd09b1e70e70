// Administration: notification servers, MQTT brokers and webhooks. The gateway tests settings before it applies them.

import { ask } from "./api.js";
import { attempt, loader, notice, request } from "./dialog.js";
import { card, h } from "./dom.js";
import * as live from "./live.js";
import { testChannels } from "./member.js";
import { t } from "./words.js";

/** @import { Field } from "./dialog.js" */
/** @import { Schemas } from "./types.js" */
/** @typedef {Schemas["ServiceView"]} Service */
/** @typedef {Schemas["ServiceKind"]} Kind */

/** Each kind's keys, as in the configuration file. `!` marks a required key, and those after `|` are rarely needed. */
const KEYS = {
  mail: "server! from! user password | ca allow_plain hello_name rate_burst rate_per_minute rate_per_day",
  telegram: "token! | api ca proxy allow_plain",
  ntfy: "server! token | ca proxy allow_plain rate_burst rate_per_minute rate_per_day",
  mqtt: "broker! topics subscribe user password broker_may_read | interval spot_devices ca certificate certificate_key allow_plain",
  webhook: "url! secret! events! | ca proxy allow_plain",
};
/** The input type of each key that is not plain text. @type {Record<string, string>} */
const TYPES = { password: "password", token: "password", proxy: "password", ca: "textarea", certificate: "textarea", certificate_key: "textarea", topics: "select",
  allow_plain: "checkbox", broker_may_read: "checkbox", rate_burst: "number", rate_per_minute: "number", rate_per_day: "number" };
/** @type {Record<string, string>} */
const EXAMPLES = { "mail.server": "smtp+starttls://mail.clinic.example", "mail.from": "ward@clinic.example", "ntfy.server": "https://ntfy.clinic.example",
  "mqtt.broker": "mqtts://broker.clinic.example", "mqtt.subscribe": "hospital/+/ward/+/patient/+", "mqtt.spot_devices": "hospital_1_patient_7, hospital_1_patient_8",
  "webhook.url": "https://pager.clinic.example/hook", "webhook.events": "alarm, duty" };

const isNamed = (/** @type {Kind} */ kind) => kind === "mqtt" || kind === "webhook";
const title = (/** @type {Kind} */ kind, name = "") => [t(`service.${kind}`), name].filter(Boolean).join(": ");
const newSecret = () => `whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))))}`;

/** @param {Kind} kind @param {Service} [old] @returns {Field[]} */
function fields(kind, old) {
  return KEYS[kind].split("|").flatMap((group, isRare) => group.trim().split(" ").flatMap((word) => {
    const name = word.replace("!", "");
    const [isStored, isRequired, example, value] = [old?.secrets.includes(name), word !== name, EXAMPLES[`${kind}.${name}`], old?.values[name]];
    const isNew = name === "secret" && !old;
    const field = {
      name, label: t(`setting.${name}`), type: TYPES[name] ?? "text", required: isRequired && !isStored, isAdvanced: isRare > 0, autocomplete: TYPES[name] === "password" ? "new-password" : "off",
      value: isNew ? newSecret() : value === true ? "yes" : [value || value === 0 ? value : []].flat().join(", "),
      hint: isStored ? t("setting.stored") : isNew ? t("setting.secret.hint") : example ? t("setting.example", { example }) : "",
      options: /** @type {[string, string][]} */ (["", "ward", "home-assistant", "pico"].map((layout) => [layout, layout || t("nothing")])),
    };
    return isStored && !isRequired ? [field, { name: `${name}.clear`, label: t("setting.clear", { what: field.label }), type: "checkbox", isAdvanced: true }] : [field];
  }));
}

/** Converts a form's text to a section's values. A stored secret that was left empty is omitted, which keeps it. @param {Field[]} all @param {Record<string, string>} typed @param {Service} [old] */
function sectionOf(all, typed, old) {
  return Object.fromEntries(all.filter(({ name }) => !name.includes(".")).flatMap(({ name, type }) => {
    const text = type === "password" ? typed[name] ?? "" : typed[name]?.trim() ?? "";
    if (!text && old?.secrets.includes(name) && !typed[`${name}.clear`]) return [];
    return [[name, ["events", "spot_devices"].includes(name) ? text.split(/[\s,]+/).filter(Boolean) : type === "checkbox" ? text === "yes" : type === "number" && text ? Number(text) : text]];
  }));
}

/** @param {Kind} kind @param {Service[]} others @param {Service} [old] */
function edit(kind, others, old) {
  const all = fields(kind, old);
  const naming = isNamed(kind) && !old ? [{ name: "name", label: t("name"), required: true, hint: t("setting.name.hint") }] : [];
  const untested = { name: "untested", label: t("setting.untested"), type: "checkbox", isAdvanced: true };
  return request(title(kind, old?.name), [...naming, ...all, untested], t("setting.save"), async (typed) => {
    const name = old?.name ?? typed["name"]?.trim() ?? "";
    if (!old && others.some((other) => other.name.toLowerCase() === name.toLowerCase())) throw new Error(t("setting.name.taken"));
    await ask("configure_service", { kind, name, values: sectionOf(all, typed, old), untested: typed["untested"] === "yes" }).catch((error) => {
      // The gateway's message names keys of the configuration file, so replace them with the fields' labels.
      const label = (/** @type {string} */ key) => all.find((field) => field.name === key)?.label ?? key;
      throw new Error(error.message.replace(/set (\w+) = true/, (/** @type {string} */ _, /** @type {string} */ key) => `select "${label(key)}"`).replace(/^[a-z_]+(?=:)|\b[a-z]+_[a-z_]+\b/g, label));
    });
    notice(t(isNamed(kind) ? "setting.saved" : "setting.saved.staff"));
  });
}

/** @param {Service} service @param {Schemas["ChannelView"][]} channels */
function remove({ kind, name }, channels) {
  const users = channels.filter((channel) => channel.who && channel.kind === kind).map(({ who }) => who).join(", ");
  return request(t("setting.remove.sure", { what: title(kind, name) }), [], t("staff.remove"), () => ask("configure_service", { kind, name, values: null }),
    users ? h("strong", {}, t("setting.remove.staff", { names: users })) : t(`setting.remove.${isNamed(kind) ? kind : "unused"}`));
}

/** Why a service is failing, or null. @param {Service} service @param {Schemas["ChannelView"][]} channels @param {{broker: string, trouble?: string}[]} brokers */
function trouble({ kind, name, server, trouble: unused }, channels, brokers) {
  const status = kind === "mqtt" ? brokers.find(({ broker, trouble: why }) => why && `${broker}:`.startsWith(`${server?.toLowerCase()}:`))
    : channels.find((one) => !one.who && one.channel === `${kind} ${name}`.trim());
  return unused ?? status?.trouble ?? null;
}

/** @param {Kind[]} kinds @returns {import("./admin.js").Section} */
export const services = (kinds) => (place) => {
  const fetched = async () => {
    const [{ services: all }, channels, status] = await Promise.all(["configuration", "channels", "status"].map((verb) => ask(verb)));
    return { all: /** @type {Service[]} */ (all).map((one) => ({ ...one, trouble: trouble(one, channels, status.mqtt ?? []) })), channels };
  };
  /** @type {() => Promise<void>} */
  const load = loader(place, fetched, ({ all, channels }) => [h("div", { class: "cards" }, kinds.map((kind) => {
    const own = all.filter((one) => one.kind === kind);
    const button = (/** @type {string} */ key, /** @type {() => Promise<unknown>} */ act) => h("button", { onclick: () => attempt(act).then(load) }, t(key));
    return card(title(kind), h("p", { class: "quiet" }, t(`service.${kind}.about`)), h("ul", { class: "plain" }, own.map((one) => h("li", {},
      one.name && h("b", {}, `${one.name} `), h("span", { class: "text" }, one.server ?? "api.telegram.org"), one.fixed && h("small", {}, t("fixed")),
      one.trouble ? h("p", { class: "trouble" }, live.named(one.trouble)) : h("p", { class: "fine" }, t("setting.active")),
      h("div", { class: "buttons" }, kind !== "mqtt" && button("setting.test", () => testChannels(`${kind} ${one.name}`.trim(), false)),
        !one.fixed && [button("change", () => edit(kind, own, one)), button("staff.remove", () => remove(one, channels))])))),
    (isNamed(kind) || own.length === 0) && h("p", { class: "buttons" }, button(isNamed(kind) ? "setting.add" : "setting.set_up", () => edit(kind, own))));
  }))]);
  return load;
};
