// Replicas and moves of Raft groups in words.
import { isUp } from "./health.js";

/** @typedef {import("./health.js").Group} Group */

/** Returns the ids of the groups that have a replica on a member. @param {Group[]} groups @param {string} name */
export const listHeldGroups = (groups, name) => groups.filter(({ replicas }) => replicas.some(({ member }) => member === name)).map(({ id }) => id);

/** @param {import("./health.js").Move} move */
export const describeMove = ({ namespace, from, to, stage }) => `Moving ${namespace ?? "a namespace"} from group ${from} to group ${to}: ${stage}`;

/** @param {import("./health.js").Replica} replica */
export function describeReplica(replica) {
  const notes = [replica.role === "learner" && "learner", !isUp(replica) && "unreachable"].filter(Boolean);
  return notes.length > 0 ? `${replica.member} (${notes.join(", ")})` : replica.member;
}

/** Returns the groups that a namespace can move to, as a field's options. @param {Group[]} groups @param {number} from */
export const listMoveTargets = (groups, from) => groups
  .filter(({ id, state }) => id !== from && state !== "forming" && state !== "lost")
  .map(({ id, members, leader }) => ({ value: String(id), title: `Group ${id} on ${members.join(", ")}${leader ? "" : " (no leader)"}` }));
