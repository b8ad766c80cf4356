// The entry point `@tenure/client/testing`: a real, temporary server for Node. It must not know a test framework.

import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { Cluster, parseAnswer } from './internal/cluster.js';
import { describeError, isObject, parseJson } from './internal/encoding.js';
import { namedRequest, type Request } from './internal/request.js';
import { abortable, now, runTask } from './internal/time.js';
import { Invalid, type Settings, Tenure, TenureError } from './node.js';

const TIMEOUT_MS = 60_000;
const CONFIG_FILE = 'tenure.toml';

interface ServerProcess {
  /** Resolves with the URL once the server listens. */
  listening: Promise<string>;
  kill(): Promise<unknown>;
}

function spawnServer(directory: string, address: string): ServerProcess {
  const binary = process.env.TENURE_BIN?.length ? process.env.TENURE_BIN : 'tenure';
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(TENURE_|RUST_LOG$)/.test(name)));
  const addresses = ['--listen-client', address, '--listen-peer', '127.0.0.1:0'];
  const args = ['serve', '--config', CONFIG_FILE, '--end-with', String(process.pid), ...addresses];
  const child = spawn(binary.includes('/') ? resolve(binary) : binary, args, { cwd: directory, env });
  const closed = new Promise((done) => child.on('close', done));
  const listening = new Promise<string>((done, fail) => {
    let lastLines: string[] = [];
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on('line', (line) => {
        lastLines = [...lastLines.slice(-4), line];
        const json = parseJson(line);
        if (isObject(json) && typeof json.rest === 'string') done(new URL(json.rest).origin);
      });
    }
    child.on('error', (error) => fail(new Error(`${error.message}: put tenure on the PATH, or set TENURE_BIN`)));
    child.on('close', () => fail(new Error(`it has exited: ${lastLines.join('\n')}`)));
  });
  return {
    listening,
    kill() {
      if (child.pid !== undefined) child.kill('SIGKILL');
      return closed;
    },
  };
}

/**
 * A real `tenure` with temporary data, from `@tenure/client/testing`. It runs `TENURE_BIN`, or else the `tenure` on the
 * PATH, ignores other `TENURE_` variables, and ends with this process.
 */
export class TestServer implements AsyncDisposable {
  readonly #directory = mkdtempSync(join(tmpdir(), 'tenure-test-'));
  readonly #clients: Tenure[] = [];
  #url = 'http://127.0.0.1:0';
  #process: ServerProcess | undefined;

  private constructor() {
    // An empty file keeps the server from reading the machine's configuration.
    writeFileSync(join(this.#directory, CONFIG_FILE), '');
  }

  /** Starts an empty server on a free port, and waits until it serves. */
  static async start(): Promise<TestServer> {
    const server = new TestServer();
    try {
      await server.start();
    } catch (error) {
      await server.close();
      throw error;
    }
    return server;
  }

  /** The server's address, as `TENURE_ENDPOINTS` takes it. */
  get url(): string {
    return this.#url;
  }

  /** Returns a new client, which is closed with the server. */
  client(settings: Settings = {}): Tenure {
    const client = new Tenure(this.#url, settings);
    this.#clients.push(client);
    return client;
  }

  /** Kills the server, and keeps its data. */
  async stop(): Promise<void> {
    await this.#process?.kill();
    this.#process = undefined;
  }

  /** Starts a stopped server again, with the same port and data. */
  async start(): Promise<void> {
    const { listening } = (this.#process ??= spawnServer(this.#directory, new URL(this.#url).host));
    try {
      this.#url = await runTask([], now() + TIMEOUT_MS, (limit) => abortable(listening, limit));
    } catch (cause) {
      await this.stop();
      throw new TenureError(`cannot start the test server: ${describeError(cause)}`, { cause });
    }
  }

  /** Takes a lock from its holder, which finds out at its next write or renewal. Throws `Invalid` if it is free. */
  breakLock(name: string): Promise<void> {
    return this.#deleteClaim('/v1/locks/', name);
  }

  /** Ends the term of an election's leader, as `breakLock` does for a lock. */
  depose(election: string): Promise<void> {
    return this.#deleteClaim('/v1/elections/', election);
  }

  /** Closes the clients, stops the server and deletes its data. */
  async close(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
    await this.stop();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** Closes the server at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #deleteClaim(root: string, name: string): Promise<void> {
    const cluster = new Cluster(this.#url, { timeout: TIMEOUT_MS });
    const send = (request: Request) => cluster.call(undefined, (signal) => cluster.sendOnce(request, signal));
    try {
      const state = parseAnswer(await send(namedRequest('GET', root, name))) as Record<
        string,
        { lease: string } | null
      >;
      const claim = state.holder ?? state.leader;
      if (!claim) throw new Invalid(`nobody holds '${name}': wait until your program has acquired it`);
      await send(namedRequest('DELETE', root, name, `/claims/${claim.lease}`));
    } finally {
      await cluster.close();
    }
  }
}
