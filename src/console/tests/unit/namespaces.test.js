// The form for a namespace's limits.
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseChanges, toTexts } from "../../pages/namespaces/limits.js";

const LIMITS = { max_keys: 10, max_bytes: 64 << 20, max_leases: null, max_history: "7d", max_requests: null, max_watches: 5, hosts: ["a.example"] };
const before = toTexts(LIMITS);
const edit = (texts) => parseChanges(before, { ...before, ...texts });

test("only edited limits are sent, and an emptied one is removed", () => {
  assert.deepEqual(edit({}), {});
  assert.deepEqual(edit({ max_keys: " ", max_history: "", max_leases: "1,000", hosts: "A.example, b.example" }),
    { max_keys: null, max_history: null, max_leases: 1000, hosts: ["a.example", "b.example"] });
});

test("sizes are shown exactly, and read in binary or decimal units", () => {
  assert.deepEqual([64 << 20, 1_000_001].map((max_bytes) => toTexts({ max_bytes }).max_bytes), ["64 MiB", "1000001 B"]);
  assert.deepEqual(["1.5 GiB", "2mb", "300"].map((max_bytes) => edit({ max_bytes }).max_bytes), [1.5 * 2 ** 30, 2_000_000, 300]);
});

test("a bad limit is refused with its field's name", () => {
  for (const max_bytes of ["", "0", "5 cups", "-1", "99999999 TiB"]) assert.throws(() => edit({ max_bytes }), /^Error: Size:/);
  for (const max_keys of ["0", "1.5", "1,5", "many"]) assert.throws(() => edit({ max_keys }), /^Error: Keys:/);
  assert.throws(() => edit({ max_history: "a week" }), /^Error: History:/);
});
