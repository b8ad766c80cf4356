// The rows of the tree, and their order: folders first, then keys.
import { fromBase64, nameOf } from "../../../core/entries.js";

/**
 * @typedef {{ kind: "folder" | "key" | "pending" | "too-many", name: string, text: string, parent: string | null }} Row
 *   `name` is a folder's prefix or a key's `nameOf`. `text` is the same, but for a binary key it has U+FFFD for each bad byte, as
 *   the member's folders do. `parent` is the prefix that was listed. `pending` stands for a row that is not loaded yet.
 * @typedef {{ row: Row, exists: boolean }} Edit
 */

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Decodes bytes that may not be text. @param {string} base64 */
export const decodeLossily = (base64) => decoder.decode(fromBase64(base64));

/** @param {import("../../../core/entries.js").Named} named @param {string | null} parent @returns {Row} */
export const keyRow = (named, parent) => ({ kind: "key", name: nameOf(named), text: named.key ?? decodeLossily(named.key_base64 ?? ""), parent });

/** @param {string} prefix @param {string | null} parent @returns {Row} */
export const folderRow = (prefix, parent) => ({ kind: "folder", name: prefix, text: prefix, parent });

/** Whether a prefix stands for bytes that are not text, so that no request can name it. @param {string} prefix */
export const isBinaryFolder = (prefix) => prefix.includes("\uFFFD");

/** @param {Row} row */
export const isPlaceholder = ({ kind }) => kind === "pending" || kind === "too-many";

/** @param {Row} row */
export const idOf = ({ kind, name }) => `${kind}:${name}`;

/** @param {Row[]} rows @param {Row} row */
export const findRow = (rows, row) => rows.findIndex(({ kind, name }) => name === row.name && kind === row.kind);

/** Returns the name without its folders. A binary key keeps its whole `base64:` name. @param {Row} row */
export function labelOf({ kind, name, text, parent }) {
  if (parent === null) return kind === "folder" && !name.endsWith("/") ? `${name}…` : name;
  if (name !== text && isBinaryFolder(text)) return name;
  return text.slice(parent.lastIndexOf("/") + 1) || text;
}

/** @param {string} a @param {string} b */
const compareText = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

/** @param {Row} a @param {Row} b */
export const compareRows = (a, b) => compareText(a.kind, b.kind) || compareText(a.text, b.text) || compareText(a.name, b.name);

/** Returns where a row is, or belongs, in sorted rows. @param {Row[]} rows @param {Row} row */
export function positionOf(rows, row) {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compareRows(rows[middle], row) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Adds and removes rows in one pass. It returns `rows` itself if there is nothing to do. @param {Row[]} rows @param {Edit[]} edits */
export function applyEdits(rows, edits) {
  /** @type {Row[]} */
  const result = [];
  let [copied, hasChanged] = [0, false];
  for (const { row, exists } of edits.toSorted((a, b) => compareRows(a.row, b.row))) {
    const at = positionOf(rows, row);
    if (exists === (at < rows.length && compareRows(rows[at], row) === 0)) continue;
    while (copied < at) result.push(rows[copied++]);
    if (!exists) copied = at + 1;
    else if (result.length === 0 || compareRows(result[result.length - 1], row) !== 0) result.push(row);
    hasChanged = true;
  }
  return hasChanged ? result.concat(rows.slice(copied)) : rows;
}
