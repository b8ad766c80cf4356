// Since when a claim is held, how long leases have left, and which names a user may see.
import assert from "node:assert/strict";
import { test } from "node:test";
import { KINDS, visibleScopes } from "../../pages/coordination/kinds.js";
import { LeaseTimes } from "../../core/lease-times.js";
import { createSinceFinder } from "../../pages/coordination/since.js";

const findSince = (claim, queue, log, prefix) => createSinceFinder(queue, log, prefix)(claim);

/**
 * Plays steps such as "+a", "+b:2" (two permits) and "-a" at the revisions 1, 2 and so on. Returns the queue, and for
 * each claim the revision from which it has really been in its state.
 */
function play(steps, limit) {
  const log = [];
  let claims = [];
  steps.forEach((step, index) => {
    const [revision, [key, value = "1"]] = [index + 1, step.slice(1).split(":")];
    const isPut = step[0] === "+";
    log.unshift({ key: `q/${key}`, revision, at: `t${revision}`, ...(isPut ? { type: "put", version: 1, value } : { type: "delete", version: 0 }) });
    if (isPut) claims.push({ key, token: revision, permits: Number(value), state: "waiting", from: revision });
    else claims = claims.filter((claim) => claim.key !== key);
    let used = 0;
    for (const claim of claims) {
      used += claim.permits;
      if (used <= (limit ?? 1) && claim.state === "waiting") Object.assign(claim, { state: "held", from: revision });
    }
  });
  return { log, claims, queue: { revision: steps.length, limit, holders: claims.filter(({ state }) => state === "held") } };
}

test("a lock is held from the end of the claim before it, not from when a later waiter gave up", () => {
  const { log, claims, queue } = play(["+a", "+b", "+c", "+d", "-a", "-c"]);
  assert.deepEqual(claims.map((claim) => findSince(claim, queue, log, "q/")), [{ at: "t5", isExact: true }, { at: "t4", isExact: true }]);
});

test("changes of other queues and changes after the queue was read do not count", () => {
  const { log, claims, queue } = play(["+a", "+b", "-a"]);
  const later = [{ key: "q/b", type: "delete", revision: 5, at: "t5" }, { key: "r/x", type: "delete", revision: 4, at: "t4" }];
  assert.deepEqual(findSince(claims[0], { ...queue, revision: 4 }, [...later, ...log], "q/"), { at: "t3", isExact: true });
});

test("the time is exact with the whole history, and never too early with a part of it", () => {
  let seed = 1;
  const random = (below) => (seed = (seed * 48_271) % 2_147_483_647) % below;
  for (let round = 0; round < 1000; round++) {
    const limit = [undefined, 2, 4][round % 3];
    const open = new Set();
    const steps = Array.from({ length: 14 }, () => {
      const key = "abcde"[random(5)];
      return open.delete(key) ? `-${key}` : open.add(key) && `+${key}:${1 + random(limit ?? 1)}`;
    });
    const { log, claims, queue } = play(steps, limit);
    for (const claim of claims) {
      const label = `${claim.key} after ${steps} with the limit ${limit}`;
      assert.deepEqual(findSince(claim, queue, log, "q/"), { at: `t${claim.from}`, isExact: true }, label);
      assert.equal(findSince(claim, queue, [], "q/"), null);
      for (let kept = 1; kept < log.length; kept++) {
        const { at, isExact } = findSince(claim, queue, log.slice(0, kept), "q/");
        assert.ok(isExact ? at === `t${claim.from}` : Number(at.slice(1)) >= claim.from, `${label}, ${kept} changes kept: ${at}`);
      }
    }
  }
});

test("the log and the holders are not searched again for each claim", () => {
  const { log, claims, queue } = play(Array.from({ length: 1000 }, (_, at) => `+${at}`), 500);
  let reads = 0;
  const countReads = (item) => new Proxy(item, { get: (target, name) => (reads++, target[name]) });
  const find = createSinceFinder({ ...queue, holders: queue.holders.map(countReads) }, log.map(countReads), "q/");
  assert.deepEqual(claims.map(find), claims.map(({ from }) => ({ at: `t${from}`, isExact: true })));
  assert.ok(reads < 20 * claims.length, `${reads} reads`);
});

test("rules give the names to ask for, without overlaps", () => {
  const scopes = (...rules) => visibleScopes(KINDS[0], rules).map(({ name, isPrefix }) => name + (isPrefix ? "*" : ""));
  const take = (locks) => ({ actions: ["take"], locks });
  assert.deepEqual(scopes(take("ci/*"), take("ci/a"), take("deploy"), { actions: ["lock"], elections: "e" }), ["ci/*", "deploy"]);
  assert.deepEqual(scopes(take("deploy"), { actions: ["read"], prefix: "_tenure/" }), ["*"]);
  assert.deepEqual(scopes(take("deploy"), { actions: ["read"], all: true }), ["deploy"]);
  assert.deepEqual(scopes(), ["*"]);
});

test("leases that are not listed take turns, and an old reading never makes one overdue", async (context) => {
  context.mock.timers.enable({ apis: ["Date"] });
  const lease = { ttl_ms: 60_000, remaining_ms: 50_000 };
  const answer = async (url) => Response.json(url.includes("?") ? { items: [{ id: "listed", ...lease }] } : lease);
  const { mock } = context.mock.method(globalThis, "fetch", answer);
  const ids = ["listed", ...Array.from({ length: 20 }, (_, at) => `${at}`)];
  const leaseTimes = new LeaseTimes();
  assert.equal((await leaseTimes.read(ids)).size, 13);
  context.mock.timers.tick(2000);
  assert.equal((await leaseTimes.read(ids)).size, 21);
  context.mock.timers.tick(40_000);
  assert.deepEqual([...(await leaseTimes.read(ids)).values()], Array(13).fill(50_000));
  assert.equal(mock.callCount(), 3 * 13);
});
