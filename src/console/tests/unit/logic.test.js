// What the page computes, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { diff, foldUnchanged, merge } from "../../core/diff.js";
import { clock, containsPattern, duration, hex, size, time, withoutFlags } from "../../core/format.js";

test("a diff tells both texts", () => {
  const texts = ["", "a", "a\nb\nc", "b\nc\nd", "x\na\nb\ny\nc", "c\nb\na", "a\n", "\n\n"];
  for (const before of texts) {
    for (const after of texts) {
      const lines = diff(before, after);
      const side = (/** @type {string} */ other) => lines.filter(({ kind }) => kind !== other).map(({ text }) => text).join("\n");
      assert.equal(side("added"), before);
      assert.equal(side("removed"), after);
    }
  }
  const kinds = diff("a\nb\nc", "a\nx\nc").map(({ kind }) => kind);
  assert.deepEqual(kinds, ["same", "removed", "added", "same"]);
});

test("unchanged lines far from a change are folded", () => {
  const before = Array.from({ length: 20 }, (_, at) => at).join("\n");
  const shown = foldUnchanged(diff(before, before.replace("10", "x"))).map(({ text, count }) => text ?? count);
  assert.deepEqual(shown, [7, "7", "8", "9", "10", "x", "11", "12", "13", 6]);
});

test("changes of different lines are put together, others are not", () => {
  const base = "one\ntwo\nthree\nfour\nfive";
  assert.equal(merge(base, base.replace("one", "1"), base.replace("five", "5")), "1\ntwo\nthree\nfour\n5");
  assert.equal(merge(base, base.replace("three\n", ""), `${base}\nsix`), "one\ntwo\nfour\nfive\nsix");
  assert.equal(merge(base, base.replace("two", "2"), base.replace("two", "II")), null);
  assert.equal(merge(base, base.replace("two", "2"), base.replace("two", "2")), base.replace("two", "2"));
  assert.equal(merge("a", "b", "a"), "b");
  assert.equal(merge("x", "a,b", "a\nb"), null);
});

test("changes of neighbouring lines are merged, but two insertions at one place are not", () => {
  const base = "a=1\nb=2\nc=3";
  assert.equal(merge(base, "a=9\nb=2\nc=3", "a=1\nb=9\nc=3"), "a=9\nb=9\nc=3");
  assert.equal(merge(base, "a=1\nc=3", "a=1\nb=2\nc=9"), "a=1\nc=9");
  assert.equal(merge(base, "a=1\nx\nb=2\nc=3", "a=1\nb=9\nc=3"), "a=1\nx\nb=9\nc=3");
  assert.equal(merge(base, `${base}\nx`, `${base}\ny`), null);
  assert.equal(merge(base, "a=1\nc=3", "a=1\nb=9\nc=3"), null);
});

test("an insertion is not merged with added or removed lines beside it", () => {
  assert.equal(merge("a=1\nb=2", "a=1\nx=1\nb=2", "a=1\nx=1\nb=9"), null);
  const [appended, rewritten] = ["host=a\nport=1\ntls=on", "host=a\nport=2\ntls=off\n"];
  for (const mine of [appended, `${appended}\n`]) {
    assert.equal(merge("host=a\nport=1\n", mine, rewritten), null);
    assert.equal(merge("host=a\nport=1\n", rewritten, mine), null);
  }
  const base = "db:\n  host: a\ncache:\n  size: 1";
  assert.equal(merge(base, `${base}\n  ttl: 5`, "db:\n  host: a"), null);
});

test("a merge keeps either side's change of the final line break", () => {
  assert.equal(merge("a=1\nb=2\n", "a=1\nb=2\nc=3", "a=9\nb=2\n"), "a=9\nb=2\nc=3");
  assert.equal(merge("a=1\nb=2", "a=9\nb=2", "a=1\nb=2\n"), "a=9\nb=2\n");
  const texts = ["", "\n", "\n\n", "a", "a\n", "a\n\n", "\na"];
  for (const base of texts) for (const text of texts) assert.deepEqual([merge(base, base, text), merge(base, text, base)], [text, text]);
});

test("edits among equal lines stay where they were made", () => {
  const edit = (/** @type {string[]} */ lines, /** @type {[number, string][]} */ ...edits) => edits.reduce((now, [at, text]) => now.with(at, text), lines).join("\n");
  const places = [0, 1, 2, 3, 4, 5];
  for (let bits = 0; bits < 64; bits++) {
    const lines = places.map((at) => String((bits >> at) & 1));
    for (const [a, b, c] of places.flatMap((a) => places.flatMap((b) => places.map((c) => [a, b, c])))) {
      if (c === a || c === b) continue;
      assert.equal(merge(edit(lines), edit(lines, [a, "X"], [b, "Y"]), edit(lines, [c, "Z"])), edit(lines, [a, "X"], [b, "Y"], [c, "Z"]));
    }
  }
});

