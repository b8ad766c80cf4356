// The state of a cluster in words.

/**
 * @typedef {{ id: string, name: string, role: string, state: string, client_url: string, peer_url: string, version: string | null,
 *   lag_entries: number | null, last_contact_ms: number | null, db_bytes: number | null }} Member
 * @typedef {{ name: string, term: number, leader: string | null, quorum: number, members: Member[] }} Cluster
 * @typedef {{ name: string, revision: number, keys: number, leases: number, watchers: number, db_bytes_in_use: number, quota_bytes: number,
 *   disk_free_bytes?: number, disk_total_bytes?: number, uptime_ms: number, time: string, alarms: string[] }} Status
 * @typedef {{ name: string, status?: Status, memory_bytes?: number, problem?: string }} Report
 * @typedef {{ id: string, member: string, role: string, state: string }} Replica
 * @typedef {{ namespace: string | null, from: number, to: number, stage: string }} Move
 * @typedef {{ id: number, state: string, leader: string | null, namespaces: number, members: string[], replicas: Replica[], move?: Move }} Group
 * @typedef {{ tone: "good" | "warn" | "bad", sentence: string }} Verdict
 */

/** @type {Record<string, string>} */
const ALARMS = {
  "storage-full": "The store is full, so writes that add data are refused. Delete keys, compact, or add space.",
  "disk-low": "The disk is nearly full. Free some space before it runs out.",
  "memory-low": "The member is near its memory limit. Give it more memory, or delete keys and compact.",
  "memory-full": "Memory is nearly used up, so writes that add data are refused. Add memory, or delete keys and compact.",
  corrupt: "The member's data differs from the majority's. It fetches a good copy by itself.",
  "clock-skew": "The clock differs from the other members'. Run NTP.",
  "slow-disk": "The disk is not responding. Check the host's kernel log.",
  "values-damaged": "A value file is damaged, and the member could not start again. Replace it.",
  "autopilot-blocked": "Autopilot cannot go on until you act. Its card on Members says why.",
  "snapshot-failed": "A snapshot could not be written, and the log grows until one can.",
  certificate: "A certificate expires soon, or a newer one could not be read.",
  "split-restore": "One restore has created two clusters, and both accept writes. Keep only one.",
  "wrong-cluster": "This server runs at the address of another cluster's member, without that cluster's data.",
  "namespace-stopped": "A namespace is damaged. It is read-only until you restore a backup there.",
  "backup-behind": "The backup is behind, or its key needs attention.",
};

/** @param {string} alarm */
export const explainAlarm = (alarm) => ALARMS[alarm] ?? "Run tenure doctor to learn more.";

/** Returns each alarm with the members that have raised it. @param {(Status | undefined)[]} statuses */
export function listAlarms(statuses) {
  const alarms = new Set(statuses.flatMap((status) => status?.alarms ?? []));
  return [...alarms].map((alarm) => ({ alarm, names: [...new Set(statuses.flatMap((status) => (status?.alarms.includes(alarm) ? status.name : [])))] }));
}

/** @param {Member | Replica} member */
export const isUp = ({ state }) => state !== "unreachable";

/** @param {Cluster} cluster @returns {Verdict} */
export function judgeQuorum({ members, quorum, leader }) {
  const voters = members.filter(({ role }) => role === "voter");
  const up = voters.filter(isUp).length;
  const shown = `${up} of ${voters.length} voter${voters.length === 1 ? "" : "s"} up`;
  if (up < quorum) return { tone: "bad", sentence: `${shown}: no quorum, writes are refused` };
  if (!leader) return { tone: "bad", sentence: `${shown}: a leader is being elected` };
  const margin = up === quorum ? "the next loss stops it" : `tolerates ${up - quorum} more loss${up - quorum === 1 ? "" : "es"}`;
  return { tone: members.every(isUp) ? "good" : "warn", sentence: `${shown}: serving, ${margin}` };
}

/** Returns nothing for a healthy group. @param {Group} group @returns {Verdict[]} */
function judgeGroup({ id, leader, namespaces, replicas }) {
  const down = replicas.filter((replica) => !isUp(replica)).map(({ member }) => member);
  const problems = [!leader && "has no leader", down.length > 0 && `is unreachable on ${down.join(", ")}`].filter(Boolean);
  return problems.length > 0 ? [{ tone: !leader && namespaces > 0 ? "bad" : "warn", sentence: `Group ${id} ${problems.join(" and ")}` }] : [];
}

/** Returns the verdicts on group 0 and on each unhealthy group, worst first. @param {Cluster} cluster @param {Group[]} groups */
export function judgeCluster(cluster, groups = []) {
  const { tone, sentence } = judgeQuorum(cluster);
  const others = groups.filter(({ id }) => id > 0);
  const verdicts = [{ tone, sentence: others.length > 0 ? `Group 0 has ${sentence}` : sentence }, ...others.flatMap(judgeGroup)];
  return ["bad", "warn", "good"].flatMap((wanted) => verdicts.filter((verdict) => verdict.tone === wanted));
}
