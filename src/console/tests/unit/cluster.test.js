// What the cluster's pages compute, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { judgeQuorum, listAlarms } from "../../pages/members/health.js";
import { addSamples, nextAfter, rateOf, toLines } from "../../pages/metrics/samples.js";
import { axisTop } from "../../parts/chart.js";

test("the quorum sentence counts voters and says how many may fail", () => {
  const judge = (up, down, { leader = "n1", learners = [] } = {}) => {
    const voters = [...Array(up).fill("follower"), ...Array(down).fill("unreachable")].map((state) => ({ role: "voter", state }));
    const members = [...voters, ...learners.map((state) => ({ role: "learner", state }))];
    const { tone, sentence, detail } = judgeQuorum({ members, leader, quorum: Math.floor(voters.length / 2) + 1 });
    return `${tone} ${sentence}. ${detail}`;
  };
  assert.equal(judge(1, 0), "good 1 of 1 voter is up. The cluster stops serving if a voter fails.");
  assert.equal(judge(5, 0), "good 5 of 5 voters are up. The cluster can tolerate 2 voter failures.");
  assert.equal(judge(3, 0, { learners: ["unreachable"] }), "warn 3 of 3 voters are up. The cluster can tolerate 1 voter failure. 1 learner is unreachable.");
  assert.equal(judge(2, 1), "warn 2 of 3 voters are up. The cluster stops serving if a voter fails.");
  assert.equal(judge(2, 1, { leader: null }), "bad 2 of 3 voters are up. A leader is being elected.");
  assert.equal(judge(1, 2, { learners: ["follower"] }), "bad 1 of 3 voters is up. The cluster has no quorum, so writes are refused.");
});

test("an alarm is listed once, with each member that has raised it", () => {
  const n1 = { name: "n1", alarms: ["disk-low"] };
  assert.deepEqual(listAlarms([n1, n1, undefined, { name: "n3", alarms: ["corrupt", "disk-low"] }]), [
    { alarm: "disk-low", names: ["n1", "n3"] },
    { alarm: "corrupt", names: ["n3"] },
  ]);
});

const KEEP_MS = 60_000;
const NOTHING = { intervalMs: 5000, endMs: 0, members: [] };

/** Asks members that hold samples from one second to another, or have a problem. A sample's reads equal its second. */
function poll(history, held) {
  const members = Object.entries(held).map(([name, range]) => {
    if (!range) return { name, problem: "down" };
    const all = Array.from({ length: (range[1] - range[0]) / 5 + 1 }, (_, index) => (range[0] + index * 5) * 1000);
    const at_ms = all.filter((at) => at > nextAfter(history, KEEP_MS));
    return { name, at_ms, series: { reads: at_ms.map((at) => at / 1000) } };
  });
  return addSamples(history, { interval_ms: 5000, members }, KEEP_MS);
}

const secondsOf = (history) => history.members.map(({ samples }) => samples.map(({ reads }) => reads));

test("a member whose clock is behind loses no sample, and the others get none twice", () => {
  let history = poll(NOTHING, { a: [100, 105], b: [100, 105], c: [80, 85] });
  assert.equal(nextAfter(history, KEEP_MS), 85_000);
  history = poll(history, { a: [100, 110], b: [100, 110], c: [80, 90] });
  assert.deepEqual(secondsOf(history), [[100, 105, 110], [100, 105, 110], [80, 85, 90]]);
});

test("the first request asks for the whole time that is kept", () => {
  assert.deepEqual(secondsOf(poll({ ...NOTHING, endMs: 106_000 }, { a: [100, 105] })), [[100, 105]]);
});

test("the charts end at the last sample that all members have, if one is a little late", () => {
  assert.equal(poll(NOTHING, { a: [100, 110], b: [100, 110], c: [100, 105] }).endMs, 105_000);
});

test("one clock that is far ahead does not push the others out of view", () => {
  assert.equal(poll(NOTHING, { a: [100, 105], b: [100, 105], c: [9000, 9005] }).endMs, 105_000);
});

test("a silent member does not hold the others back, and its samples are fetched when it returns", () => {
  let history = poll(NOTHING, { a: [100, 100], b: [100, 100] });
  history = poll(history, { a: [100, 110], b: null });
  assert.equal(nextAfter(history, KEEP_MS), 110_000);
  for (const end of [115, 120]) history = poll(history, { a: [100, end], b: [100, end] });
  assert.deepEqual(secondsOf(history)[1], [100, 105, 110, 115, 120]);
});

test("a restart leaves a gap in the line, and counts become rates", () => {
  const history = poll(poll(NOTHING, { a: [100, 105] }), { a: [120, 125] });
  assert.deepEqual(toLines(history, rateOf("reads"), 25_000), {
    times: [100_000, 105_000, 110_000, 115_000, 120_000, 125_000],
    lines: [{ name: "a", values: [20, 21, null, null, 24, 25] }],
  });
});

test("old samples and removed members are dropped", () => {
  const history = poll(poll(NOTHING, { a: [5, 50], b: [5, 50] }), { a: [5, 500] });
  assert.deepEqual(secondsOf(history).map((seconds) => [seconds[0], seconds.at(-1)]), [[440, 500]]);
});

test("the value axis ends at a round number that covers every value", () => {
  const top = (value, unit = { minStep: 1 }) => axisTop([{ values: [null, value] }], unit);
  assert.deepEqual([top(null), top(7), top(390), top(4001)], [4, 8, 400, 8000]);
  assert.equal(top(37 * 2 ** 20, { minStep: 1, base: 1024 }), 40 * 2 ** 20);
});
