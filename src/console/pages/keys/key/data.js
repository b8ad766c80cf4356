// Reading and writing one key. Every write is conditional on the entry that the user has seen.
import { useEffect, useState } from "../../../vendor/hooks.js";
import { ask, get, hasCode, jsonBody, problemOf, rephrase } from "../../../core/api.js";
import { keyAddress, nameOf, parseName } from "../../../core/entries.js";
import { useLoaded } from "../../../core/hooks.js";
import { canWriteKey, isRoot, readableParts, readsOnlyMasked } from "../../../core/rights.js";
import { identity } from "../../../core/session.js";
import { withMessage } from "../message.js";
import { bytesOf } from "./text.js";

/**
 * @typedef {import("../../../core/entries.js").Entry} Entry
 * @typedef {import("../../../core/entries.js").Valued & { content_type?: string }} Content
 * @typedef {Content & { type: "put" | "delete", revision: number, version: number, size?: number, at?: string, by?: string,
 *   message?: string, reason?: "deleted" | "expired" | "lease_revoked", isOwn?: boolean }} Version `isOwn` marks this panel's last write.
 * @typedef {{ items: Version[], more: boolean, compacted_before?: number }} History
 * @typedef {{ entry: Entry | null, latest?: Version, revision: number }} Snapshot
 *   `latest` is the change that left the key in this state. `revision` orders snapshots.
 * @typedef {(content: Content, over: Entry | null, message: string) => Promise<Entry>} Put
 * @typedef {{ put: Put, restore: Put, remove: (entry: Entry, message: string) => Promise<void> }} Writer
 *   `restore` writes a value that was read. If that value is secret, so is the key afterwards.
 * @typedef {{ revision: number, version?: number }} Written
 */

const UNWATCHED_EVERY_MS = 3000;
const OUTDATED_TEXT = "Someone else changed this key just before you. Nothing was overwritten.";
const OUTDATED = { "precondition-failed": OUTDATED_TEXT, "txn-not-succeeded": OUTDATED_TEXT };

/** The options of `useLoaded` that follow one key. @param {string} name */
export function following(name) {
  const { key = "" } = parseName(name);
  const { prefixes, keys } = readableParts(key);
  const isWatched = prefixes.includes(key) || keys.includes(key);
  const only = (/** @type {import("../../../core/changes.js").Change} */ change) => nameOf(change) === name;
  return { watch: key, only, every: isWatched ? undefined : UNWATCHED_EVERY_MS };
}

/** Returns a handler that turns "no such key" into a result. @template T @param {T} result */
export const ifMissing = (result) => (/** @type {unknown} */ error) => {
  if (!hasCode(error, "key-not-found")) throw error;
  return result;
};

/** @param {string} name @param {import("../../../core/api.js").Query} options @param {AbortSignal} signal @returns {Promise<History>} */
export function readHistory(name, options, signal) {
  const { path, query } = keyAddress(parseName(name), "/v1/history/");
  return get(path, { ...query, ...options }, signal).catch(ifMissing({ items: [], more: false }));
}

/** @param {import("../../../core/entries.js").Named} named @param {AbortSignal} signal @returns {Promise<Snapshot>} */
async function readEntry(named, signal) {
  if (readsOnlyMasked(named)) {
    // The member refuses this user a GET of a secret. A transaction returns it masked, and unlike a listing takes a binary key.
    const { results: [{ get: entry }], revision } = await ask("POST", "/v1/txn", { ...jsonBody({ then: [{ get: named }] }), signal });
    return { entry, revision: entry?.mod_revision ?? revision };
  }
  const { path, query } = keyAddress(named);
  return get(path, { ...query, format: "json" }, signal).then(
    (entry) => ({ entry, revision: entry.mod_revision }),
    (error) => ({ entry: ifMissing(null)(error), revision: Number(problemOf(error)?.revision) }),
  );
}

/** @param {string} name @param {AbortSignal} signal @returns {Promise<Snapshot>} */
async function readKey(name, signal) {
  const found = await readEntry(parseName(name), signal);
  const { items } = await readHistory(name, { before: found.revision + 1, limit: 1, keys_only: true }, signal);
  return { ...found, latest: items[0] };
}

