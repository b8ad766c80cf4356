// Keeps a service instance in the store.
//
// Invariants: its key is attached to a lease that is tied to this process, so it disappears however this process ends.
// It is written only if it is free, is ours, or belongs to a process that is known to be dead.

import { Held, Invalid } from '../errors.js';
import { decodeInstance, INSTANCE_BYTES_MAX, instanceKey, parseAddress } from '../instance.js';
import type { JsonEntry } from '../keys.js';
import type { RegisterOptions } from '../options.js';
import { type Cluster, ONE_ROUND, parseAnswer } from './cluster.js';
import { hasKind, isTransient, problemOf, Redirected } from './failure.js';
import { Holder, RETRY_DELAY_MAX_MS, RETRY_DELAY_MS } from './holder.js';
import { platform } from './platform.js';
import { asWrite, keyRequest, type Request, withJsonBody } from './request.js';
import {
  addJitter,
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
} from './time.js';

/** A member notices within this time that the host of a lease's holder has vanished. */
const DEAD_HOST_MS = 15_000;
/** A member that is cut off hides a change of the key for this long. */
const LONG_POLL_MS = 10_000;
const REVOKE_TIMEOUT_MS = 2000;
/** How many of our leases to remember, since the key may still be attached to one of them. */
const OWN_LEASES_MAX = 16;
/** An instance cannot register while it has a key here. */
const MAINTENANCE_PREFIX = '_tenure/maintenance/';

/** A period in which the instance is registered without a gap. */
export interface Presence {
  createRevision: number;
  deadline: Deadline;
}

interface RegisteredKey {
  holder: Holder;
  revision: number;
}

export class Registrar {
  readonly key: string;
  value: string;
  readonly #valueWithoutAddr: string;
  readonly changes = new Notifier();
  presence: Presence = { createRevision: 0, deadline: new Deadline(0) };
  readonly #ttl: number;
  readonly #wait: number | undefined;
  readonly #ownLeases: string[] = [];
  /** This is unset while the key is not known to be ours, so that a renewal does not end the gap. */
  #createRevision: number | undefined;
  #lastWarning = '';

