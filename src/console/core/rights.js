// What the user's rules allow. Pages use this to ask for the right keys; the member still decides.
import { keyBytes, toByteString } from "./entries.js";
import { identity } from "./session.js";

/**
 * @typedef {import("./session.js").Rule} Rule
 * @typedef {{ start: string, end: string }} KeyRange Its bounds have one character per byte. `end` is not part of it.
 */

const READ_ACTIONS = ["read", "read-masked"];
const HIDDEN_PREFIX = "_tenure/";
/** Sorts after every key. */
const OPEN_END = "\u0100";

/** Whether authentication is off, or the user has the role `root` here. */
export function isRoot() {
  const me = identity.value;
  return !me?.isUnconfirmed && (!me?.user || me.roles.includes("root"));
}

/** Whether the user's roles here are those of the cluster, and not those of a namespace's own user or guest. */
export const isClusterUser = () => (identity.value?.user_namespace ?? "default") === "default" && !identity.value?.is_guest;

/** Whether one of the user's rules has this action, such as `operate` or `backup`. @param {string} action */
export const hasAction = (action) => isRoot() || rulesFor(action).length > 0;

/** Returns the rules that have one of these actions. @param {string[]} wanted @returns {Rule[]} */
const rulesFor = (...wanted) => (identity.value?.rules ?? []).filter(({ actions }) => actions.some((action) => wanted.includes(action)));

/**
 * Returns the parts below a prefix that the user may read, without overlaps. Ranges count only if the rules together
 * cover the whole prefix. Rules for binary keys are left out.
 * @param {string} below
 * @param {string[]} actions The actions that count as reading.
 * @returns {{ prefixes: string[], keys: string[] }}
 */
export function readableParts(below, actions = READ_ACTIONS) {
  const rules = isRoot() ? [{ actions: ["read"], all: true }] : rulesFor(...actions);
  const granted = rules.flatMap(({ all, prefix }) => (all ? [""] : (prefix ?? [])));
  const isCovered = granted.some((prefix) => below.startsWith(prefix)) || coversPrefix(rules, below);
  if (isCovered) return { prefixes: [below], keys: [] };
  const keys = rules.flatMap(({ key }) => key ?? []);
  const isBelow = (/** @type {string} */ name) => name.startsWith(below);
  return withoutOverlaps(granted.filter(isBelow), keys.filter(isBelow));
}

/**
 * Returns how the name of a new key in a folder should begin: with the folder, or else with the first part of it that
 * the user may write. It is `undefined` if there is no such part. Rules for binary keys are left out.
 * @param {string} folder
 */
export function findWritablePrefix(folder) {
  const rules = rulesFor("write");
  const covers = (/** @type {Rule} */ rule) => rule.all || (rule.prefix !== undefined && folder.startsWith(rule.prefix)) || rangeHoldsFirstKey(rule, folder);
  if (isRoot() || rules.some(covers)) return folder;
  const parts = rules.flatMap(({ prefix, key, start }) => prefix ?? key ?? start ?? []);
  return parts.sort().find((part) => part.startsWith(folder) && (folder !== "" || !part.startsWith("_tenure/")));
}

/** Whether the user may write every key with a prefix. @param {string} prefix */
export const canWriteFolder = (prefix) => isRoot() || coversPrefix(rulesFor("write"), prefix);

/** @param {import("./entries.js").Named} named */
export const canWriteKey = (named) => isRoot() || coversRange(rulesFor("write"), toKeyRange(keyBytes(named)));

/** Whether the user may create and release their own claims among the keys with a prefix. @param {string} prefix */
export const canTakeClaims = (prefix) => coversPrefix(rulesFor("take"), prefix);

/** Whether a rule's range holds the first key with this prefix. @param {Rule} rule @param {string} prefix */
const rangeHoldsFirstKey = ({ start, end }, prefix) => start !== undefined && start <= prefix && (!end || prefix < end);

/** @param {string} bytes @returns {KeyRange} */
const toKeyRange = (bytes) => ({ start: bytes, end: `${bytes}\0` });

/** @param {string} bytes @returns {KeyRange} */
function toPrefixRange(bytes) {
  const stem = bytes.replace(/\xff+$/, "");
  const end = stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : OPEN_END;
  // There is no empty key.
  return { start: bytes || "\0", end };
}

