// The console while the leader changes, the quorum is lost, or its own member is out of reach.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";
import { button } from "../support/locators.js";

const suite = setUpConsole({ size: 3, prepare: (cluster) => cluster.enableAuth() });
const go = (page, title) => page.getByRole("navigation").getByRole("link", { name: title }).click();
const see = (page, text) => page.getByText(text).first().waitFor();

test("a draft, a watch and the login outlast a change of leader", async (context) => {
  const { leader } = await suite.api("GET", "/v1/cluster");
  const [victim, member] = [true, false].map((isLeader) => suite.cluster.members.find(({ name }) => (name === leader) === isLeader));
  await suite.api("PUT", "/v1/kv/app/pool", "min=1\nmax=5");
  const editor = await suite.open("keys/app%2Fpool", { user: "root", member });
  const live = await suite.open("live/app%2F", { user: "root", member });
  const value = editor.locator(".key-panel textarea");
  await value.fill("min=1\nmax=9");
  await see(live, "Following");
  await suite.cluster.kill(victim);
  context.after(() => suite.cluster.restart(victim));
  const headers = { "idempotency-key": "after-the-election" };
  await eventually(() => suite.api("PUT", "/v1/kv/app/pool", "min=2\nmax=5", { member, headers }));
  await button(editor, "Merge both changes").click();
  await button(editor, "Save").click();
  await see(editor, "Saved app/pool");
  assert.equal(await suite.api("GET", "/v1/kv/app/pool", undefined, { member }), "min=2\nmax=9");
  await see(live, "max=9");
  assert.equal(await live.locator(".changes .key").count(), 3);
});

test("Overview and Members open without a quorum", async (context) => {
  const page = await suite.open("", { user: "root" });
  await see(page, "3 of 3 voters are up");
  const [, ...others] = suite.cluster.members;
  for (const member of others) await suite.cluster.kill(member);
  context.after(() => Promise.all(others.map(suite.cluster.restart)));
  await see(page, "1 of 3 voters");
  await page.reload();
  await page.getByRole("heading", { name: "Overview" }).waitFor();
  await see(page, "1 of 3 voters");
  await go(page, "Members");
  await eventually(async () => (await page.locator(".member").getByText("Unreachable", { exact: true }).count()) === 2);
  assert.doesNotMatch(await page.locator("body").innerText(), /group/i);
});

test("a member that restarts without a quorum is not offline, and opens Overview and Members", async () => {
  const [own, ...others] = suite.cluster.members;
  const page = await suite.open("members", { user: "root" });
  await see(page, "3 of 3 voters are up");
  for (const member of suite.cluster.members) await suite.cluster.kill(member);
  await see(page, "Connection lost");
  const kill = suite.cluster.startUnready(own);
  try {
    await see(page, "1 of 3 voters");
    await page.reload();
    await see(page, "1 of 3 voters");
    await see(page.locator(".member", { hasText: /^n1/ }), "No leader");
    assert.doesNotMatch(await page.locator("body").innerText(), /Offline|Authentication is off|permission/);
    await go(page, "Overview");
    await see(page, "Unavailable: 1 of 3 voters");
    assert.doesNotMatch(await page.locator("body").innerText(), /Offline|Authentication is off|permission/);
    await go(page, "Access");
    await see(page, "This page opens as soon as there is a leader");
    await suite.cluster.restart(others[0]);
    await page.getByRole("row", { name: "root" }).waitFor();
  } finally {
    // Each restart waits for a quorum.
    for (const member of others) await suite.cluster.restart(member);
    await kill();
    await suite.cluster.restart(own);
  }
});

test("a member without a quorum is not offline, even if it is slow to say so", async (context) => {
  const page = await suite.open("members", { user: "root" });
  await see(page, "3 of 3 voters are up");
  const [, ...others] = suite.cluster.members;
  for (const member of others) await suite.cluster.kill(member);
  context.after(() => Promise.all(others.map(suite.cluster.restart)));
  await see(page, "This member has no leader");
  await page.route(/whoami/, () => {});
  for (let round = 0; round < 2; round++) await page.waitForRequest(/whoami/);
  assert.equal(await page.locator(".connection").innerText(), "No leader");
  await see(page, "1 of 3 voters");
});

test("no member is shown as up while the console's own is dead", async () => {
  const [own] = suite.cluster.members;
  const page = await suite.open("members", { user: "root" });
  await see(page, "3 of 3 voters are up");
  await suite.cluster.kill(own);
  await eventually(async () => (await page.locator(".member .badge", { hasText: "Unknown" }).count()) === 3);
  assert.doesNotMatch(await page.getByRole("main").innerText(), /voters are up|Follower|Up to date/);
  await suite.cluster.restart(own);
  await see(page, "3 of 3 voters are up");
});

test("a page that is opened during an outage appears afterwards", async () => {
  const page = await suite.open("", { user: "root" });
  await see(page, "voters are up");
  page.proxy.cut();
  await go(page, "Coordination");
  await see(page, "Connection lost");
  page.proxy.heal();
  await page.getByRole("heading", { name: "Coordination" }).waitFor();
});

test("the error of a save ends with the outage, and the draft stays", async () => {
  await eventually(() => suite.api("PUT", "/v1/kv/app/size", "1"));
  const page = await suite.open("keys/app%2Fsize", { user: "root" });
  await page.locator(".key-panel textarea").fill("2");
  const [, ...others] = suite.cluster.members;
  for (const member of others) await suite.cluster.kill(member);
  const error = page.locator(".key-panel").getByRole("alert");
  try {
    await see(page, "This member has no leader");
    await button(page, "Save").click();
    await page.locator(".in-view").getByRole("alert").waitFor();
  } finally {
    await Promise.all(others.map(suite.cluster.restart));
  }
  await see(page, "Connected");
  await eventually(async () => (await error.count()) === 0);
  await button(page, "Save").click();
  await see(page, "Saved app/size");
});

test("after an outage, a dialog still warns that its change may have been made", async () => {
  await eventually(() => suite.api("PUT", "/v1/kv/app/old", "1"));
  const page = await suite.open("keys/app%2Fold", { user: "root" });
  const dialog = page.getByRole("dialog");
  await button(page, "Delete").click();
  page.proxy.cut();
  await see(page, "Connection lost");
  await button(dialog, "Delete key").click();
  await see(dialog, "The member is not responding");
  page.proxy.heal();
  await see(dialog, "The connection is back. Your change may or may not have been made");
  assert.doesNotMatch(await dialog.innerText(), /not responding/);
});

test("hidden tabs leave the browser's connections to others, and catch up when they are shown", async () => {
  // A headless browser never hides a tab by itself.
  const setHidden = (page, value) => page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, value);
  const first = await suite.open("live/tabs%2F", { user: "root" });
  let last = first;
  for (let opened = 1; opened < 8; opened++) {
    await see(last, "Following");
    await setHidden(last, true);
    last = await first.context().newPage();
    await last.goto(first.url());
  }
  await suite.api("PUT", "/v1/kv/tabs/news", "1");
  await see(last, "tabs/news");
  await setHidden(first, false);
  await see(first, "tabs/news");
});
