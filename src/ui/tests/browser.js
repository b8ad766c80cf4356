// The console in a real browser, over three members that are killed and paused meanwhile.
// TENURE_BIN is the program, CHROMIUM the browser if it is not on the path by that name.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { after, before, test } from "node:test";
import { chromium } from "playwright-core";

const binary = process.env.TENURE_BIN ?? "tenure";
const executablePath = process.env.CHROMIUM ?? ["/usr/bin/chromium", "/usr/bin/google-chrome"].find(existsSync);
const [client, peer] = [28379, 28380];
const ports = [client, client + 100, client + 200];

/** @type {import("node:child_process").ChildProcessWithoutNullStreams} */
let cluster;
/** @type {import("playwright-core").Browser} */
let browser;
/** What a page complained of: nothing may be loaded from elsewhere, and no script may fail. @type {string[]} */
const complaints = [];

/** @param {string} method @param {string} path @param {string | object} [body] @param {Record<string, string>} [headers] @param {number} [port] */
async function api(method, path, body, headers = {}, port = client) {
  const isText = body === undefined || typeof body === "string";
  if (!isText) headers = { "content-type": "application/json", ...headers };
  const response = await fetch(`http://localhost:${port}${path}`, {
    method,
    headers,
    body: isText ? body : JSON.stringify(body),
  });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${text}`);
  return response.headers.get("content-type")?.includes("json") ? JSON.parse(text) : text;
}

/** @param {string} place @param {number} [port] */
async function open(place, port = client) {
  const context = await browser.newContext();
  const page = await context.newPage();
  page.on("pageerror", (error) => complaints.push(error.message));
  page.on("console", (message) => {
    const isExpected = /status of (401|403|404|409|412|503)|ERR_(CONNECTION|INCOMPLETE|EMPTY)/.test(message.text());
    if (message.type() === "error" && !isExpected) complaints.push(message.text());
  });
  await page.goto(`http://localhost:${port}/ui/#/${place}`);
  return page;
}

before(async () => {
  const ways = ["--client-port", `${client}`, "--peer-port", `${peer}`];
  cluster = spawn(binary, ["dev", "-n", "3", ...ways], { stdio: "pipe" });
  await new Promise((ready, failed) => {
    cluster.stdout.once("data", ready);
    cluster.once("exit", () => failed(new Error("the members did not start")));
  });
  browser = await chromium.launch({ executablePath });
});

after(async () => {
  await browser?.close();
  cluster.stdin.end("quit\n");
});

test("keys are found, edited into a conflict, and put back", { timeout: 60_000 }, async () => {
  await api("PUT", "/v1/kv/app/db/host", "one\ntwo\nthree");
  const page = await open("keys");
  await page.getByRole("button", { name: "app/" }).click();
  await page.getByRole("button", { name: "db/" }).click();
  await page.getByRole("link", { name: "host" }).click();
  const value = page.getByLabel("Value", { exact: true });
  await value.fill("one\ntwo\nTHREE");
  await api("PUT", "/v1/kv/app/db/host", "ONE\ntwo\nthree");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("Somebody else has changed this key").waitFor();
  await page.getByRole("button", { name: "Save this" }).click();
  await page.getByText("version 3").waitFor();
  assert.equal(await api("GET", "/v1/kv/app/db/host"), "ONE\ntwo\nTHREE", "both changes");
  await page.getByRole("tab", { name: "History" }).click();
  await page.getByRole("radio").last().check();
  await page.getByRole("button", { name: "Restore this version" }).click();
  await page.getByRole("button", { name: "Yes, write it again" }).click();
  await page.getByText("version 4").waitFor();
  assert.equal(await api("GET", "/v1/kv/app/db/host"), "one\ntwo\nthree");
  await page.getByRole("link", { name: "New" }).click();
  await page.getByLabel("Key", { exact: true }).fill("fresh");
  await page.getByLabel("Value", { exact: true }).fill("x");
  await page.getByRole("button", { name: "Create" }).click();
  await page.getByRole("heading", { name: "fresh" }).waitFor();
  const { items } = await api("GET", "/v1/kv?prefix=fresh");
  assert.equal(items[0].content_type, undefined, "nobody has declared a type");
  await page.getByLabel("Search names").fill("hos");
  await page.getByRole("link", { name: "app/db/host" }).waitFor();
  await page.getByLabel("Search names").fill("nowhere");
  await page.getByText("No key contains nowhere").waitFor();
});

