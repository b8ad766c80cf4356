// Schemas: the editor's help and validation, and writes that a schema refuses.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { button, field } from "../support/locators.js";

const SCHEMA = {
  type: "object",
  required: ["pool"],
  additionalProperties: false,
  properties: {
    pool: { title: "Pool size", description: "Connections <b>per</b> process.", type: "integer", default: 0 },
    level: { enum: ["debug", "info"] },
    servers: { type: "array", items: { type: "object", properties: { port: { type: "integer" } } } },
  },
};

const suite = setUpConsole({ prepare: (cluster) => cluster.enableAuth() });

const put = async (key, value) => (await suite.api("PUT", `/v1/kv/${key}`, value)).revision;
const see = (scope, text) => scope.getByText(text).first().waitFor();
const seeViolation = (scope, text) => see(scope.getByRole("list", { name: "Violations" }), text);

/** Gives a folder valid keys and the schema. Returns the revision that replaced its invalid value. */
async function prepareFolder(prefix, ns = "default") {
  await put(`${prefix}pool?ns=${ns}`, "many");
  const revision = await put(`${prefix}pool?ns=${ns}`, "20");
  await put(`_tenure/schemas/${prefix}?ns=${ns}`, SCHEMA);
  return revision;
}

async function open(path, options) {
  const page = await suite.open(`keys/${encodeURIComponent(path)}`, { user: "root", ...options });
  const dryRuns = [];
  page.on("request", (request) => request.url().includes("dry_run") && dryRuns.push(request.postData()));
  return { page, dryRuns, panel: page.locator(".folder-panel, .key-panel"), editor: page.locator(".code textarea"), dialog: page.getByRole("dialog") };
}

test("the editor describes a field and validates it, for a namespace's user with few rights", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "team" });
  await suite.api("PUT", "/v1/roles/dev?ns=team", { rules: [{ actions: ["read", "write"], prefix: "shop/" }] });
  await suite.api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["dev"] });
  await prepareFolder("shop/", "team");
  const { page, panel, editor, dryRuns } = await open("shop/pool", { user: "tina", userNs: "team" });
  assert.match(await panel.getByRole("note").innerText(), /Pool size\s+Connections <b>per<\/b> process[^]*integer\s+Default\s+0/);
  await editor.clear();
  await editor.pressSequentially("twenty");
  await seeViolation(panel, /shop\/pool must be an integer.*twenty/);
  assert.ok(dryRuns.length < 4, dryRuns.join());
  await checkAccessibility(page);
  await button(panel, "Save").click();
  await seeViolation(panel.getByRole("alert"), "must be an integer");
  await editor.fill("25");
  await see(panel, "Matches the schema");
  assert.equal(await panel.getByRole("alert").count(), 0);
  assert.equal(await suite.api("GET", "/v1/kv/shop/pool?ns=team"), "20");
  await button(panel, "Save").click();
  await see(page, "Saved shop/pool");
});

test("a late verdict is ignored, and a key without a schema is not checked", async () => {
  await prepareFolder("late/");
  const { page, panel, editor } = await open("late/pool");
  let hold;
  const held = new Promise((resolve) => (hold = resolve));
  await page.route(/dry_run/, (route) => (route.request().postData() === "wrong" ? hold(route) : route.continue()));
  await editor.fill("wrong");
  const route = await held;
  await editor.fill("30");
  await see(panel, "Matches the schema");
  await route.continue();

  await put("free", "1");
  const other = await open("free");
  await other.editor.fill("2");
  await sleep(1000);
  assert.deepEqual(other.dryRuns, []);
  assert.equal(await panel.locator(".key-check").innerText(), "Matches the schema");
});

test("a new key shows the settings of its folder, and is validated", async () => {
  await prepareFolder("fresh/");
  const { page, panel, editor } = await open("new:fresh/");
  await see(panel.getByRole("note"), "servers");
  await field(panel, "Key").fill("fresh/levl");
  await editor.fill("info");
  await seeViolation(panel, "fresh/levl");
  await button(panel, "Create").click();
  await seeViolation(panel.getByRole("alert"), "fresh/levl");
  await field(panel, "Key").fill("fresh/level");
  await see(panel, "Matches the schema");
  assert.match(await panel.getByRole("note").innerText(), /Allowed values\s+debug\s+info/);
  await checkAccessibility(page);
  await field(panel, "Key").fill("fresh/servers");
  await field(panel, "Type").selectOption("application/json");
  await editor.fill('[{"port":"http"}]');
  await seeViolation(panel, "fresh/servers at /0/port must be an integer");
  await editor.fill('[{"port":80}]');
  await button(panel, "Create").click();
  await see(page, "Created fresh/servers");
});

test("a refused delete and restore of a key list the violations", async () => {
  await prepareFolder("one/");
  await put("one/level", "info");
  const { page, panel, dialog } = await open("one/pool");
  await button(panel, "Delete").click();
  await button(dialog, "Delete key").click();
  await seeViolation(dialog, "one/pool");
  await checkAccessibility(page);
  await button(dialog, "Cancel").click();
  await panel.getByRole("tab", { name: "History" }).click();
  await panel.getByRole("radio").last().check();
  await button(panel, "Restore this version").click();
  await button(dialog, "Restore").click();
  await seeViolation(dialog, "one/pool must be an integer");
});

test("a refused undo, restore, promotion and copy list the violations", async () => {
  const revision = await prepareFolder("all/");
  await suite.api("POST", "/v1/namespaces", { name: "staging" });
  await put("all/pool?ns=staging", "few");
  await put("loose/pool", "some");
  const { panel, dialog } = await open("all/");
  await panel.getByRole("tab", { name: "History" }).click();
  for (const action of [`Undo revision ${revision}`, `Restore to revision ${revision - 1}`]) {
    await button(panel, action).click();
    await seeViolation(dialog, "all/pool must be an integer");
    await button(dialog, "Cancel").click();
  }
  await panel.getByRole("tab", { name: "Compare" }).click();
  await field(panel, "Compare with").selectOption("namespace");
  await field(panel, "Source namespace").selectOption("staging");
  await seeViolation(panel, "all/pool must be an integer");

  const loose = await open("loose/");
  await button(loose.panel, "Copy").click();
  await field(loose.dialog, "Copy to").fill("all/");
  await button(loose.dialog, "Copy 1 key").click();
  await seeViolation(loose.dialog, "all/pool must be an integer");
});
