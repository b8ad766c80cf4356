// The panel of a folder: its keys, history, comparisons, and the actions on a whole tree.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { PHONE, checkAccessibility, setUpConsole } from "../support/browser.js";
import { binary, eventually } from "../support/cluster.js";

const suite = setUpConsole({ prepare: (cluster) => cluster.enableAuth() });

const base64 = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part))).toString("base64");
const put = async (key, value, query = "") => (await suite.api("PUT", `/v1/kv/${key}${query}`, value)).revision;
const store = (entries) =>
  suite.api("POST", "/v1/import", entries.map((entry) => JSON.stringify(entry)).join("\n"), { headers: { "content-type": "application/x-ndjson" } });
const numbered = (prefix, length) => Array.from({ length }, (_, at) => ({ key: prefix + String(at).padStart(5, "0"), value: `v${at}` }));
const list = async (prefix) => (await suite.api("GET", `/v1/kv?prefix=${prefix}&limit=10000`)).items;
const values = async (prefix) => Object.fromEntries((await list(prefix)).map(({ key, value }) => [key.slice(prefix.length), value]));

/** Returns all that a copy has to keep. */
const contents = async (prefix) => (await list(prefix)).map(({ key, key_base64, value, value_base64, content_type }) => {
  const name = (key === undefined ? Buffer.from(key_base64, "base64") : Buffer.from(key)).subarray(Buffer.byteLength(prefix));
  return { name: name.toString("hex"), value, value_base64, content_type };
});

/** The last two names sort differently in UTF-8 and in UTF-16. */
const awkward = (prefix) => [
  { key: `${prefix}empty`, value: "" },
  { key: `${prefix}image`, value_base64: base64([0, 255, 254]), content_type: "image/png" },
  { key_base64: base64(prefix, [255, 1]), value: "binary name" },
  { key: `${prefix}last`, value: '{"type":"problem"}', content_type: "application/json" },
  { key: `${prefix}\uff5e`, value: "wave" },
  { key: `${prefix}\u{10000}`, value: "syllable" },
];

async function open(prefix, options) {
  const page = await suite.open(`keys/${encodeURIComponent(prefix)}`, { user: "root", ...options });
  return { page, panel: page.locator(".folder-panel"), dialog: page.getByRole("dialog") };
}
const see = (scope, text) => scope.getByText(text).first().waitFor();
const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const choose = (panel, name) => panel.getByRole("tab", { name }).click();

test("an empty namespace teaches the first put, and its own user sees that key and deletes its folder", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "team" });
  await suite.api("POST", "/v1/users?ns=team", { name: "tom", password: "tompw", roles: ["root"] });
  await put("app/greeting", "outside");
  const { page, panel, dialog } = await open("", { user: "tom", userNs: "team" });
  await see(panel, "--ns team put app/greeting hello");
  await put("app/greeting", "inside", "?ns=team");
  await see(panel, "inside");
  await page.evaluate(() => (location.hash = "#/keys/app%2F"));
  await press(panel, "Delete");
  await press(dialog, "Delete 1 key");
  await see(panel, "No key begins with app/");
  assert.deepEqual(await values("app/"), { greeting: "outside" });
});

test("the table follows changes, catches up after a break, and shows markup as text", async () => {
  await store(numbered("live/n", 30));
  const { page, panel } = await open("live/");
  await see(panel, "The first 25 of 30 keys");
  await put("live/a", "<img src=x>");
  await see(panel, "<img src=x>");
  page.proxy.cut();
  await put("live/a", "while away");
  page.proxy.heal();
  await see(panel, "while away");
  await checkAccessibility(page);
});

test("a user is offered the parts that they may read, and is told which right is missing", async () => {
  await suite.api("POST", "/v1/roles", { name: "docs", rules: [{ actions: ["read"], prefix: "shared/docs/" }] });
  await suite.api("POST", "/v1/users", { name: "ann", password: "annpw", roles: ["docs"] });
  await put("shared/docs/a", "1");
  const { page, panel, dialog } = await open("", { user: "ann" });
  await page.getByRole("list", { name: "Readable keys and folders" }).getByRole("link", { name: "shared/docs/" }).click();
  await see(panel, "ago by root");
  assert.equal(await page.getByRole("link", { name: "New key" }).count(), 0);
  assert.equal(await panel.getByRole("button", { name: "Delete" }).count(), 0);
  await press(panel, "Download");
  await dialog.waitFor();
  await page.evaluate(() => (location.hash = "#/keys/secret%2F"));
  await dialog.waitFor({ state: "detached" });
  await see(panel, "You do not have permission for this");
});

