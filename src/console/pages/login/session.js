// The ways to get a session. The member keeps it in a cookie that scripts cannot read.
import { ask, call, get, hasCode, jsonBody, problemOf, rephrase } from "../../core/api.js";
import { chooseNamespace } from "../../core/session.js";
import { checkSession } from "../../shell/monitor.js";

/** @typedef {import("../../core/session.js").Identity} Identity */

/** An empty name must not fall back to the tab's previous namespace. @param {string} name */
export const inNamespace = (name) => ({ ns: name || undefined });

/** @param {string} name */
export const namespaceMessages = (name) => ({
  "namespace-not-found": `There is no namespace ${name}. Check its name, or leave the field empty.`,
  forbidden: name
    ? `Your account has no permissions in the namespace ${name}. Enter your own namespace, or leave the field empty.`
    : "Your account has no permissions here. If it belongs to a namespace, enter that one.",
});

/** @param {string} user @param {string} password @param {string} name The namespace. */
export async function logInWithPassword(user, password, name) {
  const advice = name ? "" : " If your account belongs to a namespace, enter that too.";
  await rephrase(call("POST", "/v1/auth/login", { ...jsonBody({ user, password, cookie: true }), query: inNamespace(name) }), {
    ...namespaceMessages(name),
    unauthenticated: `Incorrect user name or password.${advice}`,
  });
  await enterConsole(name);
}

/** @param {string} token @param {string} name The namespace. */
export async function logInWithToken(token, name) {
  const unauthenticated = "This token is unknown, revoked or expired.";
  if (!/^[!-~]+$/.test(token)) throw new Error("This is not a token. Paste it without any other text.");
  const options = { query: { ...inNamespace(name), cookie: true }, headers: { authorization: `Bearer ${token}` } };
  await rephrase(ask("GET", "/v1/auth/whoami", options), { ...namespaceMessages(name), unauthenticated });
  await enterConsole(name);
}

/** Checks that the new session works in the namespace, and then leaves the log-in page. @param {string} name */
export async function enterConsole(name) {
  // A password of the cluster is accepted in every namespace, even if its user may do nothing there.
  const request = get("/v1/auth/whoami", inNamespace(name)).catch(async (error) => {
    if (hasCode(error, "forbidden")) await call("POST", "/v1/auth/logout", { query: inNamespace("") }).catch(() => {});
    throw error;
  });
  /** @type {Identity} */
  const me = await rephrase(request, {
    ...namespaceMessages(name),
    unauthenticated: "Your browser did not keep the session. Open the console over HTTPS or on localhost, and allow cookies.",
  });
  chooseNamespace(me.namespace === "default" ? "" : me.namespace);
  await checkSession();
}

/**
 * Finds out why the browser's session, if it has one, does not count.
 * @param {AbortSignal} signal
 * @returns {Promise<"ended" | "elsewhere" | undefined>}
 */
export async function examineSession(signal) {
  const problem = await get("/v1/auth/whoami", {}, signal).then(() => undefined, problemOf);
  if (problem?.code === "forbidden") return "elsewhere";
  return problem?.token_ended ? "ended" : undefined;
}
