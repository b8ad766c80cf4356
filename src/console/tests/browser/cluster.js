// Overview, Members and Metrics, on one new member and on three.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { PHONE, checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";

const go = (page, title) => page.getByRole("navigation").getByRole("link", { name: title }).click();
const cardOf = (page, name) => page.locator(".member", { has: page.getByRole("heading", { name: new RegExp(`^${name} `) }) });
const chartOf = (page, title) => page.getByRole("figure", { name: title, exact: true });
const readOut = (page, title) => chartOf(page, title).getByRole("slider").getAttribute("aria-valuetext");

describe("one member", () => {
  const suite = setUpConsole();

  test("a new store teaches the first step, follows changes, and catches up after a break", async () => {
    const page = await suite.open("");
    await page.getByText("1 of 1 voter is up").waitFor();
    await page.getByText(`tenure --endpoints ${page.proxy.origin} --ns default put app/greeting hello`).waitFor();
    const markup = "<img src=x onerror=alert(1)>";
    await suite.api("PUT", `/v1/kv/${encodeURIComponent(markup)}`, "1");
    await page.getByRole("link", { name: markup }).waitFor();
    await page.getByText("Store your first key").waitFor({ state: "detached" });
    page.proxy.cut();
    await page.getByText("Last known: 1 of 1 voter is up").waitFor();
    await suite.api("PUT", "/v1/kv/meanwhile", "2");
    page.proxy.heal();
    await page.getByRole("link", { name: "meanwhile" }).waitFor();
    await page.getByText("Last known").waitFor({ state: "detached" });
  });

  test("adding a member shows its join command, and that it has not joined", async () => {
    const page = await suite.open("members");
    await page.getByRole("button", { name: "Add a member" }).click();
    await page.getByLabel("Name", { exact: true }).fill("n1");
    await page.getByLabel("Peer address").fill(`http://127.0.0.1:${suite.cluster.unusedPort}`);
    await page.getByRole("button", { name: "Get the command" }).click();
    await page.getByRole("dialog").getByRole("alert").waitFor();
    await page.getByLabel("Name", { exact: true }).fill("n2");
    await page.getByRole("button", { name: "Get the command" }).click();
    await page.getByText(/tenure serve --name n2 .*--join-token/).waitFor();
    await page.getByRole("button", { name: "Done" }).click();
    await cardOf(page, "n2").getByText("n2 has not joined yet").waitFor();
    await suite.api("DELETE", "/v1/cluster/members/n2");
    await cardOf(page, "n2").waitFor({ state: "detached" });
  });

  test("users with few rights see what they may, and learn which right is missing", async () => {
    await suite.cluster.enableAuth();
    await suite.api("POST", "/v1/users", { name: "olga", password: "olgapw", roles: ["on-call"] });
    await suite.api("POST", "/v1/namespaces", { name: "team" });
    await suite.api("PUT", "/v1/roles/dev?ns=team", { rules: [{ actions: ["read"], prefix: "app/" }] });
    await suite.api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["dev"] });
    for (const key of ["app/colour", "secret"]) await suite.api("PUT", `/v1/kv/${key}?ns=team`, "blue");

    const tina = await suite.open("members", { user: "tina", userNs: "team" });
    await cardOf(tina, "n1").waitFor();
    await tina.getByText("shown only to users of the namespace default").waitFor();
    await tina.getByText("need the cluster's role on-call, operator or root").waitFor();
    assert.equal(await tina.getByRole("button", { name: "Add a member" }).count(), 0);
    await go(tina, "Overview");
    await tina.getByText("1 of 1 voter is up").waitFor();
    await tina.getByRole("link", { name: "app/colour" }).waitFor();
    assert.equal(await tina.locator("main .notice").count(), 0);
    await go(tina, "Metrics");
    await chartOf(tina, "Reads").waitFor();

    const olga = await suite.open("", { user: "olga" });
    await olga.getByText("you need permission to read").waitFor();
    await go(olga, "Members");
    await olga.locator(".page-members .findings").waitFor();
    await olga.getByText("To add a member, you need the role operator or root").waitFor();

    const root = await suite.open("", { user: "root", ns: "team" });
    await root.getByRole("link", { name: "secret" }).waitFor();
    await chartOf(root, "Requests").waitFor();
    await root.locator(".findings").waitFor();
    assert.equal(await root.locator("main .notice").count(), 0);
  });
});

describe("a full store", () => {
  const suite = setUpConsole({ flags: () => ["--quota-bytes", "1MiB"] });

  test("an alarm is explained in plain words", async () => {
    const page = await suite.open("");
    await page.getByText("no alarms").waitFor();
    await assert.rejects(async () => {
      for (let number = 0; number < 10; number++) await suite.api("PUT", `/v1/kv/large/${number}`, "x".repeat(300_000));
    }, /storage-full/);
    await page.getByText("Alarm storage-full on n1. The store is full").waitFor();
    await go(page, "Members");
    await cardOf(page, "n1").getByText("The store is full").waitFor();
  });
});

