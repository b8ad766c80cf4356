// How the previews of a folder show stored values.
import assert from "node:assert/strict";
import { test } from "node:test";
import { byteLength, isSameContent, nameWithin, toChange } from "../../pages/keys/folder/values.js";

const binary = (bytes) => ({ value_base64: Buffer.from(bytes).toString("base64") });

test("sizes count bytes", () => {
  assert.equal(byteLength({ value: "é€" }), 5);
  for (const length of [1, 2, 3, 4]) assert.equal(byteLength(binary(Buffer.alloc(length, 255))), length);
});

test("an empty value is not a missing key", () => {
  assert.deepEqual(toChange({ key: "a", after: { value: "" } }), { name: "a", before: undefined, after: "" });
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
