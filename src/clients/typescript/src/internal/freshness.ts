// Tracks whether a live value is current, and reports each outage once. It must not know the value or the watch.

import type { Cluster } from './cluster.js';
import { ignore, now, onAbort, schedule } from './time.js';

/** A watch confirms every second or two. The rest is time to fail over without reporting an outage. */
const OUTAGE_AFTER_MS = 6000;

export class Freshness {
  readonly listeners = new Set<() => void>();
  isConnected = false;
  /** Whether the value reflects the newest keys that were read. It does not while the last good value is kept. */
  #isAccepted = false;
  #isOutageReported = false;
  #confirmedAt = -Infinity;
  #cancelTimer: () => void = ignore;

  constructor(
    private readonly cluster: Cluster,
    private readonly prefix: string,
    private readonly lifetime: AbortSignal,
  ) {
    onAbort(lifetime, () => {
      this.#cancelTimer();
      this.#setConnected(false);
    });
  }

  get age(): number {
    return now() - this.#confirmedAt;
  }

  get isCurrent(): boolean {
    return this.isConnected && this.#isAccepted;
  }

  setAccepted(isAccepted: boolean): void {
    if (isAccepted === this.#isAccepted) return;
    this.#isAccepted = isAccepted;
    if (this.isConnected) this.#notify();
  }

  /** Records that the keys that were read include every change up to this time. */
  confirm(at: number): void {
    if (this.lifetime.aborted) return;
    if (this.#isAccepted) this.#confirmedAt = Math.max(this.#confirmedAt, at);
    this.#cancelTimer();
    this.#cancelTimer = schedule(now() + OUTAGE_AFTER_MS, () => {
      this.cluster.report(`${this.prefix} is disconnected, and keeps its last value: no member confirms it`);
      this.beginOutage();
    });
    if (this.#isOutageReported) this.cluster.report(`${this.prefix} is connected again`);
    this.#isOutageReported = false;
    this.#setConnected(true);
  }

  /** Records an outage that the caller has reported. */
  beginOutage(): void {
    this.#isOutageReported = true;
    this.#setConnected(false);
  }

  #setConnected(isConnected: boolean): void {
    if (isConnected === this.isConnected) return;
    this.isConnected = isConnected;
    this.#notify();
  }

  #notify(): void {
    for (const listener of [...this.listeners]) listener();
  }
}
