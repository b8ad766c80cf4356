// Renews one lease, and can tie it to this process. It must not know which keys are attached.
//
// A member revokes the lease when an *armed* stream closes and no renewal follows. Only a direct connection is armed,
// because a proxy that restarts closes the stream and also keeps the renewals out. When an armed stream ends, this
// renews once. Members of release 0.6.0 also revoke when the stream breaks or goes silent, so with those it renews
// rapidly.
//
// Invariants: only a member's word that the lease is gone ends the holding. An armed stream is never closed while the
// lease is wanted, even before its answer: its member could notice that much later, between two ordinary renewals.

import { type Cluster, ONE_ROUND, type Patience, type Route, type Stream } from './cluster.js';
import { hasKind, problemOf } from './failure.js';
import type { Query, Request } from './request.js';
import { abortable, addJitter, ignore, Notifier, now, runTask, sleep } from './time.js';

/** A member sends a line every five seconds. */
const SILENCE_MAX_MS = 6000;
/** A member that sees an armed stream close expects a renewal 0.2 to 1.5 seconds later. Jitter stays within that. */
const RENEWAL_AFTER_CLOSE_MS = 700;
const RAPID_INTERVAL_MS = 400;
const RAPID_TIMEOUT_MS = 2000;
/** A member of release 0.6.0 may notice a broken stream only when it sends its next line. */
const RAPID_PERIOD_MS = 7000;
export const RETRY_DELAY_MS = 200;
export const RETRY_DELAY_MAX_MS = 2000;

export class Holder {
  onRenewal: () => void = ignore;
  onFailure: (error: unknown) => void = ignore;
  /** When the armed stream was last heard. It is infinite without one. */
  #heardAt = Infinity;
  #brokeAt = -Infinity;
  #memberNeedsRapid = false;
  readonly #breaks = new Notifier();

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
      Promise.race([this.keepRenewing(signal), this.#keepStreamOpen(signal), this.#renewRapidly(signal)]),
    );
  }

  async #renewRapidly(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const began = now();
      const silentAt = (this.#memberNeedsRapid ? Math.min(this.#heardAt, began) : began) + SILENCE_MAX_MS;
      if (began >= silentAt || began < this.#brokeAt + RAPID_PERIOD_MS) {
        await this.#renewOnce(signal);
        await sleep(began + RAPID_INTERVAL_MS - now(), signal);
      } else {
        await runTask([signal], silentAt, (limit) => this.#breaks.wait(limit)).catch(ignore);
      }
    }
  }

  #renewOnce(signal: AbortSignal): Promise<void> {
    return this.renew(signal, { hedgeAfter: RAPID_INTERVAL_MS, until: now() + RAPID_TIMEOUT_MS }).catch(ignore);
  }

  async #keepStreamOpen(parent: AbortSignal): Promise<void> {
    for (let pause = RETRY_DELAY_MS; ; pause = Math.min(pause * 2, RETRY_DELAY_MAX_MS)) {
      const began = now();
      try {
        if ((await runTask([parent], Infinity, (signal) => this.#holdStream(signal))) === 'lease-not-found') return;
      } catch (error) {
        if (hasKind(error, 'not-found')) return;
      }
      if (this.#isArmed && this.#memberNeedsRapid) {
        this.#brokeAt = now();
        this.#breaks.notify();
      } else if (this.#isArmed) {
        await sleep(addJitter(RENEWAL_AFTER_CLOSE_MS), parent);
        await this.#renewOnce(parent);
      }
      this.#heardAt = Infinity;
      if (now() > began + RETRY_DELAY_MAX_MS) pause = RETRY_DELAY_MS;
      await sleep(addJitter(pause), parent);
    }
  }

  get #isArmed(): boolean {
    return this.#heardAt < Infinity;
  }

  /** Returns the code with which the member has ended the stream. */
  async #holdStream(signal: AbortSignal): Promise<string> {
    const holdArmed = async (query: Query, route?: Route) => {
      this.#heardAt = now();
      return this.#readEndCode(await this.cluster.openStream(this.#request('hold', query), signal, route), signal);
    };
    try {
      const outcome = await runTask([signal], Infinity, async (unarmed) => {
        const request = this.#request('hold', { renew: 'false', revoke_on_disconnect: 'false' });
        const stream = await this.#limitUnlessArmed(() => this.cluster.openStream(request, unarmed), unarmed);
        const address = stream.head.header('tenure-client-address');
        if (address && address !== stream.head.localAddress?.()) return this.#readEndCode(stream, unarmed);
        this.#memberNeedsRapid = !stream.head.header('tenure-on-disconnect');
        return { route: stream.route, address };
      });
      if (typeof outcome === 'string') return outcome;
      // A member before 0.6.0 names no address, and revokes as soon as the stream closes.
      return await holdArmed({ renew: 'false', unless_renewed: outcome.address && 'true' }, outcome.route);
    } catch (error) {
      const refused = problemOf(error)?.parameter;
      if (refused === 'unless_renewed') return holdArmed({ renew: 'false' });
      // A member of release 0.2.0 always renews the lease itself.
      if (refused === 'renew') return holdArmed({});
      throw error;
    }
  }

  async #readEndCode(stream: Stream, signal: AbortSignal): Promise<string> {
    for (;;) {
      const { code } = (await this.#limitUnlessArmed(() => stream.readLine(), signal)) as { code?: string };
      if (code) return code;
      if (this.#isArmed) this.#heardAt = now();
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
