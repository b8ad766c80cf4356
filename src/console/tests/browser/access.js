// Users, roles, tokens, the check of rights, and one's own account.
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { startCluster } from "../support/cluster.js";
import { button, field, row } from "../support/locators.js";

const suite = setUpConsole({
  async prepare({ api, enableAuth }) {
    await api("POST", "/v1/namespaces", { name: "team" });
    await api("PUT", "/v1/roles/dev?ns=team", { rules: [{ actions: ["read"], prefix: "app/" }] });
    await api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["dev"] });
    await api("POST", "/v1/users?ns=team", { name: "boss", password: "bosspw", roles: ["root"] });
    await enableAuth();
  },
});

const whoami = (authorization, query = "") => suite.api("GET", `/v1/auth/whoami${query}`, undefined, { headers: { authorization } });
const basic = (user, password) => `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}`;

async function submit(page, name) {
  await button(page.getByRole("dialog"), name).click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

test("a user is created, edited beside another administrator, and deleted", async () => {
  const name = "<b>a/../n?</b>";
  const path = `/v1/users/${Buffer.from(name).toString("base64url")}?name_encoding=base64url`;
  const page = await suite.open("access", { user: "root" });
  const dialog = page.getByRole("dialog");
  await button(page, "New user").click();
  await field(dialog, "Name").fill("root");
  await field(dialog, "operator").check();
  await dialog.getByText("The role operator is equivalent to root").waitFor();
  await button(dialog, "Create").click();
  await dialog.getByText("A user with this name already exists").waitFor();
  await checkAccessibility(page);
  await field(dialog, "Name").fill(name);
  await submit(page, "Create");

  await button(page, `Edit the roles of ${name}`).click();
  await field(dialog, "operator").uncheck();
  await field(dialog, "reader").check();
  await suite.api("PATCH", path, { roles: ["operator", "backup"] });
  await submit(page, "Save");
  assert.deepEqual((await suite.api("GET", path)).roles.sort(), ["backup", "reader"]);

  await button(page, `Set the password of ${name}`).click();
  await field(dialog, "New password").fill("secret");
  await field(dialog, "Repeat password").fill("secret");
  await submit(page, "Set password");
  const headers = { authorization: basic(name, "secret") };
  await suite.api("POST", "/v1/leases", { ttl: "1h" }, { headers });
  await checkAccessibility(page);

  await button(page, `Delete ${name}`).click();
  await dialog.getByText("The user holds 1 lease").waitFor();
  await dialog.getByRole("checkbox").check();
  await submit(page, "Delete user");
  await row(page, name).waitFor({ state: "detached" });
  assert.equal((await suite.api("GET", "/v1/status")).leases, 0);
});

test("a role's edit keeps binary rules and what somebody else granted meanwhile", async () => {
  const page = await suite.open("access/roles", { user: "boss", userNs: "team" });
  const dialog = page.getByRole("dialog");
  const rule = (number) => dialog.getByRole("group", { name: `Rule ${number}`, exact: true });
  await button(page, "New role").click();
  await field(dialog, "Name").fill("web");
  await field(rule(1), "Prefix").fill("web/");
  await button(dialog, "Add a rule").click();
  await field(rule(2), "Applies to").selectOption("key");
  await field(rule(2), "Key").fill("base64:/w==");
  await button(dialog, "Add a rule").click();
  await field(rule(3), "Applies to").selectOption("locks");
  await field(rule(3), "Action").selectOption("lock");
  await field(rule(3), "Name").fill("deploy*");
  await submit(page, "Create");
  assert.equal(await row(page, "built in").getByRole("button").count(), 0);

  await button(page, "Edit web").click();
  await suite.api("PATCH", "/v1/roles/web?ns=team", { grant: [{ actions: ["read"], start: "a", end: "c" }] });
  await dialog.getByText("This role was changed by someone else").waitFor();
  await checkAccessibility(page);
  await field(rule(2), "Action").selectOption("read,write");
  await button(dialog, "Remove rule 1").click();
  await field(dialog, "Name").fill("site");
  await submit(page, "Save");
  assert.deepEqual((await suite.api("GET", "/v1/roles/site?ns=team")).rules, [
    { actions: ["read"], start: "a", end: "c" },
    { actions: ["read", "write"], prefix: "web/" },
    { actions: ["read"], key_base64: "/w==" },
  ]);

  await button(page, "Edit site").click();
  await button(dialog, "Remove rule 1").click();
  await suite.api("PUT", "/v1/roles/site?ns=team", { rules: [] });
  await button(dialog, "Save").click();
  await dialog.getByText("Nothing was saved").waitFor();
  await submit(page, "Cancel");
  await checkAccessibility(page);
  await button(page, "Delete site").click();
  await submit(page, "Delete role");
  await row(page, "site").waitFor({ state: "detached" });
});

test("a token is created, replaced and revoked, and the list catches up after a broken connection", async () => {
  const page = await suite.open("access/tokens", { user: "root", ns: "team" });
  const dialog = page.getByRole("dialog");
  const create = async () => {
    await button(dialog, "Create").click();
    return `Bearer ${await dialog.locator(".command code").textContent()}`;
  };
  await page.getByText("--ns team token add").waitFor();
  await button(page, "New token").click();
  await field(dialog, "Name").fill("pipeline");
  await field(dialog, "dev").check();
  const first = await create();
  await submit(page, "Done");
  assert.deepEqual((await whoami(first)).roles, ["dev"]);

  await button(page, "Replace pipeline").click();
  assert.equal(await field(dialog, "Lifetime").inputValue(), "90d");
  await field(dialog, "Lifetime").fill("2d");
  await checkAccessibility(page);
  const second = await create();
  await whoami(first);
  await submit(page, "Revoke the old token");
  await assert.rejects(whoami(first), /unauthenticated/);
  assert.equal((await whoami(second)).user, "pipeline");
  assert.ok(!(await page.content()).includes(second.slice(7)), "the secret is shown once");

  page.proxy.cut();
  await page.getByText("Connection lost").waitFor();
  await suite.api("POST", "/v1/tokens?ns=team", { name: "laptop", user: "boss" });
  page.proxy.heal();
  await row(page, "laptop").waitFor();
  await checkAccessibility(page);
  await button(page, "Revoke pipeline").click();
  await submit(page, "Revoke token");
  await assert.rejects(whoami(second), /unauthenticated/);
});

test("the check says who may, and follows a change of rights", async () => {
  const page = await suite.open("access/check", { user: "root", ns: "team" });
  await field(page, "User").fill("tina");
  await field(page, "Prefix").fill("pay/");
  await button(page, "Check").click();
  await page.getByText("Denied for tina").waitFor();
  await suite.api("PATCH", "/v1/roles/dev?ns=team", { grant: [{ actions: ["read"], prefix: "pay/" }] });
  await page.getByText("Allowed for tina").waitFor();
  await row(page, "dev").getByText("tina").waitFor();
  await checkAccessibility(page);
});

test("a namespace's own user learns her rights and which one is missing, and changes her password", async () => {
  const page = await suite.open("access", { user: "tina", userNs: "team" });
  await page.getByRole("list", { name: "Your permissions" }).getByText("read keys that begin with app/").waitFor();
  const change = async (current, repeated) => {
    await field(page, "Current password").fill(current);
    await field(page, "New password").fill("new");
    await field(page, "Repeat password").fill(repeated);
    await button(page, "Change password").click();
  };
  await change("tinapw", "other");
  await page.getByText("The new passwords do not match").waitFor();
  await change("wrong", "new");
  await page.getByText("This is not your current password").waitFor();
  await checkAccessibility(page);
  await change("tinapw", "new");
  await page.getByText("Changed your password").waitFor();
  await whoami(basic("tina", "new"), "?ns=team");
  await page.getByRole("tab", { name: "Users" }).click();
  await page.getByText("You need the role root to see and change users").waitFor();
});

test("a namespace's root makes a user of the cluster a guest, who then lands in that namespace", async () => {
  await suite.api("POST", "/v1/users", { name: "gina", password: "ginapw" });
  const page = await suite.open("access/guests", { user: "boss", userNs: "team" });
  await button(page, "New guest").click();
  await page.getByRole("dialog").getByRole("checkbox", { name: "root" }).check();
  await field(page, "Name").fill("nobody");
  await button(page.getByRole("dialog"), "Save").click();
  await page.getByText("The cluster has no user nobody").waitFor();
  await field(page, "Name").fill("gina");
  await checkAccessibility(page);
  await submit(page, "Save");
  await row(page, "gina").getByText("root").waitFor();

  const guest = await suite.open("access", { user: "gina" });
  await guest.waitForURL(/\?ns=team#/);
  await guest.getByLabel("Current namespace").selectOption("default");
  await guest.getByText("root@team").waitFor();
  await guest.getByLabel("Current namespace").selectOption("team");
  await guest.getByRole("tab", { name: "Guests" }).click();
  await row(guest, "gina").getByText("you").waitFor();
  await button(page, "Remove gina").click();
  await submit(page, "Remove guest");
  await assert.rejects(whoami(basic("gina", "ginapw"), "?ns=team"), /forbidden/);
});

test("authentication is turned on for the whole cluster, from within a namespace too", async (context) => {
  const cluster = await startCluster();
  context.after(cluster.stop);
  await cluster.api("POST", "/v1/namespaces", { name: "team" });
  const page = await suite.open("access", { ns: "team", member: cluster.members[0] });
  await page.getByText("No users yet").waitFor();
  await checkAccessibility(page);
  await button(page, "Turn authentication on").click();
  await field(page, "Password of root").fill("rootpw");
  await field(page, "Repeat password").fill("rootpw");
  await button(page, "Turn it on").click();
  await button(page, "Log out").waitFor();
  await assert.rejects(cluster.api("GET", "/v1/users"), /unauthenticated/);
});
