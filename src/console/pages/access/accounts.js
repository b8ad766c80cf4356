// Requests about users, guests, roles and tokens.
import { ask, get, jsonBody, problemOf, rephrase } from "../../core/api.js";
import { nameAddress } from "../../core/entries.js";
import { identity } from "../../core/session.js";
import { checkSession } from "../../shell/monitor.js";

/**
 * @typedef {import("../../core/session.js").Rule} Rule
 * @typedef {{ name: string, roles: string[], has_password: boolean, last_login_at?: string, namespace_roles?: Record<string, string[]> }} User
 * @typedef {{ name: string, roles: string[] }} Guest
 * @typedef {{ name: string, rules: Rule[], builtin: boolean }} Role
 * @typedef {{ id: string, name: string, user: string, created_at: string, expires_at: string | null, last_used_at: string | null }} Token
 * @typedef {{ users: User[], guests: Guest[], roles: Role[], tokens: Token[] }} Accounts
 */

const MESSAGES = {
  "user-exists": "A user with this name already exists.",
  "role-exists": "A role with this name already exists.",
  "user-not-found": "This user does not exist. It may have just been deleted.",
  "role-not-found": "This role was deleted or renamed by someone else.",
  "token-not-found": "This token has already expired or been revoked.",
  "root-needed": "You cannot delete the user root or remove its role root while authentication is on.",
};

/** @param {AbortSignal} signal @returns {Promise<Accounts>} */
export async function loadAccounts(signal) {
  const load = async (/** @type {string} */ list) => (await get(`/v1/${list}`, {}, signal))[list];
  const [users, guests, roles, tokens] = await Promise.all([load("users"), canHaveGuests() ? load("guests") : [], load("roles"), load("tokens")]);
  return { users, guests, roles, tokens };
}

export const canHaveGuests = () => identity.value?.namespace !== "default";

/** Returns an account's roles in namespaces, each as `ROLE@NAMESPACE`. @param {{ namespace_roles?: Record<string, string[]> }} account */
export const listNamespaceRoles = ({ namespace_roles = {} }) =>
  Object.entries(namespace_roles).flatMap(([namespace, roles]) => roles.map((role) => `${role}@${namespace}`));

/**
 * Sends a request about a list, or about the item that `name` names.
 * @param {string} method
 * @param {"users" | "guests" | "roles" | "tokens"} list
 * @param {{ name?: string, body?: object, query?: import("../../core/api.js").Query, signal?: AbortSignal,
 *   messages?: Record<string, string> }} request
 */
export function send(method, list, { name, body, query, signal, messages }) {
  const address = name === undefined ? { path: `/v1/${list}`, query: {} } : nameAddress(`/v1/${list}`, name);
  return rephrase(ask(method, address.path, { ...(body && jsonBody(body)), query: { ...address.query, ...query }, signal }), { ...MESSAGES, ...messages });
}

/** @param {Token} token */
export const revokeToken = ({ id }) => rephrase(ask("DELETE", `/v1/tokens/${id}`), MESSAGES);

/** Replaces the error about one field of the request. @param {string} field @param {string} message */
export const rephraseField = (field, message) => (/** @type {unknown} */ error) => {
  throw problemOf(error)?.parameter === field ? new Error(message) : error;
};

/** Whether this user of the shown namespace is the one who is logged in. @param {string} name */
export function isMe(name) {
  const me = identity.value;
  return me?.user === name && me.user_namespace === me.namespace;
}

/** Starts a new session, because the browser's has ended or it has none. @param {string} user @param {string} password @param {string} [ns] */
export async function logInAgain(user, password, ns) {
  // If this fails, the change before it still counts, and the log-in page takes over.
  await ask("POST", "/v1/auth/login", { ...jsonBody({ user, password, cookie: true }), query: { ns } }).catch(() => {});
  await checkSession();
}
