// Adds values to the changes of a watch. They come from the log, which masks secrets. A watch would return them.
import { get, isRefusal } from "../../core/api.js";
import { nameOf } from "../../core/entries.js";

/** @typedef {import("./feed.js").Change} Change */
/** @typedef {import("./follow.js").Target} Target */

const PAUSE_MS = 100;
const RETRY_MS = 1000;
const LOG_PAGE = 1000;
/** In a flood, the older changes of a batch go without values, so that the feed keeps up. */
const LOG_PAGES_MAX = 10;

/** @param {Change} change */
const identify = (change) => `${change.revision} ${nameOf(change)}`;

/** A binary key may be in any target. @param {Target} target @param {Change} change */
const mayContain = (target, { key }) => key === undefined || ("key" in target ? key === target.key : key.startsWith(target.prefix));

/** Returns the logged form of the puts in a target, by `identify`. @param {Target} target @param {Change[]} batch @param {AbortSignal} signal */
async function readLogged(target, batch, signal) {
  const puts = batch.filter((change) => change.type === "put" && mayContain(target, change));
  /** @type {[string, Change][]} */
  const logged = [];
  let cursor;
  for (let pages = 0; puts.length > 0 && pages < LOG_PAGES_MAX; pages++) {
    const until = puts.at(-1)?.revision;
    /** @type {import("./follow.js").LogPage} */
    const page = await get("/v1/log", { ...target, since: puts[0].revision - 1, until, limit: LOG_PAGE, cursor }, signal);
    for (const change of page.items) logged.push([identify(change), change]);
    if (!page.more) break;
    cursor = page.next;
  }
  return logged;
}

/**
 * Returns a listener that passes every change on, in order, once its value is read. A change that the log no longer
 * has is passed on without a value.
 * @param {Target[]} targets @param {(change: Change) => void} onChange @param {AbortSignal} signal
 */
export function withValues(targets, onChange, signal) {
  /** @type {Change[]} */
  const waiting = [];
  const flush = async () => {
    const batch = [...waiting];
    const found = await Promise.all(targets.map((target) => readLogged(target, batch, signal))).catch((error) => (isRefusal(error) ? [] : null));
    if (signal.aborted) return;
    if (found) {
      const logged = new Map(found.flat());
      for (const change of waiting.splice(0, batch.length)) onChange(logged.get(identify(change)) ?? change);
    }
    if (waiting.length > 0) setTimeout(flush, found ? PAUSE_MS : RETRY_MS);
  };
  return (/** @type {Change} */ change) => {
    if (waiting.push(change) === 1) setTimeout(flush, PAUSE_MS);
  };
}
