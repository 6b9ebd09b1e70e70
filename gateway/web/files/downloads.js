// Downloads of vitals and records as CSV or as a workbook.

import { Refused, withReauthentication } from "./api.js";
import { attempt } from "./dialog.js";
import { h } from "./dom.js";

/** @param {Blob} content @param {string} name */
export function saveFile(content, name) {
  const href = URL.createObjectURL(content);
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Fetches a file before saving it, so that a refusal such as too many rows shows its cause. @param {string} address */
async function save(address) {
  const response = await fetch(address);
  if (!response.ok) {
    const { code = "failed", error = response.statusText, summary } = await response.json().catch(() => ({}));
    throw new Refused(code, error, summary);
  }
  saveFile(await response.blob(), response.headers.get("content-disposition")?.split('"')[1] ?? "");
}

/**
 * The controls for both formats. Vitals as CSV are a plain link, because they need no PIN and have no size limit.
 * @param {string} path
 * @param {Record<string, string | number | null | undefined>} wanted the patient and the period
 */
export function downloads(path, wanted) {
  const given = Object.entries(wanted).flatMap(([key, value]) => (value === null || value === undefined ? [] : [[key, String(value)]]));
  const address = (/** @type {string} */ format) => `${path}?${new URLSearchParams([...given, ["format", format]])}`;
  const button = (/** @type {string} */ format, /** @type {string} */ label) =>
    h("button", { type: "button", onclick: () => attempt(() => withReauthentication(() => save(address(format)))) }, label);
  return [path === "/vitals.csv" ? h("a", { class: "button", download: "", href: address("csv-utf8") }, "CSV") : button("csv-utf8", "CSV"), button("xlsx", "Excel")];
}
