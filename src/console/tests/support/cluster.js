// Real members on free ports, and a second client that changes their data. TENURE_BIN names the program.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

export const binary = process.env.TENURE_BIN ?? "tenure";

/** Retries a check until it returns something truthy, and returns that. */
export async function eventually(check, ms = 30_000) {
  for (const end = Date.now() + ms; ; await sleep(100)) {
    try {
      const result = await check();
      assert.ok(result, `still false after ${ms} ms: ${check}`);
      return result;
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/**
 * Ports below the range that the system gives to outgoing connections, and above 10080, the highest that browsers and
 * `fetch` refuse. Each process has its own 20, as a rule.
 */
let nextPort = 10_100 + (process.pid % 500) * 20;

export async function freePort() {
  for (;;) {
    const server = createServer().listen(nextPort++, "127.0.0.1");
    if (!(await once(server, "listening").catch(() => null))) continue;
    const { port } = server.address();
    await once(server.close(), "close");
    return port;
  }
}

/** Starts the members n1, n2 and so on. `flags(name, directory)` adds options of `tenure serve`. */
export async function startCluster({ size = 1, flags = () => [] } = {}) {
  const directory = mkdtempSync(join(tmpdir(), "tenure-console-"));
  const members = [];
  for (let number = 1; number <= size; number++) members.push({ name: `n${number}`, port: await freePort(), peerPort: await freePort() });
  const initial = members.map(({ name, peerPort }) => `${name}=http://127.0.0.1:${peerPort}`).join(",");
  const logOf = (member) => join(directory, `${member.name}.log`);
  let credentials = {};

  const launch = (member) => {
    const log = openSync(logOf(member), "a");
    const addresses = ["--listen-client", `127.0.0.1:${member.port}`, "--listen-peer", `127.0.0.1:${member.peerPort}`];
    const words = ["serve", "--name", member.name, "--data-dir", join(directory, member.name), ...addresses];
    // With the default timeout, a busy machine causes elections that no test expects.
    if (size > 1) words.push("--initial-cluster", initial, "--election-timeout", "1500ms..2500ms");
    member.process = spawn(binary, [...words, ...flags(member.name, directory)], { stdio: ["ignore", log, log] });
    member.exited = once(member.process, "exit");
  };
  const waitUntilReady = (member) =>
    eventually(async () => (await fetch(`http://127.0.0.1:${member.port}/readyz`)).ok, 60_000).catch(() => {
      throw new Error(`${member.name} did not start:\n${readFileSync(logOf(member), "utf8").slice(-2000)}`);
    });
  const kill = (member) => (member.process.kill("SIGKILL"), member.exited);
  const killAll = () => members.forEach(kill);
  process.once("exit", killAll);

  /** Sends a request as root, and fails unless it succeeds. An object is sent as JSON. */
  async function api(method, path, body, { headers, member = members[0] } = {}) {
    const isJson = typeof body === "object" && !(body instanceof Uint8Array);
    const response = await fetch(`http://127.0.0.1:${member.port}${path}`, {
      method,
      headers: { ...credentials, ...(isJson && { "content-type": "application/json" }), ...headers },
      body: isJson ? JSON.stringify(body) : typeof body === "string" ? Buffer.from(body) : body,
    });
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${text}`);
    return /^application\/json/.test(response.headers.get("content-type")) && text ? JSON.parse(text) : text;
  }

  members.forEach(launch);
  await Promise.all(members.map(waitUntilReady)).catch((error) => {
    // Node does not exit while its child processes run, so a failed start would hang the tests.
    killAll();
    throw error;
  });
  return {
    members,
    directory,
    api,
    kill,
    restart: (member) => (launch(member), waitUntilReady(member)),
    /** Turns authentication on, with the user `root` and the password `rootpw`. */
    async enableAuth() {
      await api("POST", "/v1/users", { name: "root", password: "rootpw", roles: ["root"] });
      await api("PUT", "/v1/auth", { enabled: true }, { headers: { authorization: `Basic ${btoa("root:rootpw")}` } });
      const { token } = await api("POST", "/v1/auth/login", { user: "root", password: "rootpw" });
      credentials = { authorization: `Bearer ${token}` };
    },
    async stop() {
      process.off("exit", killAll);
      await Promise.all(members.map(kill));
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
