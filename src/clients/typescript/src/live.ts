// A value that follows the keys below a prefix.
//
// Invariant: every value is the state at one revision. Nothing is published during an outage, so an outage never looks
// as if the keys had disappeared.

import { Denied, Invalid, Unavailable } from './errors.js';
import type { Cluster } from './internal/cluster.js';
import { toBytes, toText } from './internal/encoding.js';
import { ignore, Notifier, sleep, Task } from './internal/time.js';
import { Watch } from './watch.js';

const RETRY_DELAY_MS = 1000;
/** Extra time for the first value, so that the watch's more precise error can arrive first. */
const GRACE_MS = 250;

/** @internal */
export interface Source<T> {
  prefix: string;
  /** Gets the values by the rest of their keys. Throws `Invalid` to keep the last result. */
  convert(values: ReadonlyMap<string, string>): T | Promise<T>;
  /** Returns what to start with if the cluster has nothing usable. */
  load?(): Promise<{ value: T } | undefined>;
}

/**
 * A value that is kept up to date until you close it. While no member can be reached, it stays as it was. `for await`
 * yields the current value and then each newer one. A slow loop skips to the newest.
 */
export class Live<T> implements AsyncIterable<T>, AsyncDisposable {
  readonly #task: Task;
  readonly #changes = new Notifier();
  #current: { value: T };
  #done: Promise<unknown> = Promise.resolve();
  #failure: Denied | undefined;

  private constructor(task: Task, value: T) {
    [this.#task, this.#current] = [task, { value }];
  }

  /** @internal */
  static async start<T>(cluster: Cluster, source: Source<T>, parent: AbortSignal | undefined): Promise<Live<T>> {
    const prefix = toBytes('prefix', source.prefix);
    const task = new Task([parent, cluster.closing]);
    const values = new Map<string, string>();
    let watch: Watch | undefined;
    const readNext = async (wait?: number) => {
      const current = watch ?? new Watch(cluster, 'prefix', prefix, { initial: true, signal: task.signal });
      watch = undefined;
      const revision = await current.next({ wait });
      task.signal.throwIfAborted();
      if (!revision) {
        current.close();
        throw new Unavailable(`cannot read ${source.prefix}: timed out`);
      }
      watch = current;
      if (revision.isSnapshot) values.clear();
      for (const { key, text } of revision.changes) {
        const name = toText(key.subarray(prefix.length));
        if (text === undefined) values.delete(name);
        else values.set(name, text);
      }
      return source.convert(values);
    };
    let live: Live<T>;
    try {
      live = new Live(task, await readNext(cluster.timeout + GRACE_MS));
    } catch (error) {
      const canLoad = !task.signal.aborted && (error instanceof Unavailable || error instanceof Invalid);
      const saved = canLoad ? await source.load?.() : undefined;
      if (!saved) {
        task.end();
        throw error;
      }
      cluster.warn(`starting from the last known good copy of ${source.prefix}`, error);
      live = new Live(task, saved.value);
    }
    const follow = async () => {
      while (!live.#failure) {
        try {
          const value = await readNext();
          if (value !== live.value) live.#current = { value };
          live.#changes.notify();
        } catch (error) {
          if (task.signal.aborted) return;
          if (error instanceof Denied) live.#failure = error;
          cluster.warn(
            `${source.prefix} ${live.#failure ? 'is no longer updated' : 'keeps its last good value'}`,
            error,
          );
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
