// Elements, made by calls. What somebody typed can only become text.

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => void)>} Attributes */

/**
 * Makes an element: attributes by name, listeners as `onclick`, children after them.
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
 * Puts something in the place of all that an element has.
 * @param {Element} element
 * @param {(Child | (Child | Child[])[])[]} children
 */
export function fill(element, ...children) {
  element.replaceChildren(...nodes(children.flat(2)));
}

/**
 * Changes a text only if it is another one: what a screen reader reads, and what somebody has marked, stays.
 * @param {Element} element
 * @param {string} text
 */
export function say(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** @type {WeakMap<Element, string>} */
const keys = new WeakMap();

/**
 * As `fill`, but only when what it is made of has changed: nobody loses a button under the finger, or what they have marked.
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
