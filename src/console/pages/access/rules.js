// Converts between a role's rules and the drafts that the editor shows, and finds what an edit changes.
import { toBase64 } from "../../core/entries.js";

/**
 * @typedef {import("../../core/session.js").Rule} Rule
 * @typedef {"prefix" | "key" | "range" | "all" | "locks" | "semaphores" | "elections"} Kind
 * @typedef {{ kind: Kind, name: string, end: string }} Target `name` is the key, the prefix, the range's start or the claims' name.
 * @typedef {Target & { actions: string, original?: Rule }} Draft `actions` are joined by commas.
 */

/** @type {Kind[]} */
const CLAIM_KINDS = ["locks", "semaphores", "elections"];
const KEY_FIELDS = ["key", "prefix", "start", "end"];
const KEY_ACTIONS = ["read", "read,write", "read-masked", "write", "take"];
const KNOWN_FIELDS = ["actions", "all", ...CLAIM_KINDS, ...KEY_FIELDS.flatMap((field) => [field, `${field}_base64`])];
const BASE64 = "base64:";

/** @param {Kind} kind */
export const isClaimKind = (kind) => CLAIM_KINDS.includes(kind);

/** Returns the choices of actions for a kind of target. @param {Kind} kind */
export const actionsFor = (kind) => (isClaimKind(kind) ? ["read", "write", "take", "lock"] : KEY_ACTIONS);

/** @type {Draft} */
export const NEW_DRAFT = { actions: "read", kind: "prefix", name: "", end: "" };

/** @param {Rule} rule @param {"key" | "prefix" | "start" | "end"} field */
function readKey(rule, field) {
  const [text, base64] = [rule[field], rule[`${field}_base64`]];
  if (text === undefined) return base64 === undefined ? undefined : BASE64 + base64;
  // An input drops line breaks, and text that begins with the marker would be decoded.
  return text.startsWith(BASE64) || /\p{Cc}/u.test(text) ? BASE64 + toBase64(new TextEncoder().encode(text)) : text;
}

/** @param {string} field @param {string} text */
const writeKey = (field, text) => (text.startsWith(BASE64) ? { [`${field}_base64`]: text.slice(BASE64.length) } : { [field]: text });

/** @param {Rule} rule @returns {Draft} */
export function toDraft(rule) {
  /** @type {[Kind, string | undefined][]} */
  const names = [
    ["prefix", readKey(rule, "prefix")],
    ["key", readKey(rule, "key")],
    ["range", readKey(rule, "start")],
    ["locks", rule.locks],
    ["semaphores", rule.semaphores],
    ["elections", rule.elections],
  ];
  const [kind, name = ""] = names.find(([, name]) => name !== undefined) ?? ["all"];
  return { actions: rule.actions.join(","), kind, name, end: readKey(rule, "end") ?? "", original: rule };
}

/** Whether the editor can show all of a rule. Others, such as a newer member's, can only be kept or removed. @param {Rule} rule */
export function isEditable(rule) {
  const { kind, actions } = toDraft(rule);
  const hasKnownFields = Object.keys(rule).every((field) => KNOWN_FIELDS.includes(field));
  return hasKnownFields && actionsFor(kind).includes(actions) && (kind !== "all" || rule.all === true);
}

/** Returns the fields that name a target in a request. @param {Target} target @returns {Omit<Rule, "actions">} */
export function targetFields({ kind, name, end }) {
  if (kind === "all") return { all: true };
  if (kind === "range") return { ...writeKey("start", name), ...(end && writeKey("end", end)) };
  return isClaimKind(kind) ? { [kind]: name } : writeKey(kind, name);
}

/** Returns a draft's rule. One that was not changed is the very rule that the member sent. @param {Draft} draft @returns {Rule} */
export function toRule(draft) {
  const build = (/** @type {Draft} */ from) => ({ actions: from.actions.split(","), ...targetFields(from) });
  const { original } = draft;
  return original && JSON.stringify(build(toDraft(original))) === JSON.stringify(build(draft)) ? original : build(draft);
}

/** Returns only the differences, so that what somebody else has granted meanwhile stays. @param {Rule[]} before @param {Draft[]} drafts */
export function findChanges(before, drafts) {
  const after = drafts.map(toRule);
  return { grant: after.filter((rule) => !before.includes(rule)), revoke: before.filter((rule) => !after.includes(rule)) };
}

/**
 * Returns the rules of the setting `oidc-roles` that can give a role. Each is `CLAIM=VALUE:ROLE[@NAMESPACE]`, where `*` stands for any text.
 * @param {string} setting @param {string} role @param {string} namespace
 */
export function listProviderRules(setting, role, namespace) {
  const matches = (/** @type {string} */ pattern, /** @type {string} */ name) =>
    new RegExp(`^${pattern.replace(/[^\w*]/g, "\\$&").replaceAll("*", ".*")}$`).test(name);
  return setting.split(/[;\n]/).map((rule) => rule.trim()).filter((rule) => {
    const [roles, namespaces = "default"] = rule.slice(rule.lastIndexOf(":") + 1).trim().split("@");
    return matches(roles, role) && matches(namespaces, namespace);
  });
}
