// Secret values stay off the screen until a click, and writes carry the real ones. Every secret here contains "hunter".
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";
import { button, field, row } from "../support/locators.js";

const suite = setUpConsole({
  flags: (_, directory) => ["--audit-log", join(directory, "audit")],
  async prepare({ api, enableAuth }) {
    await enableAuth();
    await api("PUT", "/v1/kv/_tenure/secrets/*password", "");
  },
});

const put = async (key, value) => (await suite.api("PUT", `/v1/kv/${key}`, value)).revision;
const read = (key) => suite.api("GET", `/v1/kv/${key}`);
const see = (scope, text) => scope.getByText(text).first().waitFor();
const chooseTab = (scope, name) => scope.getByRole("tab", { name }).click();
const goTo = (page, route) => page.evaluate((route) => (location.hash = `#/${route}`), route);

async function countReads(key) {
  const { items } = await suite.api("GET", "/v1/audit?limit=1000");
  return items.filter(({ secrets }) => secrets?.some((secret) => secret.key === key)).length;
}

/** Writes two versions, and returns the revision of the second. */
const rotate = (key) => put(key, "hunter1").then(() => put(key, "hunter2"));

async function open(path) {
  const page = await suite.open(`keys/${encodeURIComponent(path)}`, { user: "root", permissions: ["clipboard-read", "clipboard-write"] });
  return { page, panel: page.locator(".folder-panel, .key-panel"), editor: page.locator(".code textarea"), dialog: page.getByRole("dialog") };
}

async function assertMasked(scope) {
  await scope.getByRole("img", { name: "Secret value" }).first().waitFor();
  assert.doesNotMatch(await scope.page().content(), /hunter/);
  assert.doesNotMatch(await scope.innerText(), /\b7 (B|bytes)\b/);
}

/** Checks that a difference is masked, reveals it, and hides it again. */
async function assertReveals(scope, lines) {
  await assertMasked(scope);
  for (const summary of await scope.locator(".change-list summary:has(.mask)").all()) await summary.click();
  await button(scope, "Reveal").click();
  assert.equal(await scope.locator(".diff").textContent(), lines.join(""));
  await button(scope, "Hide").click();
  await scope.locator(".diff").waitFor({ state: "detached" });
}

async function assertCurlHidesValue(page) {
  await button(page, "Copy as curl").last().click();
  await see(page, "Copied to the clipboard");
  assert.match(await page.evaluate(() => navigator.clipboard.readText()), /--data-raw "\$\{VALUE:\?/);
}

test("browsing and searching read no secret, and a click reads it once", async () => {
  await rotate("view/password");
  const { page, panel } = await open("view/password");
  await assertMasked(panel);
  await checkAccessibility(page);
  await chooseTab(panel, "History");
  await assertMasked(panel);
  await goTo(page, "keys/view%2F");
  await assertMasked(row(panel, "password"));
  await checkAccessibility(page);
  await page.getByRole("radio", { name: "Values" }).check();
  await page.getByLabel("Search values").fill("unter");
  await see(page, "Secret values are not searched");
  assert.equal(await countReads("view/password"), 0);
  await button(panel, "Reveal view/password").click();
  await see(panel, "hunter2");
  assert.equal(await eventually(() => countReads("view/password")), 1);
  await goTo(page, "audit");
  await see(row(page, "Read a secret"), "view/password");
  await see(page, "Marked keys as secret");
  await checkAccessibility(page);
});

test("an edit survives a conflict, and reaches neither a command nor the browser's storage", async () => {
  await put("edit/password", "hunter1");
  const { page, panel, editor } = await open("edit/password");
  await button(panel, "Reveal").click();
  assert.equal(await editor.inputValue(), "hunter1");
  await editor.fill("hunter3");
  await assertCurlHidesValue(page);
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, history.state])), /hunter/);
  await put("edit/password", "hunter2");
  await see(panel, "Your draft is still here");
  await assertMasked(panel);
  await button(panel, "Reveal").click();
  await button(panel, "Keep only my draft").click();
  await checkAccessibility(page);
  await button(panel, "Save").click();
  await see(page, "Saved edit/password");
  await assertMasked(panel);
  assert.equal(await panel.locator(":focus").count(), 1);
  assert.equal(await read("edit/password"), "hunter3");
});

