// Changes to configuration: their messages, and how they are undone and promoted.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { button, field } from "../support/locators.js";

const suite = setUpConsole({ flags: (_, directory) => ["--audit-log", join(directory, "audit")], prepare: (cluster) => cluster.enableAuth() });

const put = async (key, value) => (await suite.api("PUT", `/v1/kv/${key}`, value)).revision;
const see = (scope, text) => scope.getByText(text).first().waitFor();
const messageField = (scope) => field(scope, "Message (optional)");
const oldAndNew = (scope, ...keys) => Promise.all(keys.map((key) => scope.locator("summary", { hasText: key }).locator(".changes-value").textContent()));
const lastMessage = async (prefix, ns = "default") => (await suite.api("GET", `/v1/log?prefix=${prefix}&limit=1&ns=${ns}`)).items[0].message;

async function values(prefix, ns = "default") {
  const { items } = await suite.api("GET", `/v1/kv?prefix=${prefix}&limit=10000&ns=${ns}`);
  return Object.fromEntries(items.map(({ key, value }) => [key.slice(prefix.length), value]));
}

async function open(path, options) {
  const page = await suite.open(`keys/${encodeURIComponent(path)}`, { user: "root", ...options });
  return { page, panel: page.locator(".folder-panel, .key-panel"), dialog: page.getByRole("dialog") };
}

test("an edit and a deletion take a message, which the history and the audit log show as text", async () => {
  const message = "Größe <b>100%</b> + 1 🙂";
  await put("why/pool", "20");
  const { page, panel, dialog } = await open("why/pool");
  await field(panel, "Value").and(page.locator("textarea")).fill("25");
  await messageField(panel).fill("é".repeat(513));
  await button(panel, "Save").click();
  await see(panel.getByRole("alert"), "it is 1,026 bytes");
  await messageField(panel).fill(message);
  await checkAccessibility(page);
  await messageField(panel).press("Enter");
  await see(page, "Saved why/pool");
  assert.equal(await lastMessage("why/"), message);

  await button(panel, "Delete").click();
  await messageField(dialog).fill("é".repeat(513));
  await button(dialog, "Delete key").click();
  assert.deepEqual(await values("why/"), { pool: "25" });
  await messageField(dialog).fill("é".repeat(512));
  await button(dialog, "Delete key").click();
  await button(panel, "Show its history").click();
  await see(panel, "é".repeat(512));
  await see(panel, message);
  await page.getByRole("link", { name: "Audit log" }).click();
  await see(page.getByRole("table"), message);
});

test("a new key, and the copy, deletion and restore of a folder take a message", async () => {
  const { page, panel, dialog } = await open("all/");
  const confirm = async (name, prefix) => {
    await messageField(dialog).fill(`Why: ${name}`);
    await button(dialog, name).click();
    await dialog.waitFor({ state: "detached" });
    assert.equal(await lastMessage(prefix), `Why: ${name}`);
  };
  await page.getByRole("link", { name: "New key" }).first().click();
  await field(panel, "Key").fill("all/a");
  await messageField(panel).fill("First");
  await button(panel, "Create").click();
  await see(page, "Created all/a");
  assert.equal(await lastMessage("all/"), "First");
  await page.evaluate(() => (location.hash = "#/keys/all%2F"));
  await button(panel, "Copy").click();
  await field(dialog, "Copy to").fill("copied/");
  await confirm("Copy 1 key", "copied/");
  await button(panel, "Delete").click();
  await confirm("Delete 1 key", "all/");
  await panel.getByRole("tab", { name: "History" }).click();
  await panel.getByRole("button", { name: /^Restore to revision/ }).last().click();
  await confirm("Restore 1 key", "all/");
});

test("the history groups a revision under its message, and Undo reverses only that revision in this folder", async () => {
  await put("undo/pool", "20");
  await put("undo/old", "x");
  const then = [{ put: { key: "undo/pool", value: "25" } }, { put: { key: "undo/new", value: "y" } }, { delete: { key: "undo/old" } }, { put: { key: "outside/a", value: "1" } }];
  const { revision } = await suite.api("POST", "/v1/txn", { then }, { headers: { "tenure-message": encodeURIComponent("Raise <i>it</i>") } });
  const later = await put("undo/later", "kept");
  const { page, panel, dialog } = await open("undo/");
  await panel.getByRole("tab", { name: "History" }).click();
  await panel.getByRole("button", { name: /^Raise <i>it<\/i> (?=.*pool)(?=.*new)(?=.*old)/ }).waitFor();
  await checkAccessibility(page);
  await button(panel, `Undo revision ${revision}`).click();
  for (const text of ["Raise <i>it</i>", "1 to recreate", "1 to revert", "1 to delete"]) await see(dialog, text);
  assert.deepEqual(await oldAndNew(dialog, "undo/pool", "undo/new", "undo/old"), ["25 → 20", "y → no key", "no key → x"]);
  await checkAccessibility(page);
  await messageField(dialog).fill("Too many");
  await button(dialog, "Undo 3 changes").click();
  await see(panel.getByRole("list", { name: "Revisions" }), "Too many");
  assert.deepEqual([await values("undo/"), await values("outside/")], [{ later: "kept", old: "x", pool: "20" }, { a: "1" }]);

  await button(panel, `Undo revision ${later}`).click();
  await button(dialog, "Undo 1 change").waitFor();
  const newer = await put("undo/later", "newer");
  await button(dialog, "Undo 1 change").click();
  await see(dialog, `Nothing was undone: undo/later was changed again at revision ${newer}`);
  await see(dialog, "This revision cannot be undone");
  assert.ok(await button(dialog, "Undo").isDisabled());
  assert.equal((await values("undo/")).later, "newer");
});

