// The state of the tree: which folders are open, their rows as one flat list, and what has to be loaded for the screen.
import { isRefusal, problemOf } from "../../../core/api.js";
import { Counts } from "./counts.js";
import { Listing } from "./listing.js";
import { folderRow, isBinaryFolder, keyRow, positionOf } from "./rows.js";

/** @typedef {import("./rows.js").Row} Row */

/** Changes are shown in batches, however fast they come. */
const BATCH_MS = 150;
const RETRY_MS = 2000;
const REFUSED_RETRY_MS = 15_000;
/** The next page is loaded when its first row is this close to the screen. */
const LOOKAHEAD_ROWS = 200;
const RESERVED = "_tenure/";

export class TreeModel {
  /** Everything that scrolls, in order. It is replaced when it changes. @type {Row[]} */
  rows = [];
  /** @type {Error | undefined} */
  error;
  onUpdate = () => {};
  /** The listings of the open folders that are not inside a closed one. @type {Map<string, Listing>} */
  #listings = new Map();
  /** Where each listing's placeholders are in `rows`. @type {{ listing: Listing, start: number, end: number }[]} */
  #gaps = [];
  #screen = { start: 0, end: 0 };
  /** The name that is loaded even if it is off the screen. */
  #revealed = "";
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #retryAt = 0;
  #isStopped = false;
  #list;
  #open;
  #scope;
  #roots;

  /**
   * @param {string} scope The prefix that the tree shows.
   * @param {{ prefixes: string[], keys: string[] }} parts What the user may read of it. Unless that is all, these are the roots.
   * @param {import("./listing.js").List} list
   */
  constructor(scope, { prefixes, keys }, list) {
    this.#scope = scope;
    this.#list = list;
    this.#open = new Set(prefixes);
    this.#roots = prefixes.includes(scope) ? null : [...prefixes.map((name) => folderRow(name, null)), ...keys.map((key) => keyRow({ key }, null))];
    this.counts = new Counts(list);
    this.#flatten();
  }

