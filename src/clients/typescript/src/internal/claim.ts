// Acquires, renews and releases one claim on a lock, semaphore or election.
//
// Invariants: only this host's clock counts. A claim is safe for one TTL after the last acknowledged renewal was sent.
// A renewal names the claim's token, so a lost claim is never replaced unnoticed. A lost claim is released only when its
// scope ends, because the work may run until then.

import { Held, Unavailable } from '../errors.js';
import type { ElectOptions, SemaphoreOptions } from '../options.js';
import { type Answer, type Cluster, ONE_ROUND, parseAnswer, type Patience, patienceFor } from './cluster.js';
import { describeError, percentEncode, randomHex, toBytes } from './encoding.js';
import { hasKind, isTransient, problemOf, toPublicError } from './failure.js';
import { platform } from './platform.js';
import { namedRequest, type Query, type Request } from './request.js';
import {
  abortable,
  addJitter,
  beforeExpiry,
  Deadline,
  formatDuration,
  ignore,
  now,
  onAbort,
  parseDuration,
  parseTtl,
  runTask,
  sleep,
} from './time.js';

/** How long the last request of a wait may be late. */
const WAIT_GRACE_MS = 1000;
const WAIT_STEP_MAX_MS = 60_000;
/** How long each call may take between the end of a wait and its error. */
const GIVE_UP_MS = 2000;
/** The pause after a refusal that may pass. */
export const REFUSAL_PAUSE_MS = 1000;
const FENCE_PREFIXES = { lock: '', semaphore: 'sem:', election: 'election:' };

export type ClaimKind = keyof typeof FENCE_PREFIXES;
export type ClaimOptions = ElectOptions & Partial<SemaphoreOptions>;
type Holder = { owner?: string } | null | undefined;

export class Claim {
  token = 0;
  readonly #ttl: number;
  readonly #wait: number;
  /** The id of the claim, which is also that of its lease: 63 bits, and not zero. */
  readonly #lease = ((BigInt(`0x${randomHex(8)}`) >> 1n) | 1n).toString(16).padStart(16, '0');
  #isHeld = false;
  /** Requests carry `once`, so that one which is delayed until after the release does not create the claim again. */
  #once: 'true' | undefined = 'true';
  #safeUntil = 0;
  #nextRenewal = 0;
  #deadline: Deadline | undefined;
  #released: Promise<void> | undefined;
  #stopListening: () => void = ignore;

  constructor(
    private readonly cluster: Cluster,
    private readonly kind: ClaimKind,
    private readonly name: string,
    private readonly options: ClaimOptions,
    /** Only a candidate that stands again has this. It is told of each failure that it outlasts as `Unavailable`. */
    private readonly onQueued?: (claim: Claim) => void,
  ) {
    this.#ttl = parseTtl(options.ttl);
    this.#wait = parseDuration('wait', options.wait ?? Infinity);
  }

  get fence(): string {
    return `${FENCE_PREFIXES[this.kind]}${percentEncode(toBytes('name', this.name))}=${this.token}`;
  }

  request(method: Request['method'], query: Query = {}): Request {
    return this.#namedRequest(method, `/claims/${this.#lease}`, query);
  }

