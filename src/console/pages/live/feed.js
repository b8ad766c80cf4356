// The newest changes, in bounded memory, and how fast they arrive.

/**
 * @typedef {import("../../core/entries.js").Valued} Valued
 * @typedef {import("../../core/entries.js").Named & Valued & { type: "put" | "delete", revision: number, version?: number,
 *   at?: string, by?: string, reason?: "deleted" | "expired" | "lease_revoked" }} Change
 */

export const CHANGES_MAX = 1000;
export const CHARACTERS_MAX = 16_000_000;
const RATE_SECONDS = 5;

/** @param {Change} change */
const weigh = ({ value, value_base64 }) => (value ?? value_base64 ?? "").length;

/** @param {Change} change @param {string} filter In lower case. */
export const matches = ({ key, value, by }, filter) => filter === "" || [key, by, value].some((text) => text?.toLowerCase().includes(filter));

/** Drops its oldest changes when there are too many, or their values are too long. */
class Recent {
  /** @type {Change[]} */
  changes = [];
  hasDropped = false;
  #characters = 0;

  /** @param {Change} change */
  add(change) {
    this.changes.push(change);
    this.#characters += weigh(change);
    while (this.changes.length > CHANGES_MAX || (this.#characters > CHARACTERS_MAX && this.changes.length > 1)) {
      this.#characters -= weigh(/** @type {Change} */ (this.changes.shift()));
      this.hasDropped = true;
    }
  }
}

/** Changes that match the filter are kept separately, so that a flood of others does not push them out. */
export class Feed {
  /** How many changes have been added. */
  total = 0;
  #all = new Recent();
  #matching = this.#all;
  #filter = "";
  /** The number of changes that arrived in each of the last seconds. @type {Map<number, number>} */
  #arrivals = new Map();

  /** @param {number} startedAt In milliseconds, on the clock of `now` below. */
  constructor(startedAt = 0) {
    this.startedAt = startedAt;
  }

  /** @param {Change} change @param {number} [now] When it arrived, unless it comes from the history. */
  add(change, now) {
    this.total++;
    this.#all.add(change);
    if (this.#filter && matches(change, this.#filter)) this.#matching.add(change);
    if (now === undefined) return;
    const second = Math.floor(now / 1000);
    if (!this.#arrivals.has(second)) for (const old of this.#arrivals.keys()) if (old <= second - RATE_SECONDS) this.#arrivals.delete(old);
    this.#arrivals.set(second, (this.#arrivals.get(second) ?? 0) + 1);
  }

  /** @param {string} filter In lower case. */
  setFilter(filter) {
    if (filter === this.#filter) return;
    const kept = [...new Set([...this.#matching.changes, ...this.#all.changes])].sort((a, b) => a.revision - b.revision);
    this.#filter = filter;
    this.#matching = filter ? Object.assign(new Recent(), { hasDropped: this.#all.hasDropped }) : this.#all;
    if (filter) for (const change of kept) if (matches(change, filter)) this.#matching.add(change);
  }

  /** Returns the changes that match the filter, newest first. */
  takeSnapshot() {
    return { changes: this.#matching.changes.toReversed(), total: this.total, hasDropped: this.#matching.hasDropped };
  }

  /** Returns the changes per second, over the last seconds. @param {number} now */
  measureRate(now) {
    const first = Math.floor(now / 1000) - RATE_SECONDS + 1;
    const arrived = [...this.#arrivals].reduce((sum, [second, number]) => sum + (second >= first ? number : 0), 0);
    return arrived / Math.max(1, now / 1000 - Math.max(first, this.startedAt / 1000));
  }
}
