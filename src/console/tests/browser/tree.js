// The Keys page's tree and search, while a second client changes the keys.
import assert from "node:assert/strict";
import { test } from "node:test";
import { PHONE, checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";

const MANY = 12_000;
const MARKUP = `<img src=x onerror="document.title='owned'">`;
const numbered = (at) => `k${String(at).padStart(5, "0")}`;
const base64 = (bytes) => Buffer.from(bytes, "latin1").toString("base64");

async function putAll(api, entries, query = "") {
  const batches = Array.from({ length: Math.ceil(entries.length / 128) }, (_, at) => entries.slice(at * 128, at * 128 + 128));
  await Promise.all(batches.map((batch) => api("POST", `/v1/txn${query}`, { then: batch.map((put) => ({ put: { value: "1", ...put } })) })));
}

const suite = setUpConsole({
  async prepare({ api, enableAuth }) {
    await putAll(api, ["app/color", "app/db/host", "app/db/port", "other/x", "top"].map((key) => ({ key })));
    await putAll(api, Array.from({ length: MANY }, (_, at) => ({ key: `many/${numbered(at)}`, value: `value ${at}.` })));
    for (const name of ["team", "odd", "blank"]) await api("POST", "/v1/namespaces", { name });
    await putAll(api, ["app/a", "secret/b", "shared/motd", "shared/hidden"].map((key) => ({ key })), "?ns=team");
    await enableAuth();
    const rules = [{ prefix: "app/" }, { key: "shared/motd" }, { key: "unset" }].map((rule) => ({ actions: ["read"], ...rule }));
    await api("PUT", "/v1/roles/dev?ns=team", { rules });
    await api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["dev"] });
    await api("POST", "/v1/users", { name: "nora", password: "norapw", roles: [] });
  },
});

const open = (route, options) => suite.open(route, { user: "root", ...options });
const item = (page, name) => page.getByRole("treeitem", { name, exact: true });
const shows = (read, expected) => eventually(async () => (assert.deepEqual(await read(), expected), true));
const rowsAre = (page, names) => shows(() => page.getByRole("treeitem").evaluateAll((rows) => rows.map((row) => row.ariaLabel)), names);
const matchesAre = (page, texts) => shows(() => page.locator(".results li").allTextContents(), texts);
const activeIs = (page, name) =>
  shows(() => page.getByRole("tree").evaluate((tree) => document.getElementById(tree.getAttribute("aria-activedescendant")).ariaLabel), name);
const isInView = (locator) =>
  eventually(() => locator.evaluate((element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return element.contains(document.elementFromPoint(x + width / 2, y + height / 2));
  }));

test("the tree works by keyboard", async () => {
  const page = await open("keys");
  await rowsAre(page, ["app/", "many/", "other/", "top"]);
  await page.keyboard.press("/");
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("ArrowRight");
  await rowsAre(page, ["app/", "db/", "color", "many/", "other/", "top"]);
  for (const [key, name] of [["ArrowRight", "db/"], ["ArrowDown", "color"], ["ArrowLeft", "app/"], ["End", "top"], ["PageUp", "app/"], ["PageDown", "top"]]) {
    await page.keyboard.press(key);
    await activeIs(page, name);
  }
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "top", exact: true }).waitFor();
  await checkAccessibility(page);
  await page.getByRole("button", { name: "Close all folders" }).click();
  await rowsAre(page, ["app/", "many/", "other/", "top"]);
});

test("the tree follows changes, and catches up after a break", async () => {
  const page = await open("keys", { ns: "blank" });
  await page.getByRole("region", { name: "Find keys" }).getByText("--ns blank put app/color blue").waitFor();
  await putAll(suite.api, [{ key: "a/1" }, { key: "b/c/1" }], "?ns=blank");
  await item(page, "a/").click();
  await rowsAre(page, ["a/", "1", "b/"]);
  await suite.api("POST", "/v1/locks/deploy?ttl=60s&ns=blank");
  await suite.api("PUT", "/v1/kv/a/2?ns=blank", "1");
  await suite.api("DELETE", "/v1/kv/b/c/1?ns=blank");
  await rowsAre(page, ["a/", "1", "2"]);
  await shows(() => item(page, "a/").getAttribute("aria-description"), "2 keys");
  page.proxy.cut();
  await suite.api("DELETE", "/v1/kv/a/1?ns=blank");
  await suite.api("PUT", "/v1/kv/z?ns=blank", "1");
  page.proxy.heal();
  await rowsAre(page, ["a/", "2", "z"]);
});

