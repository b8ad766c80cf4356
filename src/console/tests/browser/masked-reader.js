// The console for a user who may read secrets only masked. Every secret here contains "hunter".
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { button, field, row } from "../support/locators.js";

const MASKED = { actions: ["read-masked"], prefix: "shop/" };

const suite = setUpConsole({
  async prepare({ api, enableAuth }) {
    await api("POST", "/v1/namespaces", { name: "staging" });
    for (const ns of ["default", "staging"]) {
      await api("PUT", `/v1/kv/_tenure/secrets/*password?ns=${ns}`, "");
      for (const key of ["a/password", "b/password", "dev/password"]) await api("PUT", `/v1/kv/shop/${key}?ns=${ns}`, "hunter1");
      await api("PUT", `/v1/kv/shop/a/pool?ns=${ns}`, `pool of ${ns}`);
      await api("PUT", `/v1/roles/planner?ns=${ns}`, { rules: [MASKED, { actions: ["read"], prefix: "shop/dev/" }] });
    }
    await api("PUT", "/v1/kv/shop/a/password", "hunter2");
    await api("PUT", "/v1/roles/writer", { rules: [{ actions: ["write"], prefix: "shop/" }] });
    for (const [name, roles] of [["pat", ["planner"]], ["will", ["planner", "writer"]]]) {
      await api("POST", "/v1/users", { name, password: `${name}pw`, roles });
      await api("PUT", `/v1/guests/${name}?ns=staging`, { roles: ["planner"] });
    }
    await enableAuth();
  },
});

const see = (scope, text) => scope.getByText(text).first().waitFor();
const chooseTab = (scope, name) => scope.getByRole("tab", { name }).click();

async function open(path, user = "pat") {
  const page = await suite.open(`keys/${encodeURIComponent(path)}`, { user });
  return { page, panel: page.locator(".folder-panel, .key-panel"), dialog: page.getByRole("dialog") };
}

/** Checks that a secret is shown as masked, without an error and without a way to its value. */
async function assertWithheld(scope) {
  await scope.getByRole("img", { name: "Secret value" }).first().waitFor();
  for (const summary of await scope.locator(".change-list summary:has(.mask)").all()) {
    await summary.click();
    await see(scope, "You may read it only masked");
  }
  assert.equal(await scope.getByRole("button", { name: /^Reveal/ }).or(scope.locator(".code textarea")).count(), 0);
  assert.doesNotMatch(await scope.page().content(), /hunter|You do not have permission/);
}

async function compareWithStaging(panel) {
  await chooseTab(panel, "Compare");
  await field(panel, "Compare with").selectOption("namespace");
  await field(panel, "Source namespace").selectOption("staging");
}

