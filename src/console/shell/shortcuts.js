// Keyboard shortcuts, and the dialog that lists them.
import { useEffect } from "../vendor/hooks.js";
import { html } from "../core/html.js";
import { goTo } from "../core/route.js";
import { Store, useStore } from "../core/store.js";
import { Checkbox, Dialog } from "../parts/controls.js";
import { PAGES } from "./pages.js";

const STORAGE_KEY = "tenure.shortcuts";

/** Speech input types letters by accident, so WCAG asks that single-key shortcuts can be turned off. */
const isEnabled = new Store(localStorage.getItem(STORAGE_KEY) !== "off");
isEnabled.subscribe(() => localStorage.setItem(STORAGE_KEY, isEnabled.value ? "on" : "off"));

/** @param {() => void} showHelp */
export function useShortcuts(showHelp) {
  useEffect(() => {
    let previous = "";
    /** @param {KeyboardEvent} event */
    const press = (event) => {
      const isTyping = /** @type {HTMLElement} */ (event.target).closest("input:not([type=radio]), textarea, select, dialog");
      if (!isEnabled.value || isTyping || event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey) return;
      const page = previous === "g" && PAGES.find(({ key }) => key === event.key);
      previous = event.key;
      if (page) goTo(page.path);
      else if (event.key === "?") showHelp();
      else if (event.key === "/") focusSearch();
      else return;
      event.preventDefault();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
}

/** Goes to this page's search field, or else to the search for keys. */
function focusSearch() {
  const focus = () => {
    const field = [...document.querySelectorAll("input")].find((input) => "search" in input.dataset && input.checkVisibility());
    field?.focus();
    return field !== undefined;
  };
  if (focus()) return;
  goTo("keys");
  const observer = new MutationObserver(() => focus() && observer.disconnect());
  observer.observe(document.body, { childList: true, subtree: true });
  setTimeout(() => observer.disconnect(), 5000);
}

/** @type {Record<string, [string, string][]>} */
const SHORTCUTS = {
  "Go to": PAGES.map(({ key, title }) => [`g ${key}`, title]),
  Everywhere: [["/", "Search"], ["?", "Show this list"], ["Esc", "Close a dialog"]],
  Keys: [
    ["↑ ↓", "Move in the tree"],
    ["PgUp PgDn", "Move by a page"],
    ["→ ←", "Open or close a folder"],
    ["Home End", "First or last key"],
    ["Enter", "Show the key"],
    ["Ctrl S", "Save the value"],
  ],
};

/** @param {{ onClose: () => void }} props */
export const ShortcutsDialog = ({ onClose }) => html`<${Dialog} title="Keyboard shortcuts" wide onClose=${onClose}>
  <div class="shortcuts">
    ${Object.entries(SHORTCUTS).map(([group, shortcuts]) => html`<section>
      <h3>${group}</h3>
      <dl>${shortcuts.map(([keys, effect]) => html`<div><dt>${effect}</dt><dd>${keys.split(" ").map((key) => html`<kbd>${key}</kbd>`)}</dd></div>`)}</dl>
    </section>`)}
  </div>
  <${Checkbox} checked=${useStore(isEnabled)} onChange=${(/** @type {boolean} */ on) => isEnabled.set(on)}>Use the shortcuts g, / and ?<//>
<//>`;
