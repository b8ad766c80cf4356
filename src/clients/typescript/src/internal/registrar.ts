// Keeps a service instance in the store.
//
// Invariants: its key is attached to a lease that this process renews, and that a member revokes when our stream closes.
// So the key disappears however this process ends. It is written only if it is free, is ours, or belongs to a process
// that is known to be dead.

import { Held } from '../errors.js';
import { decodeInstance, instanceKey, parseAddress } from '../instance.js';
import type { JsonEntry } from '../keys.js';
import type { RegisterOptions } from '../options.js';
import { type Cluster, ONE_ROUND, parseAnswer, patienceFor, type Stream } from './cluster.js';
import { Failure, hasKind, isTransient, problemOf, Redirected } from './failure.js';
import { platform } from './platform.js';
import { asWrite, keyRequest, type Request, withJsonBody } from './request.js';
import {
  abortable,
  beforeExpiry,
  Deadline,
  formatDuration,
  ignore,
  Notifier,
  now,
  parseDuration,
  parseTtl,
  runTask,
  sleep,
  Task,
  TIMED_OUT,
} from './time.js';

/** A member notices within this time that the host of a lease's holder has vanished. */
const DEAD_HOST_MS = 15_000;
const LONG_POLL_MS = 60_000;
const RETRY_DELAY_MS = 200;
const RETRY_DELAY_MAX_MS = 2000;
const REVOKE_TIMEOUT_MS = 2000;
/** How many of our leases to remember, since the key may still be attached to one of them. */
const OWN_LEASES_MAX = 16;

/** A period in which the instance is registered without a gap. */
export interface Presence {
  createRevision: number;
  deadline: Deadline;
}

interface RegisteredKey {
  lease: string;
  revision: number;
  createRevision: number;
}

export class Registrar {
  readonly key: string;
  readonly value: string;
  readonly changes = new Notifier();
  presence: Presence = { createRevision: 0, deadline: new Deadline(0) };
  readonly #ttl: number;
  readonly #wait: number | undefined;
  readonly #ownLeases: string[] = [];

  constructor(
    private readonly cluster: Cluster,
    private readonly name: string,
    address: string,
    private readonly fence: string,
    { meta, ttl, wait }: RegisterOptions,
  ) {
    this.presence.deadline.end();
    this.key = instanceKey(name);
    this.value = JSON.stringify({ address: parseAddress(address).address, node: platform.hostName(), meta });
    this.#ttl = parseTtl(ttl);
    this.#wait = wait === undefined ? undefined : parseDuration('wait', wait);
  }

