// Turns keys such as `db/host` into a typed tree, and keeps a last known good copy.
//
// Invariants: the copy only ever holds values that have passed the parser. A message names a key but never shows its
// value, which may be a secret. No key reaches a prototype.

import { Invalid } from './errors.js';
import { checkCallback } from './internal/callbacks.js';
import type { Cluster } from './internal/cluster.js';
import { describeError, isObject, parseJson } from './internal/encoding.js';
import { platform } from './internal/platform.js';
import { type Readings, readStoredValue } from './internal/stored-value.js';
import { checkEmpty, type Source } from './live.js';
import type { ConfigOptions } from './options.js';

/** Deeper keys keep their remaining slashes, so that no key can overflow a parser's stack. */
const DEPTH_MAX = 32;
/** The saved copy has the content types under this name. */
const TYPES_NAME = '//';
/** Among the types, this name has the namespace and the prefix. Copies that were saved before 0.7.0 lack it. */
const ORIGIN_NAME = '//';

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
 * objects are read as JSON, unless `tenure apply` has marked them as strings. `texts` has the values as they are
 * stored, by the rest of their keys.
 */
export type Parser<T> =
  StandardSchema<T> | ((tree: Record<string, unknown>, texts: ReadonlyMap<string, string>) => T | Promise<T>);

type Values = ReadonlyMap<string, string>;

/** A key's value, and how it is offered to the parser. */
interface Setting {
  path: string[];
  readonly text: string;
  readonly readings: Readings;
  /** Whether it is offered in its other reading. */
  isFlipped: boolean;
  /** Whether its last name has a slash, as `example.org/team` does. */
  isJoined: boolean;
}

function splitKey(key: string): string[] {
  const parts = key.split('/');
  return [...parts.slice(0, DEPTH_MAX - 1), parts.slice(DEPTH_MAX - 1).join('/')].filter(Boolean);
}

/** If a key is also a folder, the folder counts. */
function buildTree(settings: readonly Setting[]): Record<string, unknown> {
  const folders = new Set<unknown>();
  const createFolder = () => {
    const folder = Object.create(null) as Record<string, unknown>;
    folders.add(folder);
    return folder;
  };
  // The holder lets the prefix itself be a key, with the whole configuration as JSON.
  const holder = createFolder();
  for (const { path, readings, isFlipped } of settings) {
    let [folder, name] = [holder, 'root'];
    for (const part of path) {
      if (!folders.has(folder[name])) folder[name] = createFolder();
      [folder, name] = [folder[name] as Record<string, unknown>, part];
    }
    if (!folders.has(folder[name])) folder[name] = readings[isFlipped ? 1 : 0];
  }
  return isObject(holder.root) ? holder.root : createFolder();
}

function findField(parsed: unknown, path: readonly string[]): unknown {
  return path.reduce<unknown>((folder, name) => (isObject(folder) ? folder[name] : undefined), parsed);
}

/** A field that coerces its input to a string turns `1.10` into `'1.1'`. It gets the text, if it accepts that. */
async function restoreTexts<T>(schema: StandardSchema<T>, settings: readonly Setting[], parsed: T): Promise<T> {
  for (const setting of settings) {
    const { path, text, readings, isFlipped } = setting;
    const field = findField(parsed, path);
    if (typeof field !== 'string' || isFlipped || field === text || field === readings[0]) continue;
    if (field !== String(readings[0])) continue;
    setting.isFlipped = true;
    const result = await schema['~standard'].validate(buildTree(settings));
    if (result.issues) setting.isFlipped = false;
    else parsed = result.value;
  }
  return parsed;
}

/** A schema does not tell its types, so a value that it refuses is offered in another way. Returns whether it can be. */
function offerDifferently(setting: Setting, refused: readonly string[]): boolean {
  const { path } = setting;
  if (!refused.every((name, at) => name === path[at])) return false;
  if (refused.length === path.length) return !setting.isFlipped && (setting.isFlipped = true);
  if (refused.length === 0 || setting.isJoined) return false;
  setting.path = [...path.slice(0, refused.length - 1), path.slice(refused.length - 1).join('/')];
  return (setting.isJoined = true);
}

