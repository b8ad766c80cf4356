// A secret's mark goes with its value, and actions on folders skip secrets unless asked. Every secret here contains "hunter".
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { button, field } from "../support/locators.js";

const suite = setUpConsole({
  async prepare({ api, enableAuth }) {
    await api("POST", "/v1/namespaces", { name: "staging" });
    await api("PUT", "/v1/kv/_tenure/secrets/vault/*", "");
    await api("PUT", "/v1/kv/_tenure/secrets/*password?ns=staging", "");
    await api("PUT", "/v1/roles/editor", { rules: [{ actions: ["read", "write"], all: true }] });
    await api("POST", "/v1/users", { name: "ed", password: "edpw", roles: ["editor"] });
    await enableAuth();
  },
});

const put = async (key, value) => (await suite.api("PUT", `/v1/kv/${key}`, value)).revision;
const see = (scope, text) => scope.getByText(text).first().waitFor();
const chooseTab = (scope, name) => scope.getByRole("tab", { name }).click();
const list = async (prefix) => (await suite.api("GET", `/v1/kv?prefix=${prefix}`, undefined, { headers: { "tenure-secrets": "mark" } })).items;

/** Returns the values of a folder by name, with secret ones in brackets. */
const values = async (prefix) =>
  Object.fromEntries((await list(prefix)).map(({ key, value, secret }) => [key.slice(prefix.length), secret ? [value] : value]));

async function open(path, user = "root") {
  const page = await suite.open(`keys/${encodeURIComponent(path)}`, { user });
  return { page, panel: page.locator(".folder-panel, .key-panel"), dialog: page.getByRole("dialog") };
}

async function openCopy(source, target, user) {
  const opened = await open(source, user);
  await button(opened.panel, "Copy").click();
  await field(opened.dialog, "Copy to").fill(target);
  return opened;
}

async function openPromotion(prefix) {
  const opened = await open(prefix);
  await chooseTab(opened.panel, "Compare");
  await field(opened.panel, "Compare with").selectOption("namespace");
  await field(opened.panel, "Source namespace").selectOption("staging");
  return opened;
}

async function confirm(dialog, name) {
  await button(dialog, name).click();
  await dialog.waitFor({ state: "detached" });
}

/** Leaves a key with a plain value, and a secret one in its history whose mark is gone. Returns the revision of the plain one. */
async function unmarkAndReplace(key) {
  await put(`_tenure/secrets/${key}`, "");
  await put(key, "hunter1");
  await suite.api("DELETE", `/v1/kv/_tenure/secrets/${key}`);
  return put(key, "plain");
}

test("a copy marks its secrets, also where the target has the value already", async () => {
  for (const key of ["vault/few/a*", "vault/few/same", "few/same"]) await put(key, "hunter1");
  await put("few/ab", "plain");
  const { dialog } = await openCopy("vault/few/", "few/");
  await see(dialog, "This copies 2 secrets");
  await confirm(dialog, "Copy 2 keys");
  assert.deepEqual(await values("few/"), { "a*": ["hunter1"], ab: "plain", same: ["hunter1"] });
});

test("a copy leaves room for the marks, and marks a value that is too long for a transaction", async () => {
  const items = Array.from({ length: 100 }, (_, at) => ({ key: `vault/many/${at}`, value: "hunter1" }));
  await suite.api("POST", "/v1/apply", { prefix: "vault/many/", items });
  await put("vault/many/blob", new Uint8Array(1_400_000).fill(255));
  await put("many/blob?ttl=1h", "old");
  await put("many/blob2", "kept");
  const { dialog } = await openCopy("vault/many/", "many/");
  await confirm(dialog, "Copy 101 keys");
  const copies = await list("many/");
  assert.deepEqual([copies.length, copies.filter(({ secret }) => !secret).map(({ key }) => key)], [102, ["many/blob2"]]);
  const blob = copies.find(({ key }) => key === "many/blob");
  assert.deepEqual([atob(blob.value_base64).length, blob.lease], [1_400_000, undefined]);
});

test("a copy that cannot be marked is refused, and names the missing right", async () => {
  await put("vault/denied/pin", "hunter1");
  const { dialog } = await openCopy("vault/denied/", "denied/", "ed");
  await button(dialog, "Copy 1 key").click();
  await see(dialog, /write.* _tenure\/secrets\/denied\/pin/);
  assert.deepEqual(await values("denied/"), {});
});

test("a schema that refuses a copy or a promotion does not show the secret", async () => {
  await put("_tenure/schemas/strict/", { properties: { password: { enum: ["a", "b"] } } });
  for (const key of ["vault/strict/password", "strict/password?ns=staging"]) await put(key, "hunter1");
  const copy = await openCopy("vault/strict/", "strict/");
  await button(copy.dialog, "Copy 1 key").click();
  const promotion = await openPromotion("strict/");
  await field(promotion.panel, "Include secrets").check();
  for (const { page } of [copy, promotion]) {
    await see(page.getByRole("list", { name: "Violations" }), "strict/password");
    assert.doesNotMatch(await page.content(), /hunter/);
  }
});

