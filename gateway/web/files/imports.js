// Imports a table of patients, staff or shifts after a preview.

import { ask } from "./api.js";
import { table } from "./chart.js";
import { cancel, chosenFile, form, request, show } from "./dialog.js";
import { h } from "./dom.js";
import { t } from "./words.js";

/** @typedef {import("./types.js").Schemas["TableImportView"]} Result */

const MAX_BYTES = 1 << 20;

/** Encodes a table for upload. @param {File | undefined} file */
export async function base64(file) {
  if (!file || file.size > MAX_BYTES) throw new Error(t("import.large"));
  return btoa(Array.from(new Uint8Array(await file.arrayBuffer()), (byte) => String.fromCharCode(byte)).join(""));
}

/** Lists the rows, with errors first. @param {Result} result */
const report = ({ applied, rows, notices }) => [h("ul", {}, notices.map((text) => h("li", {}, text))),
  rows.some(({ pin }) => pin) && h("p", { class: "warning" }, t("once")),
  table([t("import.line"), t("state"), t("what")], [...rows].sort((a, b) => Number(b.outcome === "error") - Number(a.outcome === "error")).map(({ line, outcome, text, patient, pin }) =>
    [line, h("span", { class: outcome === "error" ? "caution" : "" }, t(outcome === "import" && applied ? "import.done" : `import.${outcome}`)), [h("bdi", {}, text), (patient ?? pin) && h("b", {}, ` ${patient ?? `PIN ${pin}`}`)]]))];

/** Resolves to whether the user imported the rows. @param {"patients" | "staff" | "rota"} kind @param {string} data the file in base64 */
async function preview(kind, data) {
  let isImported = false;
  /** @type {Result} */
  const planned = await ask("import", { kind, data });
  const [count, hasErrors] = [planned.rows.filter(({ outcome }) => outcome === "import").length, planned.rows.some(({ outcome }) => outcome === "error")];
  await show(t("import.preview"), (close) => [hasErrors && h("p", { class: "warning" }, t("import.errors")), report(planned),
    hasErrors || count === 0 ? cancel(close) : form([], t("import.apply", { count }), async () => {
      const done = await ask("import", { kind, data, apply: true });
      isImported = true;
      await show(t(`import.${kind}`), (end) => [report(done), h("button", { class: "main", onclick: end }, t("ok"))]);
      close();
    }, cancel(close))]);
  return isImported;
}

/** @param {"patients" | "staff" | "rota"} kind @param {() => void} reload */
export const importButton = (kind, reload) => h("button", {
  onclick: () => request(t(`import.${kind}`), [{ name: "file", label: t("file"), type: "file", required: true, hint: t(`import.${kind}.hint`) }], t("import.preview"), async () => {
    if (!(await preview(kind, await base64(chosenFile())))) throw new Error(t("import.not"));
  }).then(reload),
}, t(`import.${kind}`));