test("a new key that a schema makes secret is masked once it is created", async () => {
  await put("_tenure/schemas/typed/", { properties: { token: { type: "string", writeOnly: true } } });
  const { page, panel, editor } = await open("new:typed/token");
  await editor.fill("hunter1");
  await see(panel, "Matches the schema");
  await assertCurlHidesValue(page);
  await button(panel, "Create").click();
  await assertMasked(panel);
});

test("a masked version is restored with its real value", async () => {
  await rotate("old/password");
  const { panel, dialog } = await open("old/password");
  await chooseTab(panel, "History");
  await assertReveals(panel, ["- hunter1", "+ hunter2"]);
  await button(panel, "Delete").click();
  await assertReveals(dialog, ["- hunter2"]);
  await button(dialog, "Delete key").click();
  await panel.getByRole("radio").last().check();
  await button(panel, "Restore this version").click();
  await assertMasked(dialog);
  await button(dialog, "Restore").click();
  await chooseTab(panel, "Value");
  await assertMasked(panel);
  assert.equal(await read("old/password"), "hunter1");
});

test("a folder's history and previews reveal the right versions", async () => {
  const revision = await rotate("past/password");
  const { page, panel, dialog } = await open("past/");
  await chooseTab(panel, "History");
  await panel.getByText(`Revision ${revision}`).click();
  await assertReveals(panel, ["- hunter1", "+ hunter2"]);
  for (const [action, lines] of [["Delete", ["- hunter2"]], [`Restore to revision ${revision - 1}`, ["- hunter2", "+ hunter1"]]]) {
    await button(panel, action).click();
    if (action !== "Delete") await field(dialog, "Include secrets").check();
    await assertReveals(dialog, lines);
    await button(dialog, "Cancel").click();
  }
  await button(panel, `Undo revision ${revision}`).click();
  await assertReveals(dialog, ["- hunter2", "+ hunter1"]);
  await checkAccessibility(page);
  await button(dialog, "Undo 1 change").click();
  await see(page, "Undid revision");
  assert.equal(await read("past/password"), "hunter1");
});

test("compare, copy and download use the real values", async () => {
  await put("from/password", "hunter1");
  await put("to/password", "hunter2");
  const { page, panel, dialog } = await open("from/");
  await chooseTab(panel, "Compare");
  await field(panel, "Compare with").selectOption("folder");
  await field(panel, "Other folder").fill("to/");
  await assertReveals(panel, ["- hunter1", "+ hunter2"]);
  await button(panel, "Copy").click();
  await field(dialog, "Copy to").fill("to/");
  await assertMasked(dialog);
  await button(dialog, "Copy 1 key").click();
  await see(panel, "No differences");
  assert.equal(await read("to/password"), "hunter1");
  await button(panel, "Download").click();
  const [download] = await Promise.all([page.waitForEvent("download"), button(dialog, "Download").click()]);
  assert.match(readFileSync(await download.path(), "utf8"), /"value":"hunter1"/);
});

test("a promotion masks what is secret on either side, and writes the real values", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "staging" });
  await put("_tenure/secrets/*token?ns=staging", "");
  await put("up/password", "hunter1");
  await put("up/password?ns=staging", "hunter2");
  const { page, panel, dialog } = await open("up/");
  await chooseTab(panel, "Compare");
  await field(panel, "Compare with").selectOption("namespace");
  await field(panel, "Source namespace").selectOption("staging");
  await field(panel, "Include secrets").check();
  await assertReveals(panel, ["- hunter1", "+ hunter2"]);
  await put("up/token?ns=staging", "hunter3");
  await button(panel, "Compare again").click();
  await see(panel, "1 key will be marked as secret");
  await button(panel, "Promote to default…").click();
  await assertMasked(dialog);
  await button(dialog, "Apply 3 changes").click();
  await see(page, "Promoted 3 changes");
  assert.deepEqual([await read("up/password"), await read("up/token")], ["hunter2", "hunter3"]);
});

