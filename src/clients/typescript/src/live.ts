// A value that follows the keys below a prefix.
//
// Invariant: every value is the state at one revision. Nothing is published during an outage, so an outage never looks
// as if the keys had disappeared.

import { Denied, Invalid, Unavailable } from './errors.js';
import { callListener, checkCallback } from './internal/callbacks.js';
import type { Cluster } from './internal/cluster.js';
import { describeError, toBytes, toText } from './internal/encoding.js';
import { Freshness } from './internal/freshness.js';
import { ignore, Notifier, now, sleep, Task } from './internal/time.js';
import { contentTypes, Watch } from './watch.js';

const RETRY_DELAY_MS = 1000;
/** Extra time for the first value, so that the watch's more precise error can arrive first. */
const GRACE_MS = 250;

/**
 * How the keys relate to those of the last result. `other-store` means that the store was replaced or set back since.
 * @internal
 */
export type Step = 'first' | 'next' | 'other-store';

/** @internal */
export interface Source<T> {
  prefix: string;
  /** Gets the values and content types by the rest of their keys. Throws `Invalid` to keep the last result. */
  convert(values: ReadonlyMap<string, string>, types: ReadonlyMap<string, string>, step: Step): T | Promise<T>;
  /** Returns what to start with if the cluster has nothing usable. */
  load?(): Promise<{ value: T } | undefined>;
}

/**
 * Decides what an empty prefix means. Throws `Invalid` if it must not replace the last good value.
 *
 * A configuration needs keys unless the program says otherwise. A service may lose its last instance, but in a store
 * that was replaced or set back, missing instances have not deregistered.
 * @internal
 */
export function checkEmpty(prefix: string, accept: 'never' | 'always' | 'same-store', step?: Step): void {
  if (accept === 'never') {
    const fix = 'check the prefix and the namespace, or set `allowEmpty: true`';
    throw new Invalid(`there are no keys below ${JSON.stringify(prefix)}: ${fix}`);
  }
  if (accept === 'same-store' && step === 'other-store') {
    throw new Invalid('the store was replaced, and has no instances');
  }
}

/** Whether a live value is current. */
export interface LiveStatus {
  /**
   * Whether it is connected, and the value is what the store has. False while the last good value is kept, because the
   * stored keys are gone or do not fit.
   */
  readonly current: boolean;
  /** False after six seconds without a confirmation from the cluster, and once the updates have ended. */
  readonly connected: boolean;
  /**
   * The milliseconds since a member last confirmed that the value is current, normally up to about 3000. It also grows
   * while the last good value is kept in place of what is stored. It is `Infinity` for a saved copy.
   */
  readonly age: number;
}

/**
 * A value that is kept up to date until you close it. While no member can be reached, it stays as it was. `for await`
 * yields the current value and then each newer one. A slow loop skips to the newest.
 */
