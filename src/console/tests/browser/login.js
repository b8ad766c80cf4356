// Logging in with a password, a token and an identity provider.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";
import { CLIENT_ID, startIdentityProvider } from "../support/identity-provider.js";
import { button } from "../support/locators.js";

const provider = await startIdentityProvider();
after(provider.close);

const suite = setUpConsole({
  flags: () => ["--oidc-issuer", provider.issuer, "--oidc-client-id", CLIENT_ID, "--oidc-roles", "groups=team:reader@team; groups=ci:deploy@team", "--oidc-scopes", "email,teams"],
  async prepare({ api, enableAuth }) {
    await api("POST", "/v1/namespaces", { name: "team" });
    await api("PUT", "/v1/kv/app/color", "blue");
    await api("PUT", "/v1/roles/app", { rules: [{ actions: ["read"], prefix: "app/" }] });
    await api("POST", "/v1/users", { name: "ann", password: "annpw", roles: ["app"] });
    await api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["reader"] });
    await enableAuth();
  },
});

const alert = (page, text) => page.getByRole("alert").filter({ hasText: text }).waitFor();

async function logIn(page, user, { password = `${user}pw`, ns = "" } = {}) {
  await page.getByLabel("User", { exact: true }).fill(user);
  await page.getByLabel("Namespace", { exact: true }).fill(ns);
  await page.getByLabel("Password", { exact: true }).fill(password);
  await page.getByLabel("Password", { exact: true }).press("Enter");
}

async function expectSession(page, user, namespace) {
  await page.getByRole("banner").getByText(user, { exact: true }).waitFor();
  const shown = await page.locator(".namespace").evaluate((box) => box.querySelector("select")?.value ?? box.textContent);
  assert.equal(shown, namespace);
}

