// Starts real members and programs for the tests.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import type { AddressInfo, Server } from 'node:net';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

const BINARY = process.env.TENURE_BIN ?? 'tenure';
/** A range that the system does not hand out by itself, so a port stays free until the member binds it. */
const PORTS = { first: Number(process.env.TENURE_TEST_PORT ?? 24500), count: 500 };
let portCount = process.pid;

export async function listen(server: Server): Promise<number> {
  for (;;) {
    try {
      await once(server.listen(PORTS.first + (portCount++ % PORTS.count), '127.0.0.1'), 'listening');
      return (server.address() as AddressInfo).port;
    } catch (error) {
      if ((error as { code?: string }).code !== 'EADDRINUSE') throw error;
    }
  }
}

export async function findFreePort(): Promise<number> {
  const server = createServer();
  const port = await listen(server);
  await once(server.close(), 'close');
  return port;
}

export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  for (const limit = Date.now() + 60_000; !(await condition());) {
    await sleep(20);
    if (Date.now() > limit) throw new Error(`timed out: ${condition.toString()}`);
  }
}

export class Member implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'tenure-ts-'));
  endpoint = '';
  #peer = '';
  /** Kills the member. `start` then uses the same addresses. */
  stop = () => Promise.resolve();

  /** Runs a program that must exit by itself, with no settings but this member's address and `variables`. */
  run(program: string, args: string[], variables: object = {}): Promise<{ stdout: string; stderr: string }> {
    const env = { PATH: process.env.PATH, HOME: this.directory, TENURE_ENDPOINTS: this.endpoint, ...variables };
    return promisify(execFile)(program, args, { cwd: this.directory, env, timeout: 60_000 });
  }

  async command(line: string): Promise<string> {
    return (await this.run(BINARY, line.split(' '))).stdout.trim();
  }

  async start(options: string[] = [], clientOptions = ''): Promise<this> {
    this.#peer ||= `127.0.0.1:${await findFreePort()}`;
    this.endpoint ||= `127.0.0.1:${await findFreePort()}`;
    const addresses = ['--listen-client', this.endpoint, '--listen-peer', this.#peer];
    const child = spawn(BINARY, ['serve', ...addresses, ...options], { cwd: this.directory, stdio: 'ignore' });
    const exited = once(child, 'exit');
    const kill = () => child.kill('SIGKILL');
    process.once('exit', kill);
    this.stop = async () => {
      process.off('exit', kill);
      kill();
      await exited;
    };
    await until(() =>
      this.command(`put ready yes ${clientOptions}`.trim()).then(
        () => true,
        () => false,
      ),
    );
    return this;
  }

  async fetchJson(path: string): Promise<Record<string, unknown>> {
    return (await (await fetch(`http://${this.endpoint}${path}`)).json()) as Record<string, unknown>;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}
