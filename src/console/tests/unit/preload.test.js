// index.html preloads the frame and the Overview, so that a browser fetches all of it in one round trip.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

const root = new URL("../../", import.meta.url);
const read = (path) => readFileSync(new URL(path, root), "utf8");

test("index.html preloads exactly the modules of the first view", () => {
  const modules = new Set(["app.js", "pages/overview/page.js"]);
  for (const path of modules) {
    for (const [, target] of read(path).matchAll(/\b(?:from|import) ?"(\.[^"]+)"/g)) {
      modules.add(new URL(target, new URL(path, root)).href.slice(root.href.length));
    }
  }
  modules.delete("app.js");
  const preloaded = [...read("index.html").matchAll(/<link rel="modulepreload" href="([^"]+)"/g)].map(([, href]) => href);
  assert.deepEqual(preloaded, [...modules].sort());
});