  stop() {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  /** @param {Row} row */
  isOpen({ kind, name }) {
    return kind === "folder" && this.#open.has(name);
  }

  /** @param {Row} row @param {boolean} isOpen */
  setOpen({ name }, isOpen) {
    if (isOpen) this.#open.add(name);
    else this.#open.delete(name);
    this.#update(true);
  }

  closeAll() {
    this.#open.clear();
    this.#update(true);
  }

  /** Opens the folders above a row, and a folder itself, and loads as far as that row. @param {Row} row */
  reveal({ kind, text }) {
    for (const { index } of text.matchAll(/\//g)) this.#open.add(text.slice(0, index + 1));
    for (const root of this.#roots ?? []) if (root.kind === "folder" && text.startsWith(root.name)) this.#open.add(root.name);
    if (kind === "folder") this.#open.add(text);
    this.#revealed = text;
    this.#update(true);
  }

  /** Tells the model which rows are on the screen. @param {number} start @param {number} end */
  setScreen(start, end) {
    this.#screen = { start, end };
    this.#loadWhatIsNeeded();
  }

  /** Returns a row's depth and place among its siblings. Their number is -1 while it is unknown. @param {Row} row */
  placeOf(row) {
    const listing = row.parent === null ? undefined : this.#listings.get(row.parent);
    if (!listing) return { level: 1, position: (this.#roots?.indexOf(row) ?? 0) + 1, siblings: this.#roots?.length ?? -1 };
    const level = [...this.#listings.keys()].filter((prefix) => listing.prefix.startsWith(prefix)).length + (this.#roots ? 1 : 0);
    return { level, position: positionOf(listing.rows, row) + 1, siblings: listing.isComplete ? listing.rows.length : -1 };
  }

  /** Takes a change from the watch. Without one, some may have been missed. @param {import("../../../core/changes.js").Change} [change] */
  applyChange(change) {
    if (!change) {
      for (const listing of this.#listings.values()) listing.isStale = true;
      this.counts.invalidate();
      this.#retryAt = 0;
    } else if (change.type === "delete" || change.created) {
      this.#recordKey(keyRow(change, null), change.type === "put");
    } else {
      return;
    }
    this.#updateSoon();
  }

  /** @param {Row} key @param {boolean} exists */
  #recordKey(key, exists) {
    // A listing leaves reserved keys out, unless its prefix names them.
    const covers = (/** @type {string} */ prefix) => key.text.startsWith(prefix) && key.text.startsWith(RESERVED) === prefix.startsWith(RESERVED);
    for (const root of this.#roots ?? []) if (covers(root.text)) this.counts.invalidate(root);
    for (const { index } of key.text.matchAll(/\//g)) this.counts.invalidate(folderRow(key.text.slice(0, index + 1), null));
    for (const listing of this.#listings.values()) {
      if (!covers(listing.prefix)) continue;
      const row = listing.rowFor(key);
      // Whether a subfolder has lost its last key shows when it is counted. A binary one cannot be counted.
      if (exists || row.kind === "key") listing.record(row, exists);
      else if (isBinaryFolder(row.name)) listing.isStale = true;
    }
  }

  #updateSoon() {
    if (this.#isStopped) return;
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#update(false);
    }, BATCH_MS);
  }

  /** @param {boolean} hasChanged Whether rows have come or gone, apart from the watch's changes. */
  #update(hasChanged) {
    if (this.#isStopped) return;
    for (const listing of this.#listings.values()) {
      const before = listing.rows;
      listing.flush();
      hasChanged ||= listing.rows !== before;
    }
    if (hasChanged) this.#flatten();
    this.onUpdate();
    this.#loadWhatIsNeeded();
  }

  #flatten() {
    const previous = this.#listings;
    [this.rows, this.#gaps, this.#listings] = [[], [], new Map()];
    const addRows = (/** @type {Row[]} */ rows) => {
      for (const row of rows) {
        this.rows.push(row);
        if (this.isOpen(row)) addFolder(row.name);
      }
    };
    const addFolder = (/** @type {string} */ prefix) => {
      const listing = previous.get(prefix) ?? new Listing(prefix, this.#list);
      this.#listings.set(prefix, listing);
      addRows(listing.rows);
      const [start, end] = [this.rows.length, this.rows.length + listing.pendingCount];
      /** @type {Row} */
      const placeholder = { kind: listing.isFull ? "too-many" : "pending", name: prefix, text: prefix, parent: prefix };
      while (this.rows.length < (listing.isFull ? start + 1 : end)) this.rows.push(placeholder);
      this.#gaps.push({ listing, start, end });
    };
    if (this.#roots) addRows(this.#roots);
    else addFolder(this.#scope);
  }

  #loadWhatIsNeeded() {
    if (this.#isStopped) return;
    if (performance.now() < this.#retryAt) return this.#updateSoon();
    const screen = this.#screen;
    for (const { listing, start, end } of this.#gaps) {
      if (listing.isLoading) continue;
      const isNear = start < screen.end + LOOKAHEAD_ROWS && end > screen.start;
      const hidesRevealed = this.#revealed.startsWith(listing.prefix) && !listing.hasReached(this.#revealed);
      if (!listing.isStale && (start === end || !(isNear || hidesRevealed))) continue;
      this.#finish(listing.load(hidesRevealed ? Infinity : screen.end + LOOKAHEAD_ROWS - start), true);
    }
    for (const row of this.rows.slice(screen.start, screen.end)) {
      const isCounted = row.kind === "folder" ? !isBinaryFolder(row.name) : row.parent === null;
      if (!isCounted || this.counts.isCurrent(row)) continue;
      if (this.counts.isDue(row)) this.#finish(this.counts.load(row).then(() => this.#dropIfEmpty(row)), false);
      else this.#updateSoon();
    }
  }

  /** @param {Row} row */
  #dropIfEmpty(row) {
    if (row.parent !== null && this.counts.isCurrent(row) && this.counts.get(row) === 0) this.#listings.get(row.parent)?.record(row, false);
  }

  /** @param {Promise<unknown>} request @param {boolean} changesRows */
  async #finish(request, changesRows) {
    try {
      await request;
      if (performance.now() >= this.#retryAt) this.error = undefined;
    } catch (error) {
      // A listing whose revision was compacted simply starts again.
      if (problemOf(error)?.status !== 410) {
        this.error = /** @type {Error} */ (error);
        this.#retryAt = performance.now() + (isRefusal(error) ? REFUSED_RETRY_MS : RETRY_MS);
      }
    }
    this.#update(changesRows);
  }
}
