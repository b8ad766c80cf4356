// Works out since when a claim has been held or waiting, from the changes of the keys that hold the claims.

/**
 * @typedef {{ key?: string, type: "put" | "delete", revision: number, version: number, value?: string, at?: string,
 *   by?: string, by_namespace?: string }} LoggedChange
 * @typedef {import("./kinds.js").Claim} Claim
 */

/**
 * Returns a function that finds since when a claim of this queue has been in its state. A queue may have thousands of
 * claims, so the log is indexed once for all of them.
 *
 * A claim waits from the revision that is its token. It is held from then, or from the end of the last earlier claim
 * that kept it out. If the log does not reach back far enough, the result is a lower bound.
 * @param {import("./kinds.js").Queue} queue
 * @param {LoggedChange[]} log The newest changes of this queue's keys and maybe of others, newest first and without a gap.
 * @param {string} prefix The prefix of this queue's keys.
 * @returns {(claim: Claim) => import("../../parts/leases.js").Since | null}
 */
export function createSinceFinder(queue, log, prefix) {
  const known = log.filter(({ revision }) => revision <= queue.revision);
  const changes = known.filter(({ key }) => key?.startsWith(prefix));
  const puts = new Map(changes.filter(({ type }) => type === "put").map((change) => [change.revision, change]));
  const endedClaims = listEndedClaims(changes);
  const taken = sumPermits(queue.holders);
  return (claim) => {
    const queued = puts.get(claim.token);
    const since = (/** @type {LoggedChange | undefined} */ change, /** @type {boolean} */ isExact) =>
      change?.at && change.revision >= claim.token ? { at: change.at, isExact } : null;
    if (claim.state === "held") {
      let free = (queue.limit ?? 1) - (taken.get(claim.token) ?? 0);
      for (const ended of endedClaims) {
        if (ended.change.revision <= claim.token) break;
        if (ended.token !== undefined && ended.token > claim.token) continue;
        // A claim whose creation is not in the log came earlier only if the log reaches back to our own.
        const isEarlier = ended.token !== undefined || queued !== undefined;
        if (free === 0 || ended.permits === undefined || ended.permits > free) {
          return since(ended.change, isEarlier && (free === 0 || ended.permits !== undefined));
        }
        free -= ended.permits;
      }
    }
    return queued ? since(queued, true) : since(known.at(-1), false);
  };
}

/** Maps each holder's token to the permits that it and all earlier holders have. @param {Claim[]} holders */
function sumPermits(holders) {
  let sum = 0;
  return new Map(holders.toSorted((a, b) => a.token - b.token).map(({ token, permits = 1 }) => [token, (sum += permits)]));
}

/**
 * Returns the deletes, newest first, with the token and the permits of their claims if the log has them.
 * @param {LoggedChange[]} changes
 */
function listEndedClaims(changes) {
  /** @type {Map<string | undefined, { token: number, permits: number }>} */
  const open = new Map();
  const ended = [];
  for (const change of changes.toReversed()) {
    if (change.type === "delete") ended.push({ change, ...open.get(change.key) });
    else if (change.version === 1) open.set(change.key, { token: change.revision, permits: parsePermits(change.value) });
  }
  return ended.reverse();
}

/** A semaphore's claim holds its permits as its value. Any other value asks for one. */
const parsePermits = (value = "") => (/^\d+$/.test(value) && Number(value)) || 1;
