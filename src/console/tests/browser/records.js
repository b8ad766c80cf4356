// The audit log and the backups.
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";

describe("with an audit log and a backup", () => {
  const { api, open } = setUpConsole({
    flags: (_, directory) => ["--audit-log", join(directory, "audit"), "--backup-to", join(directory, "backups")],
    async prepare({ api, enableAuth }) {
      await enableAuth();
      await api("POST", "/v1/users", { name: "ann", password: "annpw", roles: ["reader"] });
      await api("POST", "/v1/namespaces", { name: "team" });
      await api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["root"] });
    },
  });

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

  test("both pages name the right that is missing", async () => {
    for (const route of ["audit", "backups"]) {
      const page = await open(route, { user: "ann" });
      await page.getByText("You do not have permission").waitFor();
      assert.match(await page.getByRole("main").innerText(), /\broot\b/);
    }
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
