// Loads the locks, semaphores or elections that a user may see, and ends a claim.
import { ask, get, isRefusal, jsonBody, rephrase } from "../../core/api.js";
import { nameAddress } from "../../core/entries.js";
import { identity } from "../../core/session.js";
import { baseKey, claimsPrefix } from "./kinds.js";
import { createSinceFinder } from "./since.js";

/**
 * @typedef {import("./kinds.js").Kind} Kind
 * @typedef {import("./kinds.js").Scope} Scope
 * @typedef {import("../../parts/leases.js").Since} Since
 * @typedef {import("./kinds.js").Claim} Claim
 * @typedef {import("./kinds.js").Queue} Queue
 * @typedef {Partial<Queue> & { name: string, revision: number, holder?: Claim, leader?: Claim | null, candidates?: Claim[] }} QueueAnswer
 * @typedef {Map<string, Since | null>} SinceCache
 */

export const NAMES_MAX = 1000;
const LOG_MAX = 1000;
/** How many queues get a look at their own history in one load. The others get it in later loads. */
const HISTORIES_MAX = 6;

/** @param {Claim} claim */
const cacheKey = ({ name, token, state }) => `${token} ${state} ${name}`;

/** @param {Queue} queue */
export const claimsOf = ({ holders, waiters }) => [...holders, ...waiters];

/**
 * @param {Kind} kind
 * @param {{ scopes: Scope[], search: string, cache: SinceCache, leaseTimes: import("../../core/lease-times.js").LeaseTimes }} request
 *   `search` finds names beyond the first `NAMES_MAX`.
 * @param {AbortSignal} signal
 */
export async function loadQueues(kind, { scopes, search, cache, leaseTimes }, signal) {
  const pages = await Promise.all(scopes.map(async (scope) => {
    const page = await listScope(kind, scope, signal);
    if (page.more && search && search.startsWith(scope.name)) {
      const found = await listScope(kind, { name: search, isPrefix: true }, signal);
      page.queues = [...new Map([...page.queues, ...found.queues].map((queue) => [queue.name, queue])).values()];
    }
    await addSince(kind, scope, page.queues, cache, signal);
    return page;
  }));
  const queues = pages.flatMap((page) => page.queues);
  const claims = [...queues.flatMap(({ holders }) => holders), ...queues.flatMap(({ waiters }) => waiters)];
  const current = new Set(claims.map(cacheKey));
  for (const key of cache.keys()) if (!current.has(key)) cache.delete(key);
  // Only the leader puts the remaining time into a claim.
  const untimed = claims.filter(({ remaining_ms, ttl_ms }) => remaining_ms === undefined && ttl_ms > 0);
  const times = await leaseTimes.read(untimed.map(({ lease }) => lease), signal);
  for (const claim of untimed) claim.remaining_ms = times.get(claim.lease);
  return { queues, more: pages.some(({ more }) => more) };
}

/** @param {Kind} kind @param {Scope} scope @param {AbortSignal} signal */
async function listScope(kind, { name, isPrefix }, signal) {
  const root = `/v1/${kind.path}`;
  const one = nameAddress(root, name);
  /** @type {{ items: QueueAnswer[], more: boolean }} */
  const { items, more } = isPrefix
    ? await get(root, { prefix: name || undefined, limit: NAMES_MAX }, signal)
    : { items: [await get(one.path, one.query, signal)], more: false };
  return { queues: items.map(toQueue).filter((queue) => queue.limit !== undefined || claimsOf(queue).length > 0), more };
}

/** @param {QueueAnswer} answer @returns {Queue} */
function toQueue({ holder, leader, holders, waiters, candidates, ...rest }) {
  const only = holder ?? leader;
  return { ...rest, holders: holders ?? (only ? [only] : []), waiters: waiters ?? candidates ?? [] };
}

/**
 * Sets `since` of each claim. One log answers for the whole scope, unless it is too busy to reach back far enough.
 * @param {Kind} kind @param {Scope} scope @param {Queue[]} queues @param {SinceCache} cache @param {AbortSignal} signal
 */
