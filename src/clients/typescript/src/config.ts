// Turns keys such as `db/host` into a typed tree, and keeps a last known good copy.
//
// Invariants: the copy only ever holds values that have passed the parser. A message names a key but never shows its
// value, which may be a secret. No key reaches a prototype.

import { Invalid } from './errors.js';
import { checkCallback } from './internal/callbacks.js';
import type { Cluster } from './internal/cluster.js';
import { isObject, parseJson } from './internal/encoding.js';
import { platform } from './internal/platform.js';
import type { Source } from './live.js';
import type { ConfigOptions } from './options.js';

/** Deeper keys keep their remaining slashes, so that no key can overflow a parser's stack. */
const DEPTH_MAX = 32;
const JSON_STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** A [Standard Schema](https://standardschema.dev), such as one from zod, Valibot or ArkType. */
export interface StandardSchema<T> {
  /** The part of the standard that is used. */
  readonly '~standard': {
    readonly validate: (value: unknown) => Validated<T> | Promise<Validated<T>>;
    readonly types?: { readonly output: T } | undefined;
  };
}

/** @inline */
type Validated<T> =
  | { readonly value: T; readonly issues?: undefined }
  | {
      readonly issues: readonly {
        readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
      }[];
    };

/**
 * A schema, or a function that returns the configuration or throws. In `tree`, numbers, booleans, null, arrays and
 * objects are read as JSON. `texts` has the values as they are stored, by the rest of their keys.
 */
export type Parser<T> =
  StandardSchema<T> | ((tree: Record<string, unknown>, texts: ReadonlyMap<string, string>) => T | Promise<T>);

type Values = ReadonlyMap<string, string>;

function splitKey(key: string): string[] {
  const parts = key.split('/');
  return [...parts.slice(0, DEPTH_MAX - 1), parts.slice(DEPTH_MAX - 1).join('/')].filter(Boolean);
}

function quoteIfRounded(token: string): string {
  return /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${token}"` : token;
}

/** A whole number that would be rounded stays text, also inside an array or object. */
function readValue(text: string): unknown {
  if (parseJson(text) === undefined) return text;
  const json = parseJson(text.replace(JSON_STRING_OR_NUMBER, quoteIfRounded));
  return typeof json === 'string' ? text : json;
}

/** If a key is also a folder, the folder counts. */
function buildTree(values: Values, textKeys: ReadonlySet<string>): Record<string, unknown> {
  const folders = new Set<unknown>();
  const createFolder = () => {
    const folder = Object.create(null) as Record<string, unknown>;
    folders.add(folder);
    return folder;
  };
  // The holder lets the prefix itself be a key, with the whole configuration as JSON.
  const holder = createFolder();
  for (const [key, text] of [...values].sort(([a], [b]) => (a < b ? -1 : 1))) {
    let [folder, name] = [holder, 'root'];
    for (const part of splitKey(key)) {
      if (!folders.has(folder[name])) folder[name] = createFolder();
      [folder, name] = [folder[name] as Record<string, unknown>, part];
    }
    if (!folders.has(folder[name])) folder[name] = textKeys.has(key) ? text : readValue(text);
  }
  return isObject(holder.root) ? holder.root : createFolder();
}

/** A field that coerces its input to a string turns `1.10` into `'1.1'`. It gets the text, if it accepts that. */
async function restoreTexts<T>(
  schema: StandardSchema<T>,
  values: Values,
  textKeys: Set<string>,
  parsed: T,
): Promise<T> {
  for (const [key, text] of values) {
    const field = splitKey(key).reduce<unknown>(
      (folder, name) => (isObject(folder) ? folder[name] : undefined),
      parsed,
    );
    if (typeof field !== 'string' || field === text || textKeys.has(key) || field !== String(readValue(text))) continue;
    const result = await schema['~standard'].validate(buildTree(values, textKeys.add(key)));
    if (result.issues) textKeys.delete(key);
    else parsed = result.value;
  }
  return parsed;
}

async function parse<T>(prefix: string, parser: Parser<T>, values: Values): Promise<T> {
  const textKeys = new Set<string>();
  for (;;) {
    const tree = buildTree(values, textKeys);
    let result: Validated<T>;
    try {
      result =
        '~standard' in parser
          ? await parser['~standard'].validate(tree)
          : { value: await parser(tree, new Map(values)) };
    } catch (cause) {
      throw new Invalid(`${prefix}: the parser has refused the values`, { cause });
    }
    if (!result.issues)
      return '~standard' in parser ? restoreTexts(parser, values, textKeys, result.value) : result.value;
    const paths = result.issues.map(({ path = [] }) =>
      path.map((part) => String(typeof part === 'object' ? part.key : part)).join('/'),
    );
    // A schema does not tell its types. A field that refuses a value as JSON may be a string, so it gets the text.
    const refused = [...values.keys()].filter((key) => !textKeys.has(key) && paths.includes(splitKey(key).join('/')));
    if (refused.length === 0) throw new Invalid(`${prefix}${paths[0] ?? ''} is missing, or does not fit its field`);
    for (const key of refused) textKeys.add(key);
  }
}

/** @internal */
export function configSource<T>(
  cluster: Cluster,
  prefix: string,
  parser: Parser<T>,
  options: ConfigOptions,
): Source<T> {
  const { storage, file = storage && `tenure:${prefix}` } = options;
  if (typeof parser !== 'function' && !(isObject(parser) && '~standard' in parser)) {
    throw new Invalid('`parser` must be a function or a Standard Schema');
  }
  if (!('~standard' in parser)) checkCallback('parser', parser);
  if (file !== undefined && !storage && !platform.hasFiles) {
    throw new Invalid('this runtime has no files: pass `storage: localStorage` with `file`');
  }
  return {
    prefix,
    async convert(values) {
      const value = await parse(prefix, parser, values);
      if (file === undefined) return value;
      try {
        const text = JSON.stringify(Object.fromEntries(values), null, 2);
        if (storage) storage.setItem(file, text);
        else await platform.replaceFile(file, text);
      } catch (error) {
        cluster.warn(`cannot save the configuration in ${file}`, error);
      }
      return value;
    },
    async load() {
      if (file === undefined) return undefined;
      try {
        const saved = parseJson(storage ? (storage.getItem(file) ?? '') : platform.readFile(file));
        if (!isObject(saved) || Object.values(saved).some((text) => typeof text !== 'string')) return undefined;
        return { value: await parse(prefix, parser, new Map(Object.entries(saved as Record<string, string>))) };
      } catch {
        // The caller reports why the cluster's values could not be used.
        return undefined;
      }
    },
  };
}
