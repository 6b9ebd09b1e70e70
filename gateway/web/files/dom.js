// DOM helpers. Strings always become text nodes, so user input cannot inject HTML.

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => void)>} Attributes */

/**
 * Creates an element with attributes, listeners (such as `onclick`) and children.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} [attributes]
 * @param {(Child | (Child | Child[])[])[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice(2), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, String(value));
  }
  element.append(...nodes(children.flat(2)));
  return element;
}

/** @param {Child[]} children @returns {(Node | string)[]} */
function nodes(children) {
  return children.filter((child) => child !== null && child !== undefined && child !== false)
    .map((child) => (child instanceof Node ? child : String(child)));
}

/**
 * Replaces all of an element's children.
 * @param {Element} element
 * @param {(Child | (Child | Child[])[])[]} children
 */
export function fill(element, ...children) {
  element.replaceChildren(...nodes(children.flat(2)));
}

/**
 * Sets an element's text only if it differs, which preserves the selection and does not disturb screen readers.
 * @param {Element} element
 * @param {string} text
 */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** @type {WeakMap<Element, string>} */
const keys = new WeakMap();

/**
 * Rebuilds an element's children only if the source data `from` has changed, which preserves focus, clicks and
 * selection.
 * @param {Element} element
 * @param {unknown} from
 * @param {() => (Child | Child[])[]} make
 */
export function refill(element, from, make) {
  const key = JSON.stringify(from);
  if (keys.get(element) === key) return;
  keys.set(element, key);
  fill(element, ...make());
}

/**
 * Makes `children` the element's children, in this order. The focused child is never moved, so it keeps the focus.
 * @param {Element} element
 * @param {Element[]} children
 */
function arrange(element, children) {
  const wanted = new Set(children);
  for (const child of [...element.children]) if (!wanted.has(child)) child.remove();
  let next = element.firstElementChild;
  for (const child of children) {
    if (child === next || (child.parentElement === element && child.contains(document.activeElement))) next = child.nextElementSibling;
    else element.insertBefore(child, next);
  }
}

/**
 * Returns a renderer for a list whose items keep their elements between updates.
 * @template T
 * @param {Element} element
 * @param {(item: T) => string | number} keyOf
 * @param {(item: T) => {element: Element, draw: (item: T) => void}} create
 */
export function keyedList(element, keyOf, create) {
  /** @type {Map<string | number, ReturnType<typeof create>>} */
  let rows = new Map();
  return (/** @type {T[]} */ items) => {
    rows = new Map(items.map((item) => {
      const row = rows.get(keyOf(item)) ?? create(item);
      row.draw(item);
      return [keyOf(item), row];
    }));
    arrange(element, [...rows.values()].map((row) => row.element));
  };
}

/**
 * Creates an SVG element.
 * @param {string} tag
 * @param {Record<string, string | number>} attributes
 * @param {(Child | Child[])[]} children
 */
export function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...nodes(children.flat()));
  return element;
}

/**
 * A card with a heading, which also names it for screen readers.
 * @param {string} title
 * @param {(Child | Child[])[]} children
 */
export const card = (title, ...children) => h("section", { class: "card", "aria-label": title }, h("h2", {}, title), children);

/** A pointer that moves further than this during a press may cancel the click. */
const DRAG_PIXELS = 8;

/**
 * Keeps a press on its button or link, so that the click counts even if a new alarm moves the page under the pointer.
 * @param {PointerEvent} press
 */
export function holdPress({ target, pointerId, x, y }) {
  const control = target instanceof Element && target.closest("button, a[href]");
  if (!(control instanceof HTMLElement)) return;
  control.setPointerCapture(pointerId);
  control.onpointermove = (move) => {
    if (Math.hypot(move.x - x, move.y - y) > DRAG_PIXELS) control.releasePointerCapture(move.pointerId);
  };
}