async function addSince(kind, scope, queues, cache, signal) {
  const claims = queues.flatMap(claimsOf);
  for (const claim of claims) claim.since = cache.get(cacheKey(claim));
  const unknown = claims.filter(({ since }) => since === undefined);
  if (unknown.length === 0) return;
  /** Improves what is known about a queue's claims. @param {Queue} queue @param {import("./since.js").LoggedChange[]} log */
  const learn = (queue, log) => {
    const uncached = claimsOf(queue).filter((claim) => !cache.has(cacheKey(claim)));
    if (uncached.length === 0) return;
    const findSince = createSinceFinder(queue, log, `${baseKey(kind, queue.name)}/`);
    for (const claim of uncached) {
      const since = findSince(claim);
      if (!claim.since || since?.isExact || (since && since.at < claim.since.at)) claim.since = since;
    }
  };
  // A semaphore needs the older changes too, which tell how many permits the earlier claims had.
  const since = kind.path === "semaphores" ? undefined : unknown.reduce((first, { token }) => Math.min(first, token), Infinity) - 1;
  const log = await readLog({ prefix: claimsPrefix(kind, scope), since }, signal);
  for (const queue of queues) learn(queue, log.items);
  const isOpen = (/** @type {Claim} */ claim) => !claim.since?.isExact && !cache.has(cacheKey(claim));
  const open = log.more && scope.isPrefix ? queues.filter((queue) => claimsOf(queue).some(isOpen)) : [];
  await Promise.all(open.splice(0, HISTORIES_MAX).map(async (queue) => {
    learn(queue, (await readLog({ prefix: `${baseKey(kind, queue.name)}/` }, signal)).items);
  }));
  const postponed = new Set(open.flatMap(claimsOf).filter(isOpen));
  for (const claim of unknown) if (!postponed.has(claim)) cache.set(cacheKey(claim), claim.since ?? null);
}

/**
 * A log that the user may not read counts as empty.
 * @param {{ prefix: string, since?: number, before?: number }} query @param {AbortSignal} signal
 * @returns {Promise<{ items: import("./since.js").LoggedChange[], more: boolean }>}
 */
const readLog = (query, signal) =>
  get("/v1/log", { ...query, limit: LOG_MAX }, signal).catch((error) => {
    if (isRefusal(error)) return { items: [], more: false };
    throw error;
  });

/**
 * Whether the user may have taken a claim. A claim does not name its user, so only the log can tell, until it is compacted.
 * @param {Kind} kind @param {Claim} claim @param {AbortSignal} signal
 */
export async function mayBeOwnClaim(kind, { name, token }, signal) {
  const { items: [created] } = await readLog({ prefix: `${baseKey(kind, name)}/`, since: token - 1, before: token + 1 }, signal);
  const me = identity.value;
  return !created || (created.by === me?.user && (created.by_namespace ?? me?.namespace) === me?.user_namespace);
}

/** @param {Kind} kind */
const describeEnded = (kind) => `This claim has already ended, so nothing was changed. The ${kind.noun} may have a new holder.`;

/** Releases the user's own claim. The fence protects a later claim on the same lease. @param {Kind} kind @param {Claim} claim */
export function releaseClaim(kind, { name, token, lease }) {
  const { path, query } = nameAddress(`/v1/${kind.path}`, name, `/claims/${lease}`);
  const headers = { "Tenure-Fence": `${kind.fencePrefix}${encodeURIComponent(name)}=${token}` };
  const forbidden = "You may release only your own claims, and another user has taken this one.";
  return rephrase(ask("DELETE", path, { query, headers }), { "claim-not-found": describeEnded(kind), fenced: describeEnded(kind), forbidden });
}

/** Deletes exactly this claim, and never a later one of the same or another holder. @param {Kind} kind @param {Claim} claim */
export function endClaim(kind, { name, token }) {
  const { path, query } = nameAddress(`/v1/${kind.path}`, name);
  return rephrase(ask("DELETE", path, { query: { ...query, token } }), { "claim-not-found": describeEnded(kind) });
}

/** Deletes the limit of a semaphore that nobody uses. @param {Kind} kind @param {Queue} queue */
export async function removeSemaphore(kind, { name, limit }) {
  const key = baseKey(kind, name);
  const conditions = [{ prefix: `${key}/`, exists: false }, { key, value: String(limit) }];
  const { succeeded } = await ask("POST", "/v1/txn", jsonBody({ if: conditions, then: [{ delete: { key } }] }));
  if (!succeeded) throw new Error("This semaphore has just been used or removed, so nothing was changed.");
}
