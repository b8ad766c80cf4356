// Hooks that keep what a page shows up to date.
import { useCallback, useEffect, useLayoutEffect, useMemo, useRef, useState } from "../vendor/hooks.js";
import { isRefusal, problemOf } from "./api.js";
import { subscribe } from "./changes.js";
import { connection, identifyOwner, identity } from "./session.js";

/** The shortest pause between two loads, however fast keys change. */
const PAUSE_MIN_MS = 250;
/** How often watched data is loaded anyway, for keys that the watch does not cover. */
const WATCHED_EVERY_MS = 15_000;
const RETRY_MS = 3000;

/** @template T @typedef {{ data: T | undefined, error: Error | undefined, reload: () => void }} Loaded */

/**
 * Loads data and keeps it current. It loads again when a key below `watch` changes, every `every` milliseconds, after
 * a failure, and when the connection or the user's rights change. A hidden tab loads nothing.
 *
 * After a failure, `data` keeps the last result. When `inputs` change, it is undefined until the next one.
 * @template T
 * @param {(signal: AbortSignal) => Promise<T>} load
 * @param {unknown[]} inputs
 * @param {{ every?: number, watch?: string, only?: (change: import("./changes.js").Change) => boolean }} [options]
 * @returns {Loaded<T>}
 */
export function useLoaded(load, inputs, { watch, only, every = watch === undefined ? undefined : WATCHED_EVERY_MS } = {}) {
  const run = useMemo(() => ({}), [...inputs, watch, every]);
  const [state, setState] = useState(/** @type {{ run?: object, data?: T, error?: Error }} */ ({}));
  const trigger = useRef(() => {});
  // `useEffect` would hold the request back until the next frame is painted.
  useLayoutEffect(() => {
    const stop = new AbortController();
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    let timer;
    let [isLoading, isOutdated, notBefore] = [false, false, 0];
    const schedule = (/** @type {number} */ delay) => {
      clearTimeout(timer);
      timer = setTimeout(refresh, delay);
    };
    const invalidate = () => {
      if (isOutdated) return;
      isOutdated = true;
      if (!isLoading) schedule(notBefore - performance.now());
    };
    const refresh = async () => {
      isOutdated = false;
      if (document.hidden) return;
      isLoading = true;
      const outcome = await load(stop.signal).then((data) => ({ data, error: undefined }), (/** @type {Error} */ error) => ({ error }));
      if (stop.signal.aborted) return;
      setState((known) => ({ ...(known.run === run && known), run, ...outcome }));
      [isLoading, notBefore] = [false, performance.now() + PAUSE_MIN_MS];
      const delay = isOutdated ? PAUSE_MIN_MS : delayAfter(outcome.error, every);
      if (delay !== undefined) schedule(delay);
    };
    trigger.current = () => {
      notBefore = 0;
      invalidate();
    };
    const subscriptions = [connection.subscribe(invalidate), identity.subscribe(invalidate)];
    if (watch !== undefined) subscriptions.push(subscribe(watch, (change) => (!change || !only || only(change)) && invalidate()));
    document.addEventListener("visibilitychange", invalidate, { signal: stop.signal });
    refresh();
    return () => {
      stop.abort();
      clearTimeout(timer);
      trigger.current = () => {};
      for (const unsubscribe of subscriptions) unsubscribe();
    };
  }, [run]);
  const reload = useCallback(() => trigger.current(), []);
  return state.run === run ? { data: state.data, error: state.error, reload } : { data: undefined, error: undefined, reload };
}

/** Returns how long to wait before the next load, if there is to be one. @param {Error | undefined} error @param {number} [every] */
function delayAfter(error, every) {
  if (!error) return every;
  // Each 403 adds a line to the audit log. New rights cause a load by themselves.
  if (problemOf(error)?.status === 403) return undefined;
  if (isRefusal(error)) return every && Math.max(every, WATCHED_EVERY_MS);
  return Math.min(every ?? RETRY_MS, RETRY_MS);
}

/** @type {Map<string, unknown>} */
const remembered = new Map();

/**
 * Like `useState`, but the value stays in this tab's memory while other pages are open. Each user has one in each namespace.
 * With `outlastsReload` it is also written to the browser's storage, so it must not contain any part of a stored value.
 * @template T @param {string} name @param {T} initial @returns {[T, (value: T) => void]}
 */
export function useRemembered(name, initial, { outlastsReload = false } = {}) {
  const key = `tenure.remembered ${identifyOwner()} ${name}`;
  const [, setCount] = useState(0);
  if (outlastsReload && !remembered.has(key)) remembered.set(key, JSON.parse(sessionStorage.getItem(key) ?? "null"));
  const set = (/** @type {T} */ value) => {
    remembered.set(key, value);
    setCount((count) => count + 1);
    if (outlastsReload) sessionStorage.setItem(key, JSON.stringify(value));
  };
  return [/** @type {T | undefined} */ (remembered.get(key)) ?? initial, set];
}

/** Returns the current time, and renders again every second. */
export function useNow() {
  const [, setTick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTick((tick) => tick + 1), 1000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}

/** Returns a value once it has stopped changing. @template T @param {T} value @returns {T} */
export function useDebounced(value, ms = 200) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), ms);
    return () => clearTimeout(timer);
  }, [value, ms]);
  return settled;
}

/** Returns a signal that aborts when the component leaves the page. */
export function useUnmountSignal() {
  const controller = useMemo(() => new AbortController(), []);
  useLayoutEffect(() => () => controller.abort(), []);
  return controller.signal;
}