test("a long folder keeps the document small, and is not loaded again for a change", async () => {
  const page = await open("keys/many%2F");
  await item(page, numbered(0)).waitFor();
  const tree = page.getByRole("tree");
  await tree.evaluate((element) => (element.scrollTop = 3000 * 30));
  await item(page, numbered(3005)).click();
  await isInView(page.getByRole("heading", { name: `many/${numbered(3005)}` }));
  await page.getByLabel("Prefix", { exact: true }).fill("many/");
  await item(page, numbered(3005)).and(page.locator("[aria-level='1']")).waitFor();
  await activeIs(page, numbered(3005));
  await tree.press("End");
  await activeIs(page, numbered(MANY - 1));
  await isInView(item(page, numbered(MANY - 1)));
  assert.ok((await page.getByRole("treeitem").count()) < 60);

  // Once a change has arrived, the watch has begun, and what is loaded again because of that is on its way.
  await suite.api("DELETE", `/v1/kv/many/${numbered(MANY - 2)}`);
  await item(page, numbered(MANY - 2)).waitFor({ state: "detached" });
  const restarts = [];
  page.on("request", (request) => /delimiter=/.test(request.url()) && !/cursor=/.test(request.url()) && restarts.push(request.url()));
  let isWriting = true;
  const writing = (async () => {
    for (let at = 0; isWriting; at++) await suite.api("PUT", `/v1/kv/many/a${at}`, "1");
  })();
  await suite.api("PUT", `/v1/kv/many/${numbered(MANY - 2)}`, "1");
  await isInView(item(page, numbered(MANY - 2))).finally(() => (isWriting = false));
  await writing;
  await suite.api("DELETE", "/v1/kv?prefix=many/a");
  assert.ok(restarts.length <= 1, restarts.join(" "));
});

test("the address reveals its key, and a phone shows one pane at a time", async () => {
  const page = await open(`keys/many%2F${numbered(11_000)}`, { viewport: PHONE });
  await page.getByRole("heading", { name: numbered(11_000) }).waitFor();
  assert.equal(await page.getByRole("tree").isVisible(), false);
  await page.getByRole("link", { name: "Back to the keys" }).click();
  await isInView(item(page, numbered(11_000)));
  await page.keyboard.press("Home");
  await item(page, "app/").click();
  await item(page, "color").click();
  await isInView(page.getByRole("heading", { name: "app/color" }));
});

test("a key is still revealed if the user goes back to the tree before its row is loaded", async () => {
  const page = await open("keys", { viewport: PHONE });
  await item(page, "many/").waitFor();
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route(/cursor=/, (route) => released.then(() => route.continue()));
  await page.evaluate((name) => (location.hash = `#/keys/many%2F${name}`), numbered(11_000));
  await page.getByRole("link", { name: "Back to the keys" }).click();
  await page.getByRole("tree").waitFor();
  release();
  await isInView(item(page, numbered(11_000)));
});

test("keys with slashes anywhere, markup or any bytes can be reached", async () => {
  const [binary, nested] = [base64("\xff\xfe"), base64("\xfd/x")];
  const keys = ["/registry/pod", "a//b", "a/", "new:x", MARKUP].map((key) => ({ key }));
  await putAll(suite.api, [...keys, { key_base64: binary }, { key_base64: nested }], "?ns=odd");
  const page = await open("keys/%2Fregistry%2Fpod", { ns: "odd" });
  await rowsAre(page, ["/", "registry/", "pod", "a/", "\uFFFD/", MARKUP, "new:x", `base64:${binary}`]);
  await page.getByRole("button", { name: "Close all folders" }).click();
  await item(page, "a/").click();
  await item(page, "/").and(page.locator("[aria-level='2']")).click();
  await item(page, "\uFFFD/").click();
  for (const [label, name = label] of [["b", "a//b"], ["a/"], ["new:x"], [MARKUP], [`base64:${binary}`], [`base64:${nested}`]]) {
    const key = item(page, label).and(page.locator(".is-key"));
    await key.click();
    await key.and(page.locator("[aria-selected=true]")).waitFor();
    await page.getByRole("heading", { name, exact: true }).waitFor();
  }
  assert.match(await page.title(), /Tenure/);
});