test("stored text is never markup", { timeout: 30_000 }, async () => {
  const evil = `<img src=x onerror="document.title='owned'"><script>document.title='owned'</script>`;
  await api("PUT", `/v1/kv/${encodeURIComponent(evil)}`, evil);
  const page = await open(`keys/${encodeURIComponent(evil)}`);
  await page.getByRole("heading", { name: evil }).waitFor();
  await page.getByRole("tab", { name: "History" }).click();
  await page.locator(".diff").waitFor();
  assert.match(await page.title(), /Tenure/);
});

test("changes are followed while the leader is killed", { timeout: 90_000 }, async () => {
  const { leader } = await api("GET", "/v1/status");
  const number = Number(leader.slice(1));
  const other = ports[number % 3];
  const page = await open("live", other);
  await page.getByText("live", { exact: true }).waitFor();
  await api("PUT", "/v1/kv/before", "1", {}, other);
  await page.getByText("before", { exact: true }).waitFor();
  cluster.stdin.write(`kill ${number}\n`);
  for (let written = false; !written; ) {
    written = await api("PUT", "/v1/kv/after", "2", {}, other).then(() => true, () => false);
  }
  await page.getByText("after", { exact: true }).waitFor();
  await page.getByRole("link", { name: "Overview" }).click();
  await page.getByText("2 of 3 voters up: serving, the next loss stops it").waitFor();
  cluster.stdin.write(`restart ${number}\n`);
  await page.getByText("3 of 3 voters up").waitFor({ timeout: 30_000 });
});

test("a lock is seen and broken", { timeout: 30_000 }, async () => {
  await api("POST", "/v1/locks/deploy?ttl=60s");
  const page = await open("coordination");
  await page.getByRole("button", { name: "Break" }).click();
  await page.getByRole("button", { name: "Yes, take it away" }).click();
  await page.locator(".card", { hasText: "deploy" }).waitFor({ state: "detached" });
});

test("who lacks a right sees which, and nobody gets in without a password", { timeout: 60_000 }, async () => {
  await api("POST", "/v1/users", { name: "root", password: "rootpw", roles: ["root"] });
  await api("POST", "/v1/users", { name: "ann", password: "annpw", roles: ["reader"] });
  await api("PUT", "/v1/auth", { enabled: true }, { authorization: `Basic ${btoa("root:rootpw")}` });
  const page = await open("keys/app%2Fdb%2Fhost");
  const login = async (/** @type {string} */ password) => {
    await page.getByLabel("User").fill("ann");
    await page.getByLabel("Password").fill(password);
    await page.getByLabel("Password").press("Enter");
  };
  await login("wrong");
  await page.getByRole("alert").first().waitFor();
  await login("annpw");
  const value = page.getByLabel("Value", { exact: true });
  await value.fill("changed");
  assert.equal(await page.evaluate("document.cookie"), "", "no script reads the session");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("the right to write app/db/host").waitFor();
  await page.getByRole("button", { name: "Log out" }).click();
  await page.getByRole("heading", { name: "Log in" }).waitFor();
});

test("a namespace's own user logs in, learns her rights and changes her password", { timeout: 60_000 }, async () => {
  const root = { authorization: `Basic ${btoa("root:rootpw")}` };
  await api("POST", "/v1/namespaces", { name: "team" }, root);
  await api("PUT", "/v1/roles/dev?ns=team", { rules: [{ actions: ["read"], prefix: "app/" }] }, root);
  await api("POST", "/v1/users?ns=team", { name: "tina", password: "old", roles: ["dev"] }, root);
  const page = await open("");
  await page.getByLabel("User").fill("tina");
  await page.getByLabel("Password").fill("old");
  await page.getByLabel("Namespace").fill("team");
  await page.getByRole("button", { name: "Log in" }).click();
  await page.getByText("3 of 3 voters up").waitFor();
  await page.getByRole("link", { name: "Keys" }).click();
  await page.getByText("your rights: read every key that begins with app/").waitFor();
  await page.getByRole("link", { name: "Access" }).click();
  await page.getByLabel("Current password").fill("old");
  await page.getByLabel("New password").fill("new");
  await page.getByLabel("Repeat it").fill("new");
  await page.getByRole("button", { name: "Change" }).click();
  await page.getByText("Your password is changed").waitFor();
  await api("GET", "/v1/kv?ns=team&prefix=app/", undefined, { authorization: `Basic ${btoa("tina:new")}` });
});

test("no page had anything to complain of", () => assert.deepEqual(complaints, []));
