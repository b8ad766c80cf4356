// The Services page, while instances come, fall behind and go.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { binary, eventually } from "../support/cluster.js";

const suite = setUpConsole({ prepare: (cluster) => cluster.enableAuth() });
const row = (page, table, text) => page.getByRole("table", { name: table }).getByRole("row").filter({ hasText: text });

test("an instance is listed while it passes its check, and its service stays after it has left", async (context) => {
  const page = await suite.open("services", { user: "root" });
  await page.getByText("No service is registered").waitFor();
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = `127.0.0.1:${server.address().port}`;
  const words = ["register", "web/1", address, "--check", `tcp://${address}`, "--every", "200ms", "--check-timeout", "20s", "--meta", "version=1.4", "--ttl", "10m"];
  const env = { ...process.env, TENURE_ENDPOINTS: `127.0.0.1:${suite.cluster.members[0].port}` };
  const register = spawn(binary, ["--user", "root:rootpw", ...words], { env, stdio: "ignore" });
  context.after(() => (register.kill("SIGKILL"), server.close()));
  await row(page, "Services", "web").getByText("1 healthy").waitFor();
  await page.getByRole("link", { name: "web", exact: true }).click();
  await row(page, "Instances", address).getByText("of 10 min").waitFor();
  assert.match(await row(page, "Instances", address).innerText(), /Healthy.*version=1\.4\s+\d+ s/s);
  server.close();
  await page.getByText("web has no instances").waitFor();
  await row(page, "Left recently", address).getByText(/failed its check: .*refused/i).waitFor();
  await suite.api("PUT", "/v1/services/web/1/maintenance", "new disk");
  await row(page, "Left recently", address).getByText("In maintenance, started by root: new disk").waitFor();
  await page.getByRole("link", { name: "All services" }).click();
  await row(page, "Services", "web").getByText("No instances").waitFor();
});

test("other ways to register are shown as text, and the page catches up after a break", async () => {
  const markup = "<img src=x onerror=alert(1)>";
  await suite.api("PUT", "/v1/kv/services/db/ttl?ttl=1h", { address: "db1:5432", node: "rack-4", meta: { note: markup } });
  await suite.api("PUT", "/v1/kv/services/db/bare", "db2:5432");
  await suite.api("PUT", "/v1/kv/services/db/odd", markup);
  const page = await suite.open("services/db", { user: "root" });
  await row(page, "Instances", "rack-4").getByText("of 60 min").waitFor();
  await page.getByText(`note=${markup}`).waitFor();
  assert.match(await row(page, "Instances", "db2:5432").innerText(), /Unchecked.*No lease/s);
  await row(page, "Instances", "odd").getByText("skips this instance").waitFor();
  page.proxy.cut();
  await suite.api("DELETE", "/v1/kv/services/db/bare");
  page.proxy.heal();
  await row(page, "Left recently", "db2:5432").getByText("deregistered by root").waitFor();
  await checkAccessibility(page);
  await page.getByRole("link", { name: "All services" }).click();
  await page.getByLabel("Search services").fill("RACK-4");
  await row(page, "Services", "web").waitFor({ state: "detached" });
  await row(page, "Services", "db").getByText("2 unchecked").waitFor();
  await checkAccessibility(page);
});

test("the end of a maintenance is not called a deletion", async () => {
  await suite.api("PUT", "/v1/kv/services/cache/1?ttl=1h", "cache1:6379");
  await suite.api("PUT", "/v1/services/cache/1/maintenance", "");
  const page = await suite.open("services/cache", { user: "root" });
  await row(page, "Left recently", "cache1:6379").getByText("In maintenance").waitFor();
  await suite.api("DELETE", "/v1/services/cache/1/maintenance");
  await row(page, "Left recently", "cache1:6379").getByText("Its maintenance was ended by root").waitFor();
});