test("the pages Services and Live read no secret", async () => {
  const key = "services/db/password";
  await put(key, "hunter:1");
  const page = await suite.open("services", { user: "root" });
  const main = page.getByRole("main");
  await assertMasked(main);
  await goTo(page, "services/db");
  await assertMasked(page.getByRole("table", { name: "Instances" }));
  assert.doesNotMatch(await main.innerText(), /skips this instance/);
  await goTo(page, "live/services%2F");
  await page.getByText("Following", { exact: true }).waitFor();
  await put(key, "hunter:2");
  await main.getByRole("button").filter({ hasText: "Changed" }).click();
  await button(main, "Reveal").waitFor();
  await checkAccessibility(page);
  assert.equal(await countReads(key), 0);
  await assertReveals(main, ["- hunter:1", "+ hunter:2"]);
});

test("a secret that was written before a compaction can be revealed", async () => {
  await rotate("aged/password");
  await put("aged/other", "1");
  await suite.api("POST", "/v1/compact", { revision: await put("aged/other", "2") });
  const { panel, editor } = await open("aged/password");
  await button(panel, "Reveal").click();
  assert.equal(await editor.inputValue(), "hunter2");
});

test("a value that is on the screen is masked when its key becomes secret", async () => {
  await suite.api("PUT", "/v1/kv/later/pin", "visible-1234");
  const pages = [await suite.open("live/later%2F", { user: "root" }), await suite.open("keys/later%2Fpin", { user: "root" })];
  const showsValue = (page) => page.evaluate(() => [...document.querySelectorAll("main, textarea")].some((box) => (box.value ?? box.textContent).includes("visible-1234")));
  for (const page of pages) await eventually(() => showsValue(page));
  await suite.api("PUT", "/v1/kv/_tenure/secrets/later/pin", "");
  for (const page of pages) {
    await page.getByRole("img", { name: "Secret value" }).first().waitFor();
    await eventually(async () => !(await showsValue(page)));
  }
});

/** Marks a key while a dialog shows its value. */
async function assertMaskedOnceMarked(dialog, key) {
  await see(dialog, "hunter");
  await put(`_tenure/secrets/${key}`, "");
  await eventually(async () => !(await dialog.page().content()).includes("hunter"));
  await assertMasked(dialog);
}

test("the dialog that deletes a key masks its value when it becomes secret", async () => {
  await rotate("late/deleted");
  const { page, panel, dialog } = await open("late/deleted");
  await button(panel, "Delete").click();
  await assertMaskedOnceMarked(dialog, "late/deleted");
  await assertReveals(dialog, ["- hunter2"]);
  await button(dialog, "Delete key").click();
  await see(page, "Deleted late/deleted");
});

for (const state of ["present", "deleted"]) {
  test(`the dialog that restores a ${state} key masks its value when it becomes secret`, async () => {
    const key = `late/restored-${state}`;
    await rotate(key);
    if (state === "deleted") await suite.api("DELETE", `/v1/kv/${key}`);
    const { page, panel, dialog } = await open(key);
    await chooseTab(panel, "History");
    await panel.getByRole("radio").last().check();
    await button(panel, "Restore this version").click();
    await assertMaskedOnceMarked(dialog, key);
    await button(dialog, "Restore").click();
    await see(page, "Restored revision");
    assert.equal(await read(key), "hunter1");
  });
}

test("a promotion masks a value that becomes secret in the source", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "source" });
  await put("lifted/pin?ns=source", "hunter1");
  // It makes the plan offer to include secrets.
  await put("lifted/password", "kept by nobody");
  const { panel, dialog } = await open("lifted/");
  await chooseTab(panel, "Compare");
  await field(panel, "Compare with").selectOption("namespace");
  await field(panel, "Source namespace").selectOption("source");
  await field(panel, "Include secrets").check();
  await button(panel, "Promote to default…").click();
  await assertMaskedOnceMarked(dialog, "lifted/pin?ns=source");
  await see(dialog, "1 key will be marked as secret");
});
