// The Live page, while a second client writes, connections break and the leader dies.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";

const change = (page, text) => page.getByRole("button").filter({ hasText: text });
const listKeys = (page) => page.locator(".changes .key").allInnerTexts();
const waitUntilFollowing = (page) => page.getByText("Following", { exact: true }).waitFor();

describe("one member", () => {
  const suite = setUpConsole({ prepare: (cluster) => cluster.enableAuth() });

  test("the feed begins with the history, shows differences as text, and can be paused", async () => {
    const markup = "<img src=x onerror=alert(1)>";
    for (const value of ["blue", markup]) await suite.api("PUT", "/v1/kv/app/color", value);
    const page = await suite.open("live", { user: "root" });
    await change(page, markup).click();
    await page.locator(".diff .removed", { hasText: "blue" }).waitFor();
    await checkAccessibility(page);
    await suite.api("DELETE", "/v1/kv/app/color");
    await page.getByText("1 new change").waitFor();
    assert.equal((await listKeys(page)).length, 2);
    await page.getByRole("button", { name: "Resume" }).click();
    await change(page, "Deleted").click();
    await page.locator(".diff .removed", { hasText: markup }).waitFor();
    await page.getByLabel("Prefix").fill("other/");
    await page.keyboard.press("Enter");
    await page.getByText("No changes yet").waitFor();
  });

  test("a difference leaves out unchanged lines and most of a very long line, until the whole value is asked for", async () => {
    const lines = Array.from({ length: 1200 }, (_, at) => `line ${at}`).join("\n");
    const long = "x".repeat(30_000);
    for (const value of [lines, lines.replace("line 600", "edited")]) await suite.api("PUT", "/v1/kv/big/lines", value);
    for (const value of [`${long}old`, `${long}new`]) await suite.api("PUT", "/v1/kv/big/long", value);
    const page = await suite.open("live/big%2F", { user: "root" });
    const difference = page.getByRole("group", { name: "Difference" });
    await change(page, "big/lines").first().click();
    await difference.getByText("597 unchanged lines").waitFor();
    await page.getByRole("button", { name: "Show the whole value" }).click();
    await page.getByText("Showing 1,000 of 1,201 lines").waitFor();
    await page.getByRole("button", { name: "Show more lines" }).click();
    await difference.getByText("line 1199").waitFor();

    await change(page, "big/long").first().click();
    await page.getByText("You see characters 29,801 to 30,003 of 30,003").waitFor();
    assert.equal(await difference.locator(".added").textContent(), `+ ${long.slice(-200)}new`);
    await checkAccessibility(page);
    await page.getByRole("button", { name: "Show the whole value" }).click();
    await page.getByRole("button", { name: "Show only the changes" }).waitFor();
    assert.equal(await difference.locator(".added").textContent(), `+ ${long}new`);
  });

  test("no change is lost or repeated while the page opens or reconnects, and missed ones are reported", async () => {
    const written = [];
    const write = async () => {
      written.unshift(`seq/${written.length}`);
      return suite.api("PUT", `/v1/kv/${written[0]}`, "x");
    };
    await write();
    const page = await suite.open("keys", { user: "root" });
    // This write falls between the page's reading of the log and its watch.
    await page.route(/\/v1\/watch.*seq.*after/, (route) => write().then(() => route.continue()), { times: 1 });
    await page.evaluate(() => (location.hash = "#/live/seq%2F"));
    await waitUntilFollowing(page);
    page.proxy.cut();
    await write();
    page.proxy.heal();
    await change(page, "seq/2").waitFor();
    assert.deepEqual(await listKeys(page), written);
    page.proxy.cut();
    for (let times = 0; times < 3; times++) await write();
    await suite.api("POST", "/v1/compact", { revision: (await write()).revision });
    page.proxy.heal();
    await page.getByText("Some changes are missing").waitFor();
    await waitUntilFollowing(page);
    await write();
    await change(page, written[0]).waitFor();
  });

  test("a flood draws a bounded list, and does not push out what the filter has found", async () => {
    const page = await suite.open("live/flood%2F", { user: "root" });
    await waitUntilFollowing(page);
    await page.getByLabel("Filter by").fill("needle");
    await suite.api("PUT", "/v1/kv/flood/needle", "x");
    const then = Array.from({ length: 125 }, (_, at) => ({ put: { key: `flood/${at}`, value: "x" } }));
    for (let times = 0; times < 40; times++) await suite.api("POST", "/v1/txn", { then });
    await suite.api("PUT", "/v1/kv/flood/last", "needle");
    await change(page, "flood/last").waitFor();
    assert.deepEqual(await listKeys(page), ["flood/last", "flood/needle"]);
    await page.getByLabel("Filter by").fill("");
    await page.getByText("of 5,002 that it has received").waitFor();
    assert.equal((await listKeys(page)).length, 100);
  });

  test("a namespace's user follows what she may read, and learns which right is missing", async () => {
    await suite.api("POST", "/v1/namespaces", { name: "team" });
    const setRules = (...targets) => suite.api("PUT", "/v1/roles/dev?ns=team", { rules: targets.map((target) => ({ actions: ["read"], ...target })) });
    await setRules({ prefix: "app/" });
    await suite.api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["dev"] });
    for (const key of ["app/a", "motd", "secret", "app/b"]) await suite.api("PUT", `/v1/kv/${key}?ns=team`, "x");
    const page = await suite.open("live", { user: "tina", userNs: "team" });
    await change(page, "app/b").waitFor();
    assert.equal(await page.getByLabel("Prefix").inputValue(), "app/");
    await setRules({ prefix: "app/" }, { key: "motd" });
    await change(page, "motd").waitFor();
    assert.deepEqual(await listKeys(page), ["app/b", "motd", "app/a"]);
    await page.getByLabel("Prefix").fill("secret");
    await page.keyboard.press("Enter");
    await page.getByText(/right to read every key that begins with secret/).waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), /No changes/);
  });
});

describe("three members", () => {
  const suite = setUpConsole({ size: 3 });

  test("changes are followed while the leader is killed", async () => {
    const leader = await eventually(async () => (await suite.api("GET", "/v1/status")).leader);
    const member = suite.cluster.members.find(({ name }) => name !== leader);
    const page = await suite.open("live", { member });
    await waitUntilFollowing(page);
    await suite.api("PUT", "/v1/kv/before", "1", { member });
    await change(page, "before").waitFor();
    await suite.cluster.kill(suite.cluster.members.find(({ name }) => name === leader));
    await eventually(() => suite.api("PUT", "/v1/kv/after", "2", { member }));
    await change(page, "after").first().waitFor();
    const { items } = await suite.api("GET", "/v1/log", undefined, { member });
    await eventually(async () => (await listKeys(page)).join() === items.map(({ key }) => key).join());
  });
});
