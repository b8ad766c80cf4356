// Real members on free ports, and a second client that changes their data. TENURE_BIN names the program.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../../..", import.meta.url));
const LAUNCHER = join(ROOT, "tests/system/launcher.py");
export const binary = process.env.TENURE_BIN ?? join(ROOT, "target/debug/tenure");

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

/** Starts the members n1, n2 and so on. `flags(name, directory)` adds options of `tenure serve`. */
export async function startCluster({ size = 1, flags = () => [] } = {}) {
  const directory = mkdtempSync(join(tmpdir(), "tenure-console-"));
  // With the default timeout, a busy machine causes elections that no test expects.
  const timers = size > 1 ? ["--election-timeout", "1500ms..2500ms"] : [];
  const words = [LAUNCHER, directory, String(size), ...timers, ...flags("{name}", directory)];
  const launcher = spawn("python3", words, { stdio: ["pipe", "pipe", "inherit"] });
  const exited = once(launcher, "exit");
  const answers = createInterface({ input: launcher.stdout })[Symbol.asyncIterator]();
  const readAnswer = async () => JSON.parse((await answers.next()).value ?? assert.fail("the members did not start"));
  const order = (verb) => (member) => (launcher.stdin.write(`${verb} ${member.name}\n`), readAnswer());
  const { members, unusedPort } = await readAnswer();
  let credentials = {};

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

  return {
    members,
    directory,
    api,
    unusedPort,
    kill: order("kill"),
    restart: order("start"),
    /** Starts a killed member without waiting until it is ready, which `restart` does. Returns a function that kills it again. */
    startUnready({ name, port, peerPort }) {
      const peers = members.map((member) => `${member.name}=http://127.0.0.1:${member.peerPort}`).join();
      const addresses = [`--listen-client=127.0.0.1:${port}`, `--listen-peer=127.0.0.1:${peerPort}`, `--initial-cluster=${peers}`];
      const options = [`--name=${name}`, `--data-dir=${join(directory, `${name}.data`)}`, ...addresses, ...timers, ...flags(name, directory)];
      const child = spawn(binary, ["serve", ...options], { cwd: directory, env: {}, stdio: "ignore" });
      const ended = once(child, "exit");
      return () => (child.kill("SIGKILL"), ended);
    },
    /** Turns authentication on, with the user `root` and the password `rootpw`. */
    async enableAuth() {
      await api("POST", "/v1/users", { name: "root", password: "rootpw", roles: ["root"] });
      await api("PUT", "/v1/auth", { enabled: true }, { headers: { authorization: `Basic ${btoa("root:rootpw")}` } });
      const { token } = await api("POST", "/v1/auth/login", { user: "root", password: "rootpw" });
      credentials = { authorization: `Bearer ${token}` };
    },
    async stop() {
      launcher.stdin.end();
      await exited;
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
