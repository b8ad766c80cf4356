// The client's calls, and the scopes that offer the same calls with a fence.

import { configSource, type Parser } from './config.js';
import type { Entry } from './entry.js';
import { Conflict, Fenced, Invalid, OutcomeUnknown, TenureError, Unavailable } from './errors.js';
import { type Instance, servicesSource } from './instance.js';
import { checkCallback } from './internal/callbacks.js';
import { Claim, type ClaimKind, type ClaimOptions, REFUSAL_PAUSE_MS } from './internal/claim.js';
import { type Answer, Cluster, parseAnswer } from './internal/cluster.js';
import { formatInteger, percentEncode, toBytes, toJsonField, toText } from './internal/encoding.js';
import { problemOf } from './internal/failure.js';
import { formatSchema } from './internal/json-schema.js';
import { Registrar } from './internal/registrar.js';
import { asWrite, keyRequest, namedRequest, type Request, withJsonBody } from './internal/request.js';
import { addEnvironment, readInheritedFences, readVariable } from './internal/settings.js';
import {
  addJitter,
  type Deadline,
  formatDuration,
  ignore,
  now,
  parseDuration,
  parseTtl,
  sleep,
} from './internal/time.js';
import {
  type ApplyResult,
  checkDeletedPrefix,
  decodeEntry,
  encodeExpiry,
  type JsonEntry,
  type Op,
  type RateLimit,
  type Txn,
  type TxnResult,
} from './keys.js';
import { Lease } from './lease.js';
import { Live } from './live.js';
import type {
  AddOptions,
  ApplyOptions,
  Bytes,
  CallOptions,
  ConfigOptions,
  DeleteOptions,
  Duration,
  ElectOptions,
  LockOptions,
  PutOptions,
  RateLimitOptions,
  RegisterOptions,
  SemaphoreOptions,
  Settings,
  WatchOptions,
} from './options.js';
import { Registration } from './registration.js';
import { Watch } from './watch.js';

/** The pause before a candidate stands again. */
const CAMPAIGN_PAUSE_MS = 200;
/** The limit of the random pause after a conflict in `update`. It doubles up to the maximum. */
const BACKOFF_FIRST_MS = 10;
const BACKOFF_MAX_MS = 500;

/** Work inside a scope. Nothing can stop it from outside, so it must end when the scope's `signal` aborts. */
export type Work<Scope, T> = (scope: Scope) => T | PromiseLike<T>;

interface Fence {
  claim: Claim;
  deadline: Deadline;
}

function checkScopeArguments(options: unknown, work: unknown): void {
  if (typeof options !== 'object') throw new Invalid('the options come before the work: pass {} if there are none');
  if (work) checkCallback('work', work);
}

/**
 * The calls of a {@link Tenure}, a {@link Lock} and a {@link Leadership}. A read reflects every write that was
 * acknowledged before it began. Only after `OutcomeUnknown` may a failed write have been applied.
 */
export abstract class Client {
  readonly #cluster: Cluster;
  readonly #fences: readonly Fence[];
  /** The `Tenure-Message` header of writes, already encoded. */
  #message = '';