/**
 * Returns the request that writes over an entry and keeps its TTL, or that creates the key.
 * @param {string} name @param {Content} content @param {Entry | null} over
 */
export function putRequest(name, content, over, { ttl = "", message = "" } = {}) {
  const { path, query } = keyAddress(parseName(name));
  /** @type {Record<string, string>} */
  const headers = over ? { "If-Match": `"${over.mod_revision}"` } : { "If-None-Match": "*" };
  if (content.content_type) headers["Content-Type"] = content.content_type;
  const options = { query: { ...query, keep_ttl: over !== null, ttl: ttl || undefined }, headers, body: content.value ?? bytesOf(content) };
  return { path, options: withMessage(options, message) };
}

/** @param {string} name @param {Content} content @param {Entry | null} over @param {string} message @returns {Promise<Written>} */
function putValue(name, content, over, message) {
  const { path, options } = putRequest(name, content, over, { message });
  return ask("PUT", path, options);
}

/** Like `putValue`, but marks the key as secret in the same revision, which needs a transaction. @type {typeof putValue} */
async function putSecret(name, { value, value_base64, content_type }, over, message) {
  const named = parseName(name);
  const put = { ...named, value, value_base64, content_type, keep_ttl: over !== null, secret: true };
  const txn = { if: [{ ...named, revision: over?.mod_revision ?? 0 }], then: [{ put }] };
  return (await ask("POST", "/v1/txn", withMessage({ query: { strict: true }, ...jsonBody(txn) }, message))).results[0].put;
}

/** @param {string} name @param {Entry} entry @param {string} message @returns {Promise<Written>} */
function deleteKey(name, entry, message) {
  const { path, query } = keyAddress(parseName(name));
  return ask("DELETE", path, withMessage({ query, headers: { "If-Match": `"${entry.mod_revision}"` } }, message));
}

/**
 * Follows a key. The user's own write shows at once, and never looks like somebody else's: it has `isOwn`, and
 * the snapshot stands still while it is under way.
 * @param {string} name
 */
export function useKey(name) {
  const loaded = useLoaded((signal) => readKey(name, signal), [name], following(name));
  const [own, setOwn] = useState(/** @type {{ frozen?: Snapshot, written?: Snapshot, revision?: number }} */ ({}));
  const isBehind = own.written && loaded.data && loaded.data.revision < own.written.revision;
  const shown = own.frozen ?? (isBehind ? own.written : loaded.data);
  const data = shown?.latest ? { ...shown, latest: { ...shown.latest, isOwn: shown.latest.revision === own.revision } } : shown;
  useEffect(() => void (isBehind || setOwn((now) => ({ ...now, written: undefined }))), [isBehind]);

  /** @param {Version["type"]} type @param {Content} content @param {Entry | null} over @param {Promise<Written>} request */
  const track = async (type, content, over, request) => {
    setOwn((now) => ({ ...now, frozen: data }));
    try {
      const { revision, version = 0 } = await rephrase(request, OUTDATED);
      const entry = { ...content, create_revision: over?.create_revision ?? revision, mod_revision: revision, version };
      const change = { revision, version, at: new Date().toISOString(), by: identity.value?.user ?? undefined };
      /** @type {Snapshot} */
      const written = { revision, entry: type === "put" ? entry : null, latest: { ...change, type } };
      setOwn({ written, revision });
      return entry;
    } catch (error) {
      setOwn((now) => ({ ...now, frozen: undefined }));
      throw error;
    } finally {
      loaded.reload();
    }
  };
  /** @type {Writer} */
  const writer = {
    put: (content, over, message) => track("put", content, over, putValue(name, content, over, message)),
    restore: (content, over, message) => track("put", content, over, (content.secret ? putSecret : putValue)(name, content, over, message)),
    remove: async (entry, message) => void (await track("delete", {}, entry, deleteKey(name, entry, message))),
  };
  return { state: { ...loaded, data }, writer };
}

/** Whether the user may write a key. Until the member has said, the user's rules decide. @param {string} name */
export function useCanWrite(name) {
  const question = jsonBody({ action: "write", ...parseName(name) });
  const { data } = useLoaded(async (signal) => isRoot() || (await ask("POST", "/v1/auth/check", { ...question, signal })).allowed, [name]);
  return data ?? canWriteKey(parseName(name));
}
