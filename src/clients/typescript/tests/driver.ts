// Lets `tests/system/scenarios.py` use this client. `tests/clients/README.md` defines its protocol.
// It must use only the public API, and must not retry or reorder anything: the scenarios test the client.

import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Conflict, Held, type Live, Lock, type Registration, Tenure, TenureError } from '@tenure/client';

type Texts = Record<'id' | 'call' | 'key' | 'value' | 'name' | 'owner' | 'address' | 'prefix' | 'file', string>;
type Optional = Partial<{ cas: number; wait: number; via: string; fails: boolean; allow_empty: boolean }>;
type Call = Texts & Optional & { amount: number; ttl: number; initial: boolean };

const t = Tenure.fromEnv({ timeout: `${process.env.SCENARIO_TIMEOUT}s` });
const scopes = new Map<string | undefined, Lock | Registration>();
const liveValues = new Map<string | undefined, Live<unknown>>();

function emit(id: string, event: string, fields: object = {}): void {
  writeSync(1, `${JSON.stringify({ id, event, ...fields })}\n`);
}

async function work(id: string, scope: Lock | Registration): Promise<object> {
  const { signal } = scope;
  scopes.set(id, scope);
  emit(id, 'held', scope instanceof Lock ? { token: scope.token } : {});
  if (!signal.aborted) await once(signal, 'abort');
  emit(id, 'cancelled');
  return {};
}

async function fail(id: string): Promise<object> {
  emit(id, 'held');
  const elsewhere = Tenure.fromEnv({ namespace: 'missing' });
  return { revision: await elsewhere.put('key', 'value').finally(() => emit(id, 'cancelled')) };
}

async function follow<T>(id: string, live: Live<T>, toFields: (value: T) => object): Promise<object> {
  liveValues.set(id, live);
  let reported = '';
  for await (const value of live) {
    const fields = toFields(value);
    if (JSON.stringify(fields) !== reported) emit(id, 'value', fields);
    reported = JSON.stringify(fields);
  }
  return {};
}

function parseSettings({ color, workers }: Record<string, unknown>): object {
  if (typeof color !== 'string' || !Number.isInteger(workers)) throw new Error('expected color and workers');
  return { color, workers };
}

async function execute(call: Call): Promise<object> {
  const { id, key, name, value } = call;
  const ttl = call.ttl * 1000;
  switch (call.call) {
    case 'get':
      return { value: (await t.get(key))?.text ?? null };
    case 'put':
      return {
        revision: await ((scopes.get(call.via) ?? t) as Tenure).put(key, value, 'cas' in call ? { cas: call.cas } : {}),
      };
    case 'delete':
      return { existed: await t.delete(key) };
    case 'add':
      return { value: await t.add(key, call.amount) };
    case 'lock': {
      const lock = await t.lock(name, { ttl, owner: call.owner, wait: call.wait && call.wait * 1000 });
      return lock.run(() => work(id, lock));
    }
    case 'release':
      await (scopes.get(call.via) as Lock).release();
      return {};
    case 'elect':
      return t.elect(name, { ttl, value }, (me) => (call.fails ? fail(id) : work(id, me)));
    case 'register':
      for (const me = await t.register(name, call.address, { ttl }); ;) {
        await me.registered();
        await work(id, me);
      }
    case 'watch': {
      const watch = await t.watch(call.prefix, { initial: call.initial }).open();
      emit(id, 'open');
      for await (const { number, isSnapshot, changes } of watch) {
        const keys = Object.fromEntries(changes.map((change) => [change.name, change.text ?? null]));
        emit(id, isSnapshot ? 'snapshot' : 'change', { revision: number, keys });
      }
      return {};
    }
    case 'services':
      return follow(id, await t.services(name), (all) => ({ addresses: all.map((one) => one.address) }));
    case 'config': {
      const options = { file: call.file, allowEmpty: call.allow_empty };
      const parse = call.allow_empty ? (tree: object) => tree : parseSettings;
      return follow(id, await t.config(call.prefix, parse, options), (settings) => settings);
    }
    case 'status':
      return { current: liveValues.get(call.via)?.status.current };
    default:
      throw new Error(`unknown call ${call.call}`);
  }
}

function describeError(error: unknown): object {
  if (!(error instanceof TenureError)) throw error;
  return {
    error: error.name === 'TenureError' ? 'Other' : error.name,
    message: error.message,
    ...(error instanceof Conflict && { current: error.current?.text ?? null }),
    ...(error instanceof Held && { owner: error.owner }),
  };
}

for await (const line of createInterface({ input: process.stdin })) {
  const call = JSON.parse(line) as Call;
  execute(call).then(
    (fields) => emit(call.id, 'ok', fields),
    (error: unknown) => emit(call.id, 'error', describeError(error)),
  );
}
process.exit(0);