test("a namespace's own user sees and searches exactly what she may read", async () => {
  const page = await suite.open("keys", { user: "tina", userNs: "team" });
  await rowsAre(page, ["app/", "a", "shared/motd", "unset"]);
  await shows(() => item(page, "unset").getAttribute("aria-description"), "does not exist");
  await suite.api("PUT", "/v1/kv/app/b?ns=team", "2");
  await rowsAre(page, ["app/", "a", "b", "shared/motd", "unset"]);
  await page.getByLabel("Search names").fill("a");
  await matchesAre(page, ["app/a", "app/b", "shared/motd"]);
  await page.getByLabel("Prefix", { exact: true }).fill("secret/");
  await page.getByText("You need permission to read keys that begin with secret/").waitFor();
});

test("a user without rights is told which one is missing", async () => {
  const page = await suite.open("keys", { user: "nora" });
  await page.getByRole("region", { name: "Find keys" }).getByText("You need permission to read keys.").waitFor();
});

test("a user who may read only a range is told to enter a prefix, and sees its keys", async () => {
  await suite.api("PUT", "/v1/roles/range", { rules: [{ actions: ["read"], start: "a", end: "c" }] });
  await suite.api("POST", "/v1/users", { name: "rita", password: "ritapw", roles: ["range"] });
  const page = await suite.open("keys", { user: "rita" });
  await page.getByText("Enter a prefix that you may read").waitFor();
  await page.getByLabel("Prefix", { exact: true }).fill("app/");
  await rowsAre(page, ["db/", "color"]);
});

test("a search in names finds keys at any depth, and says where it stopped", async () => {
  const page = await open("keys");
  const search = page.getByLabel("Search names");
  await search.fill("hos");
  await matchesAre(page, ["app/db/host"]);
  await suite.api("PUT", "/v1/kv/other/ghost", "1");
  await matchesAre(page, ["app/db/host", "other/ghost"]);
  await suite.api("DELETE", "/v1/kv/other/ghost");
  await matchesAre(page, ["app/db/host"]);
  await search.fill("nowhere");
  await page.getByText("No key contains nowhere").waitFor();
  await search.fill("x".repeat(200));
  await page.getByText("This is too long to search for").waitFor();
  await search.fill("k000");
  await page.getByText("100 matches", { exact: true }).waitFor();
  await search.fill("k0");
  await page.getByRole("button", { name: "Search further" }).click();
  await page.getByText("400 matches so far", { exact: true }).waitFor();
});

test("a search in values marks what it found, and stays current", async () => {
  const page = await open("keys");
  await page.getByRole("radio", { name: "Values" }).check();
  await page.getByLabel("Search values").fill("VALUE 11500.");
  await matchesAre(page, ["many/k11500value 11500."]);
  await suite.api("PUT", "/v1/kv/app/note", "<b>value 11500.</b>");
  await suite.api("PUT", "/v1/kv/many/k11500", "changed");
  await matchesAre(page, ["app/note<b>value 11500.</b>"]);
  assert.equal(await page.locator(".results mark").textContent(), "value 11500.");
  await checkAccessibility(page);
  page.proxy.cut();
  await suite.api("DELETE", "/v1/kv/app/note");
  await suite.api("PUT", "/v1/kv/other/note", "value 11500.");
  page.proxy.heal();
  await matchesAre(page, ["other/notevalue 11500."]);
  await page.getByLabel("Prefix", { exact: true }).fill("app/");
  await page.getByText("No value contains VALUE 11500.").waitFor();
});
