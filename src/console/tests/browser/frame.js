// What all pages share: the connection, namespaces, the keyboard, copying and the size of the first view.
import assert from "node:assert/strict";
import { test } from "node:test";
import { PAGES } from "../../shell/pages.js";
import { PHONE, checkAccessibility, setUpConsole } from "../support/browser.js";

const { api, open } = setUpConsole({
  async prepare({ api, enableAuth }) {
    await enableAuth();
    await api("PUT", "/v1/kv/color", "blue");
    await api("POST", "/v1/namespaces", { name: "team" });
    await api("PUT", "/v1/kv/color?ns=team", "red");
    await api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["root"] });
  },
});

const waitForValue = (page, value) => page.waitForFunction((value) => document.querySelector("main textarea")?.value === value, value);

test("a connection that goes silent is reported, and the page catches up without a reload", async () => {
  await api("PUT", "/v1/kv/size", "small");
  const page = await open("keys/size", { user: "root" });
  await waitForValue(page, "small");
  page.proxy.stall();
  await api("PUT", "/v1/kv/size", "large");
  await page.getByText("Connection lost").waitFor();
  page.proxy.heal();
  await waitForValue(page, "large");
  await page.getByText("Connection lost").waitFor({ state: "detached" });
});

test("the chosen namespace survives a reload, and is left when it is deleted", async () => {
  await api("POST", "/v1/namespaces", { name: "brief" });
  await api("PUT", "/v1/kv/color?ns=brief", "green");
  const page = await open("keys/color", { user: "root" });
  await waitForValue(page, "blue");
  await page.getByLabel("Current namespace").selectOption("brief");
  await waitForValue(page, "green");
  await page.reload();
  await waitForValue(page, "green");
  await api("DELETE", "/v1/namespaces/brief?confirm=brief");
  await page.getByText("The namespace brief does not exist").waitFor();
  await page.waitForURL(/\?ns=default#\/keys$/);
});

test("an address means the same namespace later, and after Back", async () => {
  const page = await open("keys/color", { user: "root" });
  await waitForValue(page, "blue");
  const address = page.url();
  assert.equal(address, `${page.proxy.origin}/ui/?ns=default#/keys/color`);
  await page.getByRole("link", { name: "Live", exact: true }).click();
  await page.getByLabel("Current namespace").selectOption("team");
  await page.waitForURL(/\?ns=team#\/live$/);
  for (const link of [address, address.replace("?ns=default", "")]) {
    const later = await page.context().newPage();
    await later.addInitScript(() => localStorage.setItem("tenure.namespace", "team"));
    await later.goto(link);
    await waitForValue(later, "blue");
    await later.close();
  }
  await page.goBack();
  await waitForValue(page, "blue");
  assert.equal(page.url(), address);
});

test("a namespace that only the session implies is in the address and in a curl line", async () => {
  const page = await open("keys/color", { user: "tina", userNs: "team", ns: "", permissions: ["clipboard-read", "clipboard-write"] });
  await waitForValue(page, "red");
  assert.match(page.url(), /\?ns=team#/);
  await page.getByRole("button", { name: "Copy as curl" }).click();
  await page.getByText("Copied to the clipboard").waitFor();
  assert.match(await page.evaluate(() => navigator.clipboard.readText()), /\/v1\/kv\/color\?ns=team/);
});

test("a write that a proxy redirects does not count as done", async () => {
  const page = await open("keys/color", { user: "root" });
  await waitForValue(page, "blue");
  await page.route(/\/v1\/auth\/logout/, (route) => route.fulfill({ status: 303, headers: { location: "/version" } }));
  await page.getByRole("button", { name: "Log out" }).click();
  await page.getByText("You are still logged in. A proxy responded with a redirect").waitFor();
});

test("every page opens by its shortcut in a namespace, and sends no invalid request", async () => {
  for (const login of [{ user: "root", ns: "team" }, { user: "tina", userNs: "team" }]) {
    const page = await open("keys", login);
    const invalid = [];
    page.on("response", (response) => [400, 401, 405, 500].includes(response.status()) && invalid.push(response.url()));
    await page.getByRole("heading", { level: 1 }).waitFor();
    for (const { key, title } of PAGES) {
      await page.getByRole("main").focus();
      await page.keyboard.type(`g${key}`);
      await page.getByRole("heading", { level: 1, name: title }).waitFor();
      await page.waitForFunction(() => !document.querySelector(".loading"));
      assert.deepEqual(await page.getByRole("alert").allInnerTexts(), [], `${title}, for ${login.user}`);
    }
    assert.deepEqual(invalid, []);
  }
});

test("? lists the shortcuts, / goes to a search, and a phone has a menu", async () => {
  const page = await open("backups", { user: "root" });
  await page.getByRole("heading", { name: "Backups" }).waitFor();
  await page.keyboard.press("?");
  await page.getByRole("dialog", { name: "Keyboard shortcuts" }).waitFor();
  await checkAccessibility(page);
  await page.keyboard.press("Escape");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await page.keyboard.press("/");
  await page.waitForFunction(() => document.activeElement.type === "search");
  await page.setViewportSize(PHONE);
  await page.getByRole("button", { name: "Menu" }).click();
  await page.getByRole("link", { name: "Audit log" }).click();
  await page.getByRole("heading", { name: "Audit log", level: 1 }).waitFor();
});

test("Copy as curl works without the clipboard API, as on plain HTTP", async () => {
  const page = await open("backups", { user: "root", permissions: ["clipboard-read", "clipboard-write"] });
  await page.evaluate(() => {
    window.realClipboard = navigator.clipboard;
    delete Navigator.prototype.clipboard;
  });
  await page.getByRole("button", { name: "Copy as curl" }).click();
  await page.getByText("Copied to the clipboard").waitFor();
  assert.equal(await page.evaluate(() => window.realClipboard.readText()), `curl -u root ${page.proxy.origin}/v1/backups`);
});

test("the first view, with its charts, is smaller than 200 kB", async () => {
  const page = await open("", { user: "root" });
  await page.locator("canvas").first().waitFor();
  const bytes = await page.evaluate(() =>
    performance.getEntries().reduce((sum, { transferSize = 0 }) => sum + transferSize, 0),
  );
  assert.ok(bytes > 50_000 && bytes < 200_000, `${bytes} bytes`);
});
