// Icons. They are decoration: the text beside them, or a label, carries the meaning.
import { h } from "../vendor/preact.js";
import { ICONS } from "../vendor/icons.js";

/** @typedef {keyof typeof ICONS} IconName */

/** @param {{ name: IconName }} props */
export function Icon({ name }) {
  const shapes = /** @type {[string, object][]} */ (ICONS[name]).map(([tag, attributes]) => h(tag, attributes));
  return h("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, shapes);
}
