// Administration: the backup and its recovery key.

import { may } from "./alarms.js";
import { ask } from "./api.js";
import { attempt, loader, notice, request } from "./dialog.js";
import { card, h } from "./dom.js";
import * as live from "./live.js";
import { moment, size, t } from "./words.js";

export const editBackup = () => request(t("backup"), [{ name: "folder", label: t("backup.folder"), value: live.status?.backup?.folder ?? "", required: true }], t("ok"), async (values) => {
  const copy = await ask("back_up", { folder: values["folder"] });
  notice(t("backup.runs"));
  await ask("backup", { copy, wait_ms: 2_000 });
}, t("backup.hint"));

/** Shows the recovery key. The gateway forgets it once the owner confirms that it is stored. @param {boolean} isNew */
async function showKey(isNew) {
  const { words } = await ask("recovery_key", { new: isNew });
  await request(t("key"), [{ name: "stored", label: t("key.stored"), type: "checkbox", required: true }], t("ok"), () => ask("forget_recovery_key"),
    [t("key.keep"), " ", t("key.keep_setup"), h("span", { class: "recovery-key" }, words), isNew && h("strong", {}, t("key.keep_old"))]);
}

/** @type {import("./admin.js").Section} */
export function backup(place) {
  /** @type {() => Promise<void>} */
  const load = loader(place, () => ask("backup", { copy: 0, wait_ms: 0 }), (/** @type {import("./types.js").Schemas["BackupView"]} */ now) => {
    const facts = [[t("backup.folder"), now.folder], [t("backup.last"), moment(now.last) || t("nothing")], [t("backup.size"), now.bytes && size(now.bytes)], [t("backup.checked"), moment(now.checked)]];
    const renew = () => request(t("key.new.sure"), [], t("key.new"), () => showKey(true), t("key.new.hint"));
    return [h("div", { class: "cards" },
      card(t("backup"), now.folder ? h("dl", { class: "facts" }, facts.filter(([, value]) => value).flatMap(([key, value]) => [h("dt", {}, key), h("dd", {}, value)])) : h("p", {}, t("backup.none")),
        [now.trouble, now.found, now.same_disk && t("backup.same_disk")].filter(Boolean).map((why) => h("p", { class: "trouble" }, why)),
        h("p", { class: "buttons" }, h("button", { class: !now.folder && "main", onclick: () => editBackup().then(load) }, t(now.folder ? "backup.change" : "backup.set_up")))),
      card(t("key"), h("p", {}, t(now.recovery_key_waits ? "key.waits" : "key.saved")), !may("open") ? h("p", { class: "quiet" }, t("owner_only"))
        : h("p", { class: "buttons" }, now.recovery_key_waits ? h("button", { class: "main", onclick: () => attempt(() => showKey(false)).then(load) }, t("key.show"))
          : h("button", { onclick: () => renew().then(load) }, t("key.new")))))];
  });
  return load;
}
