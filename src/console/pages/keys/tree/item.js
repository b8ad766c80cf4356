// One row of the tree.
import { count, plural } from "../../../core/format.js";
import { html } from "../../../core/html.js";
import { folderLink, keyLink } from "../../../core/key-links.js";
import { Icon } from "../../../parts/icon.js";
import { isBinaryFolder, labelOf } from "./rows.js";
import { ROW_HEIGHT } from "./viewport.js";

/** @typedef {import("./rows.js").Row} Row */

/** A binary folder has no address. @param {Row} row */
export function linkOf({ kind, name }) {
  if (kind === "key") return keyLink(name);
  return kind === "folder" && !isBinaryFolder(name) ? folderLink(name) : undefined;
}

/**
 * @param {{ row: Row, index: number, model: import("./model.js").TreeModel, id: string, isActive: boolean, isSelected: boolean,
 *   onClick: (event: MouseEvent) => void }} props
 */
export function Item({ row, index, model, id, isActive, isSelected, onClick }) {
  const { level, position, siblings } = model.placeOf(row);
  const shared = {
    id,
    role: "treeitem",
    class: `tree-row is-${row.kind} ${isActive ? "is-active" : ""}`,
    style: { top: `${index * ROW_HEIGHT}px`, "--depth": level - 1 },
    "aria-level": level,
  };
  if (row.kind === "pending") return html`<div ...${shared} aria-label="Loading…"><i></i></div>`;
  if (row.kind === "too-many") return html`<div ...${shared}>There are more. Enter a longer prefix.</div>`;
  const [isFolder, isOpen, keys, label] = [row.kind === "folder", model.isOpen(row), model.counts.get(row), labelOf(row)];
  const note = isFolder ? keys !== undefined && plural(keys, "key") : keys === 0 && "does not exist";
  return html`<a ...${shared} href=${linkOf(row)} tabindex="-1" draggable=${false} title=${row.name} onClick=${onClick}
    aria-label=${label} aria-description=${note || undefined} aria-posinset=${position} aria-setsize=${siblings}
    aria-selected=${isSelected} aria-expanded=${isFolder ? isOpen : undefined}>
    <span class="tree-toggle">${isFolder && html`<${Icon} name="chevron-right" />`}</span>
    <${Icon} name=${isFolder ? (isOpen ? "folder-open" : "folder") : "key-round"} />
    <span class="grow truncate">${label}</span>
    ${note && html`<span class="tree-note numeric" data-note=${isFolder ? count(keys ?? 0) : note}></span>`}
    ${isFolder && linkOf(row) && html`<span class="tree-enter"><${Icon} name="arrow-right" /></span>`}
  </a>`;
}
