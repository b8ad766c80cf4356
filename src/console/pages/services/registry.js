// Loads the instances in one range of keys, and learns from its log when they came and which have left.
import { get } from "../../core/api.js";
import { parseRegistration } from "./model.js";

/**
 * @typedef {import("./model.js").Departure} Departure
 * @typedef {import("../../core/entries.js").Entry} Entry
 * @typedef {{ prefix: string } | { start: string, end: string }} Range
 * @typedef {{ key?: string, type: "put" | "delete", revision: number, value?: string, secret?: boolean, at?: string, by?: string,
 *   message?: string, reason?: Departure["reason"] }} LoggedChange
 * @typedef {{ items: LoggedChange[], more: boolean, next?: string }} LogPage
 */

const INSTANCES_MAX = 10_000;
export const RECENT_HOURS = 24;
const DEPARTURES_MAX = 1000;
const LOG_PAGE = 1000;
/** The most pages of the log that one load reads for new changes, and again for the times of older instances. */
const LOG_PAGES_MAX = 3;

/** It remembers what the log has told, so that a later load reads only the new changes. */
export class Registry {
  /** @type {Entry[]} */
  #entries = [];
  /** The revision that `#entries` were read at. @type {number | undefined} */
  #revision;
  /** The time of each instance's `create_revision`, or `null` if the history does not have it. @type {Map<number, string | null>} */
  #created = new Map();
  /** The latest departure of each key, oldest first. @type {Map<string, Departure>} */
  #departures = new Map();
  /** The oldest change seen. @type {LoggedChange | undefined} */
  #oldest;
  /** Departures before this time may be missing, because there were too many changes. @type {string | undefined} */
  #completeSince;

  /** @param {Range} range */
  constructor(range) {
    this.range = range;
  }

  /** @param {AbortSignal} signal */
  async load(signal) {
    /** @type {{ revision: number, items: Entry[], more: boolean }} */
    const { revision, items, more } = await get("/v1/kv", { ...this.range, limit: INSTANCES_MAX }, signal);
    const changes = await this.#readNewChanges(revision, signal);
    this.#recordDepartures([...(more ? [] : this.#listUnloggedDeletes(items, changes, revision)), ...changes]);
    [this.#entries, this.#revision] = [items, revision];
    await this.#findCreationTimes(changes, signal);
    const instances = items.flatMap((entry) => {
      const registration = parseRegistration(entry);
      return registration ? { ...registration, lease: entry.lease, ttlMs: entry.ttl_ms, since: this.#findSince(entry) } : [];
    });
    const departures = [...this.#departures.values()];
    return { instances, departures, strayKeys: items.length - instances.length, more, completeSince: this.#completeSince };
  }

  /** @param {import("../../core/api.js").Query} query @param {AbortSignal} signal @returns {Promise<LogPage>} */
  async #readLog(query, signal) {
    /** @type {LogPage} */
    const page = await get("/v1/log", { ...this.range, ...query, limit: LOG_PAGE }, signal);
    const last = page.items.at(-1);
    if (last && last.revision < (this.#oldest?.revision ?? Infinity)) this.#oldest = last;
    return page;
  }

  /** Returns the changes since the previous load, newest first. @param {number} until @param {AbortSignal} signal */
  async #readNewChanges(until, signal) {
    /** @type {LoggedChange[]} */
    const changes = [];
    if (until === this.#revision) return changes;
    let cursor;
    for (let pages = 0; pages < LOG_PAGES_MAX; pages++) {
      const page = await this.#readLog({ since: this.#revision, until, cursor }, signal);
      changes.push(...page.items);
      if (!page.more) return changes;
      cursor = page.next;
    }
    this.#completeSince = changes.at(-1)?.at;
    return changes;
  }

  /**
   * Makes up a change for each key that is gone without one, because the history was compacted since the last load.
   * @param {Entry[]} entries @param {LoggedChange[]} changes @param {number} revision
   * @returns {LoggedChange[]}
   */
  #listUnloggedDeletes(entries, changes, revision) {
    const explained = new Set([...entries, ...changes].map(({ key }) => key));
    const at = new Date().toISOString();
    return this.#entries.filter(({ key }) => !explained.has(key)).map(({ key }) => ({ key, type: "delete", revision, at }));
  }

  /** @param {LoggedChange[]} changes */
  #recordDepartures(changes) {
    const values = new Map(this.#entries.map(({ key, value, secret }) => [key, { value, secret }]));
    for (const { key, type, value, secret, revision, at, by, reason, message } of changes.toReversed()) {
      if (type === "put") values.set(key, { value, secret });
      const registration = type === "delete" && parseRegistration({ key, ...values.get(key) });
      if (!registration) continue;
      this.#departures.delete(registration.key);
      this.#departures.set(registration.key, { ...registration, revision, at, by, reason, message });
    }
    for (const [key, { at }] of this.#departures) {
      const isRecent = at !== undefined && Date.now() - Date.parse(at) < RECENT_HOURS * 3_600_000;
      if (isRecent && this.#departures.size <= DEPARTURES_MAX) break;
      if (isRecent && at > (this.#completeSince ?? "")) this.#completeSince = at;
      this.#departures.delete(key);
    }
  }

  /**
   * Jumps to the newest creation whose time is unknown. Its page tells about those shortly before it too.
   * @param {LoggedChange[]} changes @param {AbortSignal} signal
   */
  async #findCreationTimes(changes, signal) {
    const wanted = new Set(this.#entries.map((entry) => entry.create_revision));
    this.#created = new Map([...this.#created].filter(([revision]) => wanted.has(revision)));
    const record = (/** @type {LoggedChange[]} */ items) => {
      for (const { revision, at } of items) if (wanted.has(revision)) this.#created.set(revision, at ?? null);
    };
    record(changes);
    for (let pages = 0; pages < LOG_PAGES_MAX; pages++) {
      const unknown = [...wanted].filter((revision) => !this.#created.has(revision));
      if (unknown.length === 0) return;
      const page = await this.#readLog({ until: Math.max(...unknown), keys_only: true }, signal);
      record(page.items);
      if (!page.more) for (const revision of unknown) if (!this.#created.has(revision)) this.#created.set(revision, null);
    }
  }

  /** An instance that is older than the oldest change seen has been there at least since then. @param {Entry} entry */
  #findSince({ create_revision }) {
    const at = this.#created.get(create_revision);
    if (at) return { at, isExact: true };
    return this.#oldest?.at && this.#oldest.revision >= create_revision ? { at: this.#oldest.at, isExact: false } : null;
  }
}