test("the history is live, groups by revision, and pages past a huge revision", async () => {
  const first = await put("log/first", "1");
  await store(numbered("log/many/", 1100));
  await suite.api("DELETE", "/v1/kv?prefix=log/many/");
  const { page, panel } = await open("log/");
  await choose(panel, "History");
  await see(panel, "at least 1,000 keys");
  await suite.api("POST", "/v1/txn", { then: [{ put: { key: "log/first", value: "2" } }, { put: { key: "log/second", value: "x" } }] });
  await panel.getByRole("button", { name: /by root.*(1 updated.*1 created|1 created.*1 updated)/ }).click();
  await panel.locator("summary", { hasText: "log/first" }).click();
  await see(panel.locator(".diff .removed"), "- 1");
  await see(panel.locator(".diff .added"), "+ 2");
  await checkAccessibility(page);
  const restoreButtons = panel.getByRole("button", { name: /^Restore to revision/ });
  await page.setViewportSize(PHONE);
  assert.equal(await restoreButtons.first().innerText(), "Restore");
  assert.equal(await panel.getByRole("button", { name: /^Undo revision/ }).first().innerText(), "Undo");
  const label = (button) => button.getAttribute("aria-label");
  while ((await label(restoreButtons.last())) !== `Restore to revision ${first}`) {
    const newest = await label(restoreButtons.first());
    await press(panel, "Older");
    await eventually(async () => (await label(restoreButtons.first())) !== newest);
  }
  await press(panel, "Newer");
  await see(panel, /at least/);
});

test("a folder is compared with its past and with another folder, live", async () => {
  await store([...awkward("one/"), ...awkward("two/").filter(({ value }) => value !== "wave")]);
  const revision = await put("one/host", "old");
  await put("one/host", "new");
  const { page, panel } = await open("one/");
  await choose(panel, "Compare");
  await panel.getByLabel("Changes since").selectOption("revision");
  await panel.getByLabel("Revision", { exact: true }).fill(String(revision));
  await see(panel, `1 key differs from revision ${revision}`);
  await put("one/port", "1");
  await see(panel, "2 keys differ");
  await panel.getByLabel("Compare with").selectOption("folder");
  await panel.getByLabel("Other folder", { exact: true }).fill("two");
  await see(panel, "3 only in one/");
  await see(panel, "5 identical");
  await put("two/host", "other");
  await see(panel, "1 different");
  await checkAccessibility(page);
});

test("a restore from the history does only what its preview has shown", async () => {
  await put("undo/gone", "1");
  const revision = await put("undo/host", "good");
  await put("undo/host", "bad");
  await suite.api("DELETE", "/v1/kv/undo/gone");
  await put("undo/leased", "x", "?ttl=1h");
  const { page, panel, dialog } = await open("undo/");
  await choose(panel, "History");
  await press(panel, `Restore to revision ${revision}`);
  await see(dialog, "skips 1 key with a lease");
  await put("undo/late", "1");
  await see(dialog, "have changed since this preview");
  await checkAccessibility(page);
  await press(dialog, "Restore 2 keys");
  await see(dialog, "Nothing was restored");
  assert.deepEqual(await values("undo/"), { host: "bad", late: "1", leased: "x" });
  await press(dialog, "Restore 2 keys and delete 1");
  await see(page, "2 keys written, 1 deleted");
  assert.deepEqual(await values("undo/"), { gone: "1", host: "good", leased: "x" });
});

test("a restore says when it is too large, and when the history does not go back that far", async () => {
  await store(numbered("vast/", 10_001));
  await put("young/a", "1");
  const { page, panel, dialog } = await open("vast/");
  await press(panel, "Restore");
  await dialog.getByLabel("Restore to").selectOption("revision");
  await dialog.getByLabel("Revision", { exact: true }).fill("1");
  await see(dialog, "Restore one subfolder at a time");
  await page.evaluate(() => (location.hash = "#/keys/young%2F"));
  await dialog.waitFor({ state: "detached" });
  await press(panel, "Restore");
  await dialog.getByLabel("Restore to").selectOption("time");
  await dialog.getByLabel("Date and time").fill("2001-02-03T04:05:06");
  await see(dialog, /history does not reach back to 2001.*the oldest readable time is/);
  assert.ok(await dialog.getByRole("button", { name: "Restore", exact: true }).isDisabled());
});

test("a delete spares keys that were created or changed after its preview", async () => {
  await store([...numbered("old/", 2), { key: "older", value: "stays" }]);
  const { page, panel, dialog } = await open("old/");
  await press(panel, "Delete");
  await see(dialog, "2 to delete");
  await put("old/late", "1");
  await press(dialog, "Delete 2 keys");
  await see(dialog, "Nothing was deleted");
  await see(dialog, "old/late");
  await put("old/late", "newer");
  await press(dialog, "Delete 3 keys");
  await see(dialog, "newer");
  assert.equal((await list("old/")).length, 3);
  await press(dialog, "Delete 3 keys");
  await see(page, "Deleted 3 keys");
  assert.deepEqual(await values("old"), { er: "stays" });
});

