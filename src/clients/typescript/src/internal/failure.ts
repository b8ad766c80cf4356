// Failed requests, classified by what the caller can conclude from them.

import {
  Compacted,
  Conflict,
  Denied,
  Fenced,
  Held,
  Invalid,
  OutcomeUnknown,
  TenureError,
  Unavailable,
} from '../errors.js';
import { decodeEntry, maskedValueError, type JsonEntry } from '../keys.js';
import { isObject, parseJson } from './encoding.js';

/** An RFC 9457 problem document, with the API's extra fields. */
export interface Problem {
  status: number;
  code: string;
  title?: string;
  detail?: string;
  hint?: string;
  applied?: 'no' | 'unknown';
  retryable?: boolean;
  parameter?: string;
  current?: JsonEntry | null;
  holder?: { owner?: string } | null;
}

/** `result` is a write's own negative result. Other refusals say nothing about an earlier attempt of that write. */
type Kind = 'not-found' | 'result' | 'denied' | 'unavailable' | 'unknown' | 'compacted' | 'other';

const RESULT_CODES =
  /^(key-exists|claim-lost|lock-held|leader-exists|not-leader|limit-mismatch|out-of-range|overflow|rate-limited)$/;

function classify({ code, status, applied }: Problem): Kind {
  if (applied === 'unknown' && status >= 500) return 'unknown';
  if (code === 'no-such-route') return 'other';
  if (RESULT_CODES.test(code) || status === 412 || status === 428) return 'result';
  if (status === 401 || status === 403) return 'denied';
  if (status === 404) return 'not-found';
  if (status === 410) return 'compacted';
  return [429, 502, 503, 504].includes(status) ? 'unavailable' : 'other';
}

/** An error response that is no problem document may be a proxy's, so a write's outcome is then unknown. */
export function decodeProblem(status: number, text: string): Problem {
  const json = parseJson(text);
  if (isObject(json) && typeof json.code === 'string') return { ...json, code: json.code, status };
  const detail = `HTTP status ${status} ${text.slice(0, 200)}`.trim();
  return { status, code: '', detail, applied: status >= 500 ? 'unknown' : 'no' };
}

export class Failure extends Error {
  constructor(
    readonly kind: Kind,
    message: string,
    readonly problem?: Problem,
  ) {
    super(message);
  }

  static fromProblem(problem: Problem): Failure {
    return new Failure(classify(problem), problem.detail ?? problem.title ?? problem.code, problem);
  }

  static fromForeignAnswer(why: string): Failure {
    return new Failure('other', `the endpoint does not answer as a Tenure member: ${why}`, { status: 200, code: '' });
  }

  static fromNoAnswer(endpoint: string, isRead: boolean, why: string): Failure {
    const message = `no response from ${endpoint}: ${why}`;
    return isRead
      ? new Failure('unavailable', message)
      : new Failure('unknown', `${message}; the write may have happened`);
  }

  /** Whether something other than a member has answered. A request that is too large would be refused at any time. */
  get isForeign(): boolean {
    return this.problem?.code === '' && ![413, 414, 431].includes(this.problem.status);
  }

  get isResultOfWrite(): boolean {
    return this.kind === 'result' || this.kind === 'not-found';
  }

  get canFailOver(): boolean {
    const { problem } = this;
    return problem ? problem.retryable === true && problem.applied === 'no' : this.kind === 'unavailable';
  }
}

/** An endpoint has answered with a redirect. Members send none, so it did not serve the request. */
export class Redirected extends Failure {
  /** Whether every endpoint has redirected, so that a call should not wait for one to recover. */
  isFromAll = false;

  /** A browser reports the status 0, and no location. */
  constructor(endpoint: string, status: number, location: string | undefined) {
    const target = parseLocation(endpoint, location);
    // An endpoint without a port would mean 2379. The target's user and query may be secret.
    const address = target && `${target.protocol}//${target.hostname}:${target.port || DEFAULT_PORTS[target.protocol]}`;
    const where = target ? ` to ${address}${target.pathname}` : '';
    const detail = status === 0 ? 'the browser hides where to' : `HTTP status ${status}`;
    const advice =
      target && address !== endpoint
        ? `if that is your cluster, put ${address} in the endpoints`
        : 'put the address of a member in the endpoints';
    super('unavailable', `${endpoint} redirects${where} (${detail}), and redirects are not followed: ${advice}`);
  }
}

const DEFAULT_PORTS: Record<string, string> = { 'http:': '80', 'https:': '443' };

function parseLocation(endpoint: string, location: string | undefined): URL | undefined {
  try {
    const url = location ? new URL(location, endpoint) : undefined;
    return url && url.protocol in DEFAULT_PORTS ? url : undefined;
  } catch {
    return undefined;
  }
}

export function hasKind(error: unknown, kind: Kind): error is Failure {
  return error instanceof Failure && error.kind === kind;
}

export function problemOf(error: unknown): Problem | undefined {
  return error instanceof Failure ? error.problem : undefined;
}

/** Whether the same request may succeed later. */
export function isTransient(error: unknown): boolean {
  return hasKind(error, 'unavailable') || hasKind(error, 'unknown') || (problemOf(error)?.status ?? 0) >= 500;
}

/** Converts a `Failure`, and returns anything else as it is. */
export function toPublicError(error: unknown): unknown {
  if (!(error instanceof Failure)) return error;
  const { kind, problem } = error;
  const code = problem?.code === '' ? undefined : problem?.code;
  const message = problem?.hint ? `${error.message} (${problem.hint})` : error.message;
  if (kind === 'unknown') return new OutcomeUnknown(message, { code });
  if (code === 'precondition-failed') {
    const current = problem?.current;
    return current ? (maskedValueError(current) ?? new Conflict(decodeEntry(current))) : new Conflict(undefined);
  }
  if (code === 'fenced' || code === 'claim-lost' || code === 'not-leader') return new Fenced();
  if (code === 'lock-held' || code === 'leader-exists') return new Held(error.message, problem?.holder?.owner);
  if (kind === 'unavailable') return new Unavailable(message, { code });
  if (kind === 'compacted') return new Compacted(message, { code });
  if (kind === 'denied') return new Denied(message, { code });
  return new ([400, 413, 414].includes(problem?.status ?? 0) ? Invalid : TenureError)(message, { code });
}
