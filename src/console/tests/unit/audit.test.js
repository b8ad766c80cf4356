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

test("schemas, secret marks and reads of secrets have their own sentences", () => {
  const [schema, mark, secret] = ["_tenure/schemas/shop/", "_tenure/secrets/*password", "shop/password"].map((key) => ({ key }));
  for (const [line, sentence] of [
    [{ operation: "kvPut", on: [schema] }, "Set a schema"],
    [{ operation: "kvDelete", on: [schema], result: "refused" }, "Tried to remove a schema"],
    [{ operation: "apply", on: [{ prefix: "shop/" }, schema] }, "Applied a configuration that involves a schema"],
    [{ operation: "Put", on: [mark] }, "Marked keys as secret"],
    [{ operation: "kvDelete", on: [mark] }, "Removed a secret mark"],
    [{ operation: "kvGet", secrets: [secret] }, "Read a secret"],
    [{ operation: "kvList", secrets: [secret, { key: "password" }] }, "Read secrets"],
    [{ operation: "undo", dry_run: true, secrets: [secret] }, "Previewed a request to undo a revision, and read a secret"],
  ]) assert.equal(describeOperation({ result: "done", ...line }), sentence);
});

test("only a change that happened reads like one", () => {
  const lines = [{}, { dry_run: true, changed: false }, { replayed: true, changed: false }, { changed: false }, { result: "refused" }];
  assert.deepEqual(lines.map((line) => describeOperation({ operation: "kvDelete", result: "done", ...line })), [
    "Deleted a key",
    "Previewed a request to delete a key",
    "Repeated a request to delete a key",
    "Tried to delete a key, which changed nothing",
    "Tried to delete a key",
  ]);
  const others = ["kvPut", "authLogin", "electionProclaim", "laterOperation"].map((operation) => describeOperation({ operation, result: "done" }));
  assert.deepEqual(others, ["Wrote a key", "Logged in", "Campaigned, or updated a candidate's value", "Called laterOperation"]);
});