test("a promotion keeps the twin of a leased key, and writes or deletes a secret only if asked", async () => {
  for (const key of ["up/password?ns=staging", "up/same-password?ns=staging", "up/same-password", "up/own"]) await put(key, "hunter1");
  await put("_tenure/secrets/up/own", "");
  await put("up/twin?ns=staging&ttl=1h", "leased");
  await put("up/twin", "permanent");
  const { page, panel, dialog } = await openPromotion("up/");
  await see(panel.getByRole("status").filter({ hasText: "1 key will be marked as secret" }), "up/same-password");
  await see(panel.getByRole("status").filter({ hasText: "2 secrets are skipped" }), "up/own");
  await see(panel.getByRole("status").filter({ hasText: "default lacks 1 secret" }), "up/password");
  await see(panel, "1 left alone");
  assert.doesNotMatch(await panel.innerText(), /_tenure|to create|to delete|Showing the first/);
  await checkAccessibility(page);
  await button(panel, "Promote to default…").click();
  await confirm(dialog, "Apply 1 change");
  const kept = { "same-password": ["hunter1"], twin: "permanent" };
  assert.deepEqual(await values("up/"), { ...kept, own: ["hunter1"] });

  await field(panel, "Include secrets").check();
  await see(panel, "1 to delete");
  await button(panel, "Promote to default…").click();
  await confirm(dialog, "Apply 3 changes");
  assert.deepEqual(await values("up/"), { ...kept, password: ["hunter1"] });
});

/** Changes a secret and a plain key in one revision, and opens the folder's history. */
async function rotateWithPool(prefix) {
  await put(`_tenure/secrets/${prefix}pin`, "");
  const write = (pin, pool) => suite.api("POST", "/v1/apply", { prefix, items: [{ key: `${prefix}pin`, value: pin }, { key: `${prefix}pool`, value: pool }] });
  await write("hunter1", "1");
  const { revision } = await write("hunter2", "2");
  const opened = await open(prefix);
  await chooseTab(opened.panel, "History");
  return { ...opened, revision };
}

test("a restore waits for a choice about a secret that differs", async () => {
  const { page, panel, dialog, revision } = await rotateWithPool("back/");
  await button(panel, `Restore to revision ${revision - 1}`).click();
  await see(dialog.getByRole("status").filter({ hasText: "1 secret is skipped" }), "back/pin");
  assert.ok(await button(dialog, "Restore 1 key").isDisabled());
  await checkAccessibility(page);
  await field(dialog, "Include secrets").check();
  await see(dialog, "2 to revert");
  await field(dialog, "Keep today's secrets").check();
  await see(dialog, "1 to revert");
  assert.equal(await field(dialog, "Keep today's secrets").and(page.locator(":focus")).count(), 1);
  await confirm(dialog, "Restore 1 key");
  assert.deepEqual(await values("back/"), { pin: ["hunter2"], pool: "1" });
});

test("an undo takes back the secrets of its revision too", async () => {
  const { panel, dialog, revision } = await rotateWithPool("whole/");
  await button(panel, `Undo revision ${revision}`).click();
  await see(dialog, "whole/pin");
  await field(dialog, "Keep today's secrets").check();
  await see(dialog, "1 secret is skipped");
  await field(dialog, "Keep today's secrets").uncheck();
  await confirm(dialog, "Undo 2 changes");
  assert.deepEqual(await values("whole/"), { pin: ["hunter1"], pool: "1" });
});

for (const [action, offset, submit] of [["Restore to", -1, "Restore 1 key"], ["Undo", 0, "Undo 2 changes"]]) {
  test(`"${action} revision" marks a secret whose mark is gone`, async () => {
    const prefix = `gone${offset}/`;
    const revision = await unmarkAndReplace(`${prefix}pin`);
    const { panel, dialog } = await open(prefix);
    await chooseTab(panel, "History");
    await button(panel, `${action} revision ${revision + offset * 2}`).click();
    if (action !== "Undo") await field(dialog, "Include secrets").check();
    await see(dialog, "1 key will be marked as secret");
    await confirm(dialog, submit);
    assert.deepEqual(await values(prefix), { pin: ["hunter1"] });
  });
}

test("a restored version is secret again, and its key keeps its TTL or is created anew", async () => {
  for (const key of ["old/kept", "old/deleted"]) await unmarkAndReplace(key);
  await suite.api("PUT", "/v1/ttl/old/kept?ttl=1h");
  await suite.api("DELETE", "/v1/kv/old/deleted");
  for (const key of ["old/kept", "old/deleted"]) {
    const { panel, dialog } = await open(key);
    await chooseTab(panel, "History");
    await panel.getByRole("radio").last().check();
    await button(panel, "Restore this version").click();
    await confirm(dialog, "Restore");
  }
  assert.deepEqual(await values("old/"), { deleted: ["hunter1"], kept: ["hunter1"] });
  assert.deepEqual((await list("old/")).map(({ lease }) => Boolean(lease)), [false, true]);
});

test("a download carries its marks to an import", async () => {
  await put("vault/saved/pin", "hunter1");
  const { page, panel, dialog } = await open("vault/saved/");
  await button(panel, "Download").click();
  const [download] = await Promise.all([page.waitForEvent("download"), button(dialog, "Download").click()]);
  await suite.api("POST", "/v1/import?prefix=again/", readFileSync(await download.path()), { headers: { "content-type": "application/x-ndjson" } });
  assert.deepEqual(await values("again/"), { "vault/saved/pin": ["hunter1"] });
});
