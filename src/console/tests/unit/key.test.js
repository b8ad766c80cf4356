// What the editor does to a value's text.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { chooseContentType, editableText, findMalformed, formatJson, looksLikeJson, restoreLineEnds, splitJsonLine, toComparableTexts } from "../../pages/keys/key/text.js";

test("formatting JSON changes only white space", () => {
  const text = String.raw`{"b":9007199254740993,"2":1.10,"b":"\u00e9 \" , {","e":[ ],"n":[1e400,{}]}`;
  const lines = ["{", `  "b": 9007199254740993,`, `  "2": 1.10,`, String.raw`  "b": "\u00e9 \" , {",`, `  "e": [],`, `  "n": [`, "    1e400,", "    {}", "  ]", "}"];
  assert.equal(formatJson(text), lines.join("\n"));
  assert.equal(formatJson(`${formatJson(text)}\n`), `${lines.join("\n")}\n`);
});

test("an edit keeps the line ends", () => {
  for (const original of ["", "a\n", "a\r\nb\r\n", "a\rb", "\r\n", "a\r\nb\nc\rd"]) {
    assert.equal(restoreLineEnds(editableText({ value: original }), original), original);
  }
  assert.equal(restoreLineEnds("a\nnew\nb\nlast", "a\r\nb"), "a\r\nnew\r\nb\r\nlast");
  assert.equal(restoreLineEnds("A\nb\nc\n", "a\r\nb\nc\r\n"), "A\r\nb\nc\r\n");
  assert.equal(restoreLineEnds("", "a\r\n"), "");
  assert.equal(restoreLineEnds("#a=1\nb=2\nc=3\n", "a=1\r\nb=2\nc=3\n"), "#a=1\r\nb=2\nc=3\n");
  assert.equal(restoreLineEnds("#x\nx\nx\n", "x\r\nx\nx\n"), "#x\r\nx\nx\n");
  assert.equal(restoreLineEnds("#b=2\nc=3\n", "a=1\r\nb=2\nc=3\n"), "#b=2\nc=3\n");
});

test("a comparison shows line ends if there are several kinds", () => {
  const compare = (/** @type {string[]} */ ...values) => toComparableTexts(values.map((value) => ({ value })));
  assert.deepEqual(compare("a\r\nb\r\n", "a\r\nc\r\n"), ["a\nb\n", "a\nc\n"]);
  assert.deepEqual(compare("a\r\nb\n", "#a\nb\n"), ["a␍␊\nb\n", "#a\nb\n"]);
});

test("an IPv6 address is not taken for JSON", () => {
  for (const address of ["[::1]:8080", "[2001:db8::1]", "[fe80::1%eth0]:53", "[::ffff:10.0.0.1]:80"]) assert.equal(looksLikeJson(address), false, address);
  assert.equal(looksLikeJson('["::1"'), true);
});

test("a value with control characters is binary, even if it is valid UTF-8", () => {
  assert.equal(editableText({ value: "\x08\x01" }), null);
  assert.equal(editableText({ value_base64: "/w==" }), null);
  assert.equal(editableText({ value: "\té\x1b[0m" }), "\té\x1b[0m");
});

test("JSON is recognised by its type or its beginning", () => {
  assert.deepEqual([looksLikeJson(" {"), looksLikeJson("[1]"), looksLikeJson("x", "application/ld+json; charset=utf-8")], [true, true, true]);
  assert.deepEqual([looksLikeJson("[server]\nport=1"), looksLikeJson("12"), looksLikeJson("x", "application/x-ndjson")], [false, false, false]);
});

test("colouring keeps every character of a line", () => {
  for (const line of [`  "a" : "b\\"", -1.5e3, true`, `"open`, `"a\\`, ""]) assert.equal(splitJsonLine(line).map(({ text }) => text).join(""), line);
  assert.deepEqual(splitJsonLine(`"a": ["1", 1]`).flatMap(({ kind }) => kind ?? []), ["name", "string", "literal"]);
});

test("only the content type decides which format a value must have", () => {
  const types = ["application/json", "application/ld+json; charset=utf-8", "application/yaml", "text/x-yaml", "text/plain", "application/x-ndjson", undefined];
  assert.deepEqual(types.map((type) => findMalformed("{", type)?.format), ["JSON", "JSON", "YAML", "YAML", undefined, undefined, undefined]);
});

test("typos in YAML are found, with their line", () => {
  const typos = [
    ["a:\n\tb: 1", "Line 2 is indented with a tab"],
    ["a:\n    b: 1\n  c: 2", "Line 3 does not line up"],
    ["a: 1\n- b", "Line 2 does not line up"],
    ["a: 1\n  b: 2", "Line 2 has a key, but continues"],
    ["a: 1\nb:2", "Line 2 needs a colon"],
    ["a: b: c", "Line 1 has a colon in its value"],
    ["a: 1\r\nb: 2\r\na: 3", "Line 3 repeats the key a"],
    ['a: "b\nc: d', 'Line 1 opens a " that is never closed'],
    ["a: [1,\n  2", "Line 1 opens a [ that is never closed"],
    ["a: {b: [1}", "Line 1 closes a [ with a }"],
    ["a: 'it's'", "Line 1 has text after its closing quote"],
  ];
  for (const [text, reason] of typos) assert.equal(findMalformed(text, "application/yaml")?.reason.slice(0, reason.length), reason);
});

test("valid YAML raises no alarm", () => {
  const texts = [
    "",
    "just text\nover two lines",
    "url: http://a:80/#b # c: d\nnote: it's [not a list\n  and goes on",
    "a:\n- b: 1\n  c: 2\n- b: 1\n- - d\ne:\n  b: 1",
    'script: |\n  a: b: "\n  \tc\nnext: >-\n  d',
    "a: &base\n  b: !!str 1\nc:\n  <<: *base\n  <<: *base",
    "a: 1\n---\na: 2\n...\n",
    `{"a":"]", b: [it's, 'c''c', d\n  "e], # }\n}`,
    'a: "b\n  c: \\" d"',
    "? [a, b]\n: c\n[d]: e",
    readFileSync(new URL("../../../../openapi.yaml", import.meta.url), "utf8"),
  ];
  for (const text of texts) assert.equal(findMalformed(text, "application/yaml"), undefined, text.slice(0, 80));
});

test("text that fills in a null loses the type YAML", () => {
  const yaml = "application/yaml";
  for (const text of ["We are #1", "#fff", "http://a:80", "two\nlines"]) assert.equal(chooseContentType({ value: "", content_type: yaml }, text), undefined);
  for (const text of ["True", "0x1F", "a: 1", "# note\n- a"]) assert.equal(chooseContentType({ value: "", content_type: yaml }, text), yaml);
  assert.equal(chooseContentType({ value: "a: 1", content_type: yaml }, "text"), yaml);
});
