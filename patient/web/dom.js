// Builds elements, and updates the page in place so that focus and typed text survive. Text is never parsed as HTML.

/** @typedef {Node | string | false | null | undefined} Leaf */
/** @typedef {Leaf | (Leaf | Leaf[])[]} Child */
/** @typedef {Record<string, string | boolean | null | undefined | ((event: any) => unknown)>} Attributes */

const HANDLERS = ["onclick", "oninput", "onchange", "onsubmit"];

/** @template {Element} E @param {E} element @param {Attributes} attributes @param {Child[]} children */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Reflect.set(element, name, value);
    else if (value === true || typeof value === "string") element.setAttribute(name, value === true ? "" : value);
  }
  // An absent child leaves a comment, so that its siblings keep their positions.
  element.append(...children.flat(2).map((child) => child || new Comment()));
  return element;
}

/** Creates an element. One whose `data-key` changes is replaced instead of updated. @param {string} tag @param {Attributes} attributes @param {Child[]} children */
export function h(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** Creates a decorative drawing of one path. @param {string} className @param {string} viewBox @param {string} d */
export function drawing(className, viewBox, d) {
  const create = (/** @type {string} */ tag) => document.createElementNS("http://www.w3.org/2000/svg", tag);
  return fill(create("svg"), { class: className, viewBox, "aria-hidden": "true" }, [fill(create("path"), { d }, [])]);
}

/** Makes `shown` equal to `wanted`, whose nodes it may take. @param {ChildNode} shown @param {ChildNode} wanted */
export function patch(shown, wanted) {
  if (!(shown instanceof Element && wanted instanceof Element)) {
    if (!shown.isEqualNode(wanted)) shown.replaceWith(wanted);
    return;
  }
  if (shown.tagName !== wanted.tagName || shown.getAttribute("data-key") !== wanted.getAttribute("data-key")) {
    shown.replaceWith(wanted);
    return;
  }
  // The patient opens and closes a <details> element.
  for (const name of shown.getAttributeNames()) if (name !== "open" && !wanted.hasAttribute(name)) shown.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  for (const name of HANDLERS) Reflect.set(shown, name, Reflect.get(wanted, name));
  const [before, after] = [[...shown.childNodes], [...wanted.childNodes]];
  before.slice(after.length).forEach((child) => child.remove());
  after.forEach((child, at) => (before[at] ? patch(before[at], child) : shown.append(child)));
}
