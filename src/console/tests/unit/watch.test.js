// How a watch is followed through breaks, with scripted responses instead of a member.
import assert from "node:assert/strict";
import { test } from "node:test";
import { watch } from "../../core/watch.js";

globalThis.document = new EventTarget();

/** @param {number} revision @param {string} text */
const stream = (revision, text) => new Response(text, { headers: { "tenure-revision": String(revision) } });
/** @param {number} status */
const problem = (status) => Response.json({ code: "refused", status, title: `status ${status}` }, { status });
/** @param {number} revision @param {string} key */
const put = (revision, key, partial = false) => `${JSON.stringify({ type: "put", revision, key, partial })}\n`;

test("a watch resumes after breaks, reports a gap, and ends when it is refused", async (t) => {
  const responses = [
    stream(7, ""),
    new Response("<h1>Bad Gateway</h1>", { status: 502 }),
    stream(9, `${put(8, "a")}${put(9, "b", true)}{"type":"pu`),
    problem(503),
    stream(9, `${put(9, "b", true)}${put(9, "c")}{"type":"bookmark","revision":12}\n{"type":"problem","revision":50}\n`),
    problem(410),
    stream(50, put(51, "d")),
    problem(403),
  ];
  /** @type {(string | null)[]} */
  const resumedAfter = [];
  t.mock.method(globalThis, "fetch", async (/** @type {string} */ url) => {
    resumedAfter.push(new URLSearchParams(url.split("?")[1]).get("after"));
    return responses.shift();
  });
  const realTimeout = setTimeout;
  t.mock.method(globalThis, "setTimeout", (/** @type {() => void} */ run, /** @type {number} */ ms) => realTimeout(run, ms > 10_000 ? ms : 0));
  /** @type {string[]} */
  const seen = [];
  const listener = { onChange: (/** @type {any} */ { key }) => seen.push(key), onGap: () => seen.push("gap"), onState: () => {} };
  await assert.rejects(watch({ prefix: "" }, listener, new AbortController().signal), /status 403/);
  assert.deepEqual(seen, ["a", "b", "c", "gap", "d"]);
  assert.deepEqual(resumedAfter, [null, "7", "7", "8", "8", "12", null, "51"]);
});

/** Answers each request with the next response. `seen` records each request's `after` and each gap. */
function mockResponses(t, responses) {
  const seen = [];
  t.mock.method(globalThis, "fetch", async (url) => {
    seen.push(new URLSearchParams(url.split("?")[1]).get("after"));
    return responses.shift();
  });
  const realTimeout = setTimeout;
  t.mock.method(globalThis, "setTimeout", (run, ms) => realTimeout(run, ms > 10_000 ? ms : 0));
  const listener = { onChange: () => {}, onGap: () => seen.push("gap"), onState: () => {} };
  return { seen, listener };
}

test("a watch begins after the given revision, and reports a gap only once it runs again", async (t) => {
  const responses = [stream(9, ""), stream(3, '{"type":"bookmark","revision":3}\n'), problem(410), problem(503), stream(50, ""), problem(403)];
  const { seen, listener } = mockResponses(t, responses);
  await assert.rejects(watch({ prefix: "", after: 5 }, listener, new AbortController().signal), /status 403/);
  assert.deepEqual(seen, ["5", "5", "5", null, null, "gap", "50"]);
});

test("a watch starts over in another store, and reports a gap", async (t) => {
  const from = (store, revision) => new Response("", { headers: { "tenure-store": store, "tenure-revision": revision } });
  const responses = [from("a", "40"), stream(40, ""), from("b", "40"), from("b", "2"), problem(403)];
  const { seen, listener } = mockResponses(t, responses);
  await assert.rejects(watch({ prefix: "" }, listener, new AbortController().signal), /status 403/);
  assert.deepEqual(seen, [null, "40", "40", null, "gap", "2"]);
});
