// The Coordination page, while a second client takes and releases claims.
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";
import { row } from "../support/locators.js";

const suite = setUpConsole({ prepare: (cluster) => cluster.enableAuth() });
const claim = (path, owner, fields) => suite.api("POST", `/v1/${path}`, { owner, ttl: "1h", enqueue: true, ...fields });
const confirm = (page, name) => page.getByRole("dialog").getByRole("button", { name, exact: true }).click();

test("holders and waiters are named, and a lock is held from when it was handed over", async () => {
  const markup = "<img src=x onerror=alert(1)>";
  const first = await claim("locks/deploy", "ci-41");
  await claim("locks/deploy", "ci-42", { metadata: { note: markup } });
  const quitter = await claim("locks/deploy", "ci-43");
  await claim("locks/deploy", "ci-44");
  await claim("semaphores/builders", "builder-1", { limit: 3, permits: 2 });
  await claim("elections/scheduler", "node-1", { value: "10.0.0.1:80" });
  const page = await suite.open("coordination", { user: "root" });
  await row(page, "ci-44").getByText("Waiting (#3)").waitFor();
  await row(page, "builder-1").getByText("2 of 3 in use").waitFor();
  assert.match(await row(page, "node-1").innerText(), /Leader.*10\.0\.0\.1:80.*of 60 min/s);
  await page.getByText(`note=${markup}`).waitFor();
  await checkAccessibility(page);
  page.proxy.cut();
  for (const { lease } of [first, quitter]) await suite.api("DELETE", `/v1/locks/deploy/claims/${lease}`);
  page.proxy.heal();
  await row(page, "ci-42").getByText("Holding").waitFor();
  const { items: [, handedOver, queued] } = await suite.api("GET", "/v1/log?prefix=_tenure/locks/deploy/");
  assert.equal(Date.parse(await row(page, "ci-42").locator("time").getAttribute("datetime")), Date.parse(handedOver.at));
  assert.equal(Date.parse(await row(page, "ci-44").locator("time").getAttribute("datetime")), Date.parse(queued.at));
  await page.getByLabel("Search names and holders").fill("builder-1");
  await page.getByText("No lock matches").waitFor();
});

test("breaking ends the claim that was shown, and never a later one", async () => {
  const { id: lease } = await suite.api("POST", "/v1/leases", { ttl: "1h", name: "worker" });
  const path = "/v1/locks/a%2Fb%25";
  await suite.api("POST", `${path}?lease=${lease}`);
  await claim("elections/cron", "node-7", { value: "x" });
  await claim("semaphores/pool", "job-7", { limit: 2 });
  const page = await suite.open("coordination", { user: "root" });
  const breakLock = () => page.getByRole("button", { name: "Break: a/b%" }).click();
  await breakLock();
  await suite.api("DELETE", `${path}/claims/${lease}`);
  const { token } = await suite.api("POST", `${path}?lease=${lease}`);
  await confirm(page, "Break");
  await page.getByText("This claim has already ended").waitFor();
  assert.equal((await suite.api("GET", path)).holder.token, token);
  await confirm(page, "Cancel");
  await row(page, "a/b%").getByText(`${token}`, { exact: true }).waitFor();
  await breakLock();
  await confirm(page, "Break");
  await row(page, "a/b%").waitFor({ state: "detached" });
  for (const [button, submit] of [["Remove leader: cron", "Remove leader"], ["Break: pool", "Break"], ["Remove pool", "Remove"]]) {
    await page.getByRole("button", { name: button }).click();
    await confirm(page, submit);
  }
  await row(page, "pool").waitFor({ state: "detached" });
  assert.equal((await suite.api("GET", "/v1/elections/cron")).leader, null);
});

