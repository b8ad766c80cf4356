// Files, variables and processes in Node and Deno. Browsers and their bundlers never load this.

import { readFileSync, readlinkSync, statSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import process from 'node:process';
import { decodeTextFile, isObject, randomHex } from './encoding.js';
import type { Platform } from './platform.js';

/** Returns `undefined` if the system lacks the information, or Deno lacks the permission. */
function tryRead<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Returns the boot id and PID namespace. A PID means nothing outside them. */
function readPidSpace(): string {
  return `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()} ${readlinkSync('/proc/self/ns/pid')}`;
}

/** The name may contain anything, so count from its end: the state is field 3 and the start time is field 22. */
function readStartTime(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  return Number(stat.slice(stat.lastIndexOf(') ') + 2).split(' ')[19]);
}

function isAlive(description: unknown): boolean | undefined {
  if (!isObject(description)) return undefined;
  const { space, pid, started } = description;
  if (typeof pid !== 'number' || pid <= 0 || !space || space !== tryRead(readPidSpace)) return undefined;
  try {
    process.kill(pid, 0);
  } catch (error) {
    if ((error as { code?: string }).code === 'ESRCH') return false;
  }
  return (tryRead(() => readStartTime(pid)) ?? started) === started;
}

async function replaceFile(path: string, text: string): Promise<void> {
  // Several processes may share the file.
  const temporary = `${path}.${randomHex(8)}`;
  const file = await open(temporary, 'wx', 0o600);
  try {
    await file
      .writeFile(text)
      .then(() => file.sync())
      .finally(() => file.close());
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
}

const hostName = () => tryRead(hostname) ?? 'localhost';

export const host: Omit<Platform, 'createTransport' | 'countAddresses'> = {
  variable: (name) => process.env[name],
  findRegularFile: (path) => (statSync(path).isFile() ? resolve(path) : undefined),
  readFile: (path) => decodeTextFile(readFileSync(path)),
  replaceFile,
  hasFiles: true,
  hostName,
  owner: () => `${hostName()}:${process.pid}`,
  describeProcess: () =>
    tryRead(() => ({ space: readPidSpace(), pid: process.pid, started: readStartTime(process.pid) })),
  isAlive,
};
