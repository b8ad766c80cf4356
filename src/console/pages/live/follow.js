// Reads the latest changes from the log, and then watches from exactly where the log ended.
import { get, isRefusal } from "../../core/api.js";
import { watch } from "../../core/watch.js";
import { withValues } from "./values.js";

/**
 * @typedef {import("./feed.js").Change} Change
 * @typedef {{ prefix: string[], key: string[] }} Targets
 * @typedef {{ prefix: string } | { key: string }} Target
 * @typedef {{ revision: number, items: Change[], more: boolean, next?: string }} LogPage
 */

const LATEST = 100;
const RETRY_MS = 1000;

/** @param {Targets} targets @returns {Target[]} */
const listTargets = (targets) => [...targets.prefix.map((prefix) => ({ prefix })), ...targets.key.map((key) => ({ key }))];

/**
 * @param {Targets} targets
 * @param {Parameters<typeof watch>[1] & { onLatest: (changes: Change[]) => void }} listener
 * @param {AbortSignal} signal
 * @throws If a retry cannot help, for example because a right is missing.
 */
export async function follow(targets, listener, signal) {
  while (!signal.aborted) {
    const latest = await readLatest(targets, signal).catch((error) => {
      if (isRefusal(error)) throw error;
    });
    if (latest && !signal.aborted) {
      listener.onLatest(latest.changes);
      const onChange = withValues(listTargets(targets), listener.onChange, signal);
      return watch({ ...targets, values: "false", after: latest.revision }, { ...listener, onChange }, signal);
    }
    await new Promise((resume) => setTimeout(resume, RETRY_MS));
  }
}

/** Returns the latest changes of all targets up to one revision, oldest first. @param {Targets} targets @param {AbortSignal} signal */
async function readLatest(targets, signal) {
  const [first, ...others] = listTargets(targets);
  /** @type {LogPage} */
  const page = await get("/v1/log", { ...first, limit: LATEST }, signal);
  /** @type {LogPage[]} */
  const pages = [page, ...(await Promise.all(others.map((target) => get("/v1/log", { ...target, until: page.revision, limit: LATEST }, signal))))];
  // Before the end of a page that was cut off, the other pages would give a list with holes.
  const oldest = Math.max(0, ...pages.map(({ items, more }) => (more && items.at(-1)?.revision) || 0));
  const changes = pages.flatMap(({ items }) => items.toReversed()).filter(({ revision }) => revision >= oldest);
  return { revision: page.revision, changes: changes.sort((a, b) => a.revision - b.revision) };
}
