// What the editor does to a value's text.
import assert from "node:assert/strict";
import { test } from "node:test";
import { editableText, formatJson, looksLikeJson, restoreLineEnds, splitJsonLine } from "../../pages/keys/key/text.js";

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
