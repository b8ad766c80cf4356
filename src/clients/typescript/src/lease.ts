// A lease as a scope: renews it, and revokes it at the end. It must not know which keys are attached.
//
// Invariant: as with a claim, a lease is safe for one TTL after the last acknowledged renewal was sent.

import { type Cluster, parseAnswer } from './internal/cluster.js';
import { hasKind, toPublicError } from './internal/failure.js';
import { Holder } from './internal/holder.js';
import { asWrite, type Request } from './internal/request.js';
import { beforeExpiry, Deadline, formatDuration, ignore, now, onAbort } from './internal/time.js';

/** A lease, which is renewed in the background. Keys written with the option `lease` are deleted when it ends. */
export class Lease implements AsyncDisposable {
  /** The id of the lease, in hexadecimal. */
  readonly id: string;
  readonly #cluster: Cluster;
  readonly #deadline: Deadline;
  readonly #stopListening: () => void = ignore;
  #revoked: Promise<void> | undefined;

  private constructor(cluster: Cluster, holder: Holder, ttl: number) {
    [this.#cluster, this.id] = [cluster, holder.lease];
    this.#deadline = new Deadline(beforeExpiry(holder.renewedAt + ttl, ttl));
    holder.onRenewal = () => this.#deadline.extend(beforeExpiry(holder.renewedAt + ttl, ttl));
    this.#stopListening = onAbort(cluster.closing, () => void this.revoke());
    void cluster.track(holder.keepRenewing(this.signal).finally(() => this.#deadline.end()));
  }

  /** @internal */
  static async grant(cluster: Cluster, ttl: number, fence: string, signal: AbortSignal): Promise<Lease> {
    const request = asWrite({ method: 'POST', path: '/v1/leases', query: { ttl: formatDuration(ttl) } }, fence);
    // The first attempt may have granted the lease, even if a later one gets the answer.
    const renewedAt = now();
    const { id } = parseAnswer(await cluster.sendRepeatedly(request, signal)) as { id: string };
    const holder = new Holder(cluster, id, ttl, renewedAt);
    if (now() > renewedAt + ttl / 3) await holder.renew(signal);
    return new Lease(cluster, holder, ttl);
  }

  /** Whether the lease still counts as held. This reads the clock, so it is right even if timers are late. */
  get isHeld(): boolean {
    return !this.#deadline.hasPassed;
  }

  /** Aborts with `Fenced` when the lease is lost or revoked. If renewals fail, that is before its keys expire. */
  get signal(): AbortSignal {
    return this.#deadline.signal;
  }

  /** Runs `work`, which must stop when its signal aborts. Throws `Fenced` if the lease was lost before it ended. */
  run<T>(work: (signal: AbortSignal) => T | PromiseLike<T>): Promise<T> {
    return this.#deadline.run(work);
  }

  /** Revokes the lease, and waits until its keys are deleted. A lost lease is not an error. */
  revoke(): Promise<void> {
    this.#deadline.end();
    this.#stopListening();
    const request: Request = { method: 'DELETE', path: `/v1/leases/${this.id}` };
    return (this.#revoked ??= this.#cluster.track(
      this.#cluster.sendRepeatedly(request, undefined).then(ignore, (error: unknown) => {
        if (hasKind(error, 'not-found')) return;
        // It can be tried again, unless the connections are about to close.
        if (!this.#cluster.closing.aborted) this.#revoked = undefined;
        throw toPublicError(error);
      }),
    ));
  }

  /** Revokes the lease at the end of an `await using` block. If that fails, it is a warning, and the lease expires. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.revoke().catch((error: unknown) =>
      this.#cluster.warn('cannot revoke a lease, so it will expire', error),
    );
  }
}