/** Returns the keys that a rule names, unless it is about claims or has no target. @param {Rule} rule @returns {KeyRange | undefined} */
function findRange(rule) {
  const [key, prefix, start, end] = /** @type {const} */ (["key", "prefix", "start", "end"]).map((field) => {
    const bound = { key: rule[field], key_base64: rule[`${field}_base64`] };
    return (bound.key ?? bound.key_base64) === undefined ? undefined : keyBytes(bound);
  });
  if (start !== undefined) return { start, end: end || OPEN_END };
  if (key !== undefined) return toKeyRange(key);
  return rule.all || prefix !== undefined ? toPrefixRange(prefix ?? "") : undefined;
}

/** A range includes keys below `_tenure/` only if it starts there. @param {KeyRange} range @returns {KeyRange[]} */
function listVisibleParts({ start, end }) {
  const hidden = toPrefixRange(HIDDEN_PREFIX);
  if (start >= hidden.start || end <= hidden.start) return [{ start, end }];
  return [{ start, end: hidden.start }, { start: hidden.end, end }].filter((part) => part.start < part.end);
}

/** Whether some rules together cover a range. It must agree with the member's `is_covered`. @param {Rule[]} rules @param {KeyRange} range */
function coversRange(rules, range) {
  const granted = rules.flatMap((rule) => findRange(rule) ?? []).flatMap(listVisibleParts).sort((a, b) => (a.start < b.start ? -1 : 1));
  const findFirstGap = (/** @type {string} */ from) => granted.reduce((at, { start, end }) => (start <= at && at < end ? end : at), from);
  return listVisibleParts(range).every(({ start, end }) => findFirstGap(start) >= end);
}

/** @param {Rule[]} rules @param {string} prefix */
const coversPrefix = (rules, prefix) => coversRange(rules, toPrefixRange(toByteString(prefix)));

/** @param {Rule} rule @param {import("./entries.js").Named} named */
function coversKey(rule, named) {
  const [range, bytes] = [findRange(rule), keyBytes(named)];
  return range !== undefined && range.start <= bytes && bytes < range.end;
}

/** Whether the user may read a key, but not its value if that is secret. @param {import("./entries.js").Named} named */
export function readsOnlyMasked(named) {
  const isGranted = (/** @type {string} */ action) => rulesFor(action).some((rule) => coversKey(rule, named));
  return !isRoot() && isGranted("read-masked") && !isGranted("read");
}

/** Whether the user may lack the right to read secret values somewhere below a prefix. @param {string} prefix */
export const mayMissSecrets = (prefix) => rulesFor("read-masked").length > 0 && !readableParts(prefix, ["read"]).prefixes.includes(prefix);

/** Whether the user may read a range or binary keys, which `readableParts` cannot list. */
export const hasUnlistedParts = () =>
  rulesFor(...READ_ACTIONS).some((rule) => (rule.start ?? rule.start_base64 ?? rule.key_base64 ?? rule.prefix_base64) !== undefined);

/** Drops the prefixes and keys that another prefix covers, and sorts the rest. @param {string[]} prefixes @param {string[]} keys */
export function withoutOverlaps(prefixes, keys) {
  const unique = [...new Set(prefixes)].sort();
  return {
    prefixes: unique.filter((prefix) => !unique.some((other) => other !== prefix && prefix.startsWith(other))),
    keys: [...new Set(keys)].sort().filter((key) => !unique.some((prefix) => key.startsWith(prefix))),
  };
}

/** Describes a rule in words, such as "read, write keys that begin with app/". @param {Rule} rule */
export function describeRule({ actions, all, key, key_base64, prefix, prefix_base64, start, start_base64, end, end_base64, locks, semaphores, elections }) {
  const text = (/** @type {string=} */ plain, /** @type {string=} */ base64) => plain ?? (base64 && `base64:${base64}`);
  [key, prefix, start, end] = [text(key, key_base64), text(prefix, prefix_base64), text(start, start_base64), text(end, end_base64)];
  const targets = [
    (all || prefix === "") && "every key",
    key && `the key ${key}`,
    prefix && `keys that begin with ${prefix}`,
    start !== undefined && `keys from ${start} ${end ? `to ${end}` : "on"}`,
    locks !== undefined && `locks ${locks}`,
    semaphores !== undefined && `semaphores ${semaphores}`,
    elections !== undefined && `elections ${elections}`,
  ];
  return [actions.join(", "), ...targets.filter(Boolean)].join(" ");
}
