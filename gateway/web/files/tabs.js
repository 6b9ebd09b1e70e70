// Tabs that keep their panels' state. The selected tab is the last segment of the page's address.

import { h } from "./dom.js";
import { t } from "./words.js";

/** @import { Child } from "./dom.js" */

/**
 * @param {string} base the address of the first tab
 * @param {Record<string, Child[]>} contents each panel's content, by the name in its address and catalogue key
 * @param {(name: string) => void} selected called when a panel becomes visible
 */
export function tabs(base, contents, selected) {
  const all = Object.entries(contents).filter(([, content]) => content.some(Boolean)).map(([name, content]) => ({
    name,
    tab: h("button", { type: "button", role: "tab", id: `tab-${name}`, "aria-controls": `panel-${name}`, onclick: () => select(name) }, t(`tab.${name}`)),
    panel: h("div", { role: "tabpanel", id: `panel-${name}`, "aria-labelledby": `tab-${name}` }, content),
  }));

  /** Shows a panel, or the first if there is none of that name. @param {string} [wanted] */
  function select(wanted) {
    const chosen = all.find(({ name }) => name === wanted) ?? all[0];
    for (const one of all) {
      one.tab.setAttribute("aria-selected", String(one === chosen));
      one.tab.tabIndex = one === chosen ? 0 : -1;
      one.panel.hidden = one !== chosen;
    }
    history.replaceState(null, "", chosen === all[0] ? base : `${base}/${wanted}`);
    selected(chosen?.name ?? "");
  }

  /** @param {KeyboardEvent} event */
  function onkeydown(event) {
    const shown = all.filter(({ tab }) => !tab.hidden);
    const at = shown.findIndex(({ tab }) => tab === event.target);
    const target = new Map([["ArrowLeft", at - 1], ["ArrowRight", (at + 1) % shown.length], ["Home", 0], ["End", -1]]).get(event.key);
    if (target === undefined) return;
    event.preventDefault();
    shown.at(target)?.tab.focus();
    select(shown.at(target)?.name);
  }
  return {
    list: h("div", { class: "tabs", role: "tablist", "aria-label": t("tabs"), onkeydown }, all.map(({ tab }) => tab)),
    panels: all.map(({ panel }) => panel),
    select,
    /** @param {string} wanted */
    tab: (wanted) => all.find(({ name }) => name === wanted)?.tab,
  };
}
