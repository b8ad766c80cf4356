// Tells components when their keys change. They share one watch, because a browser opens only six connections to a host.
import { readableParts, withoutOverlaps } from "./rights.js";
import { identity } from "./session.js";
import { watch } from "./watch.js";

/**
 * @typedef {import("./entries.js").Named & { type: "put" | "delete", revision: number, created?: boolean }} Change
 * @typedef {{ prefix: string, onChange: (change?: Change) => void }} Subscriber
 */

const TARGETS_MAX = 64;
const RETRY_MS = 5000;

/** @type {Set<Subscriber>} */
const subscribers = new Set();
let current = { targets: "", stop: new AbortController() };
/** @type {ReturnType<typeof setTimeout> | undefined} */
let timer;

/**
 * Calls `onChange` with each change below a prefix, without its value. It is called without a change whenever some
 * may have been missed, so read everything again then. Keys that the user may not read are left out.
 * @param {string} prefix
 * @param {Subscriber["onChange"]} onChange
 * @returns {() => void} A function that unsubscribes.
 */
export function subscribe(prefix, onChange) {
  const subscriber = { prefix, onChange };
  subscribers.add(subscriber);
  scheduleUpdate();
  return () => {
    subscribers.delete(subscriber);
    scheduleUpdate();
  };
}

function scheduleUpdate(delay = 0) {
  clearTimeout(timer);
  timer = setTimeout(updateWatch, delay);
}

/** Returns the watch's targets. A hidden tab needs none. */
function wantedTargets() {
  const parts = document.hidden || !identity.value ? [] : [...subscribers].map(({ prefix }) => readableParts(prefix));
  const prefixes = parts.flatMap((part) => part.prefixes);
  // The empty prefix does not cover the keys below `_tenure/`.
  const isReserved = (/** @type {string} */ prefix) => prefix.startsWith("_tenure/");
  const ordinary = withoutOverlaps(prefixes.filter((prefix) => !isReserved(prefix)), parts.flatMap((part) => part.keys));
  const prefix = [...ordinary.prefixes, ...new Set(prefixes.filter(isReserved))].slice(0, TARGETS_MAX);
  return { prefix, key: ordinary.keys.slice(0, TARGETS_MAX - prefix.length) };
}

function updateWatch() {
  const query = wantedTargets();
  const targets = JSON.stringify([identity.value, query]);
  if (targets === current.targets) return;
  current.stop.abort();
  const { stop } = (current = { targets, stop: new AbortController() });
  if (query.prefix.length + query.key.length === 0) return;
  const listener = {
    onChange: notify,
    // What a subscriber has read before the watch began may be out of date.
    onState: (/** @type {string} */ state) => state === "live" && notify(),
    onGap: () => {},
  };
  watch({ ...query, values: "false" }, listener, stop.signal).catch(() => {
    if (stop.signal.aborted) return;
    // The subscribers' own requests show why the watch was refused.
    notify();
    current.targets = "";
    scheduleUpdate(RETRY_MS);
  });
}

/** @param {Change} [change] */
function notify(change) {
  for (const { prefix, onChange } of [...subscribers]) {
    if (change?.key === undefined || change.key.startsWith(prefix)) onChange(change);
  }
}

identity.subscribe(() => scheduleUpdate());
document.addEventListener("visibilitychange", () => scheduleUpdate());
