// What the console says about Raft groups, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { describeMove, describeReplica, listHeldGroups, listMoveTargets } from "../../pages/members/groups.js";
import { judgeCluster, judgeQuorum } from "../../pages/members/health.js";

const CLUSTER = { leader: "n1", quorum: 1, members: [{ role: "voter", state: "leader" }] };
const SERVING = "good 1 of 1 voter is up. Group 0 stops serving if a voter fails.";

function makeGroup(id, members, { down = [], ...fields } = {}) {
  const replicas = members.map((member) => ({ member, role: "voter", state: down.includes(member) ? "unreachable" : "follower" }));
  return { id, state: "ready", leader: members[0], namespaces: 1, members, replicas, ...fields };
}

const judge = (...groups) => judgeCluster(CLUSTER, [makeGroup(0, ["n1"]), ...groups]).map(({ tone, sentence, detail }) => `${tone} ${sentence}. ${detail}`.trim());

test("a cluster with only group 0 is judged by its quorum", () => {
  for (const groups of [undefined, [], [makeGroup(0, ["n1"])]]) assert.deepEqual(judgeCluster(CLUSTER, groups), [judgeQuorum(CLUSTER)]);
});

test("unhealthy groups are named, worst first", () => {
  const members = ["n2", "n3", "n4"];
  assert.deepEqual(judge(makeGroup(1, members)), [SERVING]);
  assert.deepEqual(judge(makeGroup(1, members, { down: ["n4"] }), makeGroup(2, members, { leader: null, down: ["n3", "n4"] })), [
    "bad Group 2 has no leader. Its replicas on n3, n4 cannot be reached.",
    "warn Group 1 cannot reach its replica on n4. It still has a leader.",
    SERVING,
  ]);
});

test("an empty group without a leader is only a warning", () => {
  assert.equal(judge(makeGroup(1, ["n2"], { leader: null, namespaces: 0 }))[0], "warn Group 1 has no leader.");
});

test("a member holds the groups that have a replica on it now", () => {
  const groups = [makeGroup(0, ["n1", "n2"]), { ...makeGroup(1, ["n2"]), state: "changing", members: ["n1"] }];
  assert.deepEqual(["n1", "n2"].map((name) => listHeldGroups(groups, name)), [[0], [0, 1]]);
});

test("learners and unreachable replicas are marked", () => {
  assert.equal(describeReplica({ member: "n1", role: "voter", state: "leader" }), "n1");
  assert.equal(describeReplica({ member: "n1", role: "learner", state: "unreachable" }), "n1 (learner, unreachable)");
});

test("a move is described even if the namespace's name is hidden", () => {
  const move = { namespace: "shop", from: 0, to: 2, stage: "copying" };
  assert.equal(describeMove(move), "Moving shop from group 0 to group 2: copying");
  assert.equal(describeMove({ ...move, namespace: null }), "Moving a namespace from group 0 to group 2: copying");
});

test("a namespace can move to every other group that has formed", () => {
  const groups = [makeGroup(0, ["n1"]), makeGroup(1, ["n1"]), makeGroup(2, ["n2"], { state: "forming" }), makeGroup(3, ["n3"], { leader: null })];
  assert.deepEqual(listMoveTargets(groups, 1), [{ value: "0", title: "Group 0 on n1" }, { value: "3", title: "Group 3 on n3 (no leader)" }]);
});
