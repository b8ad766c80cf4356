// The role editor's conversion between rules and drafts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { findChanges, isEditable, listProviderRules, toDraft, toRule } from "../../pages/access/rules.js";

const RULES = [
  { actions: ["read", "write"], prefix: "app/" },
  { actions: ["read"], key: "a" },
  { actions: ["read"], key_base64: "/w==" },
  { actions: ["write"], prefix_base64: "/v8=" },
  { actions: ["read"], start: "a", end_base64: "/w==" },
  { actions: ["take"], start: "m" },
  { actions: ["read"], all: true },
  { actions: ["lock"], locks: "deploy*" },
  { actions: ["take"], semaphores: "pool" },
  { actions: ["read"], elections: "base64:x" },
];

test("every kind of rule keeps its target when its action is edited", () => {
  for (const rule of RULES) {
    assert.ok(isEditable(rule));
    const actions = rule.actions[0] === "take" ? "read" : "take";
    assert.deepEqual(toRule({ ...toDraft(rule), actions }), { ...rule, actions: [actions] });
  }
});

test("keys that an input cannot hold keep their bytes", () => {
  for (const key of ["two\nlines", "base64:QQ=="]) {
    assert.deepEqual(toRule({ ...toDraft({ actions: ["read"], key }), actions: "write" }), { actions: ["write"], key_base64: btoa(key) });
  }
});

test("rules that the editor does not understand are locked and left alone", () => {
  const unknown = [{ actions: ["write"], prefix: "a/", fence: "deploy" }, { actions: ["read"], queues: "q" }, { actions: ["peek"], key: "a" }];
  assert.deepEqual(unknown.map(isEditable), [false, false, false]);
  assert.deepEqual(findChanges(unknown, unknown.map(toDraft)), { grant: [], revoke: [] });
});

test("only edited, added and removed rules are sent", () => {
  const [first, , ...rest] = RULES.map(toDraft);
  const added = { actions: "read", kind: "key", name: "new", end: "left over" };
  assert.deepEqual(findChanges(RULES, [{ ...first, actions: "read" }, ...rest, added]), {
    grant: [{ actions: ["read"], prefix: "app/" }, { actions: ["read"], key: "new" }],
    revoke: RULES.slice(0, 2),
  });
});

test("the identity provider's rules that can give a role are found", () => {
  const rules = ["groups=ops:admin", "groups=team-*:dev@team-*", "groups=app-*:*@prod", "sub=repo:acme/app:ref:main:ci@prod"];
  const find = (/** @type {string} */ role, /** @type {string} */ namespace) => listProviderRules(rules.join("; "), role, namespace).map((rule) => rules.indexOf(rule));
  assert.deepEqual([find("admin", "default"), find("admin", "team-a"), find("dev", "team-a"), find("ci", "prod")], [[0], [], [1], [2, 3]]);
  assert.deepEqual(listProviderRules("", "admin", "default"), []);
});
