// The rows of one open folder. They are loaded a page at a time, and then kept current from the watch's changes alone.
import { applyEdits, folderRow, idOf, isBinaryFolder, keyRow } from "./rows.js";

/**
 * @typedef {import("./rows.js").Row} Row
 * @typedef {import("./rows.js").Edit} Edit
 * @typedef {{ revision: number, items: import("../../../core/entries.js").Entry[], prefixes?: string[], count?: number, next?: string }} Page
 * @typedef {(query: import("../../../core/api.js").Query) => Promise<Page>} List
 * @typedef {{ rows: Row[], next?: string, last: string, keyCount: number }} Loaded `last` is the greatest name that the pages have reached.
 */

const FIRST_PAGE = 500;
const PAGE_MIN = 2000;
const PAGE_MAX = 10_000;
/** This bounds the memory, and the tree's height, which browsers limit too. */
const ROWS_MAX = 200_000;
const JOURNAL_MAX = 20_000;

export class Listing {
  /** @type {Loaded | undefined} */
  #loaded;
  /**
   * All pages show the revision of the first one, so the changes since then are kept until the last page is there.
   * @type {Map<string, Edit>}
   */
  #journal = new Map();
  #hasEdits = false;
  #list;
  isLoading = false;
  /** Whether changes may have been missed. The rows stay until new ones are loaded. */
  isStale = true;

  /** @param {string} prefix @param {List} list */
  constructor(prefix, list) {
    this.prefix = prefix;
    this.#list = list;
  }

  get rows() {
    return this.#loaded?.rows ?? [];
  }

  get isComplete() {
    return this.#loaded !== undefined && this.#loaded.next === undefined;
  }

  get isFull() {
    return !this.isComplete && this.rows.length >= ROWS_MAX;
  }

  /** An estimate of the rows that are not loaded. The member counts keys at any depth, so it is exact only without subfolders. */
  get pendingCount() {
    if (!this.#loaded) return 1;
    if (this.isComplete || this.isFull) return 0;
    const { rows, keyCount } = this.#loaded;
    const folders = rows.findIndex(({ kind }) => kind === "key");
    const shareOfKeys = folders < 0 ? 0 : 1 - folders / rows.length;
    return Math.max(1, Math.round((Math.min(keyCount, ROWS_MAX) - rows.length) * shareOfKeys));
  }

  /** Whether the pages have come as far as this name. @param {string} text */
  hasReached(text) {
    return this.isComplete || (this.#loaded !== undefined && text <= this.#loaded.last);
  }

  /** Returns the row that a key below this folder appears as: itself, or its subfolder. @param {Row} key */
  rowFor(key) {
    const slash = isBinaryFolder(this.prefix) ? -1 : key.text.indexOf("/", this.prefix.length);
    return slash < 0 ? { ...key, parent: this.prefix } : folderRow(key.text.slice(0, slash + 1), this.prefix);
  }

  /** Notes that a row has come or gone. `flush` shows it. @param {Row} row @param {boolean} exists */
  record(row, exists) {
    this.#journal.set(idOf(row), { row, exists });
    this.#hasEdits = true;
  }

  flush() {
    if (!this.#hasEdits || !this.#loaded) return;
    this.#hasEdits = false;
    const edits = [...this.#journal.values()].filter(({ row }) => this.hasReached(row.text));
    this.#loaded.rows = applyEdits(this.#loaded.rows, edits);
    if (this.isLoading) return;
    const isOverLimit = (!this.isComplete && this.#journal.size > JOURNAL_MAX) || this.rows.length > ROWS_MAX + JOURNAL_MAX;
    if (isOverLimit) this.isStale = true;
    if (this.isComplete || this.isStale) this.#journal.clear();
  }

  /** Loads the next page, of about `wanted` rows. A stale listing loads again as far as it had come. */
  async load(wanted = 0) {
    this.isLoading = true;
    try {
      const loaded = this.#loaded;
      this.#loaded = this.isStale || !loaded ? await this.#reload() : await this.#loadPage(loaded, Math.max(wanted, PAGE_MIN));
    } catch (error) {
      // The revision of the pages may have been compacted.
      this.isStale = true;
      throw error;
    } finally {
      this.isLoading = false;
    }
    this.#hasEdits = true;
    this.flush();
  }

  async #reload() {
    this.isStale = false;
    this.#journal.clear();
    const wanted = Math.min(this.rows.length + FIRST_PAGE, ROWS_MAX);
    let loaded = await this.#loadPage({ rows: [], last: "", keyCount: 0 }, wanted);
    while (loaded.next && loaded.rows.length < wanted - FIRST_PAGE) loaded = await this.#loadPage(loaded, wanted - loaded.rows.length);
    return loaded;
  }

  /** @param {Loaded} loaded @param {number} wanted @returns {Promise<Loaded>} */
  async #loadPage(loaded, wanted) {
    const { prefix } = this;
    const paging = { keys_only: true, limit: Math.min(wanted, PAGE_MAX), cursor: loaded.next, count: !loaded.next };
    const page = await (isBinaryFolder(prefix) ? this.#listBinary(paging) : this.#list({ prefix, delimiter: "/", ...paging }));
    const added = [...(page.prefixes ?? []).map((name) => folderRow(name, prefix)), ...page.items.map((entry) => keyRow(entry, prefix))];
    return {
      rows: applyEdits(loaded.rows, added.map((row) => ({ row, exists: true }))),
      next: page.next,
      last: added.reduce((last, { text }) => (text > last ? text : last), loaded.last),
      keyCount: page.count ?? loaded.keyCount,
    };
  }

  /**
   * Finds a binary folder's keys, at any depth, among those that share its readable beginning. Bad bytes sort after
   * ASCII, so it lists backwards and stops there.
   * @param {import("../../../core/api.js").Query} paging @returns {Promise<Page>}
   */
  async #listBinary(paging) {
    const beginning = this.prefix.slice(0, this.prefix.indexOf("\uFFFD"));
    const { revision, items, next } = await this.#list({ ...paging, prefix: beginning, order: "desc", count: false });
    const texts = items.map((entry) => keyRow(entry, null).text);
    const isPast = texts.some((text) => text < `${beginning}\x80`);
    return { revision, items: items.filter((_, at) => texts[at].startsWith(this.prefix)), next: isPast ? undefined : next };
  }
}
