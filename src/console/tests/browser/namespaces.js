// The list of namespaces, and its dialogs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { button, field, row } from "../support/locators.js";

const suite = setUpConsole({
  async prepare({ api, enableAuth }) {
    await api("POST", "/v1/namespaces", { name: "team", max_keys: 10, max_history: "7d", hosts: ["etcd.team.example"] });
    await api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw" });
    await api("POST", "/v1/users", { name: "ann", password: "annpw", roles: ["reader"] });
    await enableAuth();
  },
});

test("a namespace is created, edited beside another administrator, shown and deleted", async () => {
  const page = await suite.open("stores", { user: "root" });
  const dialog = page.getByRole("dialog");
  await button(page, "New namespace").click();
  await field(dialog, "Name").fill("team");
  await button(dialog, "Create").click();
  await dialog.getByText("A namespace with this name already exists").waitFor();
  await checkAccessibility(page);
  await field(dialog, "Name").fill("shop");
  await field(dialog, "Keys").fill("5");
  await field(dialog, "Size").fill("64 MiB");
  await button(dialog, "Create").click();
  await row(page, "shop").getByText("of 64.0 MiB").waitFor();

  await button(page, "Edit shop").click();
  await field(dialog, "Keys").fill("");
  await field(dialog, "Host names").fill("etcd.shop.example");
  await suite.api("PATCH", "/v1/namespaces/shop", { max_leases: 3 });
  await suite.api("PUT", "/v1/kv/a?ns=shop", "1");
  await button(dialog, "Save").click();
  await row(page, "etcd.shop.example").waitFor();
  const { max_keys, max_bytes, max_leases } = await suite.api("GET", "/v1/namespaces/shop");
  assert.deepEqual([max_keys, max_bytes, max_leases], [null, 64 << 20, 3]);
  await checkAccessibility(page);

  await button(row(page, "shop"), "Switch to shop").click();
  await row(page, "shop").getByText("current").waitFor();
  await button(page, "Delete shop").click();
  await dialog.getByText("This deletes 1 key").waitFor();
  assert.ok(await button(dialog, "Delete namespace").isDisabled());
  await field(dialog, "Type shop to confirm").fill("shop");
  await button(dialog, "Delete namespace").click();
  await row(page, "default").getByText("current").waitFor();
  assert.equal(await row(page, "shop").count(), 0);
});

test("a namespace's own user sees only that one, and it catches up after a broken connection", async () => {
  const page = await suite.open("stores", { user: "tina", userNs: "team" });
  await page.getByText("you need the cluster's role root").waitFor();
  await row(page, "team").getByText("0 of 10").waitFor();
  assert.equal(await page.locator("tbody tr").count(), 1);
  page.proxy.cut();
  await page.getByText("Connection lost").waitFor();
  await suite.api("PUT", "/v1/kv/a?ns=team", "1");
  page.proxy.heal();
  await row(page, "team").getByText("1 of 10").waitFor();
});

test("a user of the cluster who is not root learns which right is missing", async () => {
  const page = await suite.open("stores", { user: "ann" });
  await page.getByText("you need the cluster's role root").waitFor();
  assert.equal(await button(page, "New namespace").count(), 0);
});

test("a namespace's colour is set in its dialog, and marks the frame for every user", async () => {
  const page = await suite.open("stores", { user: "root" });
  const dialog = page.getByRole("dialog");
  await button(page, "New namespace").click();
  await field(dialog, "Name").fill("prod");
  await field(dialog, "Color").selectOption("red");
  await button(dialog, "Create").click();
  await row(page, "prod").locator(".color-badge[data-color=red]").getByText("prod", { exact: true }).waitFor();
  assert.equal(await page.locator(".top[data-color]").count(), 0);

  await suite.api("POST", "/v1/users?ns=prod", { name: "pat", password: "patpw" });
  const own = await suite.open("stores", { user: "pat", userNs: "prod" });
  const backgrounds = new Set();
  for (const color of ["orange", "yellow", "green", "blue", "purple", "red"]) {
    await suite.api("PATCH", "/v1/namespaces/prod", { color });
    await own.getByRole("banner").locator(`.color-badge[data-color=${color}]`).getByText("prod", { exact: true }).waitFor();
    backgrounds.add(await own.getByRole("banner").evaluate((top) => getComputedStyle(top).backgroundColor));
    await checkAccessibility(own);
  }
  assert.equal(backgrounds.size, 6);
  assert.doesNotMatch(await own.locator("body").innerText(), /\bred\b/i);
  await field(page, "Current namespace").selectOption("prod");
  await page.locator("select.color-badge").waitFor();
  await checkAccessibility(page);

  await row(page, "prod").locator(".color-badge[data-color=red]").getByText("prod", { exact: true }).waitFor();
  await button(page, "Edit prod").click();
  assert.equal(await field(dialog, "Color").inputValue(), "red");
  await field(dialog, "Color").selectOption("");
  await button(dialog, "Save").click();
  await own.locator(".top[data-color]").waitFor({ state: "detached" });
});
