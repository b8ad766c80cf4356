// Sends requests, and decides when to fail over to another endpoint. It must not know what they are for.
//
// Invariants: a write is reported as not applied only if no attempt may have applied it. A redirect is never followed,
// because that would send credentials and values to an address that the program has not named.

import { Invalid, OutcomeUnknown } from '../errors.js';
import type { Settings } from '../options.js';
import { callListener, checkCallback, refuseCallback } from './callbacks.js';
import { describeError, isObject, parseJson } from './encoding.js';
import { decodeProblem, Failure, problemOf, Redirected, toPublicError } from './failure.js';
import { type CallName, OptionChecker } from './known-options.js';
import { type Incoming, NotSent, type Transport } from './platform.js';
import { formatTarget, type Request } from './request.js';
import { type Authorization, parseAuthorization, parseEndpoints, parseTimeout } from './settings.js';
import { abortable, ignore, Notifier, now, runTask, schedule, Task, TIMED_OUT } from './time.js';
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

export interface Patience {
  /** How long an attempt may take, on top of the request's `wait`, before the next one starts. */
  hedgeAfter: number;
  /** When to give up. Without it, each endpoint is tried once, apart from hedging. */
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
  if (!isObject(json)) throw new Failure('other', 'the endpoint does not answer as a Tenure member: expected JSON');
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
    readonly endpoint: string,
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
    const line = parseAnswer({ text }) as { type?: string; status?: number; problem?: { status?: number } };
    if (line.type !== 'problem') return line;
    const problem = line.problem ?? line;
    throw Failure.fromProblem(decodeProblem(problem.status ?? 500, JSON.stringify(problem)));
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
  readonly #endpoints: string[];
  readonly #authorization: Authorization;
  readonly #namespace: string | undefined;
  readonly #onWarning: (message: string) => void;
  readonly #transport: Transport;
  readonly #options: OptionChecker;
  readonly #closing = new AbortController();
  readonly #background = new Set<Promise<unknown>>();
  readonly #warnedEndpoints = new Set<string>();
  /** Their next request gets a new connection, so that a load balancer can choose another member. */
  readonly #suspectEndpoints = new Set<string>();
  #closed: Promise<void> | undefined;
  /** The endpoint to try first, normally the last one that responded. */
  #current = 0;

