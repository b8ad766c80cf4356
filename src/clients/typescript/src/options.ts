// The settings of a client, and the options of its calls.

/** A key or value. Text is stored as UTF-8. */
export type Bytes = string | Uint8Array;

/** A number of milliseconds, or text with the units `ms`, `s`, `m`, `h` and `d`, such as `60s` or `1m30s`. */
export type Duration = number | string;

/** Certificates and a key as PEM data, with the names that `node:tls` uses. */
export interface TlsSettings {
  /** The CA certificates to trust instead of the system's. */
  ca?: Bytes | undefined;
  /** The client certificate. It needs `key`. */
  cert?: Bytes | undefined;
  /** The key of `cert`. */
  key?: Bytes | undefined;
}

/** The settings of a client. */
export interface Settings {
  /** Logs in as this user. It needs `password`. */
  user?: string | undefined;
  /** The password of `user`. */
  password?: string | undefined;
  /** Logs in with a token, such as one from `tenure token add`. A function is asked for each request. */
  token?: string | (() => string | PromiseLike<string>) | undefined;
  /** Works in this namespace. */
  namespace?: string | undefined;
  /** A file with the CA certificates to trust instead of the system's. Endpoints without a scheme then use TLS. */
  ca?: string | undefined;
  /** A file with the client certificate. It needs `key`. Endpoints without a scheme then use TLS. */
  certificate?: string | undefined;
  /** A file with the key of `certificate`. */
  key?: string | undefined;
  /** Takes the place of the files `ca`, `certificate` and `key`. Endpoints without a scheme then use TLS. */
  tls?: TlsSettings | undefined;
  /** How long a call keeps trying, on all members together. The default is 10 seconds, the limit 5 minutes. */
  timeout?: Duration | undefined;
  /** Gets problems that end no call, such as a bad configuration or an outage. The default is `console.warn`. */
  onWarning?: ((message: string) => void) | undefined;
}

/** What every call takes. */
export interface CallOptions {
  /** Ends the call with the signal's reason. A write that may have been sent ends with `OutcomeUnknown` instead. */
  signal?: AbortSignal | undefined;
}

/** The options of a delete. */
export interface DeleteOptions extends CallOptions {
  /**
   * Writes only if the key is at this revision, and otherwise throws `Conflict`. 0 means that it does not exist.
   * `cas: undefined` throws `Invalid`, unless `create` is set.
   */
  cas?: number | undefined;
}

/** The options of a put. */
export interface PutOptions extends DeleteOptions, ExpiryOptions {
  /** Writes only if the key does not exist, as `cas: 0` does. */
  create?: boolean | undefined;
}

/** When a written key expires. Set at most one option. With none, the key loses its TTL or lease. */
export interface ExpiryOptions {
  /**
   * Attaches the key to this `Lease`, or to the lease with this id. The write throws `Fenced` if it has ended.
   * `lease: undefined` throws `Invalid`, unless `ttl` or `keepTtl` is set.
   */
  lease?: { readonly id: string } | string | undefined;
  /** Keeps the key's TTL or lease. */
  keepTtl?: boolean | undefined;
  /** Deletes the key after this time, unless it is written again. The least is one second. */
  ttl?: Duration | undefined;
}

/** The options of an addition to a counter. */
export interface AddOptions extends CallOptions {
  /** Deletes the counter this long after this addition. Without it, the counter keeps the TTL that it has. */
  ttl?: Duration | undefined;
}

/** The terms of a rate limit. */
export interface RateLimitOptions extends CallOptions {
  /** How many permits are refilled in each period, at a steady rate. */
  limit: number;
  /** The period. */
  per: Duration;
  /** How many permits to take. The default is 1. */
  cost?: number | undefined;
  /** How many permits are available at once. The default is `limit`. */
  burst?: number | undefined;
}

/** The options of an apply. */
export interface ApplyOptions extends CallOptions {
  /** Keeps the other keys below the prefix instead of deleting them. */
  keepExtra?: boolean | undefined;
  /** Also deletes the secrets that the values lack. */
  includeSecrets?: boolean | undefined;
  /** Only counts what would change. */
  dryRun?: boolean | undefined;
}

/** The options of a watch. */
export interface WatchOptions extends CallOptions {
  /** Starts with a snapshot. If changes are missed because they were compacted, a new one comes instead of `Compacted`. */
  initial?: boolean | undefined;
  /** Starts with the changes after this revision. There is then no snapshot unless they were compacted. */
  after?: number | undefined;
}

/** The options of a lock. */
export interface LockOptions {
  /**
   * Waits at most this long, and then throws `Held`. Zero only tries. The default is no limit. A wait also ends, with
   * `Unavailable`, if no member answers for a whole TTL.
   */
  wait?: Duration | undefined;
  /** How long the lock stays held if this process dies or is cut off. The default is 15 seconds, the least 1. */
  ttl?: Duration | undefined;
  /** The label that others see for the holder. The default is `HOST:PID`. */
  owner?: string | undefined;
  /** Ends the wait, and leaves the queue. It does not affect a lock that is held. */
  signal?: AbortSignal | undefined;
}

/** The options of a semaphore. */
export interface SemaphoreOptions extends LockOptions {
  /** How many permits the semaphore has. Everybody must give the same limit. */
  limit: number;
  /** How many permits to take. The default is 1. */
  permits?: number | undefined;
}

/** The options of a candidate. */
export interface ElectOptions extends LockOptions {
  /** What others see while this candidate leads, such as its address. */
  value?: string | undefined;
}

/** The options of a registration. */
export interface RegisterOptions {
  /** What others see in `Instance.meta`. */
  meta?: Readonly<Record<string, string>> | undefined;
  /** How long the instance stays registered if this process is cut off. The default is 15 seconds, the least 1. */
  ttl?: Duration | undefined;
  /** How long to wait for a name that is taken before throwing `Held`. The default outlasts a crashed instance. */
  wait?: Duration | undefined;
  /** Ends the attempt to register. It does not affect a registered instance. */
  signal?: AbortSignal | undefined;
}

/** The options of a configuration. */
export interface ConfigOptions extends CallOptions {
  /**
   * Keeps the last good values in this file, which only its owner can read. Your program starts from it if no member
   * answers within the timeout, or if the stored values do not fit the schema. If the file cannot be created, because
   * its directory is missing or read-only, `config` throws `Invalid`.
   */
  file?: string | undefined;
  /**
   * Accepts a prefix without any keys, and gives your parser's defaults. Your program then also gets those if the
   * prefix is misspelled or deleted, or if the store has lost its data.
   */
  allowEmpty?: boolean | undefined;
  /** Keeps that copy here, such as in `localStorage`. `file` is then the item's name, by default `tenure:PREFIX`. */
  storage?: { getItem(name: string): string | null; setItem(name: string, text: string): void } | undefined;
}
