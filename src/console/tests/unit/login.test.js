// The pace of the device flow, and the links that it trusts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ApiError } from "../../core/api.js";
import { toWebLink, waitForConfirmation } from "../../pages/login/device-flow.js";

const failure = (status) => new ApiError({ code: "failure", title: `status ${status}`, status });

function startFlow(answers, { intervalMs = 2000, onSleep = () => {} } = {}) {
  const [pauses, troubles, stop] = [[], [], new AbortController()];
  const done = waitForConfirmation({
    intervalMs,
    signal: stop.signal,
    poll: async () => (answers[0] instanceof Error ? Promise.reject(answers.shift()) : answers.shift()),
    sleep: async (ms) => (pauses.push(ms), onSleep(stop)),
    onTrouble: (error) => troubles.push(error?.message),
  });
  return { done, pauses, troubles };
}

test("each slow-down adds five seconds to all later pauses", async () => {
  const { done, pauses } = startFlow([{ state: "pending" }, { state: "slow-down" }, { state: "pending" }, { state: "slow-down" }, { token: "t" }]);
  await done;
  assert.deepEqual(pauses, [2000, 2000, 7000, 7000, 12_000]);
});

test("an outage is reported and outlasted, but a refusal ends the flow", async () => {
  const { done, pauses, troubles } = startFlow([failure(503), { state: "pending" }, failure(401)], { intervalMs: 0 });
  await assert.rejects(done, /status 401/);
  assert.deepEqual(troubles, ["status 503", undefined]);
  assert.deepEqual(pauses, [1000, 1000, 1000]);
});

test("a cancelled flow does not poll again", async () => {
  const answers = [{ token: "t" }];
  await assert.rejects(startFlow(answers, { onSleep: (stop) => stop.abort() }).done, { name: "AbortError" });
  assert.equal(answers.length, 1);
});

test("only web addresses become links", () => {
  assert.equal(toWebLink("https://id.example/device?code=A").href, "https://id.example/device?code=A");
  for (const address of ["javascript:void 0", " JavaScript:void 0", "data:text/html,x", "//id.example", ""]) assert.equal(toWebLink(address), undefined);
});