  /** @internal */
  constructor(cluster: Cluster, fences: readonly Fence[]) {
    [this.#cluster, this.#fences] = [cluster, fences];
  }

  /** Returns a key's entry, or `undefined` if the key does not exist. */
  async get(key: Bytes, options: CallOptions = {}): Promise<Entry | undefined> {
    this.#cluster.checkOptions('get', options);
    const json = await this.#readEntry(key, options);
    return json && decodeEntry(json);
  }

  /** Returns all entries below a prefix as they were at one revision, ordered by key. */
  list(prefix: Bytes, options: CallOptions = {}): Promise<Entry[]> {
    return this.#cluster.call(options.signal, async (signal) => {
      this.#cluster.checkOptions('list', options);
      const query = { prefix: toBytes('prefix', prefix) };
      const entries: Entry[] = [];
      let cursor: string | undefined;
      do {
        const answer = await this.#cluster.sendRepeatedly(
          { method: 'GET', path: '/v1/kv', query: { ...query, cursor } },
          signal,
        );
        const page = parseAnswer(answer) as { items: JsonEntry[]; next?: string | null };
        for (const item of page.items) entries.push(decodeEntry(item));
        cursor = page.next ?? undefined;
      } while (cursor);
      return entries;
    });
  }

  /** Writes a key, and returns the write's revision. */
  async put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<number> {
    this.#cluster.checkOptions('put', options);
    if (options.create && options.cas) throw new Invalid('set only one of `create` and `cas`');
    if (options.lease instanceof Lease) options.lease.signal.throwIfAborted();
    const request = keyRequest('PUT', '/v1/kv/', key, {
      cas: options.create ? 0 : options.cas,
      ...encodeExpiry(options),
    });
    const written = await this.#writeJson({ ...request, body: toBytes('value', value) }, options);
    return (written as { revision: number }).revision;
  }

  /**
   * Replaces a key's value with what `change` returns, and returns the key's entry. `undefined` leaves the key alone.
   * The key keeps its TTL, lease and content type. If somebody else writes it meanwhile, `change` runs again, until the
   * client's timeout ends that with `Conflict`. It never runs again after `OutcomeUnknown`.
   *
   * If a key with a TTL or lease expires or is deleted during the call, and `change` still returns a value, this throws
   * `Conflict`. A key that is created here has no TTL.
   */
  async update(
    key: Bytes,
    change: (current: Entry | undefined) => Bytes | undefined | PromiseLike<Bytes | undefined>,
    options: CallOptions = {},
  ): Promise<Entry | undefined> {
    this.#cluster.checkOptions('update', options);
    checkCallback('change', change);
    const until = now() + this.#cluster.timeout;
    let hadExpiry = false;
    for (let backoff = BACKOFF_FIRST_MS; ; backoff = Math.min(backoff * 2, BACKOFF_MAX_MS)) {
      const stored = await this.#readEntry(key, options);
      const current = stored && decodeEntry(stored);
      const value = await change(current);
      if (value === undefined) return current;
      if (stored) hadExpiry = stored.lease !== undefined;
      else if (hadExpiry) throw new Conflict(undefined);
      try {
        return await this.#replaceEntry(toBytes('key', key), toBytes('value', value), stored, options);
      } catch (error) {
        if (!(error instanceof Conflict) || now() >= until) throw error;
      }
      await this.#cluster.call(options.signal, (signal) => sleep(Math.random() * backoff, signal));
    }
  }

  /** Returns the milliseconds until a key expires, or `undefined` if it does not exist or has no TTL. */
  async ttl(key: Bytes, options: CallOptions = {}): Promise<number | undefined> {
    this.#cluster.checkOptions('ttl', options);
    const json = await this.#readKey(keyRequest('GET', '/v1/ttl/', key), options);
    return (json as { remaining_ms?: number } | undefined)?.remaining_ms;
  }

  /** Sets or restarts a key's TTL without a new revision, and returns whether the key exists. */
  async setTtl(key: Bytes, ttl: Duration, options: CallOptions = {}): Promise<boolean> {
    this.#cluster.checkOptions('setTtl', options);
    try {
      await this.#writeJson(keyRequest('PUT', '/v1/ttl/', key, encodeExpiry({ ttl })), options);
      return true;
    } catch (error) {
      if (error instanceof TenureError && error.code === 'key-not-found') return false;
      throw error;
    }
  }

  /** Deletes a key, and returns whether it existed. */
  async delete(key: Bytes, options: DeleteOptions = {}): Promise<boolean> {
    this.#cluster.checkOptions('delete', options);
    const written = await this.#writeJson(keyRequest('DELETE', '/v1/kv/', key, { cas: options.cas }), options);
    return (written as { deleted: number }).deleted > 0;
  }

  /** Deletes all keys below a prefix, and returns how many there were. The prefix must not be empty. */
  async deletePrefix(prefix: Bytes, options: CallOptions = {}): Promise<number> {
    this.#cluster.checkOptions('deletePrefix', options);
    const request: Request = { method: 'DELETE', path: '/v1/kv', query: { prefix: checkDeletedPrefix(prefix) } };
    return ((await this.#writeJson(request, options)) as { deleted: number }).deleted;
  }

  /** Adds to a counter, which starts at 0, and returns its new value. A value beyond 2^53 is refused as `out-of-range`. */
  add(key: Bytes, amount: number, options?: AddOptions): Promise<number>;
  /** Adds to a counter with all its 64 bits. */
  add(key: Bytes, amount: bigint, options?: AddOptions): Promise<bigint>;
  async add(key: Bytes, amount: number | bigint, options: AddOptions = {}): Promise<number | bigint> {
    this.#cluster.checkOptions('add', options);
    const range = typeof amount === 'bigint' ? {} : { min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER };
    const request = keyRequest('POST', '/v1/counters/', key, {
      add: formatInteger('amount', amount),
      ...range,
      ...encodeExpiry({ ttl: options.ttl }),
    });
    return this.write(request, options, (answer) => {
      const { value } = parseAnswer(answer) as { value: number };
      // `JSON.parse` has rounded it.
      return typeof amount === 'bigint' ? BigInt(/"value":\s*(-?\d+)/.exec(answer.text)?.[1] ?? value) : value;
    });
  }

  /** Compares and writes several keys at one revision. */
  async txn(txn: Txn, options: CallOptions = {}): Promise<TxnResult> {
    this.#cluster.checkOptions('txn', txn);
    this.#cluster.checkOptions('the second argument of txn', options);
    const { when = [], then = [], otherwise = [] } = txn;
    const conditions = when.map((compare) => compare.condition);
    const format = (ops: readonly Op[]) => ops.map((op) => op.operation).join();
    if (!conditions.every(Boolean) || ![...then, ...otherwise].every((op) => op.operation)) {
      throw new Invalid('`when` takes the results of Compare, and `then` and `otherwise` those of Op');
    }
    const body = `{"if":[${conditions.join()}],"then":[${format(then)}],"else":[${format(otherwise)}]}`;
    const { succeeded, revision } = (await this.#writeJson(
      withJsonBody({ method: 'POST', path: '/v1/txn' }, body),
      options,
      then.length + otherwise.length > 0,
    )) as TxnResult;
    return { succeeded, revision };
  }

  /** Takes permits from the rate limit that all clients share under this name. A refusal is a result, not an error. */
  async rateLimit(name: string, options: RateLimitOptions): Promise<RateLimit> {
    this.#cluster.checkOptions('rateLimit', options);
    const { limit, cost, burst } = options;
    const per = formatDuration(parseDuration('per', options.per));
    const request = keyRequest('POST', '/v1/ratelimits/', name, { limit, per, cost, burst });
    const json = (await this.#writeJson(request, options, false)) as {
      allowed: boolean;
      remaining: number;
      retry_after_ms: number;
    };
    return { allowed: json.allowed, remaining: json.remaining, retryAfter: json.retry_after_ms };
  }

  /**
   * Makes the keys below a prefix equal to `values` at one revision. Each name is appended to the prefix. Keys with a
   * TTL or lease are left alone: check the result's `blocked`. Empty `values` are refused, unless you set `keepExtra`.
   * Secrets that `values` lack are deleted only with `includeSecrets`.
   */
  async apply(
    prefix: string,
    values: Readonly<Record<string, Bytes>> | ReadonlyMap<string, Bytes>,
    options: ApplyOptions = {},
  ): Promise<ApplyResult> {
    this.#cluster.checkOptions('apply', options);
    if (!options.keepExtra) checkDeletedPrefix(prefix);
    // The prefix `app` also covers `apple`.
    if (/[a-z0-9]$/i.test(prefix) && !options.keepExtra) {
      throw new Invalid('this `prefix` would delete its neighbours: end it with `/`, or use `keepExtra`');
    }
    const pairs = Symbol.iterator in values ? [...values] : Object.entries(values);
    if (pairs.length === 0 && !options.keepExtra) {
      throw new Invalid('`values` is empty: to delete all keys, use `deletePrefix`');
    }
    const items = pairs.map(([name, value]) => ({
      ...toJsonField('key', prefix + name),
      ...toJsonField('value', value),
    }));
    const { keepExtra: keep_extra, includeSecrets: include_secrets } = options;
    const body = JSON.stringify({ prefix, items, keep_extra, allow_empty: keep_extra, include_secrets });
    const request: Request = {
      method: 'POST',
      path: '/v1/apply',
      query: { dry_run: options.dryRun },
      isRead: options.dryRun === true,
    };
    const json = await this.#writeJson(withJsonBody(request, body), options, !options.dryRun);
    const { written, deleted, revision } = json as ApplyResult;
    const { blocked_keys = [], skipped_secrets = [] } = json as { blocked_keys?: string[]; skipped_secrets?: string[] };
    return { written, deleted, blocked: blocked_keys.length, skippedSecrets: skipped_secrets.length, revision };
  }

  /**
   * Makes the cluster refuse writes below a prefix that break a schema, and returns the revision. `schema` is a JSON
   * Schema, or the schema that you pass to `config` if it implements Standard JSON Schema, as zod's does.
   */
  async setSchema(prefix: string, schema: object, options: CallOptions = {}): Promise<number> {
    this.#cluster.checkOptions('setSchema', options);
    const request = withJsonBody(keyRequest('PUT', '/v1/kv/', `_tenure/schemas/${prefix}`), formatSchema(schema));
    return ((await this.#writeJson(request, options)) as { revision: number }).revision;
  }

  /** Returns a client whose writes record this message in the history. It has the same connections and fences. */
  withMessage(text: string): Client {
    const client: Client = new DerivedClient(this.#cluster, this.#fences);
    client.#message = percentEncode(toBytes('text', text));
    return client;
  }

  /** Grants a lease. Its keys are deleted when you revoke it, or `ttl` after this process dies or is cut off. */
  lease(ttl: Duration, options?: CallOptions): Promise<Lease>;
  /** Grants a lease, runs `work` as {@link Lease.run} does, and revokes the lease. */
  lease<T>(ttl: Duration, options: CallOptions, work: Work<Lease, T>): Promise<T>;
  async lease<T>(ttl: Duration, options: CallOptions = {}, work?: Work<Lease, T>): Promise<Lease | T> {
    checkScopeArguments(options, work);
    this.#cluster.checkOptions('lease', options);
    const lease = await this.#cluster.call(options.signal, (signal) =>
      Lease.grant(this.#cluster, parseTtl(ttl), this.#fenceHeader(), signal),
    );
    return work ? this.#runAndRelease(lease, work) : lease;
  }

  /** Watches all keys below a prefix. */
  watch(prefix: Bytes, options: WatchOptions = {}): Watch {
    this.#cluster.checkOptions('watch', options, arguments[2]);
    return new Watch(this.#cluster, 'prefix', toBytes('prefix', prefix), options);
  }

  /** Watches one key. */
  watchKey(key: Bytes, options: WatchOptions = {}): Watch {
    this.#cluster.checkOptions('watchKey', options, arguments[2]);
    return new Watch(this.#cluster, 'key', toBytes('key', key), options);
  }

  /** Acquires a lock. Waiters get it in the order in which they asked. */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  /** Acquires a lock, runs `work` as {@link Lock.run} does, and releases the lock. */
  lock<T>(name: string, options: LockOptions, work: Work<Lock, T>): Promise<T>;
  async lock<T>(name: string, options: LockOptions = {}, work?: Work<Lock, T>): Promise<Lock | T> {
    checkScopeArguments(options, work);
    const lock = await this.#acquire(Lock, 'lock', name, options);
    return work ? this.#runAndRelease(lock, work) : lock;
  }

  /** Acquires permits of a semaphore. */
  semaphore(name: string, options: SemaphoreOptions): Promise<Lock>;
  /** Acquires permits, runs `work` as {@link Lock.run} does, and releases them. */
  semaphore<T>(name: string, options: SemaphoreOptions, work: Work<Lock, T>): Promise<T>;
  async semaphore<T>(name: string, options: SemaphoreOptions, work?: Work<Lock, T>): Promise<Lock | T> {
    checkScopeArguments(options, work);
    const lock = await this.#acquire(Lock, 'semaphore', name, options);
    return work ? this.#runAndRelease(lock, work) : lock;
  }

  /** Stands in an election, and returns when it is this candidate's turn. */
  elect(name: string, options?: ElectOptions): Promise<Leadership>;
  /**
   * Runs `lead` whenever this candidate leads, until it returns. Then this resigns, and returns its result. If the
   * leadership is lost, or `lead` throws `Fenced`, `Unavailable` or `OutcomeUnknown`, the candidate stands again once
   * `lead` has ended. It waits out every outage. To give up the leadership, return from `lead`: `resign()` inside it
   * counts as a loss. If the client is closed meanwhile, this returns `undefined` once `lead` has ended.
   */
  elect<T>(name: string, options: ElectOptions, lead: Work<Leadership, T>): Promise<T>;
  async elect<T>(name: string, options: ElectOptions = {}, lead?: Work<Leadership, T>): Promise<Leadership | T> {
    checkScopeArguments(options, lead);
    if (!lead) return this.#acquire(Leadership, 'election', name, options);
    const { closing } = this.#cluster;
    closing.throwIfAborted();
    try {
      return await this.#campaign(name, options, lead);
    } catch (error) {
      // Closing is how a program shuts down. The type stays `T`, so that programs that use the result still compile.
      if (closing.aborted && error === closing.reason) return undefined as T;
      throw error;
    }
  }

  async #campaign<T>(name: string, options: ElectOptions, lead: Work<Leadership, T>): Promise<T> {
    let lastOutage: string | undefined;
    let previous: Claim | undefined;
    const onQueued = (claim: Claim) => {
      // A previous claim that survived an outage has its whole TTL again, and would keep everyone from leading.
      void previous?.release().catch(ignore);
      previous = claim;
    };
    for (;;) {
      // A candidate that was made through a lost lock could never write.
      this.#fenceHeader();
      try {
        const me = await this.#acquire(Leadership, 'election', name, options, onQueued);
        lastOutage = undefined;
        return await this.#runAndRelease(me, lead);
      } catch (error) {
        if (!(error instanceof TenureError)) throw error;
        const isOutage = [Fenced, Unavailable, OutcomeUnknown].some((kind) => error instanceof kind);
        // A call of the leader can meet a new password or a new store before a renewal does.
        if (!isOutage && !this.#cluster.retries.shouldRetryRefusal(error.code, error.message)) throw error;
        const pause = addJitter(isOutage ? CAMPAIGN_PAUSE_MS : REFUSAL_PAUSE_MS);
        await this.#cluster.call(options.signal, (signal) => sleep(pause, signal));
        // Redirects fail at once, so the same error can come several times a second.
        if (error.message !== lastOutage) this.#cluster.warn(`standing again in election '${name}'`, error);
        lastOutage = error.message;
      }
    }
  }

  /** Returns the value of an election's leader, or `undefined` if nobody leads. */
  leader(election: string, options: CallOptions = {}): Promise<string | undefined> {
    return this.#cluster.call(options.signal, async (signal) => {
      this.#cluster.checkOptions('leader', options);
      const answer = await this.#cluster.sendRepeatedly(namedRequest('GET', '/v1/elections/', election), signal);
      const { leader } = parseAnswer(answer) as { leader?: { value?: string } | null };
      return leader ? (leader.value ?? '') : undefined;
    });
  }

  /**
   * Registers an instance of a service, such as `web/1` at `http://10.0.0.7:8080`. If an operator has put the instance
   * into maintenance, the registration begins with a gap.
   */
  register(name: string, address: string, options: RegisterOptions = {}): Promise<Registration> {
    return this.#cluster.call(options.signal, async (signal) => {
      this.#cluster.checkOptions('register', options, arguments[3]);
      const registrar = new Registrar(this.#cluster, name, address, this.#fenceHeader(), options);
      return new Registration(this, this.#cluster, registrar, await registrar.start(signal));
    });
  }

  /**
   * Returns the instances of a service, ordered by name, and keeps the list up to date until `signal` aborts. If the
   * store is replaced by one without instances, the list stays as it was until one registers.
   */
  async services(name: string, options: CallOptions = {}): Promise<Live<readonly Instance[]>> {
    this.#cluster.checkOptions('services', options, arguments[2]);
    return Live.start(this.#cluster, servicesSource(this.#cluster, name), options.signal);
  }

  /**
   * Reads the keys below a prefix into your type, and keeps the result up to date until `signal` aborts. The key
   * `app/db/host` below `app/` is the field `db.host`. A schema's string field takes the value as it is, and other fields
   * read it as JSON. A change that does not fit is reported to `onWarning`, and the last good value stays. A prefix
   * without any keys does not fit either, unless you set `allowEmpty`.
   */
  async config<T>(prefix: string, parser: Parser<T>, options: ConfigOptions = {}): Promise<Live<T>> {
    this.#cluster.checkOptions('config', options, arguments[3]);
    return Live.start(this.#cluster, configSource(this.#cluster, prefix, parser, options), options.signal);
  }

  /**
   * Sends a write with this client's fences, so that it is applied at most once.
   * @internal
   */
  protected async write<T>(
    request: Request,
    options: CallOptions,
    decode: (answer: Answer) => T,
    writesKeys = true,
  ): Promise<T> {
    const inherited = writesKeys ? this.#cluster.inheritedFences : [];
    try {
      const fenced = asWrite(request, this.#fenceHeader(inherited), this.#message);
      return await this.#cluster.call(options.signal, (signal) =>
        this.#cluster.sendRepeatedly(fenced, signal).then(decode),
      );
    } catch (error) {
      // With several fences, the next renewal finds out which one is lost.
      if (error instanceof Fenced && this.#fences.length + inherited.length === 1) this.#fences[0]?.deadline.end();
      if (error instanceof TenureError && error.code === 'lease-not-found') throw new Fenced({ cause: error });
      throw error;
    }
  }

  #writeJson(request: Request, options: CallOptions, writesKeys = true): Promise<unknown> {
    return this.write(request, options, parseAnswer, writesKeys);
  }

  /** Returns `undefined` if the key does not exist. */
  #readKey(request: Request, options: CallOptions): Promise<unknown> {
    return this.#cluster.call(options.signal, async (signal) => {
      try {
        return parseAnswer(await this.#cluster.sendRepeatedly(request, signal));
      } catch (error) {
        if (problemOf(error)?.code === 'key-not-found') return undefined;
        throw error;
      }
    });
  }

  async #readEntry(key: Bytes, options: CallOptions): Promise<JsonEntry | undefined> {
    const request = keyRequest('GET', '/v1/kv/', key, { format: 'json' });
    return (await this.#readKey(request, options)) as JsonEntry | undefined;
  }

  /** Throws `Conflict` unless the key is still as in `old`. */
  async #replaceEntry(
    key: Uint8Array,
    value: Uint8Array,
    old: JsonEntry | undefined,
    options: CallOptions,
  ): Promise<Entry> {
    const request = keyRequest('PUT', '/v1/kv/', key, { cas: old?.mod_revision ?? 0, keep_ttl: old !== undefined });
    const headers = old?.content_type ? { 'content-type': old.content_type } : {};
    const { revision } = (await this.#writeJson({ ...request, headers, body: value }, options)) as { revision: number };
    const [createRevision, version] = old ? [old.create_revision, old.version + 1] : [revision, 1];
    return { key, name: toText(key), value, text: toText(value), revision, createRevision, version };
  }

  #fenceHeader(inherited: readonly string[] = []): string {
    if (this.#fences.some(({ deadline }) => deadline.hasPassed)) throw new Fenced();
    return [...inherited, ...this.#fences.map(({ claim }) => claim.fence)].join();
  }

  async #acquire<Scope extends Client>(
    Scope: new (cluster: Cluster, outer: readonly Fence[], own: Fence) => Scope,
    kind: ClaimKind,
    name: string,
    options: ClaimOptions,
    onQueued?: (claim: Claim) => void,
  ): Promise<Scope> {
    this.#cluster.checkOptions(kind === 'election' ? 'elect' : kind, options);
    const claim = new Claim(this.#cluster, kind, name, options, onQueued);
    const deadline = await this.#cluster.call(options.signal, (signal) => claim.acquire(signal));
    const scope = new Scope(this.#cluster, this.#fences, { claim, deadline });
    scope.#message = this.#message;
    return scope;
  }

  async #runAndRelease<Scope extends Lock | Lease, T>(scope: Scope, work: Work<Scope, T>): Promise<T> {
    try {
      return await scope.run(() => work(scope));
    } finally {
      await scope[Symbol.asyncDispose]();
    }
  }
}

/** A client that shares another one's connections, and so cannot close them. */
class DerivedClient extends Client {}

/** A client of one cluster. It opens connections when they are needed, and fails over between the members. */
export class Tenure extends Client implements AsyncDisposable {
  readonly #cluster: Cluster;

  /**
   * Creates a client for these members, as a list or separated by commas. Each is `HOST`, `HOST:PORT` or a URL. The
   * default port is 2379. Credentials go to another host only over TLS, or to an endpoint that you write with
   * `http://`. Throws `Invalid` if a setting is not valid.
   */
  constructor(endpoints: string | readonly string[], settings: Settings = {}) {
    const cluster = new Cluster(endpoints, settings);
    super(cluster, []);
    this.#cluster = cluster;
  }

  /**
   * Creates a client from the variables that the `tenure` command reads: `TENURE_ENDPOINTS` (default `127.0.0.1:2379`),
   * `TENURE_NAMESPACE`, `TENURE_TOKEN`, `TENURE_USER` (`NAME:PASSWORD`, or `NAME` with `TENURE_PASSWORD_FILE`),
   * `TENURE_TOKEN_FILE` if none of these is set, `TENURE_CA`, `TENURE_CERT` and `TENURE_KEY_FILE`. `settings` take
   * precedence. The file of a password or token is read again whenever a member refuses it. A variable that is set but
   * empty throws `Invalid`. Under `tenure lock`, `sem` or `elect`, writes to keys carry the fences in `TENURE_FENCE`.
   */
  static fromEnv(settings: Settings = {}): Tenure {
    const endpoints = readVariable('ENDPOINTS') ?? '127.0.0.1:2379';
    const client = new Tenure(endpoints, addEnvironment(settings));
    client.#cluster.inheritedFences = readInheritedFences(`${client.#cluster.namespace ?? 'default'}@${endpoints}`);
    return client;
  }

  /**
   * Ends all calls and watches, releases all that is held, and closes the connections. No timer is left. The signal of
   * each scope aborts before its release, but this does not wait for the work to end.
   */
  close(): Promise<void> {
    return this.#cluster.close();
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * A held lock, or permits of a semaphore. It is renewed in the background. **Every write made through it carries its
 * fence**: the cluster applies the write only if the lock is still held at that moment. Otherwise it throws `Fenced`.
 */
export class Lock extends Client implements AsyncDisposable {
  readonly #cluster: Cluster;
  /** @internal */
  protected readonly own: Fence;

  /** @internal */
  constructor(cluster: Cluster, outer: readonly Fence[], own: Fence) {
    super(cluster, [...outer, own]);
    [this.#cluster, this.own] = [cluster, own];
  }

  /** The fencing token. Every later holder has a larger one, so other systems can reject an earlier holder. */
  get token(): number {
    return this.own.claim.token;
  }

  /** Whether the lock still counts as held. This reads the clock, so it is right even if timers are late. */
  get isHeld(): boolean {
    return !this.own.deadline.hasPassed;
  }

  /**
   * Aborts with `Fenced` when the lock is lost or released. If renewals fail, that is a tenth of the TTL before anybody
   * else can get it. Reading this property reads the clock too, which a signal that you have kept cannot do.
   */
  get signal(): AbortSignal {
    return this.own.deadline.signal;
  }

  /**
   * Runs `work`, which must stop when its signal aborts. Throws `Fenced` if the lock was lost or released before it
   * ended. So release the lock after `work` has returned, not inside it.
   */
  run<T>(work: (signal: AbortSignal) => T | PromiseLike<T>): Promise<T> {
    return this.own.deadline.run(work);
  }

  /** Releases the lock, and waits until the cluster has done so. A lost lock is not an error. */
  release(): Promise<void> {
    return this.own.claim.release();
  }

  /** Releases the lock at the end of an `await using` block. If that fails, it is a warning, and the lock expires. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release().catch((error: unknown) =>
      this.#cluster.warn('cannot release a claim, so it will expire', error),
    );
  }
}

/** The leadership of an election. It works as a {@link Lock} does. */
export class Leadership extends Lock {
  readonly #cluster: Cluster;

  /** @internal */
  constructor(cluster: Cluster, outer: readonly Fence[], own: Fence) {
    super(cluster, outer, own);
    this.#cluster = cluster;
  }

  /** Changes the value that others see. */
  async publish(value: string, options: CallOptions = {}): Promise<void> {
    this.#cluster.checkOptions('publish', options);
    await this.write({ ...this.own.claim.request('PUT'), body: toBytes('value', value) }, options, parseAnswer, false);
  }

  /** Lets the next candidate lead. */
  resign(): Promise<void> {
    return this.release();
  }
}
