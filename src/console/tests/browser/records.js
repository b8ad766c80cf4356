// The audit log and the backups.
import assert from "node:assert/strict";
import { rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";

describe("with an audit log and a backup", () => {
  const suite = setUpConsole({
    flags: (_, directory) => ["--audit-log", join(directory, "audit"), "--backup-to", join(directory, "backups")],
    async prepare({ api, enableAuth }) {
      await enableAuth();
      await api("POST", "/v1/users", { name: "ann", password: "annpw", roles: ["reader"] });
      await api("POST", "/v1/namespaces", { name: "team" });
      await api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["root"] });
    },
  });
  const { api, open } = suite;

  test("the audit log shows what another client does, also during a break", async () => {
    const page = await open("audit", { user: "root" });
    await page.getByRole("cell", { name: "Created a user" }).first().waitFor();
    page.proxy.cut();
    await page.getByText("Connection lost").waitFor();
    await api("PUT", `/v1/kv/${encodeURIComponent("<b>bold")}`, "1");
    await assert.rejects(api("PUT", "/v1/kv/secret", "1", { headers: { authorization: `Basic ${btoa("ann:annpw")}` } }));
    page.proxy.heal();
    await page.getByRole("cell", { name: "<b>bold" }).waitFor();
    await page.getByRole("cell", { name: "refused", exact: true }).first().waitFor();
    await checkAccessibility(page);
    await page.getByLabel("Result").selectOption("refused");
    await page.getByRole("cell", { name: "<b>bold" }).waitFor({ state: "detached" });
    await page.getByRole("row", { name: /ann/ }).getByRole("button", { name: "Details" }).click();
    await page.getByRole("dialog").getByText('"refusal"').waitFor();
  });

  test("a namespace's root sees only its own lines", async () => {
    await api("PUT", "/v1/kv/of-the-cluster", "1");
    await api("PUT", "/v1/kv/of-the-team?ns=team", "1");
    const page = await open("audit", { user: "tina", userNs: "team" });
    await page.getByText("of-the-team").waitFor();
    assert.equal(await page.getByText("of-the-cluster").count(), 0);
  });

  test("a dry run shows what a restore would change, and changes nothing", async () => {
    await eventually(async () => (await api("GET", "/v1/backups")).restorable);
    await api("PUT", "/v1/kv/app/color", "blue");
    await api("PUT", "/v1/kv/_tenure/secrets/vault/*", "");
    await api("PUT", "/v1/kv/vault/pin", "old-pin");
    // The field takes whole seconds, and log time may differ a little from this clock.
    const moment = Math.ceil(Date.now() / 1000) * 1000 + 1000;
    await sleep(moment + 1000 - Date.now());
    await api("PUT", "/v1/kv/app/color", "green");
    await api("PUT", "/v1/kv/app/added", "1");
    await api("PUT", "/v1/kv/vault/pin", "new-pin");
    await eventually(async () => Date.parse((await api("GET", "/v1/backups")).restorable.to) > moment);
    const page = await open("backups", { user: "root", timezoneId: "Etc/GMT-2" });
    await page.getByLabel("Point in time").fill(new Date(moment + 2 * 3_600_000).toISOString().slice(0, 19).replace(/:00$/, ""));
    await page.getByLabel("Only keys that begin with").fill("app/");
    await page.getByRole("button", { name: "Show what would change" }).click();
    await page.getByText(`tenure --endpoints ${page.proxy.origin} restore`).waitFor();
    const result = await page.locator(".result").innerText();
    assert.match(result, /Written\s+1\s+Deleted\s+1\b/);
    assert.match(result, /app\/added[^]*app\/color/);
    assert.equal(await api("GET", "/v1/kv/app/color"), "green");
    await checkAccessibility(page);

    await page.getByLabel("Only keys that begin with").fill("vault/");
    await page.getByRole("button", { name: "Show what would change" }).click();
    await page.getByText("--include-secrets").waitFor();
    assert.match(await page.locator(".result").innerText(), /Written\s+0[^]*Skipped \(secret\)\s+1\b/);

    await page.getByLabel("Only keys that begin with").fill("vault/pin");
    await page.getByRole("button", { name: "Show what would change" }).click();
    await page.getByRole("img", { name: "Secret value" }).first().click();
    assert.doesNotMatch(await page.content(), /(old|new)-pin/);
    await page.getByRole("button", { name: "Reveal" }).click();
    await page.getByText("- new-pin+ old-pin").waitFor();
  });

  test("a dry run is hidden when one of its keys becomes secret", async () => {
    const { restorable } = await api("GET", "/v1/backups");
    await api("PUT", "/v1/kv/late/pin", "visible-1234");
    const page = await open("backups", { user: "root", timezoneId: "UTC" });
    await page.getByLabel("Point in time").fill(restorable.to.slice(0, 19).replace(/:00$/, ""));
    await page.getByLabel("Only keys that begin with").fill("late/pin");
    await page.getByRole("button", { name: "Show what would change" }).click();
    await page.getByText("visible-1234").waitFor();
    await api("PUT", "/v1/kv/_tenure/secrets/late/pin", "");
    await page.getByText("a key may have become secret").waitFor();
    assert.doesNotMatch(await page.content(), /visible-1234/);
    await page.getByRole("button", { name: "Show what would change" }).click();
    await page.locator(".result").waitFor();
    assert.doesNotMatch(await page.content(), /visible-1234/);
  });

  test("both pages name the right that is missing", async () => {
    for (const route of ["audit", "backups"]) {
      const page = await open(route, { user: "ann" });
      await page.getByText("You do not have permission").waitFor();
      assert.match(await page.getByRole("main").innerText(), /\broot\b/);
    }
  });

  test("a guest with the role root learns that the state of backups needs a role of the cluster", async () => {
    await api("POST", "/v1/users", { name: "gina", password: "ginapw" });
    await api("PUT", "/v1/guests/gina?ns=team", { roles: ["root"] });
    const page = await open("backups", { user: "gina", ns: "team" });
    await page.getByText("your roles in the namespace team do not count").waitFor();
    assert.doesNotMatch(await page.getByRole("main").innerText(), /no permissions/);
  });

  test("the audit log names a broken lock, and a token", async () => {
    await api("POST", "/v1/locks/deploy", { owner: "ci-42", ttl: "1h" });
    const { token } = await api("POST", "/v1/tokens", { name: "robot", roles: ["root"] });
    await api("PUT", "/v1/kv/by-token", "1", { headers: { authorization: `Bearer ${token}` } });
    const page = await open("coordination", { user: "root" });
    await page.getByRole("button", { name: "Break: deploy" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Break" }).click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await page.getByRole("link", { name: "Audit log" }).click();
    for (const name of [/Broke a lock.*deploy/, /Created a token.*robot/, /with the token robot.*by-token/]) await page.getByRole("row", { name }).waitFor();
  });

  test("a user without rights who leaves Services open is refused only once", async () => {
    await api("POST", "/v1/users", { name: "nora", password: "norapw" });
    const page = await open("", { user: "nora" });
    await page.clock.install();
    await page.getByRole("link", { name: "Services" }).click();
    await page.getByText("You do not have permission").waitFor();
    const refused = [];
    page.on("response", (response) => response.status() === 403 && refused.push(response.url()));
    for (let round = 0; round < 10; round++) await Promise.all([page.waitForResponse(/whoami/), page.clock.fastForward(20_000).then(() => sleep(200))]);
    assert.deepEqual(refused, []);
  });

  test("after a restart, the audit log says where the older entries are", async () => {
    await suite.cluster.restart(suite.cluster.members[0]);
    const page = await open("audit", { user: "root" });
    await page.getByRole("note").filter({ hasText: /only in its file\. +n1 started at/ }).waitFor();
  });

  test("backups that cannot be listed are unknown, not missing", async (context) => {
    const location = join(suite.cluster.directory, "backups");
    await rename(location, `${location}.away`);
    await writeFile(location, "");
    context.after(() => rm(location).then(() => rename(`${location}.away`, location)));
    const page = await open("backups", { user: "root" });
    await page.getByText("may have images that this member cannot read").waitFor();
    assert.doesNotMatch(await page.getByRole("main").innerText(), /yet/);
  });
});

describe("without them", () => {
  const { open } = setUpConsole();

  test("both pages teach how to turn them on", async () => {
    const page = await open("audit");
    await page.getByText("tenure serve --audit-log").waitFor();
    await page.getByRole("link", { name: "Backups" }).click();
    await page.getByText("tenure serve --backup-to").waitFor();
    const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Download a backup" }).click()]);
    assert.equal(await download.failure(), null);
  });
});