async function parse<T>(prefix: string, parser: Parser<T>, values: Values, types: Values): Promise<T> {
  const settings = [...values]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, text]): Setting => {
      const readings = readStoredValue(text, types.get(key));
      return { path: splitKey(key), text, readings, isFlipped: false, isJoined: false };
    });
  const misfit = (path: readonly string[] = []) =>
    new Invalid(`${prefix}${path.join('/')} is missing, or does not fit its field`);
  for (;;) {
    const tree = buildTree(settings);
    let result: Validated<T>;
    try {
      result =
        '~standard' in parser
          ? await parser['~standard'].validate(tree)
          : { value: await parser(tree, new Map(values)) };
    } catch (cause) {
      throw new Invalid(`${prefix}: the parser has refused the values`, { cause });
    }
    if (!result.issues) {
      const { value } = result;
      // Only a map takes a name with a slash. An object would drop it.
      const dropped = settings.find(({ path, isJoined }) => isJoined && findField(value, path) === undefined);
      if (dropped) throw misfit(dropped.path);
      return '~standard' in parser ? restoreTexts(parser, settings, value) : value;
    }
    const paths = result.issues.map(({ path = [] }) =>
      path.map((part) => String(typeof part === 'object' ? part.key : part)),
    );
    const changed = settings.filter((setting) => paths.some((path) => offerDifferently(setting, path)));
    if (changed.length === 0) throw misfit(paths[0]);
  }
}

/** Whether the file does not exist, and saving it has failed for a reason that does not pass, unlike a full disk. */
function isWrongPath(error: unknown, file: string): boolean {
  if (!/^E(NOENT|NOTDIR|ACCES|PERM|ROFS)$/.test(String((error as { code?: unknown }).code))) return false;
  try {
    platform.readFile(file);
    return false;
  } catch {
    return true;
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
  const origin = `${cluster.namespace ?? 'default'}:${prefix}`;
  const read = (values: Values, types: Values) => {
    if (values.size === 0) checkEmpty(prefix, options.allowEmpty ? 'always' : 'never');
    return parse(prefix, parser, values, types);
  };
  return {
    prefix,
    async convert(values, types, step) {
      const value = await read(values, types);
      if (file === undefined) return value;
      try {
        const typed = JSON.stringify({ ...Object.fromEntries(types), [ORIGIN_NAME]: origin });
        const text = JSON.stringify({ ...Object.fromEntries(values), [TYPES_NAME]: typed }, null, 2);
        if (storage) storage.setItem(file, text);
        else await platform.replaceFile(file, text);
      } catch (error) {
        // Otherwise the program would find out only when it has to start during an outage.
        if (step === 'first' && !storage && isWrongPath(error, file)) {
          throw new Invalid(`cannot create ${file}: ${describeError(error)}; put \`file\` in a writable directory`);
        }
        cluster.warn(`cannot save the configuration in ${file}`, error);
      }
      return value;
    },
    async load() {
      if (file === undefined) return undefined;
      try {
        const saved = parseJson(storage ? (storage.getItem(file) ?? '') : platform.readFile(file));
        if (!isObject(saved) || Object.values(saved).some((text) => typeof text !== 'string')) return undefined;
        const { [TYPES_NAME]: typed = '{}', ...texts } = saved as Record<string, string>;
        const types = new Map(Object.entries(JSON.parse(typed) as Record<string, string>));
        const savedFor = types.get(ORIGIN_NAME) ?? origin;
        if (savedFor !== origin) {
          cluster.warn(`not using ${file}`, new Invalid(`it is for another namespace or prefix: ${savedFor}`));
          return undefined;
        }
        return { value: await read(new Map(Object.entries(texts)), types) };
      } catch {
        // The caller reports why the cluster's values could not be used.
        return undefined;
      }
    },
  };
}