  /** Waits until the claim is held, and starts to renew it. After an error, it has left the queue. */
  async acquire(signal: AbortSignal): Promise<Deadline> {
    let isHeld: boolean;
    try {
      isHeld = await this.#waitUntilHeld(signal);
      signal.throwIfAborted();
    } catch (error) {
      await this.#withdraw(signal.aborted ? undefined : ONE_ROUND);
      const isDeleted = ['claim-not-found', 'lease-not-found'].includes(problemOf(error)?.code ?? '');
      const isCandidate = this.onQueued !== undefined;
      if (isCandidate && (isDeleted || this.cluster.retries.shouldRetry(error))) {
        if (!isTransient(error)) await sleep(addJitter(REFUSAL_PAUSE_MS), signal);
        throw new Unavailable(describeError(error));
      }
      // A claim that may still exist expires.
      throw hasKind(error, 'unknown') ? new Unavailable(error.message) : error;
    }
    if (!isHeld) {
      await this.#withdraw();
      throw await this.#describeHolder(signal);
    }
    const deadline = (this.#deadline = new Deadline(beforeExpiry(this.#safeUntil, this.#ttl)));
    this.#stopListening = onAbort(this.cluster.closing, () => void this.release());
    void this.cluster.track(this.#keepRenewing(deadline));
    return deadline;
  }

  /** Leaves the queue, or gives up the held claim. If that fails, the claim expires with its TTL. */
  release(patience?: Patience): Promise<void> {
    this.#deadline?.end();
    this.#stopListening();
    return (this.#released ??= this.cluster.track(
      this.#delete(patience).catch((error: unknown) => {
        // It can be tried again, unless the connections are about to close.
        if (!this.cluster.closing.aborted) this.#released = undefined;
        throw toPublicError(error);
      }),
    ));
  }

  /** Waits a little for the release, because the program may exit as soon as it has its error. */
  async #withdraw(patience?: Patience): Promise<void> {
    await runTask([], now() + GIVE_UP_MS, (limit) => abortable(this.release(patience), limit)).catch(ignore);
  }

  async #delete(patience = patienceFor(this.cluster.timeout)): Promise<void> {
    try {
      await this.cluster.sendRepeatedly(this.request('DELETE'), undefined, patience).catch((error: unknown) => {
        if (!hasKind(error, 'denied')) throw error;
        // The owner of a lease may still revoke it.
        return this.cluster.sendRepeatedly(
          { method: 'DELETE', path: `/v1/leases/${this.#lease}` },
          undefined,
          patience,
        );
      });
    } catch (error) {
      if (!hasKind(error, 'not-found')) throw error;
    }
  }

  async #describeHolder(signal: AbortSignal): Promise<Held> {
    const state = (await this.cluster
      .sendRepeatedly(this.#namedRequest('GET'), signal, patienceFor(GIVE_UP_MS))
      .then(parseAnswer)
      .catch(() => ({}))) as { holder?: Holder; holders?: Holder[]; leader?: Holder };
    const owner = (state.holder ?? state.holders?.[0] ?? state.leader)?.owner;
    const by = owner ? ` by ${owner}` : '';
    return new Held(`${this.kind} '${this.name}' is still held${by} after ${formatDuration(this.#wait)}`, owner);
  }

  /** Returns false if the wait has run out. */
  async #waitUntilHeld(signal: AbortSignal): Promise<boolean> {
    const until = now() + this.#wait;
    await this.#put(this.#waitRequest(0), signal, patienceFor(this.cluster.timeout));
    this.onQueued?.(this);
    while (!this.#isHeld) {
      const left = until - now();
      if (left < 1) return false;
      // A member that is paused during the wait stops renewing, so another must be asked well within the TTL.
      const step = Math.floor(Math.min(left, this.#ttl / 3, WAIT_STEP_MAX_MS));
      const patience = this.#patienceUntil(now() + Math.min(this.#ttl, left + WAIT_GRACE_MS));
      try {
        await this.#put(this.#waitRequest(step), signal, patience);
      } catch (error) {
        if (!isTransient(error)) {
          if (hasKind(error, 'not-found') || !this.cluster.retries.shouldRetry(error)) throw error;
          await sleep(addJitter(Math.min(REFUSAL_PAUSE_MS, step / 2)), signal);
          continue;
        }
        if (now() >= until) return false;
        // In a rolling restart, every member may cut the wait short although the cluster serves all along.
        await this.#put(this.#waitRequest(0), signal, ONE_ROUND).catch(() => {
          signal.throwIfAborted();
          throw error;
        });
      }
    }
    // A late answer leaves too little time to use the claim.
    if (now() >= this.#nextRenewal) await this.#renew(signal, this.#patienceUntil(now() + this.#ttl));
    return true;
  }

  async #keepRenewing(deadline: Deadline): Promise<void> {
    try {
      do {
        await sleep(this.#nextRenewal - now(), deadline.signal);
        try {
          await this.#renew(deadline.signal, this.#patienceUntil(this.#safeUntil));
        } catch (error) {
          if (hasKind(error, 'not-found') || problemOf(error)?.code === 'claim-lost') return;
          this.#nextRenewal = now() + this.#ttl / 10;
        }
      } while (deadline.extend(beforeExpiry(this.#safeUntil, this.#ttl)));
    } finally {
      deadline.end();
    }
  }

  #renew(signal: AbortSignal, patience: Patience): Promise<void> {
    // It has no `value`, which would undo one that was published since.
    return this.#put(this.request('PUT', { ...this.#terms(), token: this.token }), signal, patience);
  }

  async #put(request: Request, signal: AbortSignal, patience: Patience): Promise<void> {
    const send = (query: Query) =>
      this.cluster.sendRepeatedly(
        { ...request, query: { ...request.query, ...query }, isRead: true },
        signal,
        patience,
      );
    const answer = await send({}).catch((error: unknown) => {
      if (problemOf(error)?.parameter !== 'once') throw error;
      // The claim has expired while this process stood still.
      this.#once = undefined;
      return send({ once: undefined });
    });
    this.#recordStatus(answer);
  }

  #recordStatus(answer: Answer): void {
    const status = parseAnswer(answer) as { state: string; token?: number; ttl_ms: number; waited_ms: number };
    [this.#isHeld, this.token] = [status.state === 'held', status.token ?? 0];
    // The member's clock may be faster than ours, but it cannot have renewed in our future.
    const renewed = Math.min(now(), answer.sent + Math.min(status.waited_ms, WAIT_STEP_MAX_MS));
    const ttl = Math.min(status.ttl_ms, this.#ttl);
    [this.#safeUntil, this.#nextRenewal] = [renewed + ttl, renewed + ttl / 3];
  }

  #patienceUntil(until: number): Patience {
    return { hedgeAfter: Math.min(ONE_ROUND.hedgeAfter, this.#ttl / 10), until };
  }

  #namedRequest(method: Request['method'], rest = '', query: Query = {}): Request {
    return namedRequest(method, `/v1/${this.kind}s/`, this.name, rest, query);
  }

  #terms(): Query {
    return { ttl: formatDuration(this.#ttl), permits: this.options.permits, limit: this.options.limit };
  }

  #waitRequest(wait: number): Request {
    const labels = { owner: this.options.owner ?? platform.owner(), value: this.options.value };
    const query = { ...this.#terms(), ...labels, wait: formatDuration(wait), once: this.#once };
    return { ...this.request('PUT', query), wait };
  }
}