  constructor(endpoints: string | readonly string[], settings: Settings) {
    this.timeout = parseTimeout(settings);
    this.#endpoints = parseEndpoints(endpoints, settings);
    this.#authorization = parseAuthorization(settings);
    this.#namespace = settings.namespace;
    this.#onWarning = settings.onWarning ?? ((message) => console.warn(`tenure: ${message}`));
    checkCallback('onWarning', this.#onWarning);
    this.#options = new OptionChecker(settings.namespace, (message) => this.report(message));
    this.checkOptions('Tenure', settings);
    this.#transport = createTransport(settings, (message) => this.report(message));
  }

  /** Aborted when the client starts to close. Only cleanups send requests after that. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  get hasTokenFunction(): boolean {
    return typeof this.#authorization === 'function';
  }

  get hasFixedToken(): boolean {
    return typeof this.#authorization === 'string' && this.#authorization.startsWith('Bearer ');
  }

  /** `extra` is the argument after the options, for calls that a program might expect to take a callback there. */
  checkOptions(call: CallName, options: unknown, extra?: unknown): void {
    refuseCallback(call, options);
    refuseCallback(call, extra);
    this.#options.check(call, options);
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
    this.#suspectEndpoints.add(this.#endpoint(this.#current));
    this.#current = (this.#current + 1) % this.#endpoints.length;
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
    const [first, count] = [this.#current, this.#endpoints.length];
    const [task, changes, failures] = [new Task([signal], until), new Notifier(), new Failures()];
    const ended: { index: number; answer?: Answer; error?: unknown }[] = [];
    const redirecting = new Set<number>();
    let [started, running, nextStart, pause] = [0, 0, 0, ROUND_PAUSE_MS];
    try {
      for (;;) {
        const outcome = ended.shift();
        if (outcome) {
          running -= 1;
          const { index, answer, error } = outcome;
          if (answer || (error instanceof Failure && error.kind !== 'unknown' && !error.canFailOver))
            this.#current = index;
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
            nextStart += pause;
            pause = Math.min(pause * 2, Math.max(hedgeAfter, ROUND_PAUSE_MS));
          }
          continue;
        }
        const members = running > 0 ? Math.max(count, MEMBERS_ASSUMED) : count;
        const mayStart = running <= members && (until !== undefined || started < members);
        if (task.signal.aborted || now() >= (until ?? Infinity) || (!mayStart && running === 0)) break;
        if (mayStart && now() >= nextStart) {
          const index = (first + started++) % count;
          if (running > 0 && started > count) this.#suspectEndpoints.add(this.#endpoint(index));
          running += 1;
          nextStart = now() + (request.wait ?? 0) + hedgeAfter;
          void this.#exchange(index, request, task.signal)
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
    throw uncertain ?? failures.definite ?? Failure.fromNoAnswer(this.#endpoint(first), true, 'timed out');
  }

  /** Tries each endpoint in turn, but never sends a write that may have arrived again. */
  sendOnce(request: Request, signal: AbortSignal | undefined): Promise<Answer> {
    return this.#failOver(request, signal, (index) => this.#exchange(index, request, signal));
  }

  /** Like `sendOnce`, for a response without an end, or only at `endpoint`. The caller must abort the signal. */
  openStream(request: Request, signal: AbortSignal, endpoint?: string): Promise<Stream> {
    const open = (index: number) => this.#open(index, { ...request, wait: Infinity }, signal);
    return endpoint ? open(this.#endpoints.indexOf(endpoint)) : this.#failOver(request, signal, open);
  }

  async #failOver<T>(
    request: Request,
    signal: AbortSignal | undefined,
    attempt: (index: number) => Promise<T>,
  ): Promise<T> {
    const [first, count, failures] = [this.#current, this.#endpoints.length, new Failures()];
    for (let step = 0; step < count; step++) {
      const index = (first + step) % count;
      try {
        const result = await attempt(index);
        this.#current = index;
        return result;
      } catch (error) {
        signal?.throwIfAborted();
        if (!failures.record(error, request)) break;
        if (failures.uncertain) {
          // A proxy accepts connections while its member is down, so later requests must start elsewhere.
          this.#current = (index + 1) % count;
          break;
        }
      }
    }
    throw failures.uncertain ?? failures.definite ?? TIMED_OUT;
  }

  #endpoint(index: number): string {
    return this.#endpoints[index] ?? '';
  }

  #exchange(index: number, request: Request, parent: AbortSignal | undefined): Promise<Answer> {
    const sent = now();
    return runTask([parent], sent + this.timeout + (request.wait ?? 0) + GRACE_MS, async (signal) => {
      const stream = await this.#open(index, request, signal);
      return { status: stream.head.status, text: await stream.readAll(), sent };
    });
  }

  async #open(index: number, request: Request, signal: AbortSignal): Promise<Stream> {
    try {
      return await this.#openAndCheckStatus(this.#endpoint(index), request, signal);
    } catch (error) {
      if (!request.legacyPath || problemOf(error)?.parameter !== 'name_encoding') throw error;
      const legacy = { ...request, path: request.legacyPath, query: { ...request.query, name_encoding: undefined } };
      return this.#openAndCheckStatus(this.#endpoint(index), legacy, signal);
    }
  }

  async #openAndCheckStatus(endpoint: string, request: Request, signal: AbortSignal): Promise<Stream> {
    const authorization =
      typeof this.#authorization === 'function'
        ? await fetchAuthorization(this.#authorization, signal)
        : this.#authorization;
    if (signal.aborted) throw new Failure('unavailable', `cannot reach ${endpoint}: timed out`);
    const { method, body } = request;
    const target = formatTarget(request.path, { ...request.query, ns: this.#namespace });
    const headers = { ...request.headers, ...(authorization && { authorization }) };
    const fail = (why: string) =>
      Failure.fromNoAnswer(endpoint, isRead(request), signal.reason === TIMED_OUT ? 'timed out' : why);
    let head: Incoming;
    try {
      head = await this.#transport.send({
        endpoint,
        target,
        method,
        headers,
        body,
        signal,
        isLong: Boolean(request.wait),
        needsNewConnection: this.#suspectEndpoints.delete(endpoint),
      });
    } catch (error) {
      if (error instanceof NotSent) throw new Failure('unavailable', `cannot reach ${endpoint}: ${error.message}`);
      throw fail(describeError(error));
    }
    const stream = new Stream(endpoint, head, fail);
    if (head.status === 503) this.#suspectEndpoints.add(endpoint);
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
    // A member sends `Tenure-Served-By`, except before it has joined a cluster. Then it sends a retryable problem.
    if (head.status >= 502 && head.status <= 504 && !head.header('tenure-served-by') && !problem.retryable) {
      throw fail(`a proxy answered with status ${head.status}`);
    }
    if (!isRead(request)) throw Failure.fromProblem(problem);
    // A request that waits for a claim gets `outcome-unknown` from a member that shuts down.
    const retryable = problem.retryable === true || problem.code === 'outcome-unknown';
    throw Failure.fromProblem({ ...problem, applied: 'no', retryable });
  }
}