describe("three members", () => {
  const suite = setUpConsole({ size: 3, prepare: (cluster) => cluster.api("PUT", "/v1/kv/app/colour", "blue") });

  test("Overview and Members show each member, and leadership can be moved", async () => {
    const page = await suite.open("");
    await page.getByText("Healthy: 3 of 3 voters are up").waitFor();
    await chartOf(page, "Requests").locator("canvas").waitFor();
    await page.locator(".findings").waitFor();
    await checkAccessibility(page);
    await go(page, "Members");
    for (const { name, port, peerPort } of suite.cluster.members) {
      const shown = new RegExp(`:${port}.*:${peerPort}.*Uptime.*Up to date.*Memory.*MiB.*quota.*free of`);
      await cardOf(page, name).filter({ hasText: shown }).waitFor();
    }
    await checkAccessibility(page);
    const { leader } = await suite.api("GET", "/v1/cluster");
    const next = leader === "n1" ? "n2" : "n1";
    await page.getByRole("button", { name: `Make leader: ${next}` }).click();
    await page.getByRole("button", { name: "Transfer leadership" }).click();
    await page.getByText(`${next} is now the leader.`).waitFor();
    const changes = page.getByRole("list", { name: "Leader changes" });
    for (const name of [next, leader]) await changes.getByText(`${name} is the leader`).first().waitFor();
  });

  test("charts share a cursor, work by keyboard, follow the theme and the window, and load only new samples", async () => {
    const page = await suite.open("metrics/5m");
    await eventually(async () => /n1 1, n2 1, n3 1$/.test(await readOut(page, "Keys")));
    const incremental = page.waitForRequest(/cluster\/metrics\?after_ms=[1-9]/);
    await checkAccessibility(page);

    await chartOf(page, "Reads").getByRole("slider").hover({ position: { x: 2, y: 50 } });
    await chartOf(page, "Reads").locator(".chart-tip").waitFor();
    await eventually(async () => /n1 no value/.test(await readOut(page, "Keys")));
    await page.mouse.move(0, 0);
    await chartOf(page, "Reads").getByRole("slider").press("End");
    await eventually(async () => /n1 1/.test(await readOut(page, "Keys")));
    await page.keyboard.press("Home");
    await eventually(async () => !/n1 1/.test(await readOut(page, "Keys")));

    // Where there are no samples, the canvas has only grid lines.
    const canvas = chartOf(page, "Keys").locator("canvas");
    const gridBrightness = () => canvas.evaluate((element) => {
      const { data } = element.getContext("2d").getImageData(70, 0, 1, 100);
      return data.find((_, at) => at % 4 === 0 && data[at + 3] > 100);
    });
    await eventually(async () => (await gridBrightness()) > 200);
    await page.getByRole("button", { name: "Use the dark theme" }).click();
    await eventually(async () => (await gridBrightness()) < 100);
    await page.setViewportSize(PHONE);
    await eventually(async () => (await canvas.boundingBox()).width < 300);

    for (const name of ["5 min", "15 min"]) await page.getByRole("radio", { name, exact: true, checked: true }).press("ArrowRight");
    await chartOf(page, "Keys").locator('[aria-valuemax="720"]').waitFor();
    await page.getByLabel("Show as tables").check();
    await page.getByRole("table", { name: "Keys" }).getByRole("row", { name: /^n3 1 / }).waitFor();
    await incremental;

    // Shortcuts work while the time span has the focus.
    await page.getByRole("radio", { name: "1 h", checked: true }).press("?");
    await page.getByRole("dialog").waitFor();
  });

  test("a new member cannot have the peer address of a running one", async () => {
    const page = await suite.open("members");
    await page.getByRole("button", { name: "Add a member" }).click();
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Name").fill("n4");
    await dialog.getByLabel(/^Peer/).fill(`http://127.0.0.1:${suite.cluster.members[1].peerPort}`);
    await dialog.getByRole("button", { name: "Get the command" }).click();
    await dialog.getByText("belongs to n2, which is running").waitFor();
    assert.equal((await suite.api("GET", "/v1/cluster")).members.length, 3);
  });

  test("a member that is killed is shown as such on every page, until it is back", async () => {
    const { leader } = await suite.api("GET", "/v1/cluster");
    const victim = suite.cluster.members.findLast(({ name }) => name !== leader);
    const page = await suite.open("");
    await page.getByText("3 of 3 voters are up").waitFor();
    await suite.cluster.kill(victim);
    await page.getByText("Degraded: 2 of 3 voters are up").waitFor();
    await go(page, "Metrics");
    await page.getByText(`No current metrics from ${victim.name}`).waitFor();
    await go(page, "Members");
    await cardOf(page, victim.name).getByText("Unreachable", { exact: true }).waitFor();
    assert.equal(await cardOf(page, victim.name).getByText("Uptime").count(), 0);
    await page.getByRole("button", { name: "Check again" }).click();
    await page.getByText(`It could not check ${victim.name}`).waitFor();
    await suite.cluster.restart(victim);
    await page.getByText("3 of 3 voters are up").waitFor();
    await cardOf(page, victim.name).getByText("Uptime").waitFor();
  });
});
