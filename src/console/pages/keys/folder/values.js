// Stored values as previews show them.
import { fromBase64, nameOf } from "../../../core/entries.js";
import { hex, size } from "../../../core/format.js";

/**
 * @typedef {import("../../../core/entries.js").Named} Named
 * @typedef {import("../../../core/entries.js").Valued & { content_type?: string }} Content
 * @typedef {Named & { before?: Content, after?: Content, message?: string }} Difference
 */

/** A multiple of three, so that it can be cut from base64. */
const DUMP_BYTES_MAX = 240;

/** @param {Content} content */
export function byteLength({ value, value_base64 = "" }) {
  if (value !== undefined) return new TextEncoder().encode(value).length;
  return (value_base64.length / 4) * 3 - (value_base64.slice(-2).split("=").length - 1);
}

/** @param {Content} a @param {Content} b */
export const isSameContent = (a, b) => a.value === b.value && a.value_base64 === b.value_base64 && a.content_type === b.content_type;

/** Returns a text value, or the size and beginning of a binary one. @param {Content} content */
function toText(content) {
  if (content.value !== undefined) return content.value;
  const length = byteLength(content);
  const dump = hex(fromBase64((content.value_base64 ?? "").slice(0, (DUMP_BYTES_MAX / 3) * 4)));
  return `Binary, ${size(length)}\n${dump}${length > DUMP_BYTES_MAX ? `\n(the first ${DUMP_BYTES_MAX} of ${length} bytes)` : ""}`;
}

/** Returns a key's name within a folder. @param {Named} named @param {string} prefix */
export const nameWithin = (named, prefix) => named.key?.slice(prefix.lastIndexOf("/") + 1) || nameOf(named);

/** @param {Difference} difference @returns {import("../../../parts/change-list.js").Change} */
export function toChange({ before, after, message, ...named }) {
  const change = { name: nameOf(named), before: before && toText(before), after: after && toText(after) };
  const reason = message && `Message: ${message}`;
  if (!before || !after) return reason ? { ...change, note: reason } : change;
  const notes = [
    before.content_type !== after.content_type && `Content type: ${before.content_type ?? "none"} before, ${after.content_type ?? "none"} after.`,
    change.before === change.after && before.value_base64 !== after.value_base64 && `The values differ after the first ${DUMP_BYTES_MAX} bytes.`,
    reason,
  ];
  return { ...change, note: notes.filter(Boolean).join(" ") || undefined };
}