async function compareWith(panel, source) {
  await panel.getByRole("tab", { name: "Compare" }).click();
  await field(panel, "Compare with").selectOption("namespace");
  await field(panel, "Source namespace").selectOption(source);
}

test("a folder is promoted from another namespace as planned, unless it has changed since", async () => {
  const contents = {
    staging: { pool: "25", host: "staging-db", same: "1", added: "<b>new</b>", "secret/a": "test" },
    prod: { pool: "20", host: "prod-db", same: "1", legacy: "x", "secret/b": "real" },
  };
  for (const [name, entries] of Object.entries(contents)) {
    await suite.api("POST", "/v1/namespaces", { name });
    for (const [key, value] of Object.entries(entries)) await put(`shop/${key}?ns=${name}`, value);
    await put(`shop/in-${name}?ns=${name}&ttl=1h`, "leased");
  }
  await suite.api("PUT", "/v1/kv/shop/image?ns=staging", Uint8Array.of(255, 0), { headers: { "content-type": "image/png" } });
  const { page, panel, dialog } = await open("shop/", { ns: "prod" });
  await compareWith(panel, "default");
  await see(panel, "default has no keys to promote in shop/");
  assert.ok(await button(panel, "Promote to prod…").isDisabled());
  await field(panel, "Source namespace").selectOption("staging");
  for (const text of ["3 to create", "2 to overwrite", "2 to delete", "1 unchanged", "1 skipped", "1 left alone", "<b>new</b>"]) await see(panel, text);
  assert.deepEqual(await oldAndNew(panel, "shop/pool", "shop/added"), ["20 → 25", "no key → <b>new</b>"]);
  await field(panel, "Exclude keys").fill("host\nshop/secret\n<i>hots</i>\n");
  for (const text of ["1 to delete", "1 exclusion matches no key", "Check the spelling of <i>hots</i>."]) await see(panel, text);
  await field(panel, "Exclude keys").fill("shop/h?st\nsecret/\n");
  await see(panel, "1 to delete");
  await panel.getByText("matches no key").waitFor({ state: "detached" });
  await field(panel, "Delete nothing").check();
  await see(panel, "2 to create");
  assert.equal(await panel.getByText("to delete").count(), 0);
  await checkAccessibility(page);
  await button(panel, "Promote to prod…").click();
  await messageField(dialog).fill("Release 12");
  await checkAccessibility(page);
  await put("shop/pool?ns=prod", "21");
  await button(dialog, "Apply 3 changes").click();
  await see(dialog, "Nothing was promoted");
  assert.equal((await values("shop/", "prod")).pool, "21");
  await button(dialog, "Apply 3 changes").click();
  await dialog.waitFor({ state: "detached" });
  await see(panel, "There is nothing to promote from staging");
  const promoted = { ...contents.prod, pool: "25", added: "<b>new</b>", image: undefined, "in-prod": "leased" };
  assert.deepEqual(await values("shop/", "prod"), promoted);
  const image = await suite.api("GET", "/v1/kv/shop/image?ns=prod&format=json");
  assert.deepEqual([image.value_base64, image.content_type, await lastMessage("shop/", "prod")], ["/wA=", "image/png", "Release 12"]);

  await field(panel, "Delete nothing").uncheck();
  await button(panel, "Promote to prod…").click();
  await button(dialog, "Apply 1 change").click();
  await dialog.waitFor({ state: "detached" });
  assert.equal((await values("shop/", "prod")).legacy, undefined);
});

test("all keys of a namespace are promoted in one revision, however many pages they fill", async () => {
  for (const name of ["large", "blank"]) await suite.api("POST", "/v1/namespaces", { name });
  const lines = Array.from({ length: 1200 }, (_, at) => JSON.stringify({ key: `n/${at}`, value: `${at}` }));
  await suite.api("POST", "/v1/import?ns=large", lines.join("\n"), { headers: { "content-type": "application/x-ndjson" } });
  const { panel, dialog } = await open("", { ns: "blank" });
  await compareWith(panel, "large");
  await button(panel, "Promote to blank…").click();
  await button(dialog, "Apply 1,200 changes").click();
  await dialog.waitFor({ state: "detached" });
  const { items } = await suite.api("GET", "/v1/kv?prefix=n/&limit=10000&ns=blank");
  assert.deepEqual([items.length, new Set(items.map(({ mod_revision }) => mod_revision)).size], [1200, 1]);
});

