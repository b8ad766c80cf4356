// Compares and copies trees of any size, a page at a time. Both trees are read at one revision.
import { ask, call, get, hasCode, jsonBody } from "../../../core/api.js";
import { fromBase64, keyAddress, keyBytes, toByteString } from "../../../core/entries.js";
import { describeWithheld, isMasked } from "../../../core/secrets.js";
import { withMessage } from "../message.js";
import { isSameContent, isUncertain, toChange } from "./values.js";

/**
 * @typedef {import("../../../core/entries.js").Entry} Entry
 * @typedef {import("../../../core/entries.js").Named} Named
 * @typedef {import("../../../parts/change-list.js").Change} Change
 * @typedef {{ revision: number, items: Entry[], count: number, more: boolean, next?: string }} Listing
 * @typedef {Map<number, { at?: string, by?: string }>} Writes By revision. A revision that has left the history has neither field.
 * @typedef {{ source: string, target: string, revision: number }} Trees
 * @typedef {{ source?: Entry, target?: Entry }} Pair The entries that have the same name within their trees.
 * @typedef {{ name: Named, source: Entry, target?: Entry }} Write
 * @typedef {Trees & { created: number, overwritten: number, unchanged: number, leased: number, secrets: number, steps: number,
 *   changes: Change[] }} CopyPlan `secrets` counts the secret values that it writes.
 */

/** How many keys a preview lists. */
export const LISTED_MAX = 1000;
const LOG_PAGE = 1000;
const LOG_REQUESTS_MAX = 3;
const TXN_OPS_MAX = 128;
/** A little less than the default of `max-request-bytes`. */
const TXN_BYTES_MAX = 1_500_000;

const encoder = new TextEncoder();

/** Returns the name that a key of the source has in the target. @param {Named} named @param {Trees} trees @returns {Named} */
function rename(named, { source, target }) {
  if (named.key !== undefined) return { key: target + named.key.slice(source.length) };
  return { key_base64: btoa(toByteString(target) + keyBytes(named).slice(toByteString(source).length)) };
}

/** Comparing and copying need the real values of secrets. @param {import("../../../core/api.js").Query} query @param {AbortSignal} signal @returns {Promise<Listing>} */
const readPage = (query, signal) => ask("GET", "/v1/kv", { query, signal, secrets: "mark" });

/** @param {string} prefix @param {number} revision @param {AbortSignal} signal */
async function* readTree(prefix, revision, signal) {
  const skipped = toByteString(prefix).length;
  /** @type {string | undefined} */
  let cursor;
  do {
    const page = await readPage({ prefix, revision, cursor }, signal);
    for (const entry of page.items) yield { entry, suffix: keyBytes(entry).slice(skipped) };
    cursor = page.next;
  } while (cursor);
}

/** Reads a whole tree of another namespace, at one revision. @param {string} prefix @param {string} ns @param {AbortSignal} signal */
export async function readEntries(prefix, ns, signal) {
  let page = await readPage({ ns, prefix }, signal);
  const { revision, items } = page;
  while (page.next) {
    page = await readPage({ ns, prefix, revision, cursor: page.next }, signal);
    items.push(...page.items);
  }
  return items;
}

/**
 * Finds out when and by whom entries were last written. One request is enough, unless a busy key fills the log's page.
 * @param {string} prefix @param {Entry[]} entries In key order.
 * @param {Writes} known An earlier result, whose revisions are not asked for again.
 * @param {AbortSignal} signal @returns {Promise<Writes>}
 */