test("mistakes are explained, a user who may read app/ lands there, and no script can read the session", async () => {
  const page = await suite.open("");
  await logIn(page, "ann", { password: "wrong" });
  await alert(page, "Incorrect user name or password");
  await checkAccessibility(page);
  await logIn(page, "ann", { ns: "<b>nope</b>" });
  await alert(page, "There is no namespace <b>nope</b>");
  await logIn(page, "ann", { ns: "team" });
  await alert(page, "Your account has no permissions in the namespace team");
  assert.deepEqual(await page.context().cookies(), []);

  await logIn(page, "ann");
  await expectSession(page, "ann", "default");
  await page.waitForURL(/#\/keys\/app%2F$/);
  const [{ value: secret }] = await page.context().cookies();
  const readable = await page.evaluate(() => JSON.stringify([document.cookie, localStorage, sessionStorage, location.href, document.body.outerHTML]));
  assert.ok(secret && !readable.includes(secret));
});

test("root lands in a namespace and stays after a reload; others log in after root", async () => {
  const page = await suite.open("access/account");
  await logIn(page, "root", { ns: "team" });
  await expectSession(page, "root", "team");
  await page.reload();
  await expectSession(page, "root", "team");
  await button(page, "Log out").click();
  assert.equal(await page.getByLabel("Namespace", { exact: true }).inputValue(), "team");
  await logIn(page, "tina", { ns: "team" });
  await expectSession(page, "tina", "team");
  await button(page, "Log out").click();
  await logIn(page, "ann");
  await expectSession(page, "ann", "default");
});

test("a page that was loaded unencrypted from another host asks for no password", async () => {
  const page = await suite.open("");
  await page.addInitScript(() => Object.defineProperty(window, "isSecureContext", { value: false }));
  await page.reload();
  await page.getByText("This connection is not encrypted").waitFor();
  assert.equal(await page.locator("input[type=password]").count(), 0);
});

test("a link into a foreign namespace offers the way back", async () => {
  const page = await suite.open("access/account", { user: "ann", ns: "team" });
  await page.getByText("You have no permissions in the namespace team").waitFor();
  await button(page, "Back to your namespace").click();
  await expectSession(page, "ann", "default");
});

test("a token leads into its namespace and outlives a log-out; when it ends, the user goes on at the same page", async () => {
  const { id, token } = await suite.api("POST", "/v1/tokens?ns=team", { name: "ci", roles: ["reader"] });
  const page = await suite.open("access/check");
  const enter = async (text) => {
    await page.getByLabel("Token", { exact: true }).fill(text);
    await button(page, "Log in").click();
  };
  await button(page, "Use a token").click();
  await enter("tnr_unknown");
  await alert(page, "This token is unknown");
  await enter(` ${token} `);
  await expectSession(page, "ci", "team");
  await button(page, "Log out").click();
  await page.getByText("The token itself stays valid").first().waitFor();
  await button(page, "Use a token").click();
  await enter(token);
  await expectSession(page, "ci", "team");

  await suite.api("DELETE", `/v1/tokens/${id}?ns=team`);
  await page.getByText("Your session has ended").waitFor();
  await logIn(page, "tina", { ns: "team" });
  await page.getByRole("heading", { name: "Check a permission" }).waitFor();
});

async function startSignIn(page) {
  await button(page, "Sign in with 127.0.0.1").click();
  return page.locator("#user-code").textContent();
}

test("the identity provider signs a user in, even across a broken connection", async () => {
  const page = await suite.open("access/account");
  await page.getByLabel("Namespace", { exact: true }).fill("team");
  const code = await startSignIn(page);
  assert.equal(await page.getByRole("link", { name: "Open 127.0.0.1" }).getAttribute("href"), provider.link);
  await checkAccessibility(page);
  await eventually(() => provider.countPolls(code) > 0);
  page.proxy.cut();
  await page.getByText("Still trying").waitFor();
  page.proxy.heal();
  provider.confirm(code, { sub: "olga", groups: ["team"] });
  await expectSession(page, "oidc:olga", "team");
  await page.getByText("You have no password here").waitFor();
  assert.equal(await page.evaluate(() => document.cookie), "");
});

test("deleting a role names the guests who have it, and the identity provider's rules", async () => {
  await suite.api("PUT", "/v1/roles/deploy?ns=team", { rules: [] });
  await suite.api("PUT", "/v1/guests/ann?ns=team", { roles: ["deploy"] });
  const page = await suite.open("access/roles", { user: "root", ns: "team" });
  await button(page, "Delete deploy").click();
  await page.getByRole("dialog").getByText("from 1 user immediately: ann (guest)").waitFor();
  await page.getByRole("dialog").getByText("groups=ci:deploy@team").waitFor();
  await checkAccessibility(page);
  await button(page, "Delete role").click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
});

test("a user in 200 groups signs in with the configured scopes, and out again", async () => {
  const page = await suite.open("access/account");
  await page.getByLabel("Namespace", { exact: true }).fill("team");
  const code = await startSignIn(page);
  assert.equal(provider.findScope(code), "openid email teams");
  provider.confirm(code, { sub: "max", groups: [...Array.from({ length: 199 }, () => crypto.randomUUID()), "team"] });
  await expectSession(page, "oidc:max", "team");
  await button(page, "Log out").click();
  await button(page, "Use a token").waitFor();
  assert.deepEqual(await page.context().cookies(), []);
});

test("a sign-in can be cancelled or denied, and only web addresses become links", async (context) => {
  const page = await suite.open("");
  const cancelled = await startSignIn(page);
  await button(page, "Cancel").click();
  provider.confirm(cancelled, { sub: "olga" });
  // The next flow's poll comes later than the cancelled one's would have.
  provider.answerWithError(await startSignIn(page), "access_denied", "<i>you said no</i>");
  await alert(page, "<i>you said no</i>");
  assert.deepEqual(await page.context().cookies(), []);

  const { link } = provider;
  context.after(() => (provider.link = link));
  provider.link = "javascript:void 0";
  await button(page, "Sign in with 127.0.0.1").click();
  await alert(page, "must list https:// addresses");
  assert.equal(await page.getByRole("link").count(), 0);
});