test("the role editor grants the right, and the check tells it from a full one", async () => {
  const page = await suite.open("access/roles", { user: "root" });
  const dialog = page.getByRole("dialog");
  await see(row(page, "planner"), /read masked\s+keys that begin with\s+shop\//);
  await button(page, "New role").click();
  await field(dialog, "Name").fill("deployer");
  await field(dialog, "Action").selectOption("read masked");
  await field(dialog, "Prefix").fill("web/");
  await checkAccessibility(page);
  await button(dialog, "Create").click();
  await see(row(page, "deployer"), "read masked");
  assert.deepEqual((await suite.api("GET", "/v1/roles/deployer")).rules, [{ actions: ["read-masked"], prefix: "web/" }]);

  await page.evaluate(() => (location.hash = "#/access/check"));
  await field(page, "User").fill("pat");
  await field(page, "Prefix").fill("shop/");
  for (const [action, verdict] of [["read-masked", "Allowed for pat"], ["read", "Denied for pat"]]) {
    await field(page, "Action").selectOption(action);
    await button(page, "Check").click();
    await see(page, verdict);
  }
});

test("a secret's panel shows its facts and versions, but offers neither its value nor an editor", async () => {
  const { page, panel } = await open("shop/a/password", "will");
  await assertWithheld(panel);
  await see(panel.locator(".key-ttl"), "None");
  await checkAccessibility(page);
  await chooseTab(panel, "History");
  await panel.getByRole("radio").last().check();
  await assertWithheld(panel);
  assert.ok(await button(panel, "Restore this version").isDisabled());
});

test("plain keys, missing keys and secrets under a full right look as they do to any reader", async () => {
  const { page, panel } = await open("shop/a/pool");
  assert.equal(await page.locator(".code textarea").inputValue(), "pool of default");
  await page.evaluate(() => (location.hash = "#/keys/shop%2Fnone"));
  await see(panel, "This key does not exist");
  await page.evaluate(() => (location.hash = "#/keys/shop%2Fdev%2Fpassword"));
  await button(panel, "Reveal").click();
  assert.equal(await page.locator(".code textarea").inputValue(), "hunter1");
});

test("a folder, its history and a search show a secret as masked", async () => {
  const { page, panel } = await open("shop/a/");
  await assertWithheld(panel);
  await page.getByRole("radio", { name: "Values" }).check();
  await page.getByLabel("Search values").fill("pool of");
  await page.locator("mark", { hasText: "pool of" }).waitFor();
  await chooseTab(panel, "History");
  await panel.getByRole("button", { name: /^password/ }).first().click();
  await assertWithheld(panel);
});

test("Live shows a secret's change as masked", async () => {
  const page = await suite.open("live/shop%2Flive%2F", { user: "pat" });
  const main = page.getByRole("main");
  await page.getByText("Following", { exact: true }).waitFor();
  await suite.api("PUT", "/v1/kv/shop/live/password", "hunter1");
  await main.getByRole("button").filter({ hasText: "Created" }).click();
  await see(main, "You may read it only masked");
  await assertWithheld(main);
});

test("two masked secrets do not count as identical, and cannot be copied", async () => {
  const { panel, dialog } = await open("shop/a/", "will");
  await chooseTab(panel, "Compare");
  await field(panel, "Compare with").selectOption("folder");
  await field(panel, "Other folder").fill("shop/b/");
  await see(panel, "1 not compared");
  await assertWithheld(panel);
  await button(panel, "Copy").click();
  await field(dialog, "Copy to").fill("shop/b/");
  await see(dialog, "shop/a/password is secret, and you may read it only masked");
  assert.ok(await button(dialog, "Copy").isDisabled());
});

test("a download says that secret values are missing", async () => {
  const { page, panel, dialog } = await open("shop/b/");
  await button(panel, "Download").click();
  await see(dialog, "Secret values will be missing");
  const [download] = await Promise.all([page.waitForEvent("download"), button(dialog, "Download").click()]);
  const { key, secret, value } = JSON.parse(readFileSync(await download.path(), "utf8"));
  assert.deepEqual([key, secret, value], ["shop/b/password", true, undefined]);
});

test("a reader sees the plan of a promotion, in which a secret is possibly unchanged", async () => {
  const { page, panel } = await open("shop/a/");
  await compareWithStaging(panel);
  await field(panel, "Include secrets").check();
  for (const text of ["1 to overwrite", "1 possibly unchanged", "you need permission to write shop/a/"]) await see(panel, text);
  await see(panel.locator("summary", { hasText: "shop/a/password" }), "Possibly unchanged");
  await assertWithheld(panel);
  await checkAccessibility(page);
  assert.ok(await button(panel, "Promote to default…").isDisabled());
});

test("a writer can promote only after excluding the masked secrets", async () => {
  const { panel, dialog } = await open("shop/a/", "will");
  await compareWithStaging(panel);
  await field(panel, "Include secrets").check();
  await see(panel.getByRole("status").filter({ hasText: "You may read 1 secret in staging only masked" }), "shop/a/password");
  assert.ok(await button(panel, "Promote to default…").isDisabled());
  await field(panel, "Exclude keys").fill("password");
  await button(panel, "Promote to default…").click();
  await button(dialog, "Apply 1 change").click();
  await dialog.waitFor({ state: "detached" });
  assert.deepEqual([await suite.api("GET", "/v1/kv/shop/a/pool"), await suite.api("GET", "/v1/kv/shop/a/password")], ["pool of staging", "hunter2"]);
});
