// The JSON form of entries, and the parts of a transaction.

import type { Entry } from './entry.js';
import { formatInteger, fromJsonField, toJsonField, toText } from './internal/encoding.js';
import type { Bytes } from './options.js';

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
}

/** @internal */
export function decodeEntry(json: JsonEntry): Entry {
  const key = fromJsonField(json.key, json.key_base64);
  const value = fromJsonField(json.value, json.value_base64);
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
  static put(key: Bytes, value: Bytes): Op {
    return new Op(JSON.stringify({ put: { ...toJsonField('key', key), ...toJsonField('value', value) } }));
  }

  /** Deletes a key. */
  static delete(key: Bytes): Op {
    return new Op(JSON.stringify({ delete: toJsonField('key', key) }));
  }

  /** Deletes all keys below a prefix. */
  static deletePrefix(prefix: Bytes): Op {
    return new Op(JSON.stringify({ delete: toJsonField('prefix', prefix) }));
  }

  /** Adds to a counter. */
  static add(key: Bytes, amount: number | bigint): Op {
    // `JSON.stringify` cannot write a bigint.
    const keyField = JSON.stringify(toJsonField('key', key)).slice(1, -1);
    return new Op(`{"add":{${keyField},"by":${formatInteger('amount', amount)}}}`);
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
