// Refuses options that a call does not have. The compiler does that only for object literals in TypeScript.
//
// Ignoring a misspelled condition, TTL or credential would write what the program did not mean to. So would a condition
// whose value is missing. It must not know how a call uses its options.

import { Invalid } from '../errors.js';
import type {
  AddOptions,
  ApplyOptions,
  CallOptions,
  ConfigOptions,
  DeleteOptions,
  ElectOptions,
  ExpiryOptions,
  LockOptions,
  PutOptions,
  RateLimitOptions,
  RegisterOptions,
  SemaphoreOptions,
  Settings,
  TlsSettings,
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
  tls: { options: namesOf<TlsSettings>({ ca: 1, cert: 1, key: 1 }), advice: TAKES_NONE, isWithoutKey: true },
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
  apply: {
    options: namesOf<ApplyOptions>({ keepExtra: 1, includeSecrets: 1, dryRun: 1, signal: 1 }),
    advice: TAKES_NONE,
  },
  setSchema: { options: SIGNAL, advice: TAKES_NONE },
  txn: { options: ['when', 'then', 'otherwise'], advice: 'use `when`' },
  'the second argument of txn': { options: SIGNAL, advice: USE_TXN },
  'Op.put': { options: namesOf<ExpiryOptions>({ ttl: 1, lease: 1, keepTtl: 1 }), advice: USE_TXN },
  'Op.add': { options: ['ttl'], advice: USE_TXN },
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
    options: namesOf<ConfigOptions>({ file: 1, storage: 1, allowEmpty: 1, signal: 1 }),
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

const toSnakeCase = (name: string) => name.replace(/([a-z])([A-Z])|-/g, '$1_$2').toLowerCase();

/** Whether the call does what this unknown option asks for anyway. */
function isHarmless(call: CallName, name: string, value: unknown, namespace: string | undefined): boolean {
  // A program may use one object for a read and for the write that follows it.
  if (READS.includes(call) && CALLS.put.options.includes(name)) return true;
  return name === 'namespace' && value === namespace;
}

/** Returns what to do instead, if the name is known from elsewhere. */
function findAdvice(call: CallName, name: string): string | undefined {
  const { advice, isWithoutKey }: Call = CALLS[call];
  const word = toSnakeCase(name);
  if (NAMESPACE.test(word)) return 'set `namespace` in the settings of `new Tenure`';
  if (call === 'txn' && BRANCHES.has(word)) return `use \`${BRANCHES.get(word)}\``;
  if (CONDITION.test(word)) return advice;
  if (isWithoutKey) return undefined;
  if (FENCE.test(word)) return 'make the call through the lock, as in `lock.put(..)`';
  return KEY_CONDITION.test(word) ? advice : undefined;
}

/** Returns what to do instead, if this option must not be left without a value. */
function findFixForNothing(name: string, given: PutOptions): string | undefined {
  if (name === 'when') return 'pass the conditions. For none, leave it out';
  if (name === 'cas' && !given.create) {
    return 'pass a revision, or 0 if the key must not exist. For no condition, leave it out';
  }
  if (name === 'lease' && given.ttl === undefined && !given.keepTtl) {
    return 'pass a Lease or its id, or leave it out for a key that never expires';
  }
  return undefined;
}

/** Throws `Invalid` for an unknown option, and for a condition that is named but has no value. */
export function checkOptions(call: CallName, given: unknown, namespace?: string): void {
  const { options } = CALLS[call];
  const listKnown = () => `its options are ${options.map((name) => `\`${name}\``).join(', ')}`;
  if (typeof given !== 'object' || given === null) throw new Invalid(`${call} takes an object: ${listKnown()}`);
  for (const [name, value] of Object.entries(given)) {
    if (options.includes(name)) {
      const fix = value === undefined || value === null || value === '' ? findFixForNothing(name, given) : undefined;
      if (fix) throw new Invalid(`\`${name}\` of ${call} is ${value === '' ? 'empty' : String(value)}: ${fix}`);
    } else if (value !== undefined && !isHarmless(call, name, value, namespace)) {
      throw new Invalid(`${call} has no option \`${name}\`: ${findAdvice(call, name) ?? listKnown()}`);
    }
  }
}