export class Live<T> implements AsyncIterable<T>, AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #task: Task;
  readonly #freshness: Freshness;
  readonly #changes = new Notifier();
  #current: { value: T };
  #done: Promise<unknown> = Promise.resolve();
  #failure: Denied | undefined;

  private constructor(cluster: Cluster, task: Task, freshness: Freshness, value: T) {
    [this.#cluster, this.#task, this.#freshness, this.#current] = [cluster, task, freshness, { value }];
  }

  /** @internal */
  static async start<T>(cluster: Cluster, source: Source<T>, parent: AbortSignal | undefined): Promise<Live<T>> {
    const prefix = toBytes('prefix', source.prefix);
    const task = new Task([parent, cluster.closing]);
    const freshness = new Freshness(cluster, source.prefix, task.signal);
    const startedAt = now();
    const [values, types] = [new Map<string, string>(), new Map<string, string>()];
    let watch: Watch | undefined;
    /** Where the last result comes from. */
    let origin: { store: string | undefined; revision: number } | undefined;
    let step: Step = 'first';
    const readNext = async (wait?: number) => {
      const current =
        watch ??
        new Watch(cluster, 'prefix', prefix, { initial: true, signal: task.signal }, (at) => freshness.confirm(at));
      watch = undefined;
      const revision = await current.next({ wait });
      task.signal.throwIfAborted();
      if (!revision) {
        current.close();
        throw new Unavailable(`cannot read ${source.prefix}: timed out`);
      }
      watch = current;
      if (revision.isSnapshot) for (const map of [values, types]) map.clear();
      for (const change of revision.changes) {
        const [name, type] = [toText(change.key.subarray(prefix.length)), contentTypes.get(change)];
        if (change.text === undefined) values.delete(name);
        else values.set(name, change.text);
        if (type === undefined) types.delete(name);
        else types.set(name, type);
      }
      const isElsewhere = origin && (origin.store !== current.store || origin.revision > revision.number);
      if (revision.isSnapshot && isElsewhere) step = 'other-store';
      const value = await source.convert(values, types, step);
      [origin, step] = [{ store: current.store, revision: revision.number }, 'next'];
      return value;
    };
    let live: Live<T>;
    /** The last reason for keeping the value that was reported. */
    let rejection: string | undefined;
    try {
      live = new Live(cluster, task, freshness, await readNext(cluster.timeout + GRACE_MS));
      freshness.setAccepted(true);
    } catch (error) {
      const canLoad = !task.signal.aborted && (error instanceof Unavailable || error instanceof Invalid);
      const saved = canLoad ? await source.load?.() : undefined;
      if (!saved) {
        task.end();
        throw error;
      }
      cluster.warn(`starting from the last known good copy of ${source.prefix}`, error);
      rejection = describeError(error);
      live = new Live(cluster, task, freshness, saved.value);
    }
    step = 'next';
    if (watch) freshness.confirm(startedAt);
    else freshness.beginOutage();
    const follow = async () => {
      while (!live.#failure) {
        try {
          const value = await readNext();
          if (value !== live.value) live.#current = { value };
          live.#changes.notify();
          rejection = undefined;
          freshness.setAccepted(true);
        } catch (error) {
          if (task.signal.aborted) return;
          const needsToken = cluster.hasTokenFunction && error instanceof Denied && error.code === 'unauthenticated';
          // Without a code, it is a proxy's refusal.
          if (error instanceof Denied && error.code && !needsToken) live.#failure = error;
          // If the watch is still open, it is the keys that were refused.
          if (watch) freshness.setAccepted(false);
          // `freshness` reports an outage once, however many attempts fail.
          if (!(error instanceof Unavailable) && !needsToken && rejection !== describeError(error)) {
            rejection = describeError(error);
            cluster.warn(
              `${source.prefix} ${live.#failure ? 'is no longer updated' : 'keeps its last good value'}`,
              error,
            );
          }
          if (!watch && !live.#failure) await sleep(RETRY_DELAY_MS, task.signal);
        }
      }
    };
    live.#done = cluster.track(follow().finally(() => task.end())).catch(ignore);
    return live;
  }

  /** The newest value. */
  get value(): T {
    return this.#current.value;
  }

  /** Whether the value is current at this moment. */
  get status(): LiveStatus {
    const { isCurrent, isConnected, age } = this.#freshness;
    return { current: isCurrent, connected: isConnected, age };
  }

  /** Calls `listener` whenever `status.connected` or `status.current` changes. Returns the function that removes it. */
  onStatus(listener: (status: LiveStatus) => unknown): () => void {
    checkCallback('listener', listener);
    const notify = () => {
      callListener(listener, this.status).catch((error: unknown) =>
        this.#cluster.warn('a status listener has failed', error),
      );
    };
    this.#freshness.listeners.add(notify);
    return () => void this.#freshness.listeners.delete(notify);
  }

  /** Stops the updates, and ends any loop over them. */
  async close(): Promise<void> {
    this.#task.end();
    await this.#done;
  }

  /** Yields the values. Throws `Denied` if the permission is lost. */
  async *[Symbol.asyncIterator](): AsyncIterator<T> {
    let seen: { value: T } | undefined;
    while (!this.#task.signal.aborted) {
      if (seen === this.#current) await this.#changes.wait(this.#task.signal).catch(ignore);
      else yield (seen = this.#current).value;
    }
    if (this.#failure) throw this.#failure;
  }

  /** Closes this at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
