// The folders above a key or a folder.
import { html } from "../../core/html.js";
import { folderLink } from "../../core/key-links.js";
import { readableParts } from "../../core/rights.js";
import { Icon } from "../../parts/icon.js";

/** A folder that the user may not read is plain text. The root has no folder above it. @param {{ path: string }} props */
export function Breadcrumbs({ path }) {
  if (path === "") return null;
  const names = path.startsWith("base64:") ? [] : (path.slice(0, -1).match(/[^/]*\//g) ?? []);
  return html`<nav class="breadcrumbs" aria-label="Parent folders">
    <a href=${folderLink("")}>All keys</a>
    ${names.map((name, at) => {
      const prefix = names.slice(0, at + 1).join("");
      const isReadable = readableParts(prefix).prefixes.includes(prefix);
      const title = name.slice(0, -1) || "/";
      return html`<${Icon} name="chevron-right" />${isReadable ? html`<a href=${folderLink(prefix)}>${title}</a>` : html`<span>${title}</span>`}`;
    })}
  </nav>`;
}
