// The pane of one key, while a second client changes that key.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";

const suite = setUpConsole({ prepare: (cluster) => cluster.enableAuth() });

const put = (key, value, headers) => suite.api("PUT", `/v1/kv/${key}`, value, { headers });
const read = (key) => suite.api("GET", `/v1/kv/${key}?format=json`);

async function open(key, options = { user: "root" }) {
  const page = await suite.open(`keys/${encodeURIComponent(key)}`, options);
  const pane = page.locator(".key-panel");
  const value = pane.locator("textarea");
  return {
    page,
    pane,
    value,
    button: (name) => pane.getByRole("button", { name, exact: true }),
    see: (text) => pane.getByText(text).first().waitFor(),
    holds: (text) => eventually(async () => (await value.inputValue()) === text),
    saved: () => pane.getByText("Not saved", { exact: true }).waitFor({ state: "detached" }),
  };
}

test("an open key follows changes, a broken connection, its deletion and its return", async () => {
  await put("follow", "blue");
  const { page, see, holds } = await open("follow");
  await holds("blue");
  await put("follow", "green");
  await holds("green");
  await see("root changed this key");
  page.proxy.cut();
  await put("follow", "red");
  page.proxy.heal();
  await holds("red");
  await suite.api("DELETE", "/v1/kv/follow");
  await see("root deleted this key");
  await put("follow", "back");
  await holds("back");
  await see("root recreated this key");
});

test("a change leaves the draft and the caret alone, and can be merged or overruled", async () => {
  await put("merge", "one\ntwo\nthree");
  const { page, value, button, see, holds, saved } = await open("merge");
  await value.fill("one\ntwo\nTHREE");
  await value.press("ArrowLeft");
  await put("merge", "ONE\ntwo\nthree");
  await see("root changed this key");
  await page.keyboard.type("!");
  await holds("one\ntwo\nTHRE!E");
  await page.keyboard.press("Control+s");
  await page.getByText("Resolve the conflict").waitFor();
  await checkAccessibility(page);
  await button("Merge both changes").click();
  await button("Save").click();
  await saved();
  assert.equal((await read("merge")).value, "ONE\ntwo\nTHRE!E");

  await value.fill("mine");
  await put("merge", "theirs");
  await see("Both changes touch the same lines");
  await button("Keep only my draft").click();
  await page.keyboard.press("Control+s");
  await saved();
  assert.equal((await read("merge")).value, "mine");
});

test("an edit changes no line end, also in a long value with mixed ones", async () => {
  await put("ends", "a=1\r\nb=2\nc=3\n");
  const short = await open("ends");
  await short.value.press("Control+Home");
  await short.page.keyboard.type("#");
  await short.button("Save").click();
  await short.saved();
  assert.equal((await read("ends")).value, "#a=1\r\nb=2\nc=3\n");

  const text = `${Array.from({ length: 3000 }, (_, at) => `line ${at}${at % 10 === 0 ? "\r\n" : "\n"}`).join("")}last`;
  await put("ends", text);
  const { page, pane, value, button, saved } = await open("ends");
  for (const place of ["Control+Home", "Control+End"]) {
    await value.press(place);
    await page.keyboard.type("#");
  }
  await button("Save").click();
  await saved();
  assert.equal((await read("ends")).value, `#${text}#`);
  await pane.getByRole("tab", { name: "History" }).click();
  await pane.getByText("+ last#").waitFor();
  assert.deepEqual(await pane.locator(".diff .added").allTextContents(), ["+ #line 0␍␊", "+ last#"]);
});

test("changes of neighbouring lines, and of distant lines in a long value, are merged", async () => {
  const base = Array.from({ length: 3000 }, (_, at) => `key${at}=old`).join("\n");
  const edit = (text, ...lines) => lines.reduce((edited, at) => edited.replace(`key${at}=old`, `key${at}=new`), text);
  await put("merge-long", base);
  const { page, value, button, holds, saved } = await open("merge-long");
  await holds(base);
  for (const place of ["Control+Home", "Control+End"]) {
    await value.press(place);
    await page.keyboard.type("#");
  }
  await put("merge-long", edit(base, 1, 1500));
  await button("Merge both changes").click();
  await button("Save").click();
  await saved();
  assert.equal((await read("merge-long")).value, `#${edit(base, 1, 1500)}#`);
});

