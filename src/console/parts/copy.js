// Text that the user takes elsewhere: commands, curl lines and files.
import { toast } from "../core/announce.js";
import { curlCommand } from "../core/commands.js";
import { html } from "../core/html.js";
import { Button } from "./controls.js";

/** @param {string} text @param {HTMLElement} button */
async function copyText(text, button) {
  // Browsers offer `navigator.clipboard` only over HTTPS and on localhost.
  const isCopied = (await navigator.clipboard?.writeText(text).then(() => true, () => false)) || copySelection(text, button);
  if (isCopied) toast("Copied to the clipboard.");
  else prompt("Your browser blocked access to the clipboard. Copy the text yourself:", text);
}

/** @param {string} text @param {HTMLElement} button */
function copySelection(text, button) {
  const area = Object.assign(document.createElement("textarea"), { value: text, className: "visually-hidden" });
  // Outside an open dialog, nothing can be selected.
  button.after(area);
  area.select();
  const isCopied = document.execCommand("copy");
  area.remove();
  button.focus();
  return isCopied;
}

/** @param {{ text: string, label?: string, icon?: import("./icon.js").IconName, children?: import("../core/html.js").Children }} props */
export const CopyButton = ({ text, icon = "copy", ...rest }) =>
  html`<${Button} kind="quiet" icon=${icon} ...${rest} onClick=${(/** @type {{ currentTarget: HTMLElement }} */ event) => copyText(text, event.currentTarget)} />`;

/** @param {{ method?: string, path: string, options?: import("../core/api.js").Options, hidesBody?: boolean }} props */
export const CopyAsCurl = ({ method = "GET", path, options, hidesBody }) =>
  html`<${CopyButton} icon="terminal" text=${curlCommand(method, path, { ...options, hidesBody })}>Copy as curl<//>`;

/** A command or a secret, with a button that copies it. @param {{ text: string, label?: string }} props */
export const Command = ({ text, label = "Copy the command" }) => html`<div class="command"><code>${text}</code><${CopyButton} text=${text} label=${label} /></div>`;

/** Hands the user a file. @param {string} name @param {Blob} content */
export function saveFile(name, content) {
  const href = URL.createObjectURL(content);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
