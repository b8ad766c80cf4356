// How many keys the folders on the screen hold. Others are not counted until they scroll into view.
import { idOf } from "./rows.js";

/** @typedef {import("./rows.js").Row} Row */

const COUNTS_MAX = 2000;
const PARALLEL = 3;
const PAUSE_MIN_MS = 400;

/** Returns the query for one key or for a prefix. @param {Row} row */
export const rangeOf = ({ kind, text }) => (kind === "key" ? { start: text, end: `${text}\0` } : { prefix: text });

export class Counts {
  /** @type {Map<string, { count?: number, isCurrent: boolean, notBefore: number }>} */
  #known = new Map();
  #running = 0;
  #list;

  /** @param {import("./listing.js").List} list */
  constructor(list) {
    this.#list = list;
  }

  /** @param {Row} row */
  get(row) {
    return this.#known.get(idOf(row))?.count;
  }

  /** Has a row counted again, or else all of them. @param {Row} [row] */
  invalidate(row) {
    for (const known of row ? [this.#known.get(idOf(row))] : this.#known.values()) if (known) known.isCurrent = false;
  }

  /** @param {Row} row */
  isCurrent(row) {
    return this.#known.get(idOf(row))?.isCurrent ?? false;
  }

  /** Whether it is time to count a row, and there is room for the request. @param {Row} row */
  isDue(row) {
    return this.#running < PARALLEL && !this.isCurrent(row) && performance.now() >= (this.#known.get(idOf(row))?.notBefore ?? 0);
  }

  /** Counts a row. The longer that takes, the longer the pause before it is counted again. @param {Row} row */
  async load(row) {
    const known = { count: this.get(row), isCurrent: true, notBefore: Infinity };
    this.#known.delete(idOf(row));
    this.#known.set(idOf(row), known);
    if (this.#known.size > COUNTS_MAX) this.#known.delete(this.#known.keys().next().value ?? "");
    const start = performance.now();
    this.#running++;
    try {
      known.count = (await this.#list({ ...rangeOf(row), count_only: true })).count;
    } catch (error) {
      known.isCurrent = false;
      throw error;
    } finally {
      this.#running--;
      known.notBefore = performance.now() + Math.max(PAUSE_MIN_MS, 4 * (performance.now() - start));
    }
  }
}