test("the user's own restore or deletion is not blamed on somebody else", async () => {
  for (const version of ["first", "second"]) await put("own", version);
  const { page, pane, value, button, see } = await open("own");
  await value.fill("draft");
  await pane.getByRole("tab", { name: "History" }).click();
  await pane.getByRole("radio").last().check();
  await button("Restore this version").click();
  await button("Restore").click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await pane.getByRole("tab", { name: "Value" }).click();
  await see("You changed this key");
  await button("Delete").click();
  await button("Delete key").click();
  await see("You deleted this key");
  assert.equal(await value.inputValue(), "draft");
});

test("a refused save comes into view on a small screen", async () => {
  await put("small", JSON.stringify(Array.from({ length: 60 }, (_, at) => at), null, 1), { "content-type": "application/json" });
  const { page, pane, value } = await open("small", { user: "root", viewport: { width: 1366, height: 660 } });
  await value.press("Control+Home");
  await page.keyboard.type(" ");
  page.proxy.cut();
  await page.keyboard.press("Control+s");
  await eventually(async () => {
    const { y, height } = await pane.getByRole("alert").boundingBox();
    return y >= 0 && y + height <= 660;
  });
});

test("a name that ends in a slash or a space must be confirmed, and an IPv6 address is not JSON", async () => {
  const { page, pane, value, button } = await open("odd/none");
  await page.evaluate(async () => (location.hash = (await import("./core/key-links.js")).newKeyLink("odd/")));
  await value.fill("[::1]:8080");
  await button("Create").click();
  await page.getByRole("dialog", { name: "Create a key that ends in a slash?" }).waitFor();
  await checkAccessibility(page);
  await button("Cancel").click();
  await pane.getByLabel("Key", { exact: true }).fill("odd/host ");
  await button("Create").click();
  await page.getByRole("dialog", { name: "Create a key that ends in a space?" }).waitFor();
  assert.deepEqual((await suite.api("GET", "/v1/kv?prefix=odd/")).items, []);
  await button("Create anyway").click();
  await pane.getByRole("heading", { name: "odd/host" }).waitFor();
  assert.equal((await read("odd/host%20")).value, "[::1]:8080");
  assert.doesNotMatch(await pane.innerText(), /JSON/);
});

test("a draft outlasts another key, the attempt to close the tab, and the key's expiry", async () => {
  await put("draft", "old", { "content-type": "text/x-note" });
  await put("elsewhere", "x");
  const { page, pane, value, button, see, holds, saved } = await open("draft");
  await value.click();
  await value.fill("typed");
  await page.evaluate(() => (location.hash = "#/keys/elsewhere"));
  await holds("x");
  const asked = page.waitForEvent("dialog");
  await page.close({ runBeforeUnload: true });
  await (await asked).dismiss();
  await pane.getByRole("link", { name: "draft" }).click();
  await holds("typed");
  await suite.api("PUT", "/v1/ttl/draft?ttl=1s");
  await see("This key has expired");
  await button("Save").click();
  await saved();
  const entry = await read("draft");
  assert.deepEqual([entry.value, entry.content_type], ["typed", "text/x-note"]);
});

test("saving keeps the type, the lease, the line ends and large numbers; the TTL can be changed", async () => {
  await put("exact?ttl=1h", `{"id":9007199254740993,\r\n"a":1.0}\r\n`, { "content-type": "application/json" });
  const before = await read("exact");
  const { page, pane, value, button, see, saved } = await open("exact");
  await button("Format JSON").click();
  await button("Save").click();
  await saved();
  const after = await read("exact");
  assert.equal(after.value, `{\r\n  "id": 9007199254740993,\r\n  "a": 1.0\r\n}\r\n`);
  assert.deepEqual([after.content_type, after.lease], ["application/json", before.lease]);
  assert.equal(await pane.getByText("changed this key").count(), 0);
  await value.fill("{");
  await see("Not valid JSON");
  await button("Discard draft").click();

  await button("Change the TTL").click();
  await page.getByLabel("Delete the key after").fill("soon");
  await button("Set TTL").click();
  await see("Enter a TTL between");
  await page.getByLabel("Delete the key after").fill("11h");
  await button("Set TTL").click();
  await see(/1[01]:\d\d:\d\d left/);
  await button("Change the TTL").click();
  await button("Remove TTL").click();
  await pane.getByText("None", { exact: true }).waitFor();
  assert.equal((await read("exact")).lease, undefined);
});