test("the instances of a rollout show the state of their programs", async () => {
  const states = { a: { state: "failing", why: "it crashed" }, b: { state: "held" }, c: { state: "current", health: "failing" } };
  for (const [name, meta] of Object.entries(states)) await suite.api("PUT", `/v1/kv/services/rolling.shop/${name}?ttl=1h`, { meta });
  await suite.api("PUT", "/v1/kv/services/rolling.shop/@rollout", { good: [], attempts: [] });
  const page = await suite.open("services/rolling.shop", { user: "root" });
  await page.getByText("2 failing").waitFor();
  await row(page, "Instances", "shop/b").getByText("Behind").waitFor();
  assert.equal(await page.getByText("@rollout").count(), 0);
});

test("an instance that stops renewing is overdue, and leaves when its lease expires", async () => {
  const page = await suite.open("services/late", { user: "root" });
  await page.getByText("No instance of late is registered").waitFor();
  // The last third of a short lease passes too quickly for a loaded machine, so it is tried until it was seen.
  await eventually(async () => {
    await suite.api("PUT", "/v1/kv/services/late/1?ttl=7s", "late:80");
    await row(page, "Instances", "late:80").getByText("Overdue").waitFor({ timeout: 8000 });
    return true;
  }, 90_000);
  await row(page, "Left recently", "late:80").getByText("It lost contact").waitFor();
});

test("hundreds of instances take few requests, and a compacted history is not guessed at", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "big" });
  const puts = (from) => Array.from({ length: 100 }, (_, at) => ({ put: { key: `services/many/${from + at}`, value: "h:1", ttl: "1h" } }));
  for (const from of [0, 100, 200]) await suite.api("POST", "/v1/txn?ns=big", { then: puts(from) });
  const { revision } = await suite.api("PUT", "/v1/kv/services/many/new?ns=big", "h:2");
  await suite.api("POST", "/v1/compact?ns=big", { revision });
  const page = await suite.open("services/none", { user: "root", ns: "big" });
  const paths = [];
  page.on("request", (request) => paths.push(new URL(request.url()).pathname));
  await page.evaluate(() => (location.hash = "#/services/many"));
  await page.getByText("Showing 50 of 301 instances").waitFor();
  await page.getByText("of 60 min").first().waitFor();
  await row(page, "Instances", "h:1").first().getByText("at least").waitFor();
  const asked = (pattern) => paths.filter((path) => pattern.test(path)).length;
  assert.ok(asked(/leases\/./) <= 12 * asked(/leases$/) && asked(/log|history|ttl/) < 10, paths.join("\n"));
  await page.getByRole("button", { name: "Show more instances" }).click();
  await page.getByText("Showing 100 of 301 instances").waitFor();
  page.proxy.cut();
  await suite.api("DELETE", "/v1/kv?ns=big&prefix=services/");
  await suite.api("PUT", "/v1/kv/other?ns=big", "1");
  await suite.api("POST", "/v1/compact?ns=big", { revision: (await suite.api("PUT", "/v1/kv/other?ns=big", "2")).revision });
  page.proxy.heal();
  await page.getByRole("alert").getByText("the history does not record when or why").waitFor();
});

test("a namespace's user sees the one service that she may read, and which right the others need", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "team" });
  for (const name of ["web", "secret"]) await suite.api("PUT", `/v1/kv/services/${name}/1?ns=team&ttl=1h`, `${name}:80`);
  await suite.api("PUT", "/v1/roles/web?ns=team", { rules: [{ actions: ["read"], prefix: "services/web/" }, { actions: ["read"], key: "services/one/1" }] });
  await suite.api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["web"] });
  const page = await suite.open("services", { user: "tina", userNs: "team" });
  await row(page, "Services", "web:80").getByText("1 unchecked").waitFor();
  await suite.api("PUT", "/v1/kv/services/one/1?ns=team", "one:80");
  await row(page, "Services", "one:80").waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /secret|not have permission/);
  await page.evaluate(() => (location.hash = "#/services/secret"));
  await page.getByText(/right to read every key that begins with services\/secret\//).waitFor();
});
