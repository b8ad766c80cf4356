// Which keys the console asks for, given a user's rules.
import assert from "node:assert/strict";
import { test } from "node:test";
import { hasUnlistedParts, readableParts } from "../../core/rights.js";
import { identity } from "../../core/session.js";

test("a range makes the prefixes readable that lie wholly within it", () => {
  identity.set({ user: "ann", roles: [], rules: [{ actions: ["read"], start: "b", end: "dog" }, { actions: ["write"], start: "x" }] });
  const readable = ["", "a", "b", "c/", "d", "da", "dog", "e", "x"].flatMap((prefix) => readableParts(prefix).prefixes);
  assert.deepEqual(readable, ["b", "c/", "da"]);
  assert.ok(hasUnlistedParts());
});
