// Loads the keys that say why an instance stays out: its maintenance, or its failing check.
import { get, hasCode } from "../../core/api.js";
import { ROOT, parseRegistration } from "./model.js";

/** @typedef {import("./model.js").Departure} Departure */

const MAINTENANCE = "_tenure/maintenance/";
/** Maintenance comes last, because it takes precedence. */
const SOURCES = /** @type {const} */ ([["check-failed", "_tenure/failing/"], ["maintenance", MAINTENANCE]]);
/** Such a key records that an instance was deleted after it had lost contact. It is no failure of a check. */
const DELETION_RECORD_TYPE = "application/vnd.tenure.deleted";
const KEYS_MAX = 1000;
/** The time of each key takes a request, so one load asks for only so many. */
const LOOKUPS_MAX = 12;

export class Absences {
  /** When each key was written and by whom, by its revision. @type {Map<number, { at?: string, by?: string }>} */
  #stamps = new Map();
  /**
   * The requests that were refused, which are not sent again because each refusal is audited. The right to `take` the
   * keys of instances lets a user list them, but does not cover these keys.
   * @type {Set<string>}
   */
  #refused = new Set();

  /**
   * Lists the keys or changes below `prefix` that belong to a range of instances.
   * @param {string} path @param {string} prefix @param {import("./registry.js").Range} range @param {AbortSignal} signal @returns {Promise<any[]>}
   */
  async #list(path, prefix, range, signal) {
    const query = Object.fromEntries(Object.entries(range).map(([name, key]) => [name, key.replace(ROOT, prefix)]));
    const id = JSON.stringify([path, query]);
    if (this.#refused.has(id)) return [];
    return get(path, { ...query, limit: KEYS_MAX }, signal).then(({ items }) => items, (error) => {
      if (!hasCode(error, "forbidden")) throw error;
      this.#refused.add(id);
      return [];
    });
  }

  /** @param {import("./registry.js").Range} range @param {AbortSignal} signal @returns {Promise<Departure[]>} */
  async #listEndedMaintenances(range, signal) {
    /** @type {import("./registry.js").LoggedChange[]} */
    const changes = await this.#list("/v1/log", MAINTENANCE, range, signal);
    return changes.toReversed().flatMap(({ key = "", type, revision, at, by }) => {
      const registration = type === "delete" && parseRegistration({ key: key.replace(MAINTENANCE, ROOT) });
      return registration ? { ...registration, reason: /** @type {const} */ ("maintenance-ended"), revision, at, by } : [];
    });
  }

  /** @param {import("./registry.js").Range[]} ranges @param {AbortSignal} signal @returns {Promise<Departure[]>} */
  async load(ranges, signal) {
    const lists = SOURCES.flatMap(([reason, prefix]) => ranges.map(async (range) => {
      /** @type {import("../../core/entries.js").Entry[]} */
      const items = await this.#list("/v1/kv", prefix, range, signal);
      return items.filter(({ content_type }) => content_type !== DELETION_RECORD_TYPE).flatMap(({ key = "", value, mod_revision: revision }) => {
        const registration = parseRegistration({ key: key.replace(prefix, ROOT) });
        return registration ? { source: key, absence: { ...registration, reason, message: value, revision } } : [];
      });
    }));
    const found = (await Promise.all(lists)).flat();
    const current = new Set(found.map(({ absence }) => absence.revision));
    this.#stamps = new Map([...this.#stamps].filter(([revision]) => current.has(revision)));
    const unknown = found.filter(({ absence }) => !this.#stamps.has(absence.revision)).slice(0, LOOKUPS_MAX);
    await Promise.all(unknown.map(async ({ source, absence: { revision } }) => {
      const { items: [{ at, by } = { at: undefined, by: undefined }] } = await get("/v1/log", { key: source, until: revision, limit: 1 }, signal);
      this.#stamps.set(revision, { at, by });
    }));
    const ended = await Promise.all(ranges.map((range) => this.#listEndedMaintenances(range, signal)));
    return [...ended.flat(), ...found.map(({ absence }) => ({ ...absence, ...this.#stamps.get(absence.revision) }))];
  }
}
