// Finds options that a call does not have. The compiler does that only for object literals in TypeScript.
//
// Ignoring a condition or a namespace would write what, or where, the program did not mean to, so those are errors. Any
// other unknown option is only a warning, because programs pass objects that have more fields than a call needs.

import { Invalid } from '../errors.js';
import { Compare, type Txn } from '../keys.js';
import type {
  AddOptions,
  ApplyOptions,
  CallOptions,
  ConfigOptions,
  DeleteOptions,
  ElectOptions,
  LockOptions,
  PutOptions,
  RateLimitOptions,
  RegisterOptions,
  SemaphoreOptions,
  Settings,
  WatchOptions,
} from '../options.js';

/** The compiler checks that this gets exactly the fields of `T`. */
const namesOf = <T>(fields: Record<keyof T, 1>) => Object.keys(fields);

const SIGNAL = namesOf<CallOptions>({ signal: 1 });
const WATCH = namesOf<WatchOptions>({ initial: 1, after: 1, signal: 1 });
const CLAIM = { wait: 1, ttl: 1, owner: 1, signal: 1 } as const;

const USE_TXN = 'use `when` in the first argument of `txn`';
const TAKES_NONE = 'it takes no condition';

interface Call {
  options: readonly string[];
  /** What to do instead of an unknown condition. */
  advice: string;
  /** Words such as `version` are more likely to describe the program here than to be a condition. */
  isWithoutKey?: boolean;
}

const CALLS = {
  Tenure: {
    options: namesOf<Settings>({
      user: 1,
      password: 1,
      token: 1,
      namespace: 1,
      ca: 1,
      certificate: 1,
      key: 1,
      tls: 1,
      timeout: 1,
      onWarning: 1,
    }),
    advice: TAKES_NONE,
    isWithoutKey: true,
  },
  get: { options: SIGNAL, advice: TAKES_NONE },
  list: { options: SIGNAL, advice: TAKES_NONE },
  put: {
    options: namesOf<PutOptions>({ cas: 1, create: 1, ttl: 1, lease: 1, keepTtl: 1, signal: 1 }),
    advice: `use \`cas\` or \`create\`, or ${USE_TXN}`,
  },
  delete: { options: namesOf<DeleteOptions>({ cas: 1, signal: 1 }), advice: `use \`cas\`, or ${USE_TXN}` },
  deletePrefix: { options: SIGNAL, advice: USE_TXN },
  add: { options: namesOf<AddOptions>({ ttl: 1, signal: 1 }), advice: USE_TXN },
  update: { options: SIGNAL, advice: 'check the entry in your function' },
  ttl: { options: SIGNAL, advice: TAKES_NONE },
  setTtl: { options: SIGNAL, advice: TAKES_NONE },
  rateLimit: {
    options: namesOf<RateLimitOptions>({ limit: 1, per: 1, cost: 1, burst: 1, signal: 1 }),
    advice: TAKES_NONE,
  },
  lease: { options: SIGNAL, advice: TAKES_NONE, isWithoutKey: true },
  apply: { options: namesOf<ApplyOptions>({ keepExtra: 1, dryRun: 1, signal: 1 }), advice: TAKES_NONE },
  setSchema: { options: SIGNAL, advice: TAKES_NONE },
  txn: { options: namesOf<Txn>({ when: 1, then: 1, otherwise: 1 }), advice: 'use `when`' },
  'the second argument of txn': { options: SIGNAL, advice: USE_TXN },
  watch: { options: WATCH, advice: 'use `after` to start after a revision' },
  watchKey: { options: WATCH, advice: 'use `after` to start after a revision' },
  'Watch.next': { options: ['wait'], advice: TAKES_NONE },
  lock: { options: namesOf<LockOptions>(CLAIM), advice: 'use `wait: 0` to only try', isWithoutKey: true },
  semaphore: {
    options: namesOf<SemaphoreOptions>({ limit: 1, permits: 1, ...CLAIM }),
    advice: 'use `wait: 0` to only try',
    isWithoutKey: true,
  },
  elect: {
    options: namesOf<ElectOptions>({ value: 1, ...CLAIM }),
    advice: 'use `wait: 0` to only try',
    isWithoutKey: true,
  },
  leader: { options: SIGNAL, advice: TAKES_NONE, isWithoutKey: true },
  publish: { options: SIGNAL, advice: TAKES_NONE, isWithoutKey: true },
  register: {
    options: namesOf<RegisterOptions>({ meta: 1, ttl: 1, wait: 1, signal: 1 }),
    advice: TAKES_NONE,
    isWithoutKey: true,
  },
  'Registration.registered': { options: SIGNAL, advice: TAKES_NONE, isWithoutKey: true },
  'Registration.put': { options: SIGNAL, advice: USE_TXN },
  'Registration.write': { options: SIGNAL, advice: USE_TXN },
  services: { options: SIGNAL, advice: TAKES_NONE, isWithoutKey: true },
  config: {
    options: namesOf<ConfigOptions>({ file: 1, storage: 1, signal: 1 }),
    advice: TAKES_NONE,
    isWithoutKey: true,
  },
} satisfies Record<string, Call>;

