// What Overview and Members both load and show of the cluster.
import { useEffect } from "../../vendor/hooks.js";
import { get } from "../../core/api.js";
import { plural } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { isClusterUser } from "../../core/rights.js";
import { connection } from "../../core/session.js";
import { useStore } from "../../core/store.js";
import { Badge } from "../../parts/figures.js";
import { isUp } from "./health.js";

/** @typedef {import("./health.js").Member} Member */

/** The leaders that this tab has seen, newest first. @type {{ at: number, term: number, leader: string | null }[]} */
export const leaders = [];
export const LEADERS_MAX = 20;

/** @param {AbortSignal} signal */
async function loadCluster(signal) {
  /** @type {import("./health.js").Cluster} */
  const cluster = await get("/v1/cluster", {}, signal);
  const { term, leader, members } = cluster;
  members.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  if (leaders[0]?.leader !== leader || (leader && leaders[0].term !== term)) leaders.unshift({ at: Date.now(), term, leader });
  leaders.splice(LEADERS_MAX);
  return cluster;
}

/** Without contact, the members that were up are in an unknown state. The one that served this page may be dead. */
export function useCluster() {
  const state = useLoaded(loadCluster, [], { every: 2000 });
  const isOffline = useStore(connection).state === "offline";
  if (!state.data || !(state.error || isOffline)) return { ...state, isCurrent: !state.error };
  const forget = (/** @type {Member} */ member) => (isUp(member) ? { ...member, state: "unknown", lag_entries: null, last_contact_ms: null } : member);
  return { ...state, data: { ...state.data, members: state.data.members.map(forget) }, isCurrent: false };
}

/** Loads each member's own status, apart from `useCluster` because a silent member delays it. @returns {import("../../core/hooks.js").Loaded<import("./health.js").Report[]>} */
export const useReports = () =>
  useLoaded(async (signal) => (isClusterUser() ? (await get("/v1/cluster/status", {}, signal)).members : []), [], { every: 3000 });

/** Loads the groups. The list is empty if there is only group 0, and is then loaded less often. */
export function useGroups() {
  /** @type {import("../../core/hooks.js").Loaded<import("./health.js").Group[]>} */
  const state = useLoaded((signal) => get("/v1/groups", {}, signal).then(({ groups }) => (groups.length > 1 ? groups : [])), [], { every: 15_000 });
  // Changing `every` instead would discard the data.
  useEffect(() => {
    const timer = state.data?.length ? setTimeout(state.reload, 2000) : undefined;
    return () => clearTimeout(timer);
  }, [state.data]);
  return state;
}

/** @param {{ member: Member }} props */
export function StateBadge({ member }) {
  if (!isUp(member)) return html`<${Badge} tone="bad" dot>Unreachable<//>`;
  if (member.state === "unknown") return html`<${Badge} dot>Unknown<//>`;
  if (member.state === "leader") return html`<${Badge} tone="accent" icon="crown">Leader<//>`;
  if (member.state === "candidate") return html`<${Badge} tone="warn" dot>No leader<//>`;
  return html`<${Badge} tone="good" dot>${member.role === "learner" ? "Learner" : "Follower"}<//>`;
}

/** @param {Member} member */
export function describeLag(member) {
  if (member.lag_entries) return `${plural(member.lag_entries, "entry", "entries")} behind`;
  return member.lag_entries === 0 && isUp(member) ? "Up to date" : "Unknown";
}
