// Stored values and plans as previews show them, and the keys that a promotion excludes.
import { fromBase64, keyBytes, nameOf } from "../../../core/entries.js";
import { hex, size } from "../../../core/format.js";
import { canUnmask, isMasked, unmask } from "../../../core/secrets.js";

/**
 * @typedef {import("../../../core/entries.js").Named} Named
 * @typedef {import("../../../core/entries.js").Valued & { content_type?: string, mod_revision?: number }} Content
 * @typedef {Named & { before?: Content, after?: Content, message?: string, revision?: number, compared?: boolean }} Difference
 *   `compared` is false if the user may read one of the values only masked. The two may then be equal.
 * @typedef {{ before?: number, after?: number }} Revisions The revisions at which masked values can be read.
 */

const MARK_PREFIX = "_tenure/secrets/";
/** A multiple of three, so that it can be cut from base64. */
const DUMP_BYTES_MAX = 240;

/** @param {Content} content */
export function byteLength({ value, value_base64 = "" }) {
  if (value !== undefined) return new TextEncoder().encode(value).length;
  return (value_base64.length / 4) * 3 - (value_base64.slice(-2).split("=").length - 1);
}

/** A masked value is never known to equal another. @param {Content} a @param {Content} b */
export const isSameContent = (a, b) =>
  !isMasked(a) && !isMasked(b) && a.value === b.value && a.value_base64 === b.value_base64 && a.content_type === b.content_type;

/** Whether a difference may be none, because its values could not be compared. @param {Difference} difference */
export const isUncertain = ({ before, after, compared }) => Boolean(before && after) && compared === false;

/** Returns a text value, or the size and beginning of a binary one. @param {Content} content */
function toText(content) {
  if (content.value !== undefined) return content.value;
  const length = byteLength(content);
  const dump = hex(fromBase64((content.value_base64 ?? "").slice(0, (DUMP_BYTES_MAX / 3) * 4)));
  return `Binary, ${size(length)}\n${dump}${length > DUMP_BYTES_MAX ? `\n(the first ${DUMP_BYTES_MAX} of ${length} bytes)` : ""}`;
}

/** Returns a key's name within a folder. @param {Named} named @param {string} prefix */
export const nameWithin = (named, prefix) => named.key?.slice(prefix.lastIndexOf("/") + 1) || nameOf(named);

/** @param {Content} [before] @param {Content} [after] */
const toTexts = (before, after) => ({ before: before && toText(before), after: after && toText(after) });

/** Masks both sides, because the public side of a difference is often close to the secret one. @param {Difference} difference @param {Revisions} revisions */
function toMasks(difference, revisions) {
  const { before, after, revision } = difference;
  const read = async () => toTexts(...(await Promise.all([unmask(difference, before, revisions.before), unmask(difference, after, revisions.after)])));
  const version = [revision, before?.mod_revision, after?.mod_revision].join();
  const isWithheld = difference.compared === false || !canUnmask(difference, before, after);
  const label = isUncertain(difference) ? "Possibly unchanged" : undefined;
  return { before: before && "", after: after && "", label, secret: { read, version, isWithheld } };
}

/** @param {Difference} difference @param {Revisions} [revisions] @returns {import("../../../parts/change-list.js").Change} */
export function toChange(difference, revisions = {}) {
  const { before, after, message } = difference;
  const isSecret = before?.secret || after?.secret;
  const change = { name: nameOf(difference), ...(isSecret ? toMasks(difference, revisions) : toTexts(before, after)) };
  const reason = message && `Message: ${message}`;
  if (!before || !after) return reason ? { ...change, note: reason } : change;
  const notes = [
    before.content_type !== after.content_type && `Content type: ${before.content_type ?? "none"} before, ${after.content_type ?? "none"} after.`,
    !isSecret && change.before === change.after && before.value_base64 !== after.value_base64 && `The values differ after the first ${DUMP_BYTES_MAX} bytes.`,
    reason,
  ];
  return { ...change, note: notes.filter(Boolean).join(" ") || undefined };
}

/** Returns the name of the key that an item of a plan marks as secret, if it is a new mark of one key. @param {Difference} item */
function findMarkedName(item) {
  const mark = item.key ?? keyBytes(item);
  if (item.before || !mark.startsWith(MARK_PREFIX)) return undefined;
  const pattern = mark.slice(MARK_PREFIX.length);
  if (/[*?]/.test(pattern.replace(/\\./gs, ""))) return undefined;
  const key = pattern.replace(/\\(.)/gs, "$1");
  return nameOf(item.key === undefined ? { key_base64: btoa(key) } : { key });
}

/**
 * Separates the new secret marks of a plan from its keys, and counts those. In a folder of marks, they are the keys.
 * @param {Difference[]} items @param {string} prefix
 */
export function summarizePlan(items, prefix) {
  const marks = items.map((item) => (prefix.startsWith("_tenure/") ? undefined : findMarkedName(item)));
  const keys = items.filter((_, at) => marks[at] === undefined);
  const created = keys.filter(({ before }) => !before).length;
  const deleted = keys.filter(({ after }) => !after).length;
  const uncertain = keys.filter(isUncertain).length;
  return { keys, marked: marks.flatMap((name) => name ?? []), created, deleted, uncertain, changed: keys.length - created - deleted - uncertain };
}

/**
 * Returns the API's patterns for one exclusion. It must agree with `--exclude` (`cli/commands/exclusions.rs`): a name
 * counts as a key and as a folder, both as it is and below the prefix.
 * @param {string} typed @param {string} prefix
 */
export const expandExclusion = (typed, prefix) =>
  (typed.startsWith(prefix) ? [typed] : [prefix + typed, typed]).flatMap((name) => [`${name.replace(/\/+$/, "")}/*`, name]);

/** Returns the exclusions whose patterns are all unused. @param {string[]} exclusions @param {string} prefix @param {string[]} unusedPatterns */
export const findUnusedExclusions = (exclusions, prefix, unusedPatterns) =>
  exclusions.filter((typed) => expandExclusion(typed, prefix).every((pattern) => unusedPatterns.includes(pattern)));