export type CallName = keyof typeof CALLS;

const READS: readonly CallName[] = ['get', 'list', 'watch', 'watchKey'];

// These match a name in snake case. They cover the words of the REST API, the command line, etcd's clients and Redis.
const NAMESPACE = /^(tenure_)?(ns|name_?spaces?)$/;
const CONDITION = /^(if|only_if|when|unless|where|cas|cmp|compares?|comparisons?|cond|conditions?|preconditions?)(_|$)/;
const KEY_CONDITION =
  /^(expect(ed)?|prev(ious)?_?(value|exists?|index|rev(ision)?)|(must_)?(not_)?exists?|missing|absent|create|etag|match|nx|xx|(mod_?|min_|start_|from_)?rev(ision)?|version|if(not|none)?(exists|match|absent))(_|$)/;
const FENCE = /^(fence|fencing|lock)(_token)?$/;
/** The branches of a transaction, as the REST API and etcd name them. */
const BRANCHES = new Map([
  ['else', 'otherwise'],
  ['failure', 'otherwise'],
  ['success', 'then'],
]);
/** Limits the memory and the noise if a program passes data as options. */
const WARNINGS_MAX = 100;

const toSnakeCase = (name: string) => name.replace(/([a-z])([A-Z])|-/g, '$1_$2').toLowerCase();

/** Returns what to do instead, if it is not safe to ignore this option. */
function findAdvice(call: CallName, name: string, value: unknown, namespace: string | undefined): string | undefined {
  const { advice, isWithoutKey }: Call = CALLS[call];
  const word = toSnakeCase(name);
  if (NAMESPACE.test(word)) {
    return value === namespace ? undefined : 'set `namespace` in the settings of `new Tenure`';
  }
  // Ignoring a misspelled option would delete keys.
  if (call === 'apply') return 'use `keepExtra` or `dryRun`';
  // A program may use one object for a read and for the write that follows it.
  if (READS.includes(call) && CALLS.put.options.includes(name)) return undefined;
  if (call === 'txn' && BRANCHES.has(word)) return `use \`${BRANCHES.get(word)}\``;
  if (CONDITION.test(word) || [value].flat().some((item) => item instanceof Compare)) return advice;
  if (isWithoutKey) return undefined;
  if (FENCE.test(word)) return 'make the call through the lock, as in `lock.put(..)`';
  return KEY_CONDITION.test(word) ? advice : undefined;
}

export class OptionChecker {
  readonly #warned = new Set<string>();

  constructor(
    private readonly namespace: string | undefined,
    private readonly warn: (message: string) => void,
  ) {}

  /** Throws `Invalid` for an unknown condition or namespace, and warns once about any other unknown option. */
  check(call: CallName, given: unknown): void {
    const { options } = CALLS[call];
    const listKnown = () => `its options are ${options.map((name) => `\`${name}\``).join(', ')}`;
    if (typeof given !== 'object' || given === null) {
      this.#warnOnce(`${call} takes an object: ${listKnown()}`);
      return;
    }
    const { cas, create } = given as PutOptions;
    if (options.includes('cas') && 'cas' in given && cas === undefined && !create) {
      this.#warnOnce(
        `${call} with \`cas: undefined\` is unconditional: use \`update\`, or \`cas: entry?.revision ?? 0\``,
      );
    }
    for (const [name, value] of Object.entries(given)) {
      if (value === undefined || options.includes(name)) continue;
      const advice = findAdvice(call, name, value, this.namespace);
      if (advice) throw new Invalid(`${call} has no option \`${name}\`: ${advice}`);
      this.#warnOnce(`${call} has no option \`${name}\`: ${listKnown()}`);
    }
  }

  #warnOnce(message: string): void {
    if (this.#warned.has(message) || this.#warned.size >= WARNINGS_MAX) return;
    this.#warned.add(message);
    this.warn(message);
  }
}
