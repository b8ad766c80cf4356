// Sends requests, and decides when to fail over to another endpoint. It must not know what they are for.
//
// Invariants: a write is reported as not applied only if no attempt may have applied it. A redirect is never followed,
// because that would send credentials and values to an address that the program has not named.

import { Invalid, OutcomeUnknown } from '../errors.js';
import type { Settings } from '../options.js';
import { callListener, checkCallback, refuseCallback } from './callbacks.js';
import { describeError, isObject, parseJson } from './encoding.js';
import { decodeProblem, Failure, problemOf, Redirected, toPublicError } from './failure.js';
import { type CallName, checkOptions } from './known-options.js';
import { type Incoming, NotSent, platform, type Transport } from './platform.js';
import { formatTarget, type Request } from './request.js';
import { RetryState } from './retry.js';
import {
  type Authorization,
  checkSettings,
  credentialFiles,
  parseAuthorization,
  parseEndpoints,
  parseTimeout,
} from './settings.js';
import { abortable, addJitter, ignore, Notifier, now, runTask, schedule, Task, TIMED_OUT } from './time.js';
import { createTransport } from './tls.js';

const HEDGE_DELAY_MS = 1000;
/** One endpoint may be a load balancer, so a slow request is hedged as if there were at least this many. */
const MEMBERS_ASSUMED = 3;
/** The pause after every endpoint has failed once. It doubles up to the hedge delay. */
const ROUND_PAUSE_MS = 50;
/** Extra time after the timeout, so that the member's more precise error can arrive first. */
const GRACE_MS = 1000;
/** The longest answer or line: the largest request (64 MiB) with every byte escaped. */
const TEXT_LENGTH_MAX = 385 << 20;

/** One address of an endpoint. Failover goes through all routes. */
export interface Route {
  endpoint: string;
  /** The position among the addresses of the endpoint's name. */
  addressIndex: number;
}

const formatRoute = ({ endpoint, addressIndex }: Route) => `${endpoint} ${addressIndex}`;

export interface Patience {
  /** How long an attempt may take, on top of the request's `wait`, before the next one starts. */
  hedgeAfter: number;
  /** When to give up. Without it, each route is tried once, apart from hedging. */
  until?: number;
}

export const ONE_ROUND: Patience = { hedgeAfter: HEDGE_DELAY_MS };

export function patienceFor(timeout: number): Patience {
  return { hedgeAfter: Math.min(HEDGE_DELAY_MS, timeout / 4), until: now() + timeout };
}

export interface Answer {
  status: number;
  text: string;
  /** When the attempt that got this answer was sent. A lease's time counts from then. */
  sent: number;
}

export function parseAnswer({ text }: { text: string }): unknown {
  const json = parseJson(text);
  if (!isObject(json)) throw Failure.fromForeignAnswer('expected JSON');
  return json;
}

const isRead = (request: Request) => request.isRead ?? request.method === 'GET';

/** A failure counts as an outage, so that watches and candidates outlast one of the token's issuer. */
async function fetchAuthorization(supply: () => Promise<string>, signal: AbortSignal): Promise<string> {
  try {
    return await abortable(supply(), signal);
  } catch (error) {
    throw new Failure('unavailable', `the \`token\` function has failed: ${describeError(error)}`);
  }
}

/** A response whose body has not been read yet. */
export class Stream {
  readonly #decoder = new TextDecoder();
  #lines: string[] = [];
  #unfinished = '';

  constructor(
    readonly route: Route,
    readonly head: Incoming,
    private readonly fail: (why: string) => Failure,
  ) {}