test("saving invalid JSON or YAML asks first, and still cannot overwrite a newer change", async () => {
  await put("typo", '{"max":5}', { "content-type": "application/json" });
  const { page, pane, value, button, see, saved } = await open("typo");
  await value.fill('{"max":6,}');
  await button("Save").click();
  await page.getByRole("dialog", { name: "Save invalid JSON?" }).waitFor();
  await checkAccessibility(page);
  await button("Cancel").click();
  assert.equal((await read("typo")).value, '{"max":5}');
  await page.keyboard.press("Control+s");
  await button("Save anyway").waitFor();
  await put("typo", '{"max":7}', { "content-type": "application/json" });
  await see("root changed this key");
  await button("Save anyway").click();
  await button("Keep only my draft").click();
  assert.equal((await read("typo")).value, '{"max":7}');
  await button("Save").click();
  await button("Save anyway").click();
  await saved();
  assert.equal((await read("typo")).value, '{"max":6,}');

  await page.evaluate(async () => (location.hash = (await import("./core/key-links.js")).newKeyLink("")));
  await pane.getByLabel("Key", { exact: true }).fill("typo.yaml");
  await pane.getByLabel("Type").selectOption("application/yaml");
  await value.fill("pool: 5\n  host: db");
  await button("Create").click();
  await page.getByRole("dialog", { name: "Save invalid YAML?" }).getByText("Line 2").waitFor();
  await assert.rejects(read("typo.yaml"), /key-not-found/);
  await button("Save anyway").click();
  await pane.getByRole("heading", { name: "typo.yaml" }).waitFor();
  await value.fill("pool: 5\nhost: db");
  await button("Save").click();
  await saved();
  assert.equal((await read("typo.yaml")).value, "pool: 5\nhost: db");
});

test("the history is live, and Restore and Delete wait for a change to be seen", async () => {
  const { revision: first } = await put("past", "first");
  await put("past", "second");
  const { page, pane, button, see } = await open("past");
  await pane.getByRole("tab", { name: "History" }).click();
  await see("+ second");
  await put("past", "third");
  await see("+ third");
  await pane.getByLabel("Compared with").selectOption(`${first}`);
  await see("- first");
  await checkAccessibility(page);
  await pane.getByRole("radio").last().check();
  await see("+ first");
  await button("Restore this version").click();
  await page.getByRole("dialog").getByText("- third").waitFor();
  await put("past", "fourth");
  await page.getByRole("dialog").getByText("+ fourth").waitFor();
  assert.ok(await button("Restore").isDisabled());
  await checkAccessibility(page);
  await button("Continue with the key as it is now").click();
  await button("Restore").click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.equal((await read("past")).value, "first");

  // This change comes after the click, so only the member can notice it.
  await page.route("**/v1/kv/past", (route) => put("past", "last moment").then(() => route.continue()), { times: 1 });
  await button("Delete").click();
  await button("Delete key").click();
  await see("Nothing was overwritten");
  assert.equal((await read("past")).value, "last moment");
  await button("Continue with the key as it is now").click();
  await button("Delete key").click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await assert.rejects(read("past"), /key-not-found/);
});

