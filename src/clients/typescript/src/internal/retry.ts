// Decides what a running client does about a failed request. It must not know what the client is doing.
//
// | What came back                                         | What happens                                    |
// | nothing, or an answer that is not Tenure's             | the request is repeated, at the next address    |
// | Tenure says to retry                                   | the same, after a pause with jitter             |
// | Tenure refuses the credentials, or lacks the namespace | the same for a while, except with a fixed token |
// | any other refusal                                      | the client ends with that error                 |
//
// Until a member has served the client, only outages are retried. So wrong settings fail at once.

import { Failure } from './failure.js';
import { now } from './time.js';

/** Enough to update a password's file, or to add the users and namespaces of a new store. */
const REFUSAL_PATIENCE_MS = 30_000;
/** One request can be served before the caller of a refused one has asked what to do. It asks within this time. */
const RECOVERY_GRACE_MS = 5000;

/** How long a refusal of the credentials is retried. A revoked token stays revoked, but a function can replace it. */
export type CredentialsPatience = 'none' | 'limited' | 'unlimited';

/** How the members have treated a client. */
export class RetryState {
  #wasServed = false;
  /** The first refusal since the last request that was served. */
  #refusedAt: number | undefined;
  /** When a request was last served after refusals. */
  #recoveredAt = -Infinity;
  #hasWarned = false;

  constructor(
    private readonly patience: CredentialsPatience,
    private readonly warn: (message: string) => void,
  ) {}

  recordSuccess(): void {
    if (this.#refusedAt !== undefined) this.#recoveredAt = now();
    [this.#wasServed, this.#refusedAt, this.#hasWarned] = [true, undefined, false];
  }

  recordRefusal(code: string | undefined): void {
    if (code === 'unauthenticated' || code === 'namespace-not-found') this.#refusedAt ??= now();
  }

  /** Whether a running client repeats the request. */
  shouldRetry(error: unknown): boolean {
    if (!(error instanceof Failure)) return false;
    if (error.kind === 'unavailable' || error.kind === 'unknown' || error.problem?.retryable) return true;
    return error.isForeign ? this.#wasServed : this.shouldRetryRefusal(error.problem?.code, error.message);
  }

  /** Whether the members refuse this very client with this code, and that may still pass. It warns the first time. */
  shouldRetryRefusal(code: string | undefined, message: string): boolean {
    const patience = code === 'unauthenticated' ? this.patience : code === 'namespace-not-found' ? 'limited' : 'none';
    if (!this.#wasServed || patience === 'none') return false;
    // Only a refused request sets the time. So an open stream that is told of its namespace's removal ends at once.
    if (this.#refusedAt === undefined) return now() < this.#recoveredAt + RECOVERY_GRACE_MS;
    if (patience === 'unlimited') return true;
    const hasTime = now() < this.#refusedAt + REFUSAL_PATIENCE_MS;
    if (hasTime && !this.#hasWarned) this.warn(`${message}; retrying for ${REFUSAL_PATIENCE_MS / 1000} s`);
    this.#hasWarned ||= hasTime;
    return hasTime;
  }
}