test("long values with many equal lines are compared and merged line by line", () => {
  const middle = Array.from({ length: 30_000 }, (_, at) => ["{", `"id": ${at}`, "},"][at % 3]).join("\n");
  const [base, ends] = [`first\n${middle}\nlast`, `FIRST\n${middle}\nLAST`];
  assert.equal(diff(base, ends).filter(({ kind }) => kind !== "same").length, 4);
  const edit = (/** @type {string} */ text) => text.replace('"id": 15001', '"id": 0');
  assert.equal(merge(base, ends, edit(base)), edit(ends));
});

const listRecords = (/** @type {number[]} */ ids) => ids.map((id) => `{\n"id": ${id},\n"on": ${id % 3 > 0},\n"port": ${id % 7}\n},`).join("\n");
const sideOf = (lines, otherKind) => lines.filter(({ kind }) => kind !== otherKind).map(({ text }) => text).join("\n");

test("long values that differ throughout are compared in seconds at most", () => {
  let seed = 1;
  const random = (below) => (seed = (seed * 48_271) % 2_147_483_647) % below;
  const ids = Array.from({ length: 15_000 }, (_, at) => at);
  const listDigits = (length) => Array.from({ length }, () => random(10)).join("\n");
  const pairs = [
    [listRecords(ids), listRecords(ids.toReversed())],
    [listRecords(ids), listRecords(ids.toSorted(() => random(3) - 1))],
    [listDigits(70_000), listDigits(70_000)],
    [`same\n${listDigits(70_000)}`, `same\n${listDigits(60_000)}`],
  ];
  for (const [before, after] of pairs) {
    const start = process.cpuUsage();
    const lines = diff(before, after);
    assert.ok(process.cpuUsage(start).user < 5_000_000, "the comparison took over 5 s of CPU time");
    assert.ok(sideOf(lines, "added") === before && sideOf(lines, "removed") === after);
  }
});

test("thousands of changes in a long value are still shown and merged line by line", () => {
  const ids = Array.from({ length: 4000 }, (_, at) => at);
  const [base, halved] = [listRecords(ids), listRecords(ids.filter((id) => id % 2 === 0))];
  assert.deepEqual(diff(base, halved).filter(({ kind }) => kind !== "same").map(({ kind }) => kind), Array(10_000).fill("removed"));
  const edit = (/** @type {string} */ text) => text.replace('"id": 2000,', '"id": -1,');
  assert.equal(merge(base, halved, edit(base)), edit(halved));
});

test("a merge follows a line that has moved far among equal lines", () => {
  let seed = 1;
  const base = Array.from({ length: 3000 }, () => String((seed = (seed * 48_271) % 2_147_483_647) % 10));
  const shift = (/** @type {string[]} */ lines) => lines.slice(600).concat(base.slice(0, 600)).join("\n");
  const edited = base.with(1200, "edited");
  assert.equal(merge(base.join("\n"), shift(base), edited.join("\n")), shift(edited));
});

test("a search finds its text anywhere in a key", () => {
  assert.deepEqual(["color", "db*host", "c:\\"].map(containsPattern), ["*color*", "*db*host*", "*c:\\\\*"]);
});

test("charts and tables use the same 24-hour clock", () => {
  const [past, today] = [new Date(2001, 1, 3, 23, 5, 9).getTime(), new Date().setHours(23, 5, 9)];
  assert.deepEqual([time(past), time(today), clock(past, false)], ["2001-02-03 23:05:09", "23:05:09", "23:05"]);
});

test("a member's message is shown without its hints for the command line", () => {
  assert.equal(withoutFlags("the lock a (root gives it with `role grant --take-lock`) or b (--lock) (x--y)"), "the lock a or b (x--y)");
});

test("figures are short", () => {
  assert.deepEqual([0, 1023, 1536, 2 ** 31].map(size), ["0 B", "1023 B", "1.5 KiB", "2.0 GiB"]);
  assert.deepEqual([999, 60_000, 7_200_000, 200_000_000].map(duration), ["999 ms", "60 s", "2 h", "2 d"]);
  assert.match(hex(Uint8Array.from([0x41, 0xff])), /^000000 {2}41 ff +A\.$/);
});
