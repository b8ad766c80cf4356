// The state of a cluster in words.
import { plural } from "../../core/format.js";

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
 * @typedef {{ tone: "good" | "warn" | "bad", sentence: string, detail: string }} Verdict
 */

/** @type {Record<string, string>} */
const ALARMS = {
  "storage-full": "The store is full, so writes that add data are refused. Delete keys, compact, or add space.",
  "disk-low": "The disk is nearly full. Free some space before it runs out.",
  "memory-low": "The member is near its memory limit. Give it more memory, or delete keys and compact.",
  "memory-full": "Memory is nearly used up, so writes that add data are refused. Add memory, or delete keys and compact.",
  corrupt: "The member's data differs from the majority's. It fetches a good copy automatically.",
  "clock-skew": "The clock differs from the other members'. Run NTP.",
  "slow-disk": "The disk is not responding. Check the host's kernel log.",
  "values-damaged": "Disk damage has destroyed a value, or the member has not been able to repair one yet. Run tenure doctor.",
  "autopilot-blocked": "Autopilot is blocked and needs your action. See Autopilot on the Members page.",
  "snapshot-failed": "A snapshot could not be written, and the log grows until one can.",
  certificate: "A certificate expires soon, or a newer one could not be read.",
  "second-cluster": "Members that were meant to be in one cluster seem to be in two. Keep only one.",
  "split-restore": "One restore has created two clusters, and both accept writes. Keep only one.",
  "wrong-cluster": "This server runs at the address of another cluster's member, without that cluster's data.",
  "log-damaged": "The log was damaged. The member waits for a leader to send the lost entries.",
  "apply-stalled": "The member cannot get past a log entry, so it applies no writes. Run tenure doctor.",
  "namespace-stopped": "A namespace is damaged. It is read-only until you restore a backup there.",
  "renewals-delayed": "The member was behind with renewals, so leases end later. Check its load and its links.",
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
export function judgeQuorum({ members, quorum, leader }, subject = "The cluster") {
  const voters = members.filter(({ role }) => role === "voter");
  const up = voters.filter(isUp).length;
  const sentence = `${up} of ${plural(voters.length, "voter")} ${up === 1 ? "is" : "are"} up`;
  if (up < quorum) return { tone: "bad", sentence, detail: `${subject} has no quorum, so writes are refused.` };
  if (!leader) return { tone: "bad", sentence, detail: "A leader is being elected." };
  const margin = up === quorum ? "stops serving if a voter fails" : `can tolerate ${plural(up - quorum, "voter failure")}`;
  const learnersDown = members.filter((member) => member.role !== "voter" && !isUp(member)).length;
  const learners = learnersDown > 0 ? ` ${plural(learnersDown, "learner is", "learners are")} unreachable.` : "";
  return { tone: members.every(isUp) ? "good" : "warn", sentence, detail: `${subject} ${margin}.${learners}` };
}

/** Returns nothing for a healthy group. @param {Group} group @returns {Verdict[]} */
function judgeGroup({ id, leader, namespaces, replicas }) {
  const down = replicas.filter((replica) => !isUp(replica)).map(({ member }) => member);
  const lost = `${down.length === 1 ? "replica" : "replicas"} on ${down.join(", ")}`;
  if (leader) return down.length > 0 ? [{ tone: "warn", sentence: `Group ${id} cannot reach its ${lost}`, detail: "It still has a leader." }] : [];
  return [{ tone: namespaces > 0 ? "bad" : "warn", sentence: `Group ${id} has no leader`, detail: down.length > 0 ? `Its ${lost} cannot be reached.` : "" }];
}

/** Returns the verdicts on group 0 and on each unhealthy group, worst first. @param {Cluster} cluster @param {Group[]} groups */
export function judgeCluster(cluster, groups = []) {
  const others = groups.filter(({ id }) => id > 0);
  const verdicts = [judgeQuorum(cluster, others.length > 0 ? "Group 0" : undefined), ...others.flatMap(judgeGroup)];
  return ["bad", "warn", "good"].flatMap((wanted) => verdicts.filter((verdict) => verdict.tone === wanted));
}
