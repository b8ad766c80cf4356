// Which keys the console asks for, given a user's rules.
import assert from "node:assert/strict";
import { test } from "node:test";
import { canWriteFolder, canWriteKey, findWritablePrefix, hasUnlistedParts, mayMissSecrets, readableParts, readsOnlyMasked } from "../../core/rights.js";
import { identity } from "../../core/session.js";

test("a range makes the prefixes readable that lie wholly within it", () => {
  identity.set({ user: "ann", roles: [], rules: [{ actions: ["read"], start: "b", end: "dog" }, { actions: ["write"], start: "x" }] });
  const readable = ["", "a", "b", "c/", "d", "da", "dog", "e", "x"].flatMap((prefix) => readableParts(prefix).prefixes);
  assert.deepEqual(readable, ["b", "c/", "da"]);
  assert.ok(hasUnlistedParts());
});

test("the masked right makes keys readable, and a full right to a key wins over it", () => {
  const full = [{ prefix: "shop/dév/" }, { key: "shop/a" }, { key_base64: btoa("shop/\xff") }, { start: "shop/m", end: "shop/p" }];
  identity.set({ user: "ann", roles: [], rules: [{ actions: ["read-masked"], prefix: "shop/" }, ...full.map((target) => ({ actions: ["read"], ...target }))] });
  assert.deepEqual(readableParts(""), { prefixes: ["shop/"], keys: [] });
  const keys = ["other", "shop/a", "shop/ab", "shop/dév/x", "shop/m", "shop/p"];
  assert.deepEqual(keys.filter((key) => readsOnlyMasked({ key })), ["shop/ab", "shop/p"]);
  assert.deepEqual(["shop/\xfe", "shop/\xff"].map((bytes) => readsOnlyMasked({ key_base64: btoa(bytes) })), [true, false]);
  assert.deepEqual(["shop/", "shop/dév/"].map(mayMissSecrets), [true, false]);
});

test("a new key begins where the user may write", () => {
  const find = (rules, ...folders) => (identity.set({ user: "ann", roles: [], rules }), folders.map(findWritablePrefix));
  const write = (target) => [{ actions: ["read"], all: true }, { actions: ["write"], ...target }];
  assert.deepEqual(find([{ actions: ["read"], all: true }], "", "app/"), [undefined, undefined]);
  assert.deepEqual(find(write({ all: true }), "", "app/"), ["", "app/"]);
  assert.deepEqual(find(write({ prefix: "app/" }), "", "app/db/", "web/"), ["app/", "app/db/", undefined]);
  assert.deepEqual(find(write({ key: "app/a" }), "app/", "web/"), ["app/a", undefined]);
  assert.deepEqual(find(write({ start: "b", end: "d" }), "", "a/", "c/", "d/"), ["b", undefined, "c/", undefined]);
});

test("a write needs a rule for the whole folder, and one of its own below _tenure/", () => {
  const allows = (/** @type {object} */ target, /** @type {string} */ key) => {
    identity.set({ user: "ann", roles: [], via: "token", namespace: "default", rules: [{ actions: ["write"], ...target }] });
    return [canWriteFolder(key), canWriteKey({ key })];
  };
  assert.deepEqual(allows({ prefix: "app/" }, "app/db/"), [true, true]);
  assert.deepEqual(allows({ key: "app/" }, "app/"), [false, true]);
  assert.deepEqual(allows({ prefix: "app/db/" }, "app/"), [false, false]);
  for (const target of [{ all: true }, { prefix: "_" }, { start: "A" }]) assert.deepEqual(allows(target, "_tenure/locks/"), [false, false]);
  assert.deepEqual(allows({ prefix: "_tenure/locks/" }, "_tenure/locks/a/"), [true, true]);
});

test("rules add up to cover a folder, unless they leave a gap", () => {
  const allows = (prefix, ...targets) => {
    identity.set({ user: "ann", roles: [], rules: targets.map((target) => ({ actions: ["read", "write"], ...target })) });
    assert.equal(readableParts(prefix).prefixes.includes(prefix), canWriteFolder(prefix));
    return canWriteFolder(prefix);
  };
  const [lower, upper] = [{ start: "app/", end: "app/m" }, { start: "app/m", end: "app0" }];
  assert.ok(allows("app/", upper, lower));
  assert.ok(allows("app/", lower, { prefix: "app/m" }, { start: "app/n" }));
  assert.ok(allows("app/", lower, { key: "app/m" }, { start: "app/m\0" }));
  assert.ok(allows("é/", { start: "é/", end_base64: btoa("\xc3\xa9/\xff") }, { prefix_base64: btoa("\xc3\xa9/\xff") }));
  assert.ok(allows("", { start: "\0", end: "_tenure/" }, { start: "_tenure0" }));
  assert.ok(!allows("app/", lower));
  assert.ok(!allows("app/", lower, { start: "app/m\0" }));
  assert.ok(!allows("app/", lower, { start: "app/m", end: "app/z" }));
});
