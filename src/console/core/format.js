// Numbers, times and bytes as people read them.

/** @param {number} bytes */
export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const unit = bytes < 1 ? 0 : Math.min(Math.floor(Math.log2(bytes) / 10), units.length - 1);
  const value = bytes / 1024 ** unit;
  return `${unit === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${units[unit]}`;
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.round(ms / 1000);
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86_400)} d`;
}

/** @param {number} number */
export const count = (number) => number.toLocaleString("en");

/** Returns "1 key" or "2 keys". @param {number} number @param {string} noun */
export const plural = (number, noun, nouns = `${noun}s`) => `${count(number)} ${number === 1 ? noun : nouns}`;

/** Formats local time as `2026-01-31 23:05:09`. @param {string | number} at */
export const dateTime = (at) => toLocalTime(at).replace("T", " ");

/** @param {string | number} at */
export const clock = (at, hasSeconds = true) => new Date(at).toTimeString().slice(0, hasSeconds ? 8 : 5);

/** Leaves out today's date. @param {string | number} at */
export const time = (at) => (new Date(at).toDateString() === new Date().toDateString() ? clock(at) : dateTime(at));

/** Removes parentheses that name command-line flags from a member's message. @param {string} text */
export const withoutFlags = (text) => text.replace(/ \((?:[^()]* )?--[a-z][^()]*\)/g, "");

/** Formats a moment as the value of a `TimeField`: local time in whole seconds. @param {string | number} at */
export function toLocalTime(at) {
  const date = new Date(at);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** Returns the value of a `TimeField` as the API takes it, or `undefined` while it is incomplete. @param {string} text */
export const parseLocalTime = (text) => (Number.isNaN(Date.parse(text)) ? undefined : new Date(text).toISOString());

/**
 * Formats binary data as a hex dump.
 * @param {Uint8Array} bytes
 */
export function hex(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const part = Array.from(bytes.slice(at, at + 16));
    const shown = part.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    const digits = part.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${digits.padEnd(47)}  ${shown}`);
  }
  return lines.join("\n");
}

/** The `match` pattern for keys that contain a text. `*` and `?` in it stay wildcards. @param {string} text */
export const containsPattern = (text) => `*${text.replaceAll("\\", "\\\\")}*`;

/** @param {string} text */
export const shorten = (text, length = 80) => (text.length > length ? `${text.slice(0, length)}…` : text);

/** Returns the beginning of a value as one line. @param {string} text */
export const oneLine = (text) => shorten(text, 200).replace(/\s+/g, " ").trim();

/** Like `oneLine` for two versions of a text. It skips a long common beginning, so that the difference is in view. @param {string} before @param {string} after */
export function excerptDifference(before, after) {
  let same = 0;
  while (same < before.length && before[same] === after[same]) same++;
  if (same <= 24 || before === after) return [oneLine(before), oneLine(after)];
  // The cut must not split a surrogate pair.
  const start = same - (/[\udc00-\udfff]/.test(before[same - 10]) ? 11 : 10);
  return [before, after].map((text) => `…${oneLine(text.slice(start))}`);
}
