// Keeps the session current: asks the member who the user is and whether it has a leader, and notices when it is gone.
import { ask, call, problemOf } from "../core/api.js";
import { currentRoute, linkTo } from "../core/route.js";
import { chooseNamespace, connection, identity, namespace } from "../core/session.js";
import { toast } from "../core/announce.js";

const EVERY_MS = 2000;
const TIMEOUT_MS = 5000;
const CLUSTER_TIMEOUT_MS = 3000;
/** A member without a quorum must say so before the request times out, or it would be taken for dead. */
const MEMBER_TIMEOUT = "2s";

let running = new AbortController();
/** The last namespace that was missing or down. A guest who leaves it must not be sent straight back. */
let failedNamespace = "";

/** Checks now, and from then on every two seconds while the tab is visible and the user is logged in. */
export async function checkSession() {
  running.abort();
  const { signal } = (running = new AbortController());
  const state = await askMember(signal);
  if (signal.aborted) return;
  if (state !== connection.value.state) connection.set({ state, since: Date.now() });
  const isWaitingForLogin = () => identity.value === null && state === "live";
  setTimeout(() => signal.aborted || document.hidden || isWaitingForLogin() || checkSession(), EVERY_MS);
}

/** @param {AbortSignal} signal @returns {Promise<typeof connection.value.state>} */
async function askMember(signal) {
  // No page opens without an identity, and the pages about the cluster are needed most while it has no quorum.
  const isStuck = (identity.value === undefined || identity.value?.isUnconfirmed) && connection.value.state === "no-leader";
  try {
    const query = { consistency: isStuck ? "stale" : undefined, timeout: MEMBER_TIMEOUT };
    const response = await call("GET", "/v1/auth/whoami", { query, signal, timeoutMs: TIMEOUT_MS });
    const me = await response.json();
    if (me.namespace === failedNamespace) failedNamespace = "";
    const home = namespace.value === "" && findGuestNamespace(me);
    if (home) redirectToNamespace(home);
    else identity.set(me);
    // A stale read may still name a leader that has lost its quorum.
    return response.headers.get("tenure-leader") && !isStuck ? "live" : "no-leader";
  } catch (error) {
    const problem = problemOf(error);
    const isUnanswered = !problem || problem.code === "no-answer";
    // Without a quorum, `whoami` can outlast its timeout. A member that has restarted meanwhile refuses even a stale one.
    if ((isUnanswered || (isStuck && problem.status >= 500)) && (await isUpWithoutLeader(signal))) {
      if (isStuck && identity.value === undefined) identity.set({ user: null, roles: [], via: null, namespace: namespace.value, isUnconfirmed: true });
      return "no-leader";
    }
    if (isUnanswered) return "offline";
    if (namespace.value && (problem.status >= 500 || problem.code === "namespace-not-found")) failedNamespace = namespace.value;
    if (problem.status >= 500) return "no-leader";
    if (problem.code === "namespace-not-found" && namespace.value) {
      toast(`The namespace ${namespace.value} does not exist.`);
      redirectToNamespace("");
    } else if (problem.status !== 429) {
      identity.set(null);
    }
    return "live";
  }
}

/** Whether the member responds, and knows of no leader. @param {AbortSignal} signal */
const isUpWithoutLeader = (signal) =>
  ask("GET", "/v1/cluster", { signal, timeoutMs: CLUSTER_TIMEOUT_MS }).then(
    (/** @type {import("../pages/members/health.js").Cluster} */ { members }) => !members.some(({ state }) => state === "leader"),
    () => false,
  );

/** Returns where a user without any rights in `default` has roles. @param {import("../core/session.js").Identity} me */
function findGuestNamespace({ roles, rules = [], namespace_roles = {} }) {
  if (roles.includes("root") || rules.length > 0) return undefined;
  return Object.keys(namespace_roles).find((name) => name !== failedNamespace);
}

/** @param {string} name */
function redirectToNamespace(name) {
  // A link to a key must not open the key of that name in another namespace.
  const { page, rest } = currentRoute();
  if (rest) location.replace(linkTo(page));
  chooseNamespace(name);
}

export function startMonitor() {
  namespace.subscribe(checkSession);
  document.addEventListener("visibilitychange", () => document.hidden || checkSession());
  checkSession();
}
