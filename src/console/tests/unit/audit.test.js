// The sentences for the lines of the audit log.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { describeOperation } from "../../pages/audit/sentences.js";

test("every operation that can be audited has a sentence", () => {
  const table = readFileSync(new URL("../../../../tests/it/auth/rights.txt", import.meta.url), "utf8");
  const rows = table.split("\n").filter((line) => /^\w/.test(line)).map((line) => line.split(/\s+/));
  const operations = rows.filter(([, nobody]) => nobody === "401").map(([name]) => name.split(".").at(-1));
  assert.ok(operations.length > 100);
  assert.deepEqual(operations.filter((operation) => describeOperation({ operation, result: "done" }).includes(`Called ${operation}`)), []);
});

test("only a change that happened reads like one", () => {
  const lines = [{}, { dry_run: true, changed: false }, { replayed: true, changed: false }, { changed: false }, { result: "refused" }];
  assert.deepEqual(lines.map((line) => describeOperation({ operation: "kvDelete", result: "done", ...line })), [
    "Deleted a key",
    "Checked what it would do to delete a key",
    "Repeated a request to delete a key",
    "Tried to delete a key, which changed nothing",
    "Tried to delete a key",
  ]);
  const others = ["kvPut", "authLogin", "electionProclaim", "laterOperation"].map((operation) => describeOperation({ operation, result: "done" }));
  assert.deepEqual(others, ["Wrote a key", "Logged in", "Campaigned, or proclaimed a value", "Called laterOperation"]);
});