  async readAll(): Promise<string> {
    let text = '';
    for (let chunk; (chunk = await this.#read(text.length)) !== undefined;) text += chunk;
    return text;
  }

  /** Returns the next line of JSON. The end of the stream is an error, as the streams used here have none. */
  async readLine(): Promise<unknown> {
    let text;
    while (!(text = this.#lines.pop())) {
      if (this.#lines.length > 0) continue;
      const chunk = await this.#read(this.#unfinished.length);
      if (chunk === undefined) throw this.fail('the stream has ended');
      const [first = '', ...rest] = chunk.split('\n');
      this.#lines = [this.#unfinished + first, ...rest];
      this.#unfinished = this.#lines.pop() ?? '';
      this.#lines.reverse();
    }
    const json = parseJson(text);
    if (!isObject(json)) {
      const failure = Failure.fromForeignAnswer('expected JSON');
      // A member would send the same line again, so that is no outage.
      throw this.head.header('tenure-served-by') ? new Failure('other', failure.message) : failure;
    }
    const line = json as { type?: string; status?: number; problem?: { status?: number } };
    if (line.type !== 'problem') return line;
    const problem = line.problem ?? line;
    throw Failure.fromProblem(decodeProblem(problem.status ?? 500, JSON.stringify(problem)));
  }

  /** Yields the lines that have arrived and are not read yet. An invalid one is `undefined`. */
  *peekLines(): Generator {
    for (let at = this.#lines.length - 1; at >= 0; at--) yield parseJson(this.#lines[at] ?? '');
  }

  async #read(bufferedLength: number): Promise<string | undefined> {
    if (bufferedLength > TEXT_LENGTH_MAX) throw new Failure('other', 'the answer is too long for a Tenure member');
    try {
      const chunk = await this.head.read();
      return chunk && this.#decoder.decode(chunk, { stream: true });
    } catch (error) {
      throw this.fail(describeError(error));
    }
  }
}

/** The failures of one request's attempts. */
class Failures {
  uncertain: Failure | undefined;
  definite: Failure | undefined;

  /** Returns whether another endpoint may be tried. Throws the failure if it is the request's result. */
  record(error: unknown, request: Request): boolean {
    if (!(error instanceof Failure)) throw error;
    if (error.kind === 'unknown') {
      this.uncertain = error;
    } else if (error.canFailOver) {
      // A member's own error says more than a redirect, and that says more than an endpoint being unreachable.
      if (!this.definite?.problem && (error.problem || !(this.definite instanceof Redirected))) this.definite = error;
    } else {
      if (isRead(request) || error.isResultOfWrite) throw error;
      this.definite = error;
      return false;
    }
    return true;
  }
}

export class Cluster {
  readonly timeout: number;
  readonly retries: RetryState;
  readonly #endpoints: string[];
  #authorization: Authorization;
  readonly #readCredentialsFile: (() => Settings | undefined) | undefined;
  readonly namespace: string | undefined;
  /** Only writes to keys carry these, so that cleanup still works after an enclosing lock is lost. */
  inheritedFences: readonly string[] = [];
  readonly #onWarning: (message: string) => void;
  readonly #transport: Transport;
  readonly #closing = new AbortController();
  readonly #background = new Set<Promise<unknown>>();
  readonly #warnedEndpoints = new Set<string>();
  /** Their next request gets a new connection, so that a load balancer can choose another member. */
  readonly #suspectRoutes = new Set<string>();
  #closed: Promise<void> | undefined;
  /** The index of the route to try first, normally the last one that responded. */
  #current = 0;

  constructor(endpoints: string | readonly string[], settings: Settings) {
    checkSettings(settings);
    this.timeout = parseTimeout(settings);
    this.#endpoints = parseEndpoints(endpoints, settings);
    this.#authorization = parseAuthorization(settings);
    this.#readCredentialsFile = credentialFiles.get(settings);
    const login = settings.user ?? (settings.token ? undefined : (settings.certificate ?? settings.tls?.cert));
    const patience = this.hasTokenFunction ? 'unlimited' : (login ?? this.#readCredentialsFile) ? 'limited' : 'none';
    this.retries = new RetryState(patience, (message) => this.report(message));
    this.namespace = settings.namespace;
    this.#onWarning = settings.onWarning ?? ((message) => console.warn(`tenure: ${message}`));
    checkCallback('onWarning', this.#onWarning);
    this.#transport = createTransport(settings, (message) => this.report(message));
  }

  /** Aborted when the client starts to close. Only cleanups send requests after that. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  get hasTokenFunction(): boolean {
    return typeof this.#authorization === 'function';
  }

  /** `extra` is the argument after the options, for calls that a program might expect to take a callback there. */
  checkOptions(call: CallName, options: unknown, extra?: unknown): void {
    refuseCallback(call, options);
    refuseCallback(call, extra);
    checkOptions(call, options, this.namespace);
  }

  warn(what: string, error: unknown): void {
    this.report(`${what}: ${describeError(error)}`);
  }

  report(message: string): void {
    // A broken logger must not stop a renewal.
    callListener(this.#onWarning, message).catch(ignore);
  }

  /** Makes `close` wait for this work, and handles its rejection. */
  track<T>(work: Promise<T>): Promise<T> {
    const settled: Promise<unknown> = work.catch(ignore).then(() => this.#background.delete(settled));
    this.#background.add(settled);
    return work;
  }

  /** Runs a public call, which ends with the caller's signal or with the client. */
  async call<T>(signal: AbortSignal | undefined, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    try {
      return await this.track(runTask([signal, this.closing], Infinity, work));
    } catch (error) {
      throw toPublicError(error);
    }
  }

  close(): Promise<void> {
    return (this.#closed ??= (async () => {
      this.#closing.abort(new Invalid('the client is closed'));
      while (this.#background.size > 0) await Promise.all(this.#background);
      this.#transport.close();
    })());
  }

  switchToNextEndpoint(): void {
    this.#suspectRoutes.add(formatRoute(this.#route(this.#current)));
    this.#preferRoute(this.#current + 1);
  }

  /**
   * Sends a read, or a write that has the same effect however often it arrives. A slow attempt is not cancelled. Another
   * one starts beside it, and the first answer wins.
   */
  async sendRepeatedly(
    request: Request,
    signal: AbortSignal | undefined,
    patience = patienceFor(this.timeout),
  ): Promise<Answer> {
    signal?.throwIfAborted();
    const { hedgeAfter, until } = patience;
    const first = this.#current;
    const [task, changes, failures] = [new Task([signal], until), new Notifier(), new Failures()];
    const ended: { index: number; answer?: Answer; error?: unknown }[] = [];
    const redirecting = new Set<number>();
    let [started, running, nextStart, pause] = [0, 0, 0, ROUND_PAUSE_MS];
    try {
      for (;;) {
        const [outcome, count] = [ended.shift(), this.#listRoutes().length];
        if (outcome) {
          running -= 1;
          const { index, answer, error } = outcome;
          if (answer || (error instanceof Failure && error.kind !== 'unknown' && !error.canFailOver))
            this.#preferRoute(index + Number(error instanceof Failure && error.isForeign));
          if (answer) return answer;
          if (!failures.record(error, request)) break;
          if (error instanceof Redirected) {
            // A write with an unknown outcome is repeated, because a member may still tell its result.
            error.isFromAll = redirecting.add(index).size === count && running === 0 && !failures.uncertain;
            if (error.isFromAll) throw error;
          } else {
            redirecting.delete(index);
          }
          nextStart = now();
          if (started % count === 0) {
            nextStart += addJitter(pause);
            pause = Math.min(pause * 2, Math.max(hedgeAfter, ROUND_PAUSE_MS));
          }
          continue;
        }
        const members = running > 0 ? Math.max(count, MEMBERS_ASSUMED) : count;
        const mayStart = running <= members && (until !== undefined || started < members);
        if (task.signal.aborted || now() >= (until ?? Infinity) || (!mayStart && running === 0)) break;
        if (mayStart && now() >= nextStart) {
          const index = (first + started++) % count;
          if (running > 0 && started > count) this.#suspectRoutes.add(formatRoute(this.#route(index)));
          running += 1;
          nextStart = now() + (request.wait ?? 0) + hedgeAfter;
          void this.#exchange(this.#route(index), request, task.signal)
            .then(
              (answer) => ended.push({ index, answer }),
              (error: unknown) => ended.push({ index, error }),
            )
            .then(() => changes.notify());
          continue;
        }
        const cancelTimer = mayStart ? schedule(nextStart, () => changes.notify()) : ignore;
        await changes.wait(task.signal).catch(ignore);
        cancelTimer();
      }
    } finally {
      task.end();
    }
    // Cancelled attempts end at once. One that was still connecting has not sent the write.
    while (!isRead(request) && ended.length < running) await changes.wait(undefined);
    for (const { answer, error } of ended) {
      if (answer) return answer;
      if (!isRead(request)) failures.record(error, request);
    }
    const { uncertain } = failures;
    if (signal?.aborted && uncertain) {
      throw new OutcomeUnknown('the write was cancelled, and may have happened', { cause: signal.reason });
    }
    signal?.throwIfAborted();
    throw uncertain ?? failures.definite ?? Failure.fromNoAnswer(this.#route(first).endpoint, true, 'timed out');
  }

  /** Tries each endpoint in turn, but never sends a write that may have arrived again. */
  sendOnce(request: Request, signal: AbortSignal | undefined): Promise<Answer> {
    return this.#failOver(request, signal, (route) => this.#exchange(route, request, signal));
  }

  /** Like `sendOnce`, for a response without an end, or only at `route`. The caller must abort the signal. */
  openStream(request: Request, signal: AbortSignal, route?: Route): Promise<Stream> {
    const open = (at: Route) => this.#open(at, { ...request, wait: Infinity }, signal);
    return route ? open(route) : this.#failOver(request, signal, open);
  }

  async #failOver<T>(
    request: Request,
    signal: AbortSignal | undefined,
    attempt: (route: Route) => Promise<T>,
  ): Promise<T> {
    const [first, failures] = [this.#current, new Failures()];
    for (let index = first; index < first + this.#listRoutes().length; index++) {
      try {
        const result = await attempt(this.#route(index));
        this.#preferRoute(index);
        return result;
      } catch (error) {
        signal?.throwIfAborted();
        // A proxy accepts connections while its member is down, so later requests must start elsewhere.
        if (error instanceof Failure && (error.kind === 'unknown' || error.isForeign)) this.#preferRoute(index + 1);
        if (!failures.record(error, request) || failures.uncertain) break;
      }
    }
    throw failures.uncertain ?? failures.definite ?? TIMED_OUT;
  }

  /** Each address of a name counts as an endpoint. So this changes when a name is looked up. */
  #listRoutes(): Route[] {
    return this.#endpoints.flatMap((endpoint) =>
      Array.from({ length: platform.countAddresses(endpoint) }, (_, addressIndex) => ({ endpoint, addressIndex })),
    );
  }

  /** The index wraps around. */
  #route(index: number): Route {
    const routes = this.#listRoutes();
    return routes[index % routes.length] ?? { endpoint: '', addressIndex: 0 };
  }

  #preferRoute(index: number): void {
    this.#current = index % this.#listRoutes().length;
  }

  #exchange(route: Route, request: Request, parent: AbortSignal | undefined): Promise<Answer> {
    const sent = now();
    return runTask([parent], sent + this.timeout + (request.wait ?? 0) + GRACE_MS, async (signal) => {
      const stream = await this.#open(route, request, signal);
      return { status: stream.head.status, text: await stream.readAll(), sent };
    });
  }

  /** Sends the request again if the credentials have been replaced. */
  async #open(route: Route, request: Request, signal: AbortSignal): Promise<Stream> {
    const sentWith = this.#authorization;
    try {
      const stream = await this.#openAndCheckStatus(route, request, signal);
      this.retries.recordSuccess();
      return stream;
    } catch (error) {
      const code = problemOf(error)?.code;
      this.retries.recordRefusal(code);
      if (code !== 'unauthenticated' || this.#readCredentialsAgain() === sentWith) throw error;
      return this.#open(route, request, signal);
    }
  }

  /** It is called after a refusal, and no sooner. So a new password can be put into its file before it is valid. */
  #readCredentialsAgain(): Authorization {
    try {
      this.#authorization = parseAuthorization(this.#readCredentialsFile?.() ?? {}) ?? this.#authorization;
    } catch {
      // The file is gone or unusable. The member's refusal is reported.
    }
    return this.#authorization;
  }

  async #openAndCheckStatus(route: Route, request: Request, signal: AbortSignal): Promise<Stream> {
    const { endpoint } = route;
    const authorization =
      typeof this.#authorization === 'function'
        ? await fetchAuthorization(this.#authorization, signal)
        : this.#authorization;
    if (signal.aborted) throw new Failure('unavailable', `cannot reach ${endpoint}: timed out`);
    const { method, body } = request;
    const target = formatTarget(request.path, { ...request.query, ns: this.namespace });
    const headers = { ...request.headers, ...(authorization && { authorization }) };
    const fail = (why: string) =>
      Failure.fromNoAnswer(endpoint, isRead(request), signal.reason === TIMED_OUT ? 'timed out' : why);
    let head: Incoming;
    try {
      head = await this.#transport.send({
        ...route,
        target,
        method,
        headers,
        body,
        signal,
        isLong: Boolean(request.wait),
        needsNewConnection: this.#suspectRoutes.delete(formatRoute(route)),
      });
    } catch (error) {
      if (error instanceof NotSent) throw new Failure('unavailable', `cannot reach ${endpoint}: ${error.message}`);
      throw fail(describeError(error));
    }
    const stream = new Stream(route, head, fail);
    if (head.status === 503) this.#suspectRoutes.add(formatRoute(route));
    // A member sends `Tenure-Served-By`, except before it has joined a cluster. Then it sends a retryable problem.
    const namesMember = Boolean(head.header('tenure-served-by'));
    if (head.status === 200 && !namesMember && head.header('content-type')?.startsWith('text/html')) {
      throw Failure.fromForeignAnswer('it has sent a web page');
    }
    if ((head.status >= 200 && head.status < 300) || (head.status === 304 && 'if-none-match' in headers)) return stream;
    // The status already gives the outcome. A truncated body only loses the explanation.
    const text = await runTask([], now() + GRACE_MS, (limit) => abortable(stream.readAll(), limit)).catch(() => '');
    if (head.status < 400) {
      const failure = new Redirected(endpoint, head.status, head.header('location'));
      // Failover and watches would otherwise hide it.
      if (!this.#warnedEndpoints.has(endpoint)) this.report(failure.message);
      this.#warnedEndpoints.add(endpoint);
      throw failure;
    }
    const problem = decodeProblem(head.status, text);
    // nginx can turn a 502 into a 404 after it has passed the request on, so a write's outcome is unknown there too.
    const isOutage = head.status === 404 ? !problem.code : [502, 503, 504].includes(head.status) && !problem.retryable;
    if (isOutage && !namesMember) {
      throw fail(`a proxy answered with status ${head.status}`);
    }
    if (!isRead(request)) throw Failure.fromProblem(problem);
    // A request that waits for a claim gets `outcome-unknown` from a member that shuts down.
    const retryable = problem.retryable === true || problem.code === 'outcome-unknown';
    throw Failure.fromProblem({ ...problem, applied: 'no', retryable });
  }
}
