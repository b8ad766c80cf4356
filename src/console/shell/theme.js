// Light or dark. The system decides until the user chooses otherwise.
import { useState } from "../vendor/hooks.js";
import { html } from "../core/html.js";
import { Button } from "../parts/controls.js";

const STORAGE_KEY = "tenure.theme";

const systemTheme = () => (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light");

/** Applies the user's choice. Whatever draws on a canvas listens for `themechange`. */
export function applyTheme() {
  document.documentElement.style.colorScheme = localStorage.getItem(STORAGE_KEY) ?? "";
  dispatchEvent(new Event("themechange"));
}

matchMedia("(prefers-color-scheme: dark)").addEventListener("change", applyTheme);

export function ThemeButton() {
  const [, setChosen] = useState("");
  const other = (localStorage.getItem(STORAGE_KEY) ?? systemTheme()) === "dark" ? "light" : "dark";
  const toggle = () => {
    if (other === systemTheme()) localStorage.removeItem(STORAGE_KEY);
    else localStorage.setItem(STORAGE_KEY, other);
    setChosen(other);
    applyTheme();
  };
  return html`<${Button} kind="quiet" icon=${other === "dark" ? "moon" : "sun"} label=${`Use the ${other} theme`} onClick=${toggle} />`;
}
