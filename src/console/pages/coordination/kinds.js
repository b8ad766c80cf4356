// The three kinds of claims: their words, their keys, and which of them a user may see.

/**
 * @typedef {{ path: "locks" | "semaphores" | "elections", noun: string, title: string, icon: import("../../parts/icon.js").IconName,
 *   holds: string, end: string, release: string, fencePrefix: string, about: string, example: string }} Kind
 *   `end` is the verb for anybody's claim, and `release` for the user's own.
 * @typedef {{ name: string, isPrefix: boolean }} Scope One name, or all names that begin with it.
 * @typedef {import("../../core/entries.js").Valued & { name: string, state: "held" | "waiting", token: number, lease: string,
 *   owner?: string, permits?: number, metadata?: Record<string, unknown>, ttl_ms: number, remaining_ms?: number,
 *   since?: import("../../parts/leases.js").Since | null }} Claim
 * @typedef {{ name: string, revision: number, limit?: number, used?: number, holders: Claim[], waiters: Claim[] }} Queue
 */

/** @type {Kind[]} */
export const KINDS = [
  {
    path: "locks", noun: "lock", title: "Locks", icon: "lock", holds: "Holding", end: "Break", release: "Release", fencePrefix: "",
    about: "A lock lets one program run at a time. The others wait in order.", example: "lock deploy -- sleep 60",
  },
  {
    path: "semaphores", noun: "semaphore", title: "Semaphores", icon: "ticket", holds: "Holding", end: "Break", release: "Release", fencePrefix: "sem:",
    about: "A semaphore lets a limited number of programs run at a time.", example: "sem builders --limit 3 -- sleep 60",
  },
  {
    path: "elections", noun: "election", title: "Elections", icon: "vote", holds: "Leader", end: "Remove leader", release: "Resign", fencePrefix: "election:",
    about: "An election picks one leader. If the leader fails, the next candidate takes over.", example: "elect scheduler --value node-1 -- sleep 60",
  },
];

/** @param {Kind} kind @param {string} name */
export const baseKey = (kind, name) => `_tenure/${kind.path}/${name.replaceAll("%", "%25").replaceAll("/", "%2F")}`;

/** Returns the prefix of the keys that hold the claims in a scope. @param {Kind} kind @param {Scope} scope */
export const claimsPrefix = (kind, { name, isPrefix }) => baseKey(kind, name) + (isPrefix ? "" : "/");

/**
 * Returns the names that rules allow to see, without overlaps. If no rule names any, it returns all names, so that the
 * member either lists them or says which right is missing.
 * @param {Kind} kind @param {import("../../core/session.js").Rule[]} rules
 * @returns {Scope[]}
 */
export function visibleScopes(kind, rules) {
  const root = baseKey(kind, "");
  const patterns = rules.filter(({ actions }) => actions.some((action) => ["read", "read-masked", "take", "lock"].includes(action))).flatMap((rule) => {
    const coversAll = rule.prefix?.startsWith("_tenure/") && root.startsWith(rule.prefix);
    return coversAll ? "*" : (rule[kind.path] ?? []);
  });
  const scopes = [...new Set(patterns)].sort().map((pattern) => ({ name: pattern.replace(/\*$/, ""), isPrefix: pattern.endsWith("*") }));
  const widest = scopes.filter((scope) => !scopes.some((other) => other !== scope && other.isPrefix && scope.name.startsWith(other.name)));
  return widest.length > 0 ? widest : [{ name: "", isPrefix: true }];
}
