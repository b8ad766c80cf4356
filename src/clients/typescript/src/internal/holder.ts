// Renews one lease, and can tie it to this process. It must not know which keys are attached.
//
// A member revokes the lease when an *armed* stream closes and no renewal follows. Only a direct connection is armed,
// because a proxy that restarts closes the stream and also keeps the renewals out. When an armed stream ends, this
// renews once.
//
// Invariants: only a member's word that the lease is gone ends the holding. An armed stream is never closed while the
// lease is wanted, even before its answer: its member could notice that much later, between two ordinary renewals.

import { type Cluster, ONE_ROUND, type Patience, type Stream } from './cluster.js';
import { hasKind } from './failure.js';
import type { Query, Request } from './request.js';
import { abortable, addJitter, ignore, now, runTask, sleep } from './time.js';

/** A member sends a line every five seconds. */
const SILENCE_MAX_MS = 6000;
/** A member that sees an armed stream close expects a renewal 0.2 to 1.5 seconds later. Jitter stays within that. */
const RENEWAL_AFTER_CLOSE_MS = 700;
const AFTER_CLOSE_HEDGE_DELAY_MS = 400;
const AFTER_CLOSE_TIMEOUT_MS = 2000;
export const RETRY_DELAY_MS = 200;
export const RETRY_DELAY_MAX_MS = 2000;

/** Whether the member sees this very socket as its peer. */
function isDirect({ head }: Stream): boolean {
  const address = head.header('tenure-client-address');
  return address !== undefined && address === head.localAddress?.();
}

export class Holder {
  onRenewal: () => void = ignore;
  onFailure: (error: unknown) => void = ignore;
  #isArmed = false;

  constructor(
    private readonly cluster: Cluster,
    readonly lease: string,
    private readonly ttl: number,
    /** When the last acknowledged renewal was sent. */
    public renewedAt: number,
  ) {}

  async renew(signal: AbortSignal, patience?: Patience): Promise<void> {
    const { sent } = await this.cluster.sendRepeatedly(this.#request('keepalive'), signal, patience);
    signal.throwIfAborted();
    this.renewedAt = Math.max(this.renewedAt, sent);
    this.onRenewal();
  }

  /** Returns when the lease is gone. */
  async keepRenewing(signal: AbortSignal): Promise<void> {
    const hedgeAfter = Math.min(ONE_ROUND.hedgeAfter, this.ttl / 10);
    for (;;) {
      await sleep(this.renewedAt + this.ttl / 3 - now(), signal);
      try {
        await this.renew(signal, { hedgeAfter, until: now() + this.ttl });
      } catch (error) {
        signal.throwIfAborted();
        if (hasKind(error, 'not-found')) return;
        this.onFailure(error);
        await sleep(addJitter(Math.min(this.ttl / 10, RETRY_DELAY_MAX_MS)), signal);
      }
    }
  }

  /** Like `keepRenewing`, but a member also revokes the lease if it can tell that this process has died. */
  tieToProcess(parent: AbortSignal): Promise<void> {
    return runTask([parent], Infinity, (signal) =>
      Promise.race([this.keepRenewing(signal), this.#keepStreamOpen(signal)]),
    );
  }

  async #keepStreamOpen(parent: AbortSignal): Promise<void> {
    for (let pause = RETRY_DELAY_MS; ; pause = Math.min(pause * 2, RETRY_DELAY_MAX_MS)) {
      const began = now();
      try {
        if ((await runTask([parent], Infinity, (signal) => this.#holdStream(signal))) === 'lease-not-found') return;
      } catch (error) {
        if (hasKind(error, 'not-found')) return;
      }
      if (this.#isArmed) {
        this.#isArmed = false;
        await sleep(addJitter(RENEWAL_AFTER_CLOSE_MS), parent);
        const patience = { hedgeAfter: AFTER_CLOSE_HEDGE_DELAY_MS, until: now() + AFTER_CLOSE_TIMEOUT_MS };
        await this.renew(parent, patience).catch(ignore);
      }
      if (now() > began + RETRY_DELAY_MAX_MS) pause = RETRY_DELAY_MS;
      await sleep(addJitter(pause), parent);
    }
  }

  /** Returns the code with which the member has ended the stream. */
  async #holdStream(signal: AbortSignal): Promise<string> {
    const outcome = await runTask([signal], Infinity, async (unarmed) => {
      const request = this.#request('hold', { renew: 'false', revoke_on_disconnect: 'false' });
      const stream = await this.#limitUnlessArmed(() => this.cluster.openStream(request, unarmed), unarmed);
      return isDirect(stream) ? stream.route : this.#readEndCode(stream, unarmed);
    });
    if (typeof outcome === 'string') return outcome;
    this.#isArmed = true;
    const request = this.#request('hold', { renew: 'false', unless_renewed: 'true' });
    return this.#readEndCode(await this.cluster.openStream(request, signal, outcome), signal);
  }

  async #readEndCode(stream: Stream, signal: AbortSignal): Promise<string> {
    for (;;) {
      const { code } = (await this.#limitUnlessArmed(() => stream.readLine(), signal)) as { code?: string };
      if (code) return code;
    }
  }

  #limitUnlessArmed<T>(step: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const until = this.#isArmed ? Infinity : now() + 2 * SILENCE_MAX_MS;
    return runTask([signal], until, (limit) => abortable(step(), limit));
  }

  #request(action: string, query: Query = {}): Request {
    return { method: 'POST', path: `/v1/leases/${this.lease}/${action}`, query, isRead: true };
  }
}
