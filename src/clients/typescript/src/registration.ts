// A registered instance as a scope.

import { Fenced } from './errors.js';
import type { Cluster } from './internal/cluster.js';
import type { Registrar } from './internal/registrar.js';
import { runTask, type Task } from './internal/time.js';
import { Compare, Op, type Txn, type TxnResult } from './keys.js';
import type { Bytes, CallOptions } from './options.js';

/** The part of a client that a registration writes through. */
interface TxnRunner {
  txn(txn: Txn, options: CallOptions): Promise<TxnResult>;
}

/**
 * A registered instance. It is renewed in the background, and registered again after an outage or a delete. It
 * disappears within 3 seconds when a Node process exits or is killed. Behind a proxy, in Deno and in browsers, or if the
 * process is paused or cut off, it does so after its TTL. A broken connection alone does not remove it.
 */
export class Registration implements AsyncDisposable {
  readonly #client: TxnRunner;
  readonly #cluster: Cluster;
  readonly #registrar: Registrar;
  readonly #keeper: { task: Task; done: Promise<void> };

  /** @internal */
  constructor(client: TxnRunner, cluster: Cluster, registrar: Registrar, keeper: { task: Task; done: Promise<void> }) {
    [this.#client, this.#cluster, this.#registrar, this.#keeper] = [client, cluster, registrar, keeper];
  }

  /** Whether the instance counts as registered at this moment. */
  get isRegistered(): boolean {
    return !this.signal.aborted;
  }

  /**
   * Aborts when the registration has a gap. After the gap, this is a new signal. It may abort a moment after the
   * instance was removed, so use a lock for work that must never overlap.
   */
  get signal(): AbortSignal {
    return this.#registrar.presence.deadline.signal;
  }

  /** Waits until the instance is registered again. Throws `Fenced` if it is deregistered. */
  async registered(options: CallOptions = {}): Promise<void> {
    this.#cluster.checkOptions('Registration.registered', options);
    try {
      await runTask([options.signal, this.#keeper.task.signal], Infinity, async (signal) => {
        while (!this.isRegistered) await this.#registrar.changes.wait(signal);
      });
    } catch (error) {
      throw options.signal?.aborted ? error : new Fenced();
    }
  }

  /** Runs `work`, which must stop when its signal aborts. Throws `Fenced` if there was a gap before it ended. */
  run<T>(work: (signal: AbortSignal) => T | PromiseLike<T>): Promise<T> {
    return this.#registrar.presence.deadline.run(work);
  }

  /** Writes a key only if the instance is registered at that moment, and returns the revision. Otherwise throws `Fenced`. */
  async put(key: Bytes, value: Bytes, options: CallOptions = {}): Promise<number> {
    this.#cluster.checkOptions('Registration.put', options);
    return this.write(Op.put(key, value), { signal: options.signal });
  }

  /** Like `put`, for a delete or any other write. */
  async write(op: Op, options: CallOptions = {}): Promise<number> {
    this.#cluster.checkOptions('Registration.write', options);
    this.signal.throwIfAborted();
    const { key, value, presence } = this.#registrar;
    const when = [Compare.createRevision(key, presence.createRevision), Compare.value(key, value)];
    const { succeeded, revision } = await this.#client.txn({ when, then: [op] }, { signal: options.signal });
    if (!succeeded) throw new Fenced();
    return revision;
  }

  /** Removes the instance, and waits a few seconds at most until the cluster has done so. */
  deregister(): Promise<void> {
    this.#registrar.presence.deadline.end();
    this.#keeper.task.end();
    return this.#keeper.done;
  }

  /** Deregisters the instance at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.deregister();
  }
}