test("the audit log describes an apply and an undo", async () => {
  await suite.api("POST", "/v1/apply", { prefix: "told/", items: [{ key: "told/a", value: "1" }] });
  await suite.api("POST", "/v1/undo", { prefix: "told/" });
  const page = await suite.open("audit", { user: "root" });
  for (const text of ["Applied a configuration", "Undid a revision"]) await see(page, text);
});

test("the exclusions of a promotion stay while other pages are open", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "source" });
  for (const key of ["kept/host", "kept/pool"]) await put(`${key}?ns=source`, "new");
  await put("kept/host", "own");
  const { page, panel } = await open("kept/");
  await compareWith(panel, "source");
  await panel.locator("textarea").fill("host");
  await see(panel, "1 to create");
  await page.getByRole("link", { name: "Members" }).click();
  await page.getByRole("heading", { name: "Members" }).waitFor();
  await page.goBack();
  await panel.getByRole("tab", { name: "Compare" }).click();
  await see(panel, "1 to create");
  assert.equal(await panel.locator("textarea").inputValue(), "host");
  assert.doesNotMatch(await panel.innerText(), /1 to overwrite/);
});

test("the choices of a promotion outlast a reload", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "draft" });
  for (const key of ["reloaded/host", "reloaded/pool"]) await put(`${key}?ns=draft`, "new");
  for (const key of ["reloaded/host", "reloaded/extra"]) await put(key, "own");
  const { page, panel } = await open("reloaded/");
  await compareWith(panel, "draft");
  await field(panel, "Exclude keys").fill("host");
  await field(panel, "Delete nothing").check();
  await page.reload();
  await compareWith(panel, "draft");
  await see(panel, "1 to create");
  assert.equal(await field(panel, "Exclude keys").inputValue(), "host");
  assert.doesNotMatch(await panel.innerText(), /1 to (overwrite|delete)/);
});

test("a reader is offered nothing that writes", async () => {
  await suite.api("POST", "/v1/users", { name: "rita", password: "ritapw", roles: ["reader"] });
  for (const value of ["old", "new"]) await put("look/only", value);
  const { id } = await suite.api("POST", "/v1/leases", { ttl: "1h", name: "worker" });
  await put(`look/leased?lease=${id}`, "1");
  await suite.api("POST", "/v1/locks/look", { owner: "holder", ttl: "1h" });
  const { page, panel } = await open("look/", { user: "rita" });
  const listOffers = () => page.getByRole("main").getByRole("button", { name: /^(Copy$|Restore|Delete|Undo|Break|Revoke|Save|Add)/ }).allInnerTexts();
  await panel.getByRole("tab", { name: "History" }).click();
  await panel.getByRole("list", { name: "Revisions" }).getByRole("button").first().click();
  await panel.locator("summary").waitFor();
  assert.deepEqual(await listOffers(), []);
  await page.getByRole("link", { name: "Coordination" }).click();
  for (const text of ["holder", "worker"]) await see(page.getByRole("table"), text);
  assert.deepEqual(await listOffers(), []);
});

async function addUser(name, rules) {
  await suite.api("PUT", `/v1/roles/${name}`, { rules });
  await suite.api("POST", "/v1/users", { name, password: `${name}pw`, roles: [name] });
}

test("two ranges that together cover a folder allow Undo, Restore and Delete", async () => {
  await addUser("hal", [["halves/", "halves/m"], ["halves/m", "halves0"]].map(([start, end]) => ({ actions: ["read", "write"], start, end })));
  await put("halves/a", "1");
  const revision = await put("halves/z", "1");
  const { page, panel, dialog } = await open("halves/", { user: "hal" });
  await panel.getByRole("tab", { name: "History" }).click();
  for (const name of ["Restore", `Undo revision ${revision}`, `Restore to revision ${revision}`]) await button(panel, name).waitFor();
  await button(panel, "Delete").click();
  await button(dialog, "Delete 2 keys").click();
  await see(page, "Deleted 2 keys");
  assert.deepEqual(await values("halves/"), {});
});

test("a user who may write one key of a folder can undo its changes, and no others", async () => {
  await addUser("cole", [{ actions: ["read"], prefix: "theme/" }, { actions: ["write"], key: "theme/color" }]);
  await put("theme/color", "blue");
  const [own, foreign] = [await put("theme/color", "green"), await put("theme/font", "serif")];
  const { page, panel, dialog } = await open("theme/", { user: "cole" });
  await panel.getByRole("tab", { name: "History" }).click();
  await button(panel, `Undo revision ${own}`).click();
  await button(dialog, "Undo 1 change").click();
  await see(page, `Undid revision ${own}`);
  assert.deepEqual(await values("theme/"), { color: "blue", font: "serif" });
  assert.equal(await button(panel, `Undo revision ${foreign}`).count(), 0);
});
