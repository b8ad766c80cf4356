// Keeps the session current: asks the member who the user is and whether it has a leader, and notices when it is gone.
import { call, problemOf } from "../core/api.js";
import { currentRoute, linkTo } from "../core/route.js";
import { chooseNamespace, connection, identity, namespace } from "../core/session.js";
import { toast } from "../core/announce.js";

const EVERY_MS = 2000;
const TIMEOUT_MS = 5000;

let running = new AbortController();

/** Checks now, and from then on every two seconds while the tab is visible and the user is logged in. */
export async function checkSession() {
  running.abort();
  const { signal } = (running = new AbortController());
  const state = await askMember(signal);
  if (signal.aborted) return;
  if (state !== connection.value.state) connection.set({ state, since: Date.now() });
  setTimeout(() => signal.aborted || document.hidden || identity.value === null || checkSession(), EVERY_MS);
}

/** @param {AbortSignal} signal @returns {Promise<typeof connection.value.state>} */
async function askMember(signal) {
  try {
    const response = await call("GET", "/v1/auth/whoami", { signal, timeoutMs: TIMEOUT_MS });
    identity.set(await response.json());
    return response.headers.get("tenure-leader") ? "live" : "no-leader";
  } catch (error) {
    const problem = problemOf(error);
    if (!problem || problem.code === "no-answer") return "offline";
    if (problem.status >= 500) return "no-leader";
    if (problem.code === "namespace-not-found" && namespace.value) {
      toast(`The namespace ${namespace.value} does not exist.`);
      // A link to a key must not open the key of that name in another namespace.
      const { page, rest } = currentRoute();
      if (rest) location.replace(linkTo(page));
      chooseNamespace("");
    } else if (problem.status !== 429) {
      identity.set(null);
    }
    return "live";
  }
}

export function startMonitor() {
  namespace.subscribe(checkSession);
  document.addEventListener("visibilitychange", () => document.hidden || checkSession());
  checkSession();
}
