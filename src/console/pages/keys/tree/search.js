// A search in names or in values. It scans once, within limits, and from then on reads only the keys that have changed.
import { containsPattern } from "../../../core/format.js";
import { rangeOf } from "./counts.js";
import { compareRows, decodeLossily, folderRow, keyRow } from "./rows.js";

/**
 * @typedef {{ before: string, found: string, after: string }} Excerpt
 * @typedef {{ row: import("./rows.js").Row, revision: number, excerpt?: Excerpt }} Match
 * @typedef {{ text: string, inValues: boolean, parts: { prefixes: string[], keys: string[] }, effort: number }} Question
 *   `effort` multiplies the limits.
 * @typedef {{ matches: Match[], scanned: number, total: number, isPartial: boolean }} Findings The numbers are known for values only.
 * @typedef {import("./listing.js").List} List
 */

const MATCHES_MAX = 200;
/** A request looks at up to 10,000 names, or brings up to 4 MiB of values. */
const REQUESTS_MAX = 20;
const VALUES_PER_PAGE = 2500;
const [CONTEXT_BEFORE, CONTEXT_AFTER] = [18, 60];

/** Returns the first place where a value contains a text, in any case. @param {string} value @param {string} text @returns {Excerpt | undefined} */
export function findExcerpt(value, text) {
  const match = new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "i").exec(value);
  if (!match) return undefined;
  const [start, end] = [match.index, match.index + match[0].length];
  // The copy keeps a slice from holding the whole value in memory.
  const cut = (/** @type {number} */ from, /** @type {number} */ to) => [...value.slice(Math.max(0, from), to)].join("").replace(/\s+/g, " ");
  return {
    before: (start > CONTEXT_BEFORE ? "…" : "") + cut(start - CONTEXT_BEFORE, start),
    found: cut(start, end),
    after: cut(end, end + CONTEXT_AFTER) + (end + CONTEXT_AFTER < value.length ? "…" : ""),
  };
}

export class Search {
  /** @type {Findings | undefined} */
  #findings;
  /** Changes after this revision have not been read. */
  #revision = 0;
  /** The revision at which each key was deleted, since the last run. @type {Map<string, number>} */
  #deleted = new Map();
  #hasMissed = false;
  #question;

  /** @param {Question} question */
  constructor(question) {
    this.#question = question;
  }

  /** Takes a change from the watch. Without one, some may have been missed. @param {import("../../../core/changes.js").Change} [change] */
  applyChange(change) {
    if (!change) this.#hasMissed = true;
    else if (change.type === "delete") this.#deleted.set(keyRow(change, null).name, change.revision);
  }

  /** Returns the current findings. @param {List} list @param {(findings: Findings) => void} onProgress */
  async run(list, onProgress) {
    const known = this.#hasMissed ? undefined : this.#findings;
    this.#hasMissed = false;
    this.#findings = undefined;
    if (!known) this.#deleted.clear();
    let scan = known && (await this.#scan(list, known.matches, this.#revision, () => {}));
    const isUpdate = scan?.findings.isPartial === false;
    if (!scan || !isUpdate) scan = await this.#scan(list, [], undefined, onProgress);
    const matches = scan.findings.matches.filter(({ row, revision }) => revision > (this.#deleted.get(row.name) ?? 0));
    this.#deleted.clear();
    this.#revision = scan.revision;
    const { scanned, total, isPartial } = known && isUpdate ? known : scan.findings;
    const limit = MATCHES_MAX * this.#question.effort;
    this.#findings = { matches: matches.slice(0, limit), scanned, total, isPartial: isPartial || matches.length > limit };
    return this.#findings;
  }

  /**
   * Reads all keys, or those that have changed after a revision, and adds what it finds to `known`.
   * @param {List} list @param {Match[]} known @param {number | undefined} after @param {(findings: Findings) => void} onProgress
   */
  async #scan(list, known, after, onProgress) {
    const { text, inValues, parts, effort } = this.#question;
    const limit = MATCHES_MAX * effort;
    const query = inValues ? { limit: VALUES_PER_PAGE } : { match: containsPattern(text), keys_only: true, limit: limit + 1 };
    const ranges = [...parts.prefixes.map((prefix) => folderRow(prefix, null)), ...parts.keys.map((key) => keyRow({ key }, null))].map(rangeOf);
    const matches = new Map(known.map((match) => [match.row.name, match]));
    let [scanned, total, revision, requestsLeft] = [0, 0, Infinity, REQUESTS_MAX * effort + ranges.length - 1];
    const findings = (/** @type {boolean} */ isPartial) =>
      ({ matches: [...matches.values()].sort((a, b) => compareRows(a.row, b.row)), scanned, total, isPartial });
    for (const range of ranges) {
      /** @type {string | undefined} */
      let cursor;
      do {
        if (requestsLeft-- === 0 || matches.size > known.length + limit) return { revision, findings: findings(true) };
        const page = await list({ ...range, ...query, cursor, modified_after: after, count: inValues && !cursor && after === undefined });
        for (const entry of page.items) {
          const row = keyRow(entry, null);
          const excerpt = inValues ? findExcerpt(entry.value ?? decodeLossily(entry.value_base64 ?? ""), text) : undefined;
          if (inValues && !excerpt) matches.delete(row.name);
          else matches.set(row.name, { row, revision: entry.mod_revision, excerpt });
        }
        [scanned, total, revision, cursor] = [scanned + page.items.length, total + (page.count ?? 0), Math.min(revision, page.revision), page.next];
        if (matches.size <= limit) onProgress(findings(true));
      } while (cursor);
    }
    return { revision, findings: findings(false) };
  }
}