export async function findWrites(prefix, entries, known, signal) {
  const wanted = new Set(entries.map(({ mod_revision }) => mod_revision));
  const writes = new Map([...known].filter(([revision]) => wanted.has(revision)));
  for (let round = 0; round < LOG_REQUESTS_MAX; round++) {
    const missing = entries.filter(({ mod_revision }) => !writes.has(mod_revision));
    if (missing.length === 0) break;
    const revisions = missing.map(({ mod_revision }) => mod_revision);
    const [start, last] = [missing[0].key, missing.at(-1)?.key];
    const keys = start && last ? { start, end: `${last}\0` } : { prefix };
    const query = { ...keys, since: Math.min(...revisions) - 1, until: Math.max(...revisions), limit: LOG_PAGE, keys_only: true };
    /** @type {{ items: { revision: number, at?: string, by?: string }[], more: boolean }} */
    const { items, more } = await get("/v1/log", query, signal);
    for (const revision of revisions) {
      const change = items.find((change) => change.revision === revision);
      if (change || !more) writes.set(revision, { at: change?.at, by: change?.by });
    }
  }
  return writes;
}

/** @param {Trees} trees @param {AbortSignal} signal @returns {AsyncGenerator<Pair>} */
async function* readPairs({ source, target, revision }, signal) {
  const [sources, targets] = [readTree(source, revision, signal), readTree(target, revision, signal)];
  let [left, right] = [(await sources.next()).value, (await targets.next()).value];
  while (left || right) {
    const inSource = left && (!right || left.suffix <= right.suffix) ? left.entry : undefined;
    const inTarget = right && (!left || right.suffix <= left.suffix) ? right.entry : undefined;
    yield { source: inSource, target: inTarget };
    if (inSource) left = (await sources.next()).value;
    if (inTarget) right = (await targets.next()).value;
  }
}

/** @param {string} source @param {string} target @param {AbortSignal} signal @returns {Promise<Trees>} */
async function pinRevision(source, target, signal) {
  /** @type {Listing} */
  const { revision } = await get("/v1/kv", { prefix: source, limit: 1, keys_only: true }, signal);
  return { source, target, revision };
}

/** A listing masks only the values that the user may not read. @param {Named} named @param {Entry} [before] @param {Entry} [after] */
const toDifference = ({ key, key_base64 }, before, after) => ({ key, key_base64, before, after, compared: !isMasked(before) && !isMasked(after) });

/** Finds the keys that differ, with `source` as the state before. @param {string} source @param {string} target @param {AbortSignal} signal */
export async function compareTrees(source, target, signal) {
  const trees = await pinRevision(source, target, signal);
  const result = { onlySource: 0, onlyTarget: 0, different: 0, uncertain: 0, same: 0, changes: /** @type {Change[]} */ ([]) };
  for await (const { source: before, target: after } of readPairs(trees, signal)) {
    const difference = toDifference(/** @type {Entry} */ (before ?? after), before, after);
    const kind = !after ? "onlySource" : !before ? "onlyTarget" : isUncertain(difference) ? "uncertain" : isSameContent(before, after) ? "same" : "different";
    result[kind]++;
    if (kind !== "same" && result.changes.length < LISTED_MAX) result.changes.push(toChange(difference));
  }
  return result;
}

/** The member marks the copy of a secret in the same revision, or refuses. @param {Write} write */
const toPut = ({ name, source: { value, value_base64, content_type, secret } }) => ({ ...name, value, value_base64, content_type, secret });

/** Each key is written only if it is still what the preview has shown. @param {Write[]} writes */
const buildTxn = (writes) => ({
  if: writes.map(({ name, target }) => ({ ...name, revision: target?.mod_revision ?? 0 })),
  then: writes.map((write) => ({ put: toPut(write) })),
});

/** @param {Write[]} writes */
const txnBytes = (writes) => encoder.encode(JSON.stringify(buildTxn(writes))).length;