test("a small copy is atomic and conditional, and keeps bytes and content types", async () => {
  await store([...awkward("from/"), { key: "tö/empty", value: "" }, { key: "tö/last", value: "other" }]);
  const { page, panel, dialog } = await open("from/");
  await press(panel, "Copy");
  await dialog.getByLabel("Copy to").fill("from/inside");
  await see(dialog, "neither inside from/ nor above it");
  await dialog.getByLabel("Copy to").fill("tö");
  for (const text of ["4 to create", "1 to overwrite", "1 unchanged"]) await see(dialog, text);
  await checkAccessibility(page);
  await put("tö/image", "late");
  await press(dialog, "Copy 5 keys");
  await see(dialog, "Nothing was copied");
  await see(dialog, "2 to overwrite");
  await press(dialog, "Copy 5 keys");
  await see(page, "Copied 5 keys");
  assert.deepEqual(await contents("tö/"), await contents("from/"));
  const written = (await list("tö/")).filter(({ key }) => key !== "tö/empty");
  assert.equal(new Set(written.map(({ mod_revision }) => mod_revision)).size, 1);
});

test("a large copy says how far it got, and can be finished", async () => {
  await store(numbered("big/", 1200));
  await suite.api("PUT", "/v1/kv/big/blob", new Uint8Array(1_400_000).fill(255), { headers: { "content-type": "image/png" } });
  const { page, panel, dialog } = await open("big/");
  await press(panel, "Copy");
  await dialog.getByLabel("Copy to").fill("huge/");
  await see(dialog, "not atomic: it needs 11 transactions");
  await see(dialog, "the first 1,000 of 1,201 keys");
  assert.equal(await dialog.locator("summary").count(), 50);
  await put("huge/00300", "late");
  await press(dialog, "Copy 1,201 keys");
  await see(dialog, "The copy stopped after 256 of 1,201 keys");
  assert.equal((await list("huge/")).length, 257);
  await press(dialog, "Copy 945 keys");
  await see(page, "Copied 945 keys");
  assert.deepEqual(await contents("huge/"), await contents("big/"));
});

test("tenure import reads a download back", async () => {
  const { revision } = await store(awkward("saved/"));
  const expected = await contents("saved/");
  await put("saved/later", "1");
  const { page, panel, dialog } = await open("saved/");
  await press(panel, "Download");
  await dialog.getByLabel("State").selectOption("revision");
  await dialog.getByLabel("Revision", { exact: true }).fill(String(revision));
  await see(dialog, `tenure --endpoints ${page.proxy.origin} --ns default import saved-${revision}.ndjson`);
  await checkAccessibility(page);
  const [download] = await Promise.all([page.waitForEvent("download"), press(dialog, "Download")]);
  const file = `${suite.cluster.directory}/${download.suggestedFilename()}`;
  await download.saveAs(file);
  await suite.api("DELETE", "/v1/kv?prefix=saved/");
  const env = { PATH: process.env.PATH, HOME: suite.cluster.directory, TENURE_USER: "root:rootpw" };
  await promisify(execFile)(binary, ["import", file, "--endpoints", `127.0.0.1:${suite.cluster.members[0].port}`], { env });
  assert.deepEqual(await contents("saved/"), expected);
});

test("a download that fails midway saves no file", async () => {
  await put("broken/a", "1");
  const { page, panel, dialog } = await open("broken/");
  const problem = { type: "problem", problem: { code: "compacted", title: "Compacted", status: 410 } };
  const body = `{"key":"broken/a","value":"1"}\n${JSON.stringify(problem)}\n`;
  await page.route(/\/v1\/kv\?prefix=broken%2F&revision=/, (route) => route.fulfill({ body }));
  await press(panel, "Download");
  await press(dialog, "Download");
  await see(dialog, "The history does not go back that far");
});

// This test comes last, because it compacts the history.
test("the table says who wrote each key and when, or its revision if the history no longer knows", async () => {
  await suite.api("POST", "/v1/roles", { name: "who", rules: [{ actions: ["read", "write"], prefix: "who/" }] });
  await suite.api("POST", "/v1/users", { name: "bea", password: "beapw", roles: ["who"] });
  const old = await put("who/old", "1");
  await suite.api("POST", "/v1/compact", { revision: await put("elsewhere", "1") });
  await put("who/root", "1");
  await suite.api("PUT", "/v1/kv/who/bea", "1", { headers: { authorization: `Basic ${btoa("bea:beapw")}` } });
  const { page, panel } = await open("who/", { user: "bea" });
  const written = (name) => panel.getByRole("row").filter({ has: page.getByRole("link", { name, exact: true }) }).getByRole("cell").last();
  await see(written("bea"), /ago by bea/);
  await see(written("root"), /ago by root/);
  await see(written("old"), `Revision ${old}`);
  await page.getByRole("link", { name: "New key" }).waitFor();
  await put("who/bea", "2");
  await see(written("bea"), /ago by root/);
});