test("a long history has pages, and a key on a client's lease stays on it", async () => {
  const { id } = await suite.api("POST", "/v1/leases?ttl=1h");
  await put("long", "oldest");
  await Promise.all(Array.from({ length: 50 }, (_, at) => put(`long?lease=${id}`, `value ${at}`)));
  const { page, pane, value, button, see, saved } = await open("long");
  await value.fill("edited");
  await button("Save").click();
  await saved();
  assert.equal((await read("long")).lease, id);
  await button("Change the TTL").click();
  await page.getByLabel("Delete the key after").fill("5m");
  await button("Set TTL").click();
  await see("comes from a lease that a client holds");
  await button("Cancel").click();
  await pane.getByRole("tab", { name: "History" }).click();
  await button("Older").click();
  await see("- oldest");
  assert.equal(await pane.getByRole("radio").count(), 2);
});

test("a binary value is a hex dump that can be downloaded, and stored text is never markup", async () => {
  const bytes = Uint8Array.of(0xff, 0, 0x41);
  await put("_wA?key_encoding=base64url", bytes);
  const { page, pane, value, button, see, holds } = await open("base64:/wA=");
  assert.match(await value.inputValue(), /^000000 {2}ff 00 41/);
  assert.equal(await value.isEditable(), false);
  const [download] = await Promise.all([page.waitForEvent("download"), button("Download the stored value").click()]);
  assert.deepEqual([...(await readFile(await download.path()))], [...bytes]);
  await see("--data-binary @FILE");

  const markup = `{"a":"<img src=x><b>bold</b>"}`;
  await put(encodeURIComponent(markup), markup);
  await page.evaluate((key) => (location.hash = `#/keys/${encodeURIComponent(key)}`), markup);
  await holds(markup);
  await pane.getByRole("heading", { name: markup }).waitFor();
  assert.equal(await pane.locator("img, b").count(), 0);
  await pane.getByRole("tab", { name: "History" }).click();
  await see(`+ ${markup}`);
  assert.equal(await pane.locator("img, b").count(), 0);
});

test("a new key never overwrites one, and may have a TTL", async () => {
  await put("new/taken", "kept");
  const { page, pane, value, button, see } = await open("new/taken");
  await value.waitFor();
  await page.evaluate(async () => (location.hash = (await import("./core/key-links.js")).newKeyLink("new/")));
  await pane.getByLabel("Key", { exact: true }).fill("new/taken");
  await value.fill("x");
  await button("Create").click();
  await see("This key already exists");
  await pane.getByRole("link", { name: "new/taken" }).waitFor();
  await checkAccessibility(page);
  await pane.getByLabel("Key", { exact: true }).fill("new/fresh");
  await pane.getByLabel("TTL (optional)").fill("1h");
  await button("Create").click();
  await pane.getByRole("heading", { name: "new/fresh" }).waitFor();
  const entry = await read("new/fresh");
  assert.deepEqual([entry.value, entry.ttl_ms, entry.content_type], ["x", 3_600_000, undefined]);
  assert.equal((await read("new/taken")).value, "kept");
});

test("a namespace's user with rules for single keys reads one, writes another, and learns what is missing", async () => {
  await suite.api("POST", "/v1/namespaces", { name: "team" });
  await suite.api("PUT", "/v1/roles/few?ns=team", { rules: [{ actions: ["read"], key: "app/one" }, { actions: ["read", "write"], key: "app/own" }] });
  await suite.api("POST", "/v1/users?ns=team", { name: "tina", password: "tinapw", roles: ["few"] });
  for (const key of ["one", "own", "secret"]) await put(`app/${key}?ns=team`, key);
  const { page, value, button, see, holds, saved } = await open("app/one", { user: "tina", userNs: "team" });
  await see("you need permission to write app/one");
  assert.equal(await value.isEditable(), false);
  assert.equal(await button("Delete").count(), 0);
  await put("app/one?ns=team", "newer");
  await holds("newer");
  await page.evaluate(() => (location.hash = "#/keys/app%2Fown"));
  await holds("own");
  await value.fill("mine");
  await button("Save").click();
  await saved();
  await see("by tina");
  assert.equal(await suite.api("GET", "/v1/kv/app/own?ns=team"), "mine");
  await page.evaluate(() => (location.hash = "#/keys/app%2Fsecret"));
  await see(/right to read app\/secret/);
});
