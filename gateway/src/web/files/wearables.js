// Devices that patients wear, and their firmware.

import { may } from "./alarms.js";
import { ask } from "./api.js";
import { whence } from "./bed.js";
import { table } from "./chart.js";
import { attempt, request } from "./dialog.js";
import { fill, h } from "./dom.js";
import { showRefused, showWaiting } from "./legacy.js";
import * as live from "./live.js";
import { moment, t } from "./words.js";

/** @import { Wearable } from "./types.js" */

/** @param {HTMLElement} main */
export function devices(main) {
  const [list, images, refused, waiting] = [h("div"), h("div"), h("div"), h("p", { class: "waiting" })];
  fill(main, h("h1", {}, t("part.devices")), waiting, list, refused, h("h2", {}, t("firmware")), images,
    may("equip") && h("div", { class: "buttons" }, h("button", { onclick: publish }, t("firmware.publish"))));
  let drawn = "";

  const draw = () => {
    showWaiting(waiting);
    showRefused(refused);
    const now = JSON.stringify(live.wearables.map((device) => [device.id, device.connected, device.status?.battery, device.patient, device.status?.sample_ms, device.status?.upload_ms, device.status?.waiting, device.status?.firmware_version, live.nameOf(device.patient)]));
    if (now === drawn) return;
    drawn = now;
    const sorted = [...live.wearables].sort((a, b) => live.compare(a.patient, b.patient));
    fill(list, table([t("name"), t("patient"), t("state"), t("battery"), t("measures"), t("waits"), t("firmware"), ""], sorted.map((device) => {
      const { status, name, id, origin } = device;
      const seconds = (/** @type {number | undefined} */ ms) => (ms === undefined ? "--" : `${ms / 1000} s`);
      const first = [(name ?? id) + whence(origin), h("a", { href: `/bed/${device.patient}` }, live.nameOf(device.patient)), device.connected ? t("on") : t("off_since", { time: moment(device.since) })];
      // An old device or a hospital's tells nothing of itself, and can be told nothing.
      if (origin || device.brokered) return [...first, null, null, null, null, may("pair") && h("button", { onclick: () => revoke(device, "old.take") }, t("old.take"))];
      return [...first, typeof status?.battery === "number" ? `${status.battery} %` : "--", `${seconds(status?.sample_ms)} / ${seconds(status?.upload_ms)}`,
        // A device tells this only now and then.
        status ? t("waits.at", { count: status.waiting, time: moment(Date.now() - status.age_ms) }) : "--", status ? `${status.firmware}, v${status.firmware_version}` : "--",
        h("div", { class: "buttons" }, may("equip") && h("button", { onclick: () => set(device) }, t("intervals")), may("pair") && h("button", { onclick: () => revoke(device, "revoke") }, t("revoke")))];
    })));
  };

  /** @param {Wearable} device */
  const set = ({ name, id, status }) => request(t("intervals.of", { name: name ?? id }), [
    { name: "sample", label: t("intervals.sample"), type: "number", value: String((status?.sample_ms ?? 1000) / 1000), required: true },
    { name: "upload", label: t("intervals.upload"), type: "number", value: String((status?.upload_ms ?? 1000) / 1000), required: true },
  ], t("ok"), async (values) => {
    await ask("settings", { name: id, sample_ms: Number(values["sample"]) * 1000, upload_ms: Number(values["upload"]) * 1000 });
  }, t("intervals.hint"));

  /** @param {Wearable} device @param {string} key of its words */
  const revoke = ({ name, id, patient }, key) => request(t(`${key}.sure`, { name: name ?? id, who: live.nameOf(patient) }), [], t(key), async () => {
    await ask("revoke", { kind: "wearable", name: id });
  }, t(`${key}.hint`));

  async function drawImages() {
    const all = await ask("firmware", {});
    const called = (/** @type {string} */ id) => live.wearables.find((device) => device.id === id)?.name ?? id.slice(0, 8);
    fill(images, table([t("hardware"), t("version"), t("since"), ""], all.map((/** @type {any} */ image) => [image.hardware,
      image.only?.length ? `${image.version} (${t("firmware.only")} ${image.only.map(called).join(", ")})` : image.version, moment(image.published),
      may("equip") && h("button", { onclick: () => attempt(() => ask("withdraw_firmware", { image: image.image }).then(drawImages)) }, t("firmware.withdraw"))])));
  }

  function publish() {
    return request(t("firmware.publish"), [{ name: "file", label: t("file"), type: "file", required: true }, { name: "key", label: t("firmware.key") }], t("ok"), async (values) => {
      const file = /** @type {HTMLInputElement | null} */ (document.querySelector('dialog input[type="file"]'))?.files?.[0];
      const bytes = new Uint8Array(await (file?.arrayBuffer() ?? new ArrayBuffer(0)));
      const image = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
      await ask("publish_firmware", { image, key: values["key"] || null });
      await drawImages();
    }, t("firmware.hint"));
  }
  attempt(drawImages);
  return live.watch(draw);
}