test("a lease is revoked only with the keys that were shown", async () => {
  const { id } = await suite.api("POST", "/v1/leases", { ttl: "1h", name: "session" });
  await suite.api("PUT", `/v1/kv/jobs/1?lease=${id}`, "a");
  const page = await suite.open("coordination", { user: "root" });
  await page.getByRole("button", { name: "Keys of session" }).click();
  await page.getByRole("link", { name: "jobs/1" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Revoke session" }).click();
  await page.getByRole("link", { name: "jobs/1" }).waitFor();
  await checkAccessibility(page);
  await suite.api("PUT", `/v1/kv/jobs/2?lease=${id}`, "b");
  await confirm(page, "Revoke");
  await page.getByText("More keys were attached to this lease").waitFor();
  await page.getByRole("link", { name: "jobs/2" }).waitFor();
  await confirm(page, "Revoke");
  await page.getByText("which deleted 2 keys").waitFor();
  await row(page, "session").waitFor({ state: "detached" });
});

test("a namespace's user sees the locks that her rights cover, and which rights she lacks", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "team" });
  for (const name of ["deploy", "deploy-secret", "ci-build"]) await claim(`locks/${name}?ns=team`, `owner of ${name}`);
  const { token } = await claim("locks/ci-test?ns=team", "tester");
  await suite.api("POST", "/v1/compact?ns=team", { revision: token });
  await suite.api("PUT", "/v1/roles/ci?ns=team", { rules: [{ actions: ["take"], locks: "deploy" }, { actions: ["lock"], locks: "ci-*" }] });
  await suite.api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["ci"] });
  const page = await suite.open("coordination", { user: "tina", userNs: "team" });
  await row(page, "owner of ci-build").getByText("at least").waitFor();
  await row(page, "owner of deploy").getByText("unknown").waitFor();
  await page.locator(".claims .notice", { hasText: "semaphore" }).waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /secret|--take-/);
  assert.equal(await page.getByRole("button", { name: "Break: deploy" }).count(), 0);
  await page.getByRole("button", { name: "Break: ci-build" }).click();
  await confirm(page, "Break");
  await eventually(async () => !(await suite.api("GET", "/v1/locks/ci-build?ns=team")).held);
  await claim("locks/ci-lint?ns=team", "linter");
  await row(page, "linter").waitFor();
});

test("a user who may take claims releases her own, but not a later one or another user's", async () => {
  const rules = ["locks", "semaphores", "elections"].map((kind) => ({ actions: ["take"], [kind]: "*" }));
  await suite.api("PUT", "/v1/roles/taker", { rules });
  await suite.api("POST", "/v1/users", { name: "tara", password: "tarapw", roles: ["taker"] });
  const asTara = (method, path, body) => suite.api(method, `/v1/${path}`, body, { headers: { authorization: `Basic ${btoa("tara:tarapw")}` } });
  const { id: lease } = await asTara("POST", "leases", { ttl: "1h" });
  const name = "sem:é/a,b=1%";
  const lock = `locks/${encodeURIComponent(name)}`;
  await asTara("POST", `${lock}?lease=${lease}`);
  await claim("semaphores/shared", "foreign", { limit: 2 });
  await asTara("POST", "semaphores/shared", { owner: "own", ttl: "1h", limit: 2 });
  await asTara("POST", "elections/chief", { owner: "own", ttl: "1h", value: "x" });
  const page = await suite.open("coordination", { user: "tara" });
  await page.getByRole("button", { name: `Release: ${name}` }).click();
  await asTara("DELETE", `${lock}/claims/${lease}`);
  const { token } = await asTara("POST", `${lock}?lease=${lease}`);
  await confirm(page, "Release");
  await page.getByText("This claim has already ended").waitFor();
  await confirm(page, "Cancel");
  await row(page, name).getByText(`${token}`, { exact: true }).waitFor();
  for (const [verb, target] of [["Release", name], ["Release", "shared, held by own"], ["Resign", "chief"]]) {
    const offer = page.getByRole("button", { name: `${verb}: ${target}` });
    await offer.click();
    await confirm(page, verb);
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await offer.waitFor({ state: "detached" });
  }
  assert.equal((await suite.api("GET", `/v1/${lock}`)).held, false);
  assert.deepEqual((await suite.api("GET", "/v1/semaphores/shared")).holders.map(({ owner }) => owner), ["foreign"]);
  assert.equal(await row(page, "foreign").getByRole("button").count(), 0);
});