  constructor(
    private readonly cluster: Cluster,
    private readonly name: string,
    address: string,
    private readonly fence: string,
    { meta, ttl, wait }: RegisterOptions,
  ) {
    this.presence.deadline.end();
    this.key = instanceKey(name);
    const { host, port } = parseAddress(address);
    const fields = { address, node: platform.hostName(), meta };
    // `Addr` is for the gRPC resolver of etcd's Go client. It is left out if a schema refuses it.
    this.value = JSON.stringify({ ...fields, Addr: `${host}:${port}` });
    const bytes = new TextEncoder().encode(this.value).length;
    if (bytes > INSTANCE_BYTES_MAX) {
      const fix = 'store large data in a key of its own, and name that key in `meta`';
      throw new Invalid(`the instance has ${bytes} bytes of JSON, and the limit is ${INSTANCE_BYTES_MAX}: ${fix}`);
    }
    this.#valueWithoutAddr = JSON.stringify(fields);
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

  /** Returns nothing during maintenance, so that the service can start. */
  async #register(signal: AbortSignal): Promise<RegisteredKey | undefined> {
    const began = now();
    let lastWaitEnded = began;
    for (;;) {
      try {
        const result = (await this.#fetchForeignEntry(signal)) ?? (await this.#grantAndPut(signal));
        signal.throwIfAborted();
        if ('holder' in result) return result;
        await this.#waitForName(result, began, signal);
        lastWaitEnded = now();
      } catch (error) {
        if (isInMaintenance(error)) return undefined;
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
    await runTask([signal], until, (task) => this.#waitForChange(this.key, entry.mod_revision, task)).catch(ignore);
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
    const holder = new Holder(this.cluster, lease, this.#ttl, sent);
    holder.onRenewal = () => this.#recordPresence(holder);
    holder.onFailure = (error) => this.#warnOnce(error);
    return this.#put(holder, signal);
  }

  async #put(holder: Holder, signal: AbortSignal): Promise<RegisteredKey | JsonEntry> {
    const { lease } = holder;
    let replaced: JsonEntry | null | undefined;
    for (;;) {
      const put = keyRequest('PUT', '/v1/kv/', this.key, { lease, cas: replaced?.mod_revision ?? 0 });
      try {
        const { revision } = (await this.#send(withJsonBody(put, this.value), signal)) as { revision: number };
        signal.throwIfAborted();
        this.#createRevision = replaced?.create_revision ?? revision;
        this.#recordPresence(holder);
        return { holder, revision };
      } catch (error) {
        const problem = problemOf(error);
        if (problem?.code === 'schema-violation' && this.value !== this.#valueWithoutAddr) {
          this.value = this.#valueWithoutAddr;
          continue;
        }
        if (problem?.code !== 'precondition-failed') throw error;
        replaced = problem.current;
        if (replaced && !this.#owns(replaced)) {
          await this.#revoke(lease);
          return replaced;
        }
      }
    }
  }

  #warnOnce(error: unknown): void {
    if (String(error) !== this.#lastWarning) this.cluster.warn(`${this.name} cannot be registered for now`, error);
    this.#lastWarning = String(error);
  }

  #beginGap(): void {
    this.#createRevision = undefined;
    this.presence.deadline.end();
  }

  #recordPresence({ renewedAt }: Holder): void {
    this.#lastWarning = '';
    const [createRevision, until] = [this.#createRevision, beforeExpiry(renewedAt + this.#ttl, this.#ttl)];
    if (createRevision === undefined || this.presence.deadline.extend(until)) return;
    this.presence.deadline.end();
    this.presence = { createRevision, deadline: new Deadline(until) };
    this.changes.notify();
  }

  /** Waits until the maintenance may have ended. The caller then tries to register again. */
  async #waitOutMaintenance(signal: AbortSignal): Promise<void> {
    await Promise.all(this.#ownLeases.slice(-1).map((lease) => this.#revoke(lease)));
    const key = `${MAINTENANCE_PREFIX}${this.name}`;
    const entry = (await this.#send(keyRequest('GET', '/v1/kv/', key, { format: 'json' }), signal)) as JsonEntry;
    await this.#waitForChange(key, entry.mod_revision, signal);
  }

  /** Waits until the key is changed or deleted after this revision. */
  async #waitForChange(key: string, revision: number, signal: AbortSignal): Promise<void> {
    const poll = keyRequest('GET', '/v1/kv/', key, { wait: formatDuration(LONG_POLL_MS) });
    const request = { ...poll, headers: { 'if-none-match': `"${revision}"` }, wait: LONG_POLL_MS };
    for (;;) {
      try {
        if ((await this.cluster.sendOnce(request, signal)).status !== 304) return;
      } catch (error) {
        if (hasKind(error, 'not-found')) return;
        await sleep(addJitter(RETRY_DELAY_MAX_MS), signal);
      }
    }
  }

  async #keepRegistered(first: RegisteredKey | undefined, signal: AbortSignal): Promise<never> {
    let pause = RETRY_DELAY_MS;
    for (let key = first; ; key = undefined) {
      const began = now();
      try {
        const result = key ?? (await this.#grantAndPut(signal));
        const other = 'holder' in result ? await this.#hold(result, signal) : result;
        if (other && (!other.lease || (await this.#checkHolder(other.lease, signal)).isAlive !== false)) {
          this.cluster.warn(`${this.name} is not registered`, 'another instance has the name');
          await this.#waitForChange(this.key, other.mod_revision, signal);
        }
      } catch (error) {
        signal.throwIfAborted();
        if (problemOf(error)?.code !== 'lease-not-found') this.#warnOnce(error);
        if (isInMaintenance(error)) await this.#waitOutMaintenance(signal).catch(ignore);
      }
      // Retry at once after a long-lived attempt. Otherwise back off.
      const wasShort = now() - began <= RETRY_DELAY_MAX_MS;
      if (wasShort) await sleep(addJitter(pause), signal);
      pause = wasShort ? Math.min(pause * 2, RETRY_DELAY_MAX_MS) : RETRY_DELAY_MS;
    }
  }

  /** Returns when the lease is gone, or with the entry of another instance that has taken the name. */
  #hold(key: RegisteredKey, parent: AbortSignal): Promise<JsonEntry | undefined> {
    return runTask([parent], Infinity, (signal) =>
      Promise.race([key.holder.tieToProcess(signal).then(ignore), this.#keepKey(key, signal)]),
    ).finally(() => this.#beginGap());
  }

  /** Writes the key again, with the same lease, whenever somebody has changed or deleted it. */
  async #keepKey({ holder, revision }: RegisteredKey, signal: AbortSignal): Promise<JsonEntry> {
    for (;;) {
      await this.#waitForChange(this.key, revision, signal);
      this.#beginGap();
      while (this.#createRevision === undefined) {
        await sleep(RETRY_DELAY_MS, signal);
        try {
          const result = await this.#put(holder, signal);
          if (!('holder' in result)) return result;
          revision = result.revision;
        } catch (error) {
          if (!isTransient(error)) throw error;
        }
      }
    }
  }
}

function isInMaintenance(error: unknown): boolean {
  return problemOf(error)?.code === 'in-maintenance';
}

function readNode(entry: JsonEntry): string | undefined {
  try {
    return decodeInstance('any', 'any', entry.value ?? '').node;
  } catch {
    return undefined;
  }
}
