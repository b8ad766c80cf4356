// Vendored files are what their packages publish, apart from the lines that make them modules of this folder.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { ICONS } from "../../vendor/icons.js";

const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");

test("vendored files are those of their packages", () => {
  for (const [ours, theirs, added = ""] of [
    ["preact.js", "preact/dist/preact.mjs"],
    ["hooks.js", "preact/hooks/dist/hooks.mjs"],
    ["diff3.js", "node-diff3/dist/js/diff3.mjs"],
    ["htm.js", "htm/dist/htm.module.js"],
    ["uplot.js", "uplot/dist/uPlot.iife.min.js", "export default uPlot;"],
    ["uplot.css", "uplot/dist/uPlot.min.css"],
  ]) {
    const published = read(`../../node_modules/${theirs}`).replace('from"preact"', 'from"./preact.js"') + added;
    assert.equal(read(`../../vendor/${ours}`).trim(), published.replace(/^\/\/# (sourceMappingURL|debugId).*$/gm, "").trim(), ours);
  }
});

test("the icons are those of their package", () => {
  const published = JSON.parse(read("../../node_modules/lucide-static/icon-nodes.json"));
  for (const [name, shapes] of Object.entries(ICONS)) assert.deepEqual(shapes, published[name], name);
});