/** Yields the writes of a copy, in groups that fit into one request. @param {Trees} trees @param {AbortSignal} signal */
async function* readSteps(trees, signal) {
  /** @type {Write[]} */
  let step = [];
  let [operations, bytes] = [0, 0];
  for await (const { source, target } of readPairs(trees, signal)) {
    if (!source) continue;
    if (isMasked(source)) throw new Error(`${describeWithheld(source)} To copy this folder, you need permission to read its secrets.`);
    // If only the source is secret, write the target even though the values are equal, so that it gets marked.
    if (target && isSameContent(source, target) && (target.secret || !source.secret)) continue;
    const write = { name: rename(source, trees), source, target };
    // A new mark counts as an operation, and only the member knows whether one is needed.
    const [addedOperations, addedBytes] = [source.secret ? 2 : 1, txnBytes([write])];
    if (step.length > 0 && (operations + addedOperations > TXN_OPS_MAX || bytes + addedBytes > TXN_BYTES_MAX)) {
      yield step;
      [step, operations, bytes] = [[], 0, 0];
    }
    step.push(write);
    operations += addedOperations;
    bytes += addedBytes;
  }
  if (step.length > 0) yield step;
}

/** @param {string} source @param {string} target @param {AbortSignal} signal @returns {Promise<CopyPlan>} */
export async function planCopy(source, target, signal) {
  /** @type {Listing} */
  const { revision, count } = await get("/v1/kv", { prefix: source, count_only: true }, signal);
  /** @type {CopyPlan} */
  const plan = { source, target, revision, created: 0, overwritten: 0, unchanged: count, leased: 0, secrets: 0, steps: 0, changes: [] };
  for await (const step of readSteps(plan, signal)) {
    plan.steps++;
    plan.unchanged -= step.length;
    for (const { name, source: after, target: before } of step) {
      plan[before ? "overwritten" : "created"]++;
      if (after.lease || before?.lease) plan.leased++;
      if (after.secret) plan.secrets++;
      if (plan.changes.length < LISTED_MAX) plan.changes.push(toChange(toDifference(name, before, after)));
    }
  }
  return plan;
}

/** @param {Write[]} step @param {number} revision The revision of the preview. @param {string} message */
async function writeStep(step, revision, message) {
  if (step.length > 1 || txnBytes(step) <= TXN_BYTES_MAX) {
    return ask("POST", "/v1/txn", withMessage({ query: { strict: true }, ...jsonBody(buildTxn(step)) }, message));
  }
  const [{ name, source, target }] = step;
  if (source.secret) {
    // A PUT cannot mark its key as secret. An apply can, and its size limit is higher than a transaction's.
    const scope = { prefix: name.key, prefix_base64: name.key_base64, keep_extra: true, leased: true, unchanged_since: revision };
    await ask("POST", "/v1/apply", withMessage(jsonBody({ ...scope, items: step.map(toPut) }), message));
    // An apply keeps the key's lease, but a copy never expires.
    const ttl = keyAddress(name, "/v1/ttl/");
    return target?.lease && call("DELETE", ttl.path, { query: ttl.query });
  }
  // A PUT sends the raw bytes, so it fits a value that JSON's escapes would make too large.
  const { path, query } = keyAddress(name);
  /** @type {Record<string, string>} */
  const headers = target ? { "if-match": `"${target.mod_revision}"` } : { "if-none-match": "*" };
  if (source.content_type) headers["content-type"] = source.content_type;
  return call("PUT", path, withMessage({ query, headers, body: source.value ?? fromBase64(source.value_base64 ?? "") }, message));
}

/** Whether a write was refused because its keys are no longer what the preview has shown. @param {unknown} error */
export const isConflict = (error) => hasCode(error, "txn-not-succeeded", "precondition-failed");

/**
 * Carries out a plan, in key order. Each step is atomic, and the first failure ends the copy. It does not use
 * `/v1/import`, which cannot check that the keys it overwrites are still the ones that were shown.
 * @param {CopyPlan} plan
 * @param {string} message
 * @param {(written: number) => void} onProgress
 * @param {AbortSignal} signal Stops the copy between two steps, so that the count stays exact.
 */
export async function copyTree(plan, message, onProgress, signal) {
  let written = 0;
  for await (const step of readSteps(plan, signal)) {
    signal.throwIfAborted();
    await writeStep(step, plan.revision, message);
    onProgress((written += step.length));
    // Reading on could fail, although the copy is complete.
    if (written === plan.created + plan.overwritten) return;
  }
}