  /** Registers the instance, and keeps it registered until `task` ends. `done` resolves once it is removed. */
  async start(signal: AbortSignal): Promise<{ task: Task; done: Promise<void> }> {
    const key = await this.#register(signal).catch(async (error: unknown) => {
      await this.#deregister();
      throw signal.aborted ? signal.reason : error;
    });
    const task = new Task([this.cluster.closing]);
    const kept = this.#keepRegistered(key, task.signal).catch(ignore);
    return { task, done: this.cluster.track(kept.then(() => this.#deregister())) };
  }

  async #deregister(): Promise<void> {
    this.presence.deadline.end();
    // A write without an answer may have attached the key to any of them.
    await Promise.all(this.#ownLeases.map((lease) => this.#revoke(lease)));
  }

  async #register(signal: AbortSignal): Promise<RegisteredKey> {
    const began = now();
    let lastWaitEnded = began;
    for (;;) {
      try {
        const result = (await this.#fetchForeignEntry(signal)) ?? (await this.#grantAndPut(signal));
        signal.throwIfAborted();
        if ('createRevision' in result) return result;
        await this.#waitForName(result, began, signal);
        lastWaitEnded = now();
      } catch (error) {
        if (error instanceof Redirected && error.isFromAll) throw error;
        if (!isTransient(error) || now() - lastWaitEnded >= this.cluster.timeout) throw error;
        await sleep(RETRY_DELAY_MS, signal);
      }
    }
  }

  async #send(request: Request, signal: AbortSignal): Promise<unknown> {
    const prepared = request.method === 'GET' ? request : asWrite(request, this.fence);
    return parseAnswer(await this.cluster.sendRepeatedly(prepared, signal, ONE_ROUND));
  }

  /** If no member can be reached, the lease expires with its TTL. */
  async #revoke(lease: string): Promise<void> {
    const request: Request = { method: 'DELETE', path: `/v1/leases/${lease}` };
    await runTask([], now() + REVOKE_TIMEOUT_MS, (limit) =>
      this.cluster.sendRepeatedly(request, limit, ONE_ROUND),
    ).catch(ignore);
  }

  #owns(entry: JsonEntry): boolean {
    return this.#ownLeases.includes(entry.lease ?? '');
  }

  async #fetchForeignEntry(signal: AbortSignal): Promise<JsonEntry | undefined> {
    try {
      const entry = (await this.#send(keyRequest('GET', '/v1/kv/', this.key, { format: 'json' }), signal)) as JsonEntry;
      return this.#owns(entry) ? undefined : entry;
    } catch (error) {
      if (hasKind(error, 'not-found')) return undefined;
      throw error;
    }
  }

  /** Looks up the lease of the instance that has the name, and revokes it if its process is known to be dead. */
  async #checkHolder(id: string, signal: AbortSignal): Promise<{ ttl: number; isAlive: boolean | undefined }> {
    const lease = (await this.#send({ method: 'GET', path: `/v1/leases/${id}` }, signal)) as {
      ttl_ms: number;
      metadata?: unknown;
    };
    const isAlive = platform.isAlive(lease.metadata);
    if (isAlive === false) await this.#revoke(id);
    return { ttl: lease.ttl_ms, isAlive };
  }

  /** Waits for another instance to give up the name. Returns when it is worth trying again. */
  async #waitForName(entry: JsonEntry, began: number, signal: AbortSignal): Promise<void> {
    if (!entry.lease) throw new Held(`${this.key} exists without a lease: delete it first`, undefined);
    const holder = await this.#checkHolder(entry.lease, signal).catch((error: unknown) => {
      if (!hasKind(error, 'not-found')) throw error;
    });
    if (!holder) return sleep(RETRY_DELAY_MS, signal);
    const limit = began + (this.#wait ?? (holder.isAlive ? 0 : holder.ttl + DEAD_HOST_MS));
    if (holder.isAlive !== false && now() >= limit) {
      const node = readNode(entry);
      throw new Held(`${this.name} is already registered${node ? ` by ${node}` : ''}`, node);
    }
    const until = holder.isAlive === false ? now() + RETRY_DELAY_MAX_MS : limit;
    await runTask([signal], until, (task) => this.#waitForChange(entry.mod_revision, task)).catch(ignore);
  }

  /** Grants a new lease and writes the key with it. Returns the other instance's entry if the name is taken. */
  async #grantAndPut(signal: AbortSignal): Promise<RegisteredKey | JsonEntry> {
    const grant: Request = {
      method: 'POST',
      path: '/v1/leases',
      query: { ttl: formatDuration(this.#ttl), name: this.key },
    };
    const metadata = platform.describeProcess();
    const sent = now();
    const { id: lease } = (await this.#send(
      metadata ? withJsonBody(grant, JSON.stringify({ metadata })) : grant,
      signal,
    )) as { id: string };
    if (this.#ownLeases.push(lease) > OWN_LEASES_MAX) this.#ownLeases.shift();
    let replaced: JsonEntry | null | undefined;
    for (;;) {
      const put = keyRequest('PUT', '/v1/kv/', this.key, { lease, cas: replaced?.mod_revision ?? 0 });
      try {
        const { revision } = (await this.#send(withJsonBody(put, this.value), signal)) as { revision: number };
        const createRevision = replaced?.create_revision ?? revision;
        this.#recordPresence(createRevision, sent);
        return { lease, revision, createRevision };
      } catch (error) {
        const problem = problemOf(error);
        if (problem?.code !== 'precondition-failed') throw error;
        replaced = problem.current;
        if (replaced && this.#owns(replaced)) continue;
        this.presence.deadline.end();
        if (replaced) {
          await this.#revoke(lease);
          return replaced;
        }
      }
    }
  }

  #recordPresence(createRevision: number, renewed: number): void {
    const until = beforeExpiry(renewed + this.#ttl, this.#ttl);
    if (this.presence.createRevision === createRevision && this.presence.deadline.extend(until)) return;
    this.presence.deadline.end();
    this.presence = { createRevision, deadline: new Deadline(until) };
    this.changes.notify();
  }

  /** Waits until the key is changed or deleted after this revision. */
  async #waitForChange(revision: number, signal: AbortSignal): Promise<void> {
    const poll = keyRequest('GET', '/v1/kv/', this.key, { wait: formatDuration(LONG_POLL_MS) });
    const request = { ...poll, headers: { 'if-none-match': `"${revision}"` }, wait: LONG_POLL_MS };
    for (;;) {
      try {
        if ((await this.cluster.sendOnce(request, signal)).status !== 304) return;
      } catch (error) {
        if (hasKind(error, 'not-found')) return;
        await sleep(RETRY_DELAY_MAX_MS, signal);
      }
    }
  }

  async #keepRegistered(first: RegisteredKey, signal: AbortSignal): Promise<never> {
    let pause = RETRY_DELAY_MS;
    let lastWarning = '';
    for (let key: RegisteredKey | undefined = first; ; key = undefined) {
      const began = now();
      try {
        const result = key ?? (await this.#grantAndPut(signal));
        if ('createRevision' in result) {
          await this.#hold(result, signal);
          lastWarning = '';
        } else if (!result.lease || (await this.#checkHolder(result.lease, signal)).isAlive !== false) {
          this.cluster.warn(`${this.name} is not registered`, 'another instance has the name');
          await this.#waitForChange(result.mod_revision, signal);
        }
      } catch (error) {
        signal.throwIfAborted();
        if (String(error) !== lastWarning) this.cluster.warn(`${this.name} cannot be registered for now`, error);
        lastWarning = String(error);
      }
      // Retry at once after a long-lived attempt. Otherwise back off.
      const wasShort = now() - began <= RETRY_DELAY_MAX_MS;
      if (wasShort) await sleep(pause, signal);
      pause = wasShort ? Math.min(pause * 2, RETRY_DELAY_MAX_MS) : RETRY_DELAY_MS;
    }
  }

  /** Keeps the key's lease until the key has to be written again. */
  async #hold(key: RegisteredKey, parent: AbortSignal): Promise<void> {
    const isGone = await runTask([parent], Infinity, (signal) =>
      Promise.race([this.#holdLease(key, signal), this.#waitForChange(key.revision, signal).then(() => true)]),
    );
    if (isGone) this.presence.deadline.end();
  }

  /** Returns true if the lease has ended, and false if only its renewals have stopped. */
  async #holdLease(key: RegisteredKey, signal: AbortSignal): Promise<boolean> {
    const hold: Request = { method: 'POST', path: `/v1/leases/${key.lease}/hold` };
    let renewsItself = false;
    const open = async () => {
      try {
        return await this.cluster.openStream({ ...hold, query: { renew: 'false' } }, signal);
      } catch (error) {
        if (problemOf(error)?.parameter !== 'renew') throw error;
        // A member of release 0.2.0 always renews the lease itself.
        renewsItself = true;
        return this.cluster.openStream(hold, signal);
      }
    };
    let stream: Stream | undefined;
    try {
      const opened = (stream = await runTask([signal], now() + this.#ttl / 3, (limit) => abortable(open(), limit)));
      return await ((renewsItself as boolean)
        ? this.#readHold(opened, key, signal)
        : Promise.race([this.#readHold(opened, undefined, signal), this.#keepRenewing(key, signal)]));
    } catch (error) {
      if (error === TIMED_OUT) this.cluster.switchToNextEndpoint();
      else if (hasKind(error, 'not-found')) return true;
      else if (!stream || !(error instanceof Failure)) throw error;
      return false;
    }
  }

  /** Reads the stream until it reports an end. With `key`, its lines count as renewals. */
  async #readHold(stream: Stream, key: RegisteredKey | undefined, signal: AbortSignal): Promise<boolean> {
    let previous = now();
    for (;;) {
      // The last third of the TTL is left for switching to another member.
      const until = key ? previous + (this.#ttl * 2) / 3 : Infinity;
      const line = (await runTask([signal], until, (limit) => abortable(stream.readLine(), limit))) as {
        code?: string;
        ttl_ms?: number;
      };
      if (line.code) return line.code === 'lease-not-found';
      if (key && line.ttl_ms) {
        // The member has renewed at some time since its last line.
        this.#recordPresence(key.createRevision, previous);
        previous = now();
      }
    }
  }

  /** The end of the lease is left for the stream to report. Renewals switch members by themselves. */
  async #keepRenewing(key: RegisteredKey, parent: AbortSignal): Promise<never> {
    const request: Request = { method: 'POST', path: `/v1/leases/${key.lease}/keepalive`, isRead: true };
    const interval = this.#ttl / 3;
    for (;;) {
      const { sent } = await runTask([parent], now() + this.#ttl, async (signal) => {
        for (let pause = interval; ;) {
          await sleep(pause, signal);
          try {
            return await this.cluster.sendRepeatedly(request, signal, patienceFor(Math.max(interval, 1000)));
          } catch (error) {
            if (hasKind(error, 'denied')) throw error;
            pause = hasKind(error, 'not-found') ? interval : RETRY_DELAY_MS;
          }
        }
      });
      parent.throwIfAborted();
      this.#recordPresence(key.createRevision, sent);
    }
  }
}

function readNode(entry: JsonEntry): string | undefined {
  try {
    return decodeInstance('any', 'any', entry.value ?? '').node;
  } catch {
    return undefined;
  }
}
