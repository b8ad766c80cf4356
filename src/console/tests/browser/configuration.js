// Changes to configuration: their messages, and how they are undone.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { button, field } from "../support/locators.js";

const suite = setUpConsole({ flags: (_, directory) => ["--audit-log", join(directory, "audit")], prepare: (cluster) => cluster.enableAuth() });

const put = async (key, value) => (await suite.api("PUT", `/v1/kv/${key}`, value)).revision;
const see = (scope, text) => scope.getByText(text).first().waitFor();
const messageField = (scope) => field(scope, "Message (optional)");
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
  await see(panel.getByRole("alert"), "it has 1,026 bytes");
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
  for (const text of ["Raise <i>it</i>", "1 to bring back", "1 to change back", "1 to delete"]) await see(dialog, text);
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
