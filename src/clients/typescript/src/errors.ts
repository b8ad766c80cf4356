// The errors of the public API, by what a program can do about them.

import type { Entry } from './entry.js';

/** The base of all errors, and the type of those without their own, such as a full store. */
export class TenureError extends Error {
  override name = 'TenureError';
  /** The REST API's name for the error, such as `fence-required`, if it came from a member. */
  readonly code: string | undefined;

  constructor(message: string, details: { code?: string | undefined; cause?: unknown } = {}) {
    super(message, 'cause' in details ? { cause: details.cause } : {});
    this.code = details.code;
  }
}

/** The condition of a write does not hold. */
export class Conflict extends TenureError {
  override name = 'Conflict';

  constructor(
    /** The key as it is now, or `undefined` if it does not exist. */
    readonly current: Entry | undefined,
  ) {
    const state = current ? `is at revision ${current.revision}` : 'does not exist';
    super(`the condition does not hold: the key ${state}`, { code: 'precondition-failed' });
  }
}

/** Somebody else has the lock, the permits, the leadership or the instance's name. */
export class Held extends TenureError {
  override name = 'Held';

  constructor(
    message: string,
    /** The holder's label, if it is known: by default `HOST:PID` for a claim, and the host for an instance. */
    readonly owner: string | undefined,
  ) {
    super(message);
  }
}

/** The lock, leadership, lease or registration is lost or released. Stop the work that depends on it. */
export class Fenced extends TenureError {
  override name = 'Fenced';

  constructor(details: { cause?: unknown } = {}) {
    super('the lease, lock, leadership or registration is no longer held', details);
  }
}

/** No member served the call in time. Nothing has changed, so you can try again. */
export class Unavailable extends TenureError {
  override name = 'Unavailable';
}

/** The write may or may not have been applied. Read the key to find out. */
export class OutcomeUnknown extends TenureError {
  override name = 'OutcomeUnknown';
}

/** The revision that a watch needs is no longer in the history, or belongs to a store that was replaced. */
export class Compacted extends TenureError {
  override name = 'Compacted';
}

/** The credentials are wrong, or lack the permission. That includes a secret that you may read only masked. */
export class Denied extends TenureError {
  override name = 'Denied';
}

/** An argument, a setting or a configuration is not valid. */
export class Invalid extends TenureError {
  override name = 'Invalid';
}
