// How long leases have left, found with a bounded number of requests.
import { get, hasCode } from "./api.js";

/**
 * @typedef {{ id: string, name?: string, metadata?: Record<string, unknown>, ttl_ms: number, remaining_ms: number,
 *   keys?: import("./entries.js").Named[], isReadOnly?: boolean }} Lease
 */

const LIST_MAX = 10_000;
const LOOKUPS_MAX = 12;
const READING_AGE_MS = 30_000;

/**
 * The list of leases leaves out those that were made for a claim or for a key with a TTL. Each of these takes a request,
 * so they take turns. Until its next turn, a lease counts down from its last reading, unless that would make it overdue:
 * it may have been renewed meanwhile.
 */
export class LeaseTimes {
  /**
   * When each lease ends unless it is renewed, and when to ask again.
   * @type {Map<string, { endsAt: number, ttlMs: number, dueAt: number }>}
   */
  #readings = new Map();
  /** The leases that the last `read` has listed. @type {Lease[]} */
  listed = [];

  /** Returns the remaining milliseconds of those leases for which they are known. @param {string[]} ids @param {AbortSignal} signal */
  async read(ids, signal) {
    /** @type {{ items: Lease[] }} */
    const { items } = ids.length > 0 ? await get("/v1/leases", { limit: LIST_MAX }, signal) : { items: [] };
    this.listed = items;
    const times = new Map(items.map(({ id, remaining_ms }) => [id, remaining_ms]));
    const unlisted = new Set(ids.filter((id) => !times.has(id)));
    const now = Date.now();
    const dueAt = (/** @type {string} */ id) => this.#readings.get(id)?.dueAt ?? now;
    await Promise.all([...unlisted].sort((a, b) => dueAt(a) - dueAt(b)).slice(0, LOOKUPS_MAX).map(async (id) => {
      const { remaining_ms: left, ttl_ms: ttlMs } = (await readLease(id, {}, signal)) ?? { remaining_ms: 0, ttl_ms: 1 };
      times.set(id, left);
      this.#readings.set(id, { endsAt: now + left, ttlMs, dueAt: now + Math.min(left - ttlMs / 2, READING_AGE_MS) });
    }));
    for (const [id, { endsAt, ttlMs }] of this.#readings) {
      if (!unlisted.has(id)) this.#readings.delete(id);
      else if (!times.has(id) && !isOverdue(endsAt - now, ttlMs)) times.set(id, endsAt - now);
    }
    return times;
  }
}

/**
 * Returns a lease, or `null` if it has ended.
 * @param {string} id @param {{ keys?: boolean }} query @param {AbortSignal} [signal]
 * @returns {Promise<Lease | null>}
 */
export const readLease = (id, query, signal) =>
  get(`/v1/leases/${id}`, query, signal).catch((error) => {
    if (hasCode(error, "lease-not-found")) return null;
    throw error;
  });

/**
 * Clients renew after a third or a half of the TTL. With less than a third left, a renewal is late.
 * @param {number} remainingMs @param {number} ttlMs
 */
export const isOverdue = (remainingMs, ttlMs) => remainingMs < ttlMs / 3;
