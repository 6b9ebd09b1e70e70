// Questions in front of the page. Esc leaves each without doing anything.

import { fill, h } from "./dom.js";
import { t } from "./words.js";

/** @import { Child } from "./dom.js" */

/**
 * A line to fill in.
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {string} [type] of the input; `select`, `textarea`, `checkbox`, `limits` or `several` of the options, too
 * @property {string} [value]
 * @property {[string, string][]} [options] of a `select`: each value and what stands for it
 * @property {string} [hint]
 * @property {string} [step] of a number
 * @property {boolean} [required]
 * @property {string} [autocomplete]
 */

let number = 0;

/**
 * Shows something until it is left.
 * @param {string} title
 * @param {(close: () => void) => (Child | Child[])[]} content
 * @returns {Promise<void>} when it is closed
 */
export function show(title, content) {
  // What was refused before says nothing of this.
  document.querySelector("#notice .bad")?.remove();
  const id = `dialog-${++number}`;
  const dialog = h("dialog", { "aria-labelledby": id });
  fill(dialog, h("h2", { id }, title), h("div", { class: "body" }, content(() => dialog.close()).flat()));
  document.body.append(dialog);
  // Whoever fills in something must still be able to take an alarm.
  const line = document.querySelector(".alarm-line");
  if (line) dialog.prepend(line);
  let isWarned = false;
  dialog.addEventListener("input", () => { isWarned = false; });
  dialog.addEventListener("cancel", (event) => {
    // What is on its way is not left: somebody would do it twice. What was typed is not lost by one key.
    const isTyped = [...dialog.querySelectorAll("input, textarea")].some((field) => "defaultValue" in field && "value" in field && field.value !== field.defaultValue);
    if (!dialog.querySelector("form[aria-busy]") && (isWarned || !isTyped)) return;
    event.preventDefault();
    isWarned = true;
    const trouble = dialog.querySelector(".trouble");
    if (trouble && isTyped) fill(trouble, t("typed_is_lost"));
  });
  dialog.showModal();
  const first = [...dialog.querySelectorAll("input, textarea, select, summary, button")].find((part) => !line?.contains(part));
  // A question is not answered by the second half of the Enter that has opened it.
  const safe = (first?.matches("form button.main") && dialog.querySelector("button.cancel")) || first;
  if (safe instanceof HTMLElement) safe.focus();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      const home = [...document.querySelectorAll("dialog[open]")].at(-1);
      if (line && home && line.parentElement !== home) home.prepend(line);
      else if (line && !home) document.querySelector(".above")?.append(line);
      resolve();
    });
  });
}

/** @param {Field} field @param {string} id */
function input({ name, type = "text", value = "", options = [], required, autocomplete, hint, step }, id) {
  const described = hint ? `${id}-hint` : null;
  const common = { id, name, required: Boolean(required), "aria-describedby": described };
  if (type === "select") {
    return h("select", common, options.map(([key, said]) => h("option", { value: key, selected: key === value }, said)));
  }
  if (type === "several") {
    const all = options.map(([key, said]) => h("label", {}, h("input", { type: "checkbox", name, value: key, checked: true }), " ", said));
    return h("details", { id }, h("summary", {}, value), all);
  }
  if (type === "textarea") return h("textarea", { ...common, rows: 4 }, value);
  if (type === "checkbox") return h("input", { ...common, type, checked: value === "yes", value: "yes" });
  return h("input", { ...common, type, value, step, autocomplete: autocomplete ?? "off" });
}

/** A range such as `50..120` or `off`, as the values `NAME.low`, `NAME.high` and `NAME.off`. @param {Field} field */
function limits({ name, label, value = "" }) {
  const ends = value === "off" ? [] : value.split("..");
  const off = h("input", { type: "checkbox", name: `${name}.off`, checked: value === "off" });
  // Typing a limit switches the alarm on again.
  const oninput = () => { off.checked = false; };
  return h("fieldset", { class: "field limits" }, h("legend", {}, label), ["low", "high"].map((end, at) =>
    h("label", {}, t(`limits.${end}`), h("input", { type: "number", min: 0, max: 999, step: 0.1, name: `${name}.${end}`, value: ends[at], oninput }))),
  h("label", {}, off, t("limits.off")));
}

/**
 * Fields with a button; what goes wrong stands below them, and what was typed stays.
 * @param {Field[]} fields
 * @param {string} submit
 * @param {(values: Record<string, string>) => Promise<void>} act
 * @param {Child} [beside] the button
 */
export function form(fields, submit, act, beside) {
  const trouble = h("p", { class: "trouble", role: "alert" });
  const button = h("button", { class: "main" }, submit);
  const lines = fields.map((field) => {
    if (field.type === "limits") return limits(field);
    const id = `field-${++number}`;
    const hint = field.hint && h("small", { id: `${id}-hint` }, field.hint);
    return h("div", { class: `field ${field.type ?? "text"}` }, h("label", { for: id }, field.label), input(field, id), hint);
  });
  const foot = [trouble, h("p", { class: "buttons" }, button, beside)];
  const element = h("form", {
    onsubmit: async (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      button.disabled = true;
      element.setAttribute("aria-busy", "true");
      fill(trouble);
      /** @type {Record<string, string>} */
      const values = {};
      for (const [name, value] of new FormData(element)) values[name] = name in values ? `${values[name]} ${value}` : String(value);
      try {
        await act(values);
      } catch (error) {
        fill(trouble, error instanceof Error ? error.message : String(error));
      }
      element.removeAttribute("aria-busy");
      button.disabled = false;
    },
  }, lines, beside ? h("div", { class: "foot" }, foot) : foot);
  return element;
}

/**
 * A form in front of the page; true if it was done.
 * @param {string} title
 * @param {Field[]} fields
 * @param {string} submit
 * @param {(values: Record<string, string>) => Promise<void>} act
 * @param {Child | Child[]} [before] what is to be read first
 */
export async function request(title, fields, submit, act, before) {
  let isDone = false;
  await show(title, (close) => [
    before && h("p", {}, before),
    form(fields, submit, async (values) => {
      await act(values);
      isDone = true;
      close();
    }, cancel(close)),
  ]);
  return isDone;
}

/** @param {() => void} close */
export function cancel(close) {
  return h("button", { class: "cancel", type: "button", onclick: close }, t("cancel"));
}

/** Says something for a while at the foot of the page. @param {string} said @param {boolean} [isBad] */
export function notice(said, isBad = false) {
  const place = document.querySelector("#notice");
  if (!place) return;
  const text = h("p", { class: isBad ? "bad" : "" }, said);
  fill(place, text);
  setTimeout(() => text.remove(), isBad ? 15_000 : 6_000);
}

/** Does something, and says why if it cannot be done. @param {() => Promise<unknown>} act */
export async function attempt(act) {
  try {
    return await act();
  } catch (error) {
    notice(error instanceof Error ? error.message : String(error), true);
    return undefined;
  }
}
