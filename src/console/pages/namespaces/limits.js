// Converts between a namespace's limits and the text of the form that edits them.

/**
 * @typedef {{ max_keys: number | null, max_bytes: number, max_leases: number | null, max_history: string | null,
 *   max_requests: number | null, max_watches: number | null, hosts: string[] }} Limits
 * @typedef {Limits & { name: string, revision: number, keys: number, bytes: number, leases: number, group: number, stopped?: boolean,
 *   unavailable?: boolean, color?: string | null }} Namespace
 * @typedef {Record<keyof Limits, string>} Texts
 */

const BINARY_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];
const DECIMAL_UNITS = ["B", "kB", "MB", "GB", "TB"];

/** @type {Record<keyof Limits, { label: string, placeholder: string, hint?: string, parse: (text: string, label: string) => unknown }>} */
export const FIELDS = {
  max_keys: { label: "Keys", placeholder: "no limit", parse: parseCount },
  max_bytes: { label: "Size", placeholder: "such as 64 MiB", parse: parseSize },
  max_leases: { label: "Leases", placeholder: "no limit", parse: parseCount },
  max_history: { label: "History", placeholder: "such as 7d", parse: parseDuration },
  max_requests: { label: "Requests per second", placeholder: "no limit", hint: "On each member.", parse: parseCount },
  max_watches: { label: "Open watches", placeholder: "no limit", hint: "On each member.", parse: parseCount },
  hosts: {
    label: "Host names",
    placeholder: "such as etcd.team-a.example",
    hint: "Clients that connect to one of these host names use this namespace. Separate names with commas.",
    parse: (text) => text.toLowerCase().split(/[\s,]+/).filter(Boolean),
  },
};

const NAMES = /** @type {(keyof Limits)[]} */ (Object.keys(FIELDS));

/** @param {string} text @param {string} label */
function parseCount(text, label) {
  if (text === "") return null;
  const number = /^(\d+|\d{1,3}(,\d{3})+)$/.test(text) ? Number(text.replaceAll(",", "")) : 0;
  if (number < 1 || !Number.isSafeInteger(number)) throw new Error(`${label}: enter a whole number above 0, or nothing for no limit.`);
  return number;
}

/** @param {string} text @param {string} label */
function parseSize(text, label) {
  const [, number, unit = ""] = /^(\d+(?:\.\d+)?) *([a-z]*)$/i.exec(text) ?? [];
  const powerIn = (/** @type {string[]} */ units) => units.findIndex((one) => one.toLowerCase() === (unit.toLowerCase() || "b"));
  const [binary, decimal] = [powerIn(BINARY_UNITS), powerIn(DECIMAL_UNITS)];
  const bytes = Math.round(Number(number) * (binary >= 0 ? 1024 ** binary : decimal >= 0 ? 1000 ** decimal : NaN));
  if (bytes < 1 || !Number.isSafeInteger(bytes)) throw new Error(`${label}: enter a size such as 64 MiB or 2 GiB.`);
  return bytes;
}

/** @param {string} text @param {string} label */
function parseDuration(text, label) {
  if (!/^(\d+(ms|s|m|h|d))*$/.test(text)) throw new Error(`${label}: enter a time such as 12h or 7d, or nothing for the members' setting.`);
  return text || null;
}

/** Formats a size without rounding it. @param {number} bytes */
function exactSize(bytes) {
  const power = BINARY_UNITS.findLastIndex((_, at) => bytes % 1024 ** at === 0);
  return `${bytes / 1024 ** power} ${BINARY_UNITS[power]}`;
}

/** @param {Partial<Limits>} limits @returns {Texts} */
export function toTexts(limits) {
  const plain = /** @type {Texts} */ (Object.fromEntries(NAMES.map((name) => [name, String(limits[name] ?? "")])));
  return { ...plain, max_bytes: limits.max_bytes ? exactSize(limits.max_bytes) : "", hosts: limits.hosts?.join(", ") ?? "" };
}

/**
 * Returns only the limits whose text was edited, so that somebody else's change to another one stays.
 * @param {Texts} before @param {Texts} after @returns {Partial<Limits>}
 */
export function parseChanges(before, after) {
  const edited = NAMES.filter((name) => after[name].trim() !== before[name]);
  return Object.fromEntries(edited.map((name) => [name, FIELDS[name].parse(after[name].trim(), FIELDS[name].label)]));
}
