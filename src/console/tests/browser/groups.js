// Raft groups on Overview, Members and Namespaces.
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";
import { button, field, row } from "../support/locators.js";

const suite = setUpConsole({
  size: 3,
  async prepare({ api }) {
    // Groups need feature level 4, which a new cluster may not have reached yet.
    await eventually(async () => (await api("GET", "/v1/status")).feature_level >= 4);
    await api("POST", "/v1/groups", { members: ["n3"] });
    await api("POST", "/v1/namespaces", { name: "shop", group: 0 });
    await api("POST", "/v1/namespaces", { name: "team", group: 0 });
  },
});

const go = (page, title) => page.getByRole("navigation").getByRole("link", { name: title }).click();

test("a namespace moves to another group, and every page reports the loss of that group", async () => {
  const page = await suite.open("stores", { ns: "team" });
  await button(page, "Move shop").click();
  await field(page, "To").selectOption("Group 1 on n3");
  await button(page, "Move").click();
  await page.getByText("Moved the namespace shop to group 1.").waitFor({ timeout: 60_000 });
  await row(page, "shop").locator('[data-label="Group"]').getByText("1", { exact: true }).waitFor();

  await suite.cluster.kill(suite.cluster.members[2]);
  await row(page, "shop").getByText("unavailable").waitFor();
  assert.equal(await row(page, "shop").getByText("unknown").count(), 3);
  await checkAccessibility(page);

  await go(page, "Members");
  await row(page, "Group 1").filter({ hasText: /No leader.*n3 \(unreachable\)/ }).waitFor();
  await page.locator(".member", { hasText: /^n3.*Groups0, 1/ }).waitFor();
  await checkAccessibility(page);

  const stuck = await suite.open("", { ns: "shop" });
  await button(stuck, "Leave this namespace").click();
  await stuck.locator(".banner.bad").getByRole("heading", { name: "Group 1 has no leader" }).waitFor();
});
