// The JSON form of entries, the parts of a transaction, and the results of writes.

import type { Entry } from './entry.js';
import { Denied, Invalid } from './errors.js';
import { formatInteger, fromJsonField, toBytes, toJsonField, toText } from './internal/encoding.js';
import { checkOptions } from './internal/known-options.js';
import { formatDuration, parseTtl } from './internal/time.js';
import type { AddOptions, Bytes, ExpiryOptions } from './options.js';

/** @internal */
export interface JsonEntry {
  key?: string;
  key_base64?: string;
  value?: string;
  value_base64?: string;
  mod_revision: number;
  create_revision: number;
  version: number;
  lease?: string;
  content_type?: string;
  secret?: boolean;
}

/** @internal */
export function encodeExpiry({ ttl, lease, keepTtl }: ExpiryOptions): Record<string, string | true | undefined> {
  const id = typeof lease === 'string' ? lease : lease?.id;
  if (lease && !id) throw new Invalid('`lease` must be a Lease or its id: is an `await` missing?');
  return {
    ttl: ttl === undefined ? undefined : formatDuration(parseTtl(ttl)),
    lease: id,
    keep_ttl: keepTtl ? true : undefined,
  };
}

/** @internal */
export function checkDeletedPrefix(prefix: Bytes): Uint8Array {
  const bytes = toBytes('prefix', prefix);
  if (bytes.length > 0) return bytes;
  throw new Invalid('`prefix` is empty, which would delete every key: name one, such as `app/`');
}

/**
 * Returns an error if the member has left the value out because it is secret. That is not an empty value.
 * @internal
 */
export function maskedValueError(json: Partial<JsonEntry>): Denied | undefined {
  if (!json.secret || json.value !== undefined || json.value_base64 !== undefined) return undefined;
  const key = toText(fromJsonField(json.key, json.key_base64));
  const fix = 'its value needs the right `read`, not `read-masked`';
  const message = `permission denied: ${key} is secret, and you may read it only masked (${fix})`;
  return new Denied(message, { code: 'forbidden' });
}

/** @internal */
export function decodeValue(json: Partial<JsonEntry>): Uint8Array {
  const denied = maskedValueError(json);
  if (denied) throw denied;
  return fromJsonField(json.value, json.value_base64);
}

/** @internal */
export function decodeEntry(json: JsonEntry): Entry {
  const key = fromJsonField(json.key, json.key_base64);
  const value = decodeValue(json);
  const { mod_revision: revision, create_revision: createRevision, version } = json;
  return {
    key,
    name: json.key ?? toText(key),
    value,
    text: json.value ?? toText(value),
    revision,
    createRevision,
    version,
  };
}

/** A condition of a transaction. */
export class Compare {
  private constructor(
    /** The condition as the REST API takes it. */
    readonly condition: string,
  ) {}

  /** The key exists. */
  static exists(key: Bytes): Compare {
    return Compare.#create(key, { exists: true });
  }

  /** The key does not exist. */
  static missing(key: Bytes): Compare {
    return Compare.#create(key, { exists: false });
  }

  /** The key has this value. */
  static value(key: Bytes, value: Bytes): Compare {
    return Compare.#create(key, toJsonField('value', value));
  }

  /** The key was last written at this revision. */
  static revision(key: Bytes, revision: number): Compare {
    return Compare.#create(key, { revision: Number(formatInteger('revision', revision)) });
  }

  /** The key was created at this revision. */
  static createRevision(key: Bytes, revision: number): Compare {
    return Compare.#create(key, { create_revision: Number(formatInteger('revision', revision)) });
  }

  static #create(key: Bytes, fields: object): Compare {
    return new Compare(JSON.stringify({ ...toJsonField('key', key), ...fields }));
  }
}

/** A write of a transaction. */
export class Op {
  private constructor(
    /** The write as the REST API takes it. */
    readonly operation: string,
  ) {}

  /** Writes a key. */
  static put(key: Bytes, value: Bytes, options: ExpiryOptions = {}): Op {
    checkOptions('Op.put', options);
    return new Op(
      JSON.stringify({ put: { ...toJsonField('key', key), ...toJsonField('value', value), ...encodeExpiry(options) } }),
    );
  }

  /** Deletes a key. */
  static delete(key: Bytes): Op {
    return new Op(JSON.stringify({ delete: toJsonField('key', key) }));
  }

  /** Deletes all keys below a prefix. */
  static deletePrefix(prefix: Bytes): Op {
    checkDeletedPrefix(prefix);
    return new Op(JSON.stringify({ delete: toJsonField('prefix', prefix) }));
  }

  /** Adds to a counter. */
  static add(key: Bytes, amount: number | bigint, options: Pick<AddOptions, 'ttl'> = {}): Op {
    checkOptions('Op.add', options);
    // `JSON.stringify` cannot write a bigint.
    const fields = JSON.stringify({ ...toJsonField('key', key), ...encodeExpiry({ ttl: options.ttl }) }).slice(1, -1);
    return new Op(`{"add":{${fields},"by":${formatInteger('amount', amount)}}}`);
  }
}

/** A transaction. Each list has at most 128 items. */
export interface Txn {
  /** The conditions. */
  when?: readonly Compare[];
  /** The writes that happen if all conditions hold. */
  then?: readonly Op[];
  /** The writes that happen if a condition does not hold. */
  otherwise?: readonly Op[];
}

/** The result of a transaction. */
export interface TxnResult {
  /** Whether all conditions held. */
  readonly succeeded: boolean;
  /** The store's revision after the transaction. */
  readonly revision: number;
}

/** The result of an apply. */
export interface ApplyResult {
  /** How many keys were written. */
  readonly written: number;
  /** How many keys were deleted. */
  readonly deleted: number;
  /** How many of your values were not written, because their keys have a TTL or a lease. */
  readonly blocked: number;
  /** How many secrets were kept although your values lack them. */
  readonly skippedSecrets: number;
  /** The revision of the change, or the store's revision if nothing has changed. */
  readonly revision: number;
}

/** The answer of a rate limit. */
export interface RateLimit {
  /** Whether the permits were taken. */
  readonly allowed: boolean;
  /** How many permits are left. */
  readonly remaining: number;
  /** The milliseconds until enough permits are available, or 0 if they were taken. */
  readonly retryAfter: number;
}
