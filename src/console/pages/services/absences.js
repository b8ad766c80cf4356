// Loads the keys that say why an instance stays out: its maintenance, or its failing check.
import { get, hasCode } from "../../core/api.js";
import { ROOT, parseRegistration } from "./model.js";

/** @typedef {import("./model.js").Departure} Departure */

/** Maintenance comes last, because it takes precedence. */
const SOURCES = /** @type {const} */ ([["check-failed", "_tenure/failing/"], ["maintenance", "_tenure/maintenance/"]]);
const KEYS_MAX = 1000;
/** The time of each key takes a request, so one load asks for only so many. */
const LOOKUPS_MAX = 12;

export class Absences {
  /** When each key was written and by whom, by its revision. @type {Map<number, { at?: string, by?: string }>} */
  #stamps = new Map();

  /** @param {import("./registry.js").Range[]} ranges @param {AbortSignal} signal @returns {Promise<Departure[]>} */
  async load(ranges, signal) {
    const lists = SOURCES.flatMap(([reason, prefix]) => ranges.map(async (range) => {
      const query = Object.fromEntries(Object.entries(range).map(([name, key]) => [name, key.replace(ROOT, prefix)]));
      /** @type {{ items: import("../../core/entries.js").Entry[] }} */
      const { items } = await get("/v1/kv", { ...query, limit: KEYS_MAX }, signal).catch((error) => {
        // The right to `take` the keys of instances lets a user list them, but does not cover these keys.
        if (hasCode(error, "forbidden")) return { items: [] };
        throw error;
      });
      return items.flatMap(({ key = "", value, mod_revision: revision }) => {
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
    return found.map(({ absence }) => ({ ...absence, ...this.#stamps.get(absence.revision) }));
  }
}
