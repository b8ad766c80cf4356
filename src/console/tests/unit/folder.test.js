// How the previews of a folder show stored values, what a promotion excludes, and who wrote the keys.
import assert from "node:assert/strict";
import { test } from "node:test";
import { excerptDifference } from "../../core/format.js";
import { byteLength, expandExclusion, findUnusedExclusions, isSameContent, nameWithin, summarizePlan, toChange } from "../../pages/keys/folder/values.js";

// The shared watch listens to the document as soon as it is imported.
globalThis.document = new EventTarget();
const { findWrites } = await import("../../pages/keys/folder/trees.js");

const binary = (bytes) => ({ value_base64: Buffer.from(bytes).toString("base64") });

test("sizes count bytes", () => {
  assert.equal(byteLength({ value: "é€" }), 5);
  for (const length of [1, 2, 3, 4]) assert.equal(byteLength(binary(Buffer.alloc(length, 255))), length);
});

test("an empty value is not a missing key", () => {
  assert.deepEqual(toChange({ key: "a", after: { value: "" } }), { name: "a", before: undefined, after: "" });
});

test("a masked value equals no other", () => {
  assert.equal(isSameContent({ secret: true }, { secret: true }), false);
  assert.equal(isSameContent({ value: "" }, { secret: true }), false);
});

test("a plan's new marks are named by their keys, and counted apart from them", () => {
  const added = (named) => ({ ...named, after: { value: "" } });
  const marks = [{ key: String.raw`_tenure/secrets/a/\*é\\` }, { key_base64: btoa("_tenure/secrets/a/\xff") }].map(added);
  const others = [added({ key: "_tenure/secrets/a/*" }), { key: "a/b", before: { secret: true }, after: { secret: true }, compared: false }];
  const { keys, ...counts } = summarizePlan([...marks, ...others], "a/");
  assert.deepEqual(keys, others);
  assert.deepEqual(counts, { marked: ["a/*é\\", `base64:${btoa("a/\xff")}`], created: 1, changed: 0, uncertain: 1, deleted: 0 });
  assert.deepEqual(summarizePlan(marks, "_tenure/secrets/").keys, marks);
});

test("a difference that the texts do not show gets a note", () => {
  const [before, after] = [{ value: "1" }, { value: "1", content_type: "application/json" }];
  assert.equal(isSameContent(before, after), false);
  assert.equal(toChange({ key: "a", before, after }).note, "Content type: none before, application/json after.");
  const [old, now] = [1, 2].map((last) => binary([...Buffer.alloc(100_000, 255), last]));
  const change = toChange({ key: "a", before: old, after: now });
  assert.match(change.note, /differ after the first 240 bytes/);
  assert.ok(change.after.length < 2000);
});

test("a name within a folder is never empty", () => {
  assert.equal(nameWithin({ key: "app/db/host" }, "app/"), "db/host");
  assert.equal(nameWithin({ key: "app/db/host" }, "app/d"), "db/host");
  assert.equal(nameWithin({ key: "app/" }, "app/"), "app/");
  assert.equal(nameWithin({ key_base64: "YS//" }, "a/"), "base64:YS//");
});

test("a row shows where two long values differ", () => {
  assert.deepEqual(excerptDifference("20", "25"), ["20", "25"]);
  const settings = (max) => `{\n  "host": "checkout-db.internal",\n  "pool_max": ${max}\n}`;
  assert.deepEqual(excerptDifference(settings(16), settings(32)), ['…ool_max": 16 }', '…ool_max": 32 }']);
  assert.ok(excerptDifference(`${"🙂".repeat(20)}-a`, `${"🙂".repeat(20)}-b`).every((text) => text.isWellFormed()));
});

test("an exclusion is a key or a folder, with or without the prefix, as on the command line", () => {
  assert.deepEqual(expandExclusion("db/", "shop/"), ["shop/db/*", "shop/db/", "db/*", "db/"]);
  assert.deepEqual(expandExclusion("shop/db", "shop/"), ["shop/db/*", "shop/db"]);
  assert.deepEqual(expandExclusion("*.key", ""), ["*.key/*", "*.key"]);
  const unused = ["db", "typo"].flatMap((typed) => expandExclusion(typed, "shop/")).filter((pattern) => pattern !== "shop/db/*");
  assert.deepEqual(findUnusedExclusions(["db", "typo"], "shop/", unused), ["typo"]);
});

test("who wrote a folder's keys takes few requests, even beside a busy key or after a compaction", async (context) => {
  const log = Array.from({ length: 5000 }, (_, at) => ({ revision: 5010 - at, by: `user-${5010 - at}` }));
  const { mock } = context.mock.method(globalThis, "fetch", async (url) => {
    const { since, until, limit } = Object.fromEntries(new URL(url, "http://localhost").searchParams);
    const items = log.filter(({ revision }) => revision > since && revision <= until);
    return Response.json({ items: items.slice(0, limit), more: items.length > limit });
  });
  const find = (revisions, known = new Map()) =>
    findWrites("a/", revisions.map((mod_revision, at) => ({ key: `a/${at}`, mod_revision })), known, new AbortController().signal);
  const writes = await find([5, 20, 21, 5010]);
  assert.deepEqual([5, 20, 21, 5010].map((revision) => writes.get(revision).by), [undefined, "user-20", "user-21", "user-5010"]);
  assert.equal(mock.callCount(), 2);
  assert.deepEqual([...(await find([5, 20], writes)).keys()], [5, 20]);
  assert.equal(mock.callCount(), 2);
  await find([100, 1200, 2300, 3400, 4500]);
  assert.equal(mock.callCount(), 5);
});
