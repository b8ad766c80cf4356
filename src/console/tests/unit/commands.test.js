// The commands that the console suggests, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { clusterCommand, completeCommand, tenureCommand } from "../../core/commands.js";
import { identity } from "../../core/session.js";

const openAt = (/** @type {string} */ address) => Object.assign(globalThis, { location: new URL(address) });

test("a command names the port, even if the address leaves it out", () => {
  const endpoints = { "https://kv.example/ui/": "https://kv.example:443", "http://kv.example/ui/": "http://kv.example:80", "http://[::1]:2379/ui/": "'http://[::1]:2379'" };
  for (const [address, endpoint] of Object.entries(endpoints)) {
    openAt(address);
    assert.equal(clusterCommand("member ls"), `tenure --endpoints ${endpoint} member ls`);
  }
});

test("a command names the namespace that is shown, and the member's suggestions keep theirs", () => {
  openAt("http://n1:2379/ui/");
  identity.set({ user: "tina", roles: [], via: "cookie", namespace: "team" });
  const start = "tenure --endpoints http://n1:2379";
  assert.equal(tenureCommand("get a"), `${start} --ns team get a`);
  assert.equal(completeCommand("tenure compact --keep 1h"), `${start} --ns default compact --keep 1h`);
  for (const words of ["member replace n2", "--ns shop snapshot restore FILE", "restore --ns shop --prefix 'a --endpoints b'"]) {
    assert.equal(completeCommand(`tenure ${words}`), `${start} ${words}`);
  }
  for (const command of ["tenure cert issue --server n1", "tenure config show --endpoints URL", "df -h"]) assert.equal(completeCommand(command), command);
});
