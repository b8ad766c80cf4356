// The Keys page's addresses, listings and excerpts, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { nameOf } from "../../core/entries.js";
import { folderLink, keyLink, newKeyLink, parseTarget } from "../../core/key-links.js";
import { Listing } from "../../pages/keys/tree/listing.js";
import { applyEdits, folderRow, keyRow } from "../../pages/keys/tree/rows.js";
import { findExcerpt } from "../../pages/keys/tree/search.js";

const follow = (link) => parseTarget(decodeURIComponent(link.slice("#/keys/".length)));
const row = (key) => keyRow({ key }, "");
const namesOf = (rows) => rows.map(({ name }) => name);

/** Answers like a member whose pages all show these keys. */
const listOf = (keys) => async ({ cursor = 0, limit }) => {
  const end = Number(cursor) + limit;
  return { revision: 1, count: keys.length, items: keys.slice(cursor, end).map((key) => ({ key })), next: end < keys.length ? `${end}` : undefined };
};
const numbered = (length) => Array.from({ length }, (_, at) => `k${String(at).padStart(6, "0")}`);

test("every key, folder and new key has an address of its own", () => {
  for (const text of ["a", "a/", "/", "/a//b", "new:a", "new:a/", "folder:a", "base64:YQ==", "base64:a/", "100% ü?#"]) {
    const name = nameOf({ key: text });
    assert.deepEqual(follow(keyLink(name)), { kind: "key", path: name });
    assert.deepEqual(follow(folderLink(text)), { kind: "folder", path: text });
    assert.deepEqual(follow(newKeyLink(text)), { kind: "new", path: text });
  }
  assert.deepEqual(follow(keyLink("base64:////")), { kind: "key", path: "base64:////" });
  assert.deepEqual(follow(folderLink("")), { kind: "folder", path: "" });
});

test("edits keep folders first, and each row once", () => {
  const added = [row("b"), folderRow("z/", ""), row("a"), folderRow("z/", ""), row("c")];
  const rows = applyEdits([], added.map((row) => ({ row, exists: true })));
  assert.deepEqual(namesOf(rows), ["z/", "a", "b", "c"]);
  const edits = [{ row: row("b"), exists: false }, { row: row("bb"), exists: true }, { row: row("x"), exists: false }];
  assert.deepEqual(namesOf(applyEdits(rows, edits)), ["z/", "a", "bb", "c"]);
  assert.equal(applyEdits(rows, [{ row: row("a"), exists: true }]), rows);
});

test("changes survive the later pages of an older revision", async () => {
  const listing = new Listing("", listOf(numbered(1000)));
  await listing.load();
  assert.deepEqual([listing.rows.length, listing.pendingCount], [500, 500]);
  listing.record(row("k000999"), false);
  listing.record(row("z"), true);
  listing.flush();
  assert.equal(listing.rows.length, 500);
  const loading = listing.load();
  listing.record(row("k000000"), false);
  listing.flush();
  await loading;
  assert.deepEqual(namesOf(listing.rows), [...numbered(999).slice(1), "z"]);
});

test("a folder stops growing at its limit, and says so", async () => {
  const listing = new Listing("", listOf(numbered(230_000)));
  while (listing.pendingCount > 0) await listing.load(Infinity);
  assert.ok(listing.isFull && listing.rows.length < 220_000);
});

test("an excerpt takes its text literally, in any case", () => {
  assert.deepEqual(findExcerpt("a\n  DB.host(1) b", "db.HOST("), { before: "a ", found: "DB.host(", after: "1) b" });
  assert.equal(findExcerpt("dbxhost", "db.host"), undefined);
  const { before, after } = findExcerpt(`${"x".repeat(999)}needle${"y".repeat(999)}`, "needle");
  assert.match(`${before}|${after}`, /^…x{18}\|y{60}…$/);
});
