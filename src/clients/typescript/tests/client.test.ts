// Tests the installed package against real members. Faults of a cluster are left to the scenarios.

import { advanceWallClock } from './clock.js';
import assert from 'node:assert/strict';
import { getEventListeners, once } from 'node:events';
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import * as tenure from '@tenure/client';
import { Compare, Denied, Fenced, Held, Invalid, Op, OutcomeUnknown, Tenure, Unavailable } from '@tenure/client';
import type { Node } from 'typescript';
import { z } from 'zod';
import { findFreePort, listen, Member, until } from './member.js';

const require = createRequire(import.meta.url);
const locate = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const PACKAGE = new URL('../node_modules/@tenure/client/', import.meta.url);
const CHROMIUM = process.env.CHROMIUM ?? '/usr/bin/chromium';

const member = await new Member().start();
const warnings: string[] = [];
const t = new Tenure(member.endpoint, { timeout: '60s', onWarning: (message) => warnings.push(message) });
after(async () => {
  await t.close();
  await member[Symbol.asyncDispose]();
});

const countWaiters = async (lock: string) =>
  ((await member.fetchJson(`/v1/locks/${lock}`)).waiters as unknown[]).length;

/** Returns a client of a server that answers as the test says. */
async function mockMember(context: TestContext, timeout: string, answer: RequestListener): Promise<Tenure> {
  const server = createServer(answer).unref();
  const client = new Tenure(`127.0.0.1:${await listen(server)}`, { timeout, onWarning: () => undefined });
  context.after(async () => {
    await client.close();
    server.close().closeAllConnections();
  });
  return client;
}

test('keys and values are any bytes', async () => {
  const value = Uint8Array.of(0, 255, 10);
  for (const key of ['a/../b', '/a', 'a//b', '.', 'a b+?#%&', 'é\\', '\uFEFFx', Uint8Array.of(255, 47, 0)]) {
    await using watch = await t.watchKey(key).open();
    const revision = await t.put(key, value);
    const entry = await t.get(key);
    assert.deepEqual([entry?.key, entry?.value], [new Uint8Array(Buffer.from(key)), value]);
    assert.deepEqual((await watch.next())?.changes[0]?.value, value);
    assert.ok(
      (await t.txn({ when: [Compare.value(key, value), Compare.revision(key, revision)], then: [Op.delete(key)] }))
        .succeeded,
    );
    assert.equal(await t.delete(key), false);
  }
});

test('a list spans pages, and a conflict has the current entry', async () => {
  for (let page = 0; page < 9; page++)
    await t.txn({ then: Array.from({ length: 128 }, (_, n) => Op.put(`many/${page}/${n}`, 'x')) });
  assert.equal((await t.list('many/')).length, 9 * 128);
  await assert.rejects(
    t.put('many/0/0', 'y', { create: true }),
    (error: tenure.Conflict) => error.current?.text === 'x',
  );
  assert.equal(await t.deletePrefix('many/'), 9 * 128);
});

test('counters are never rounded', async () => {
  assert.equal(await t.add('n', 2), 2);
  assert.equal(await t.add('n', 2n ** 62n + 1n), 2n ** 62n + 3n);
  await assert.rejects(t.add('n', 1), { code: 'out-of-range' });
  await t.txn({ then: [Op.add('n', 2n ** 60n + 1n)] });
  assert.equal(await t.add('n', 0n), 2n ** 62n + 2n ** 60n + 4n);
});

test('bad input is refused without showing secrets', async () => {
  for (const endpoint of ['', 'ann:s3cret@h', 'https://ann:s3cret,x@h', 'ftp://h', 'h:99999', 'h/path']) {
    assert.throws(
      () => new Tenure(endpoint),
      (error) => error instanceof Invalid && !error.message.includes('s3cret'),
    );
  }
  for (const settings of [
    { timeout: 0 },
    { timeout: '1h' },
    { token: 'a\nb' },
    { user: 'ann' },
    { ca: locate('none') },
  ]) {
    assert.throws(() => new Tenure(member.endpoint, settings), Invalid);
  }
  assert.doesNotMatch(inspect(new Tenure(member.endpoint, { token: 's3cret' }), { depth: 9 }), /s3cret/);
  const calls = [
    () => t.put('', 'x'),
    () => t.get('\ud800'),
    () => t.add('n', 2 ** 53),
    () => t.lock('x', { ttl: 15 }),
    () => t.lock('x', { wait: '60' }),
    () => t.register('web', 'h:1'),
    () => t.register('web/1', 'h;:1'),
  ];
  for (const call of calls) await assert.rejects(call, Invalid);
});

test('credentials go to another host in plain text only with http://', async () => {
  for (const login of [{ user: 'ann', password: 'canary' }, { token: 'canary' }, { token: () => 'canary' }]) {
    for (const host of ['db1', '192.0.2.1', '[2001:db8::1]', 'localhost.example', '127.0.0.1.example']) {
      const fixes = [`https://${host}:2379`, '`ca`', `http://${host}:2379`];
      assert.throws(
        () => new Tenure(['localhost', 'http://db2', host], login),
        (error) => error instanceof Invalid && fixes.every((fix) => error.message.includes(fix)),
      );
      await new Tenure(host).close();
      await new Tenure([`HTTP://${host}`, `https://${host}`], login).close();
      await new Tenure(host, { ...login, tls: {} }).close();
    }
    await new Tenure('LocalHost:1,127.0.0.1,127.9.9.9,[::1],[::ffff:127.0.0.1],0.0.0.0,[::]', login).close();
  }
});

test('an unknown condition or namespace is refused, and nothing is written', async () => {
  await t.put('owner', 'ann');
  const [when, then] = [[Compare.missing('owner')], [Op.put('owner', 'bob')]];
  await using leader = await t.elect('options');
  await using me = await t.register('options/1', 'h:1');
  const refusals: [() => Promise<unknown>, RegExp][] = [
    [() => t.txn({ if: when, then } as never), /`if`: use `when`/],
    [() => t.txn({ wehn: when, then } as never), /`wehn`: its options are `when`/],
    [() => t.txn({ when, else: then } as never), /`else`: use `otherwise`/],
    [() => t.txn({ then }, { when } as never), /`when` in the first argument/],
    [() => t.txn({ then, ns: 'team' } as never), /set `namespace`/],
    [() => t.delete('owner', { revision: 1 } as never), /use `cas`/],
    [() => t.deletePrefix('owner', { cas: 1 } as never), /`txn`/],
    [() => t.put('owner', 'bob', { fence: 7 } as never), /through the lock/],
    [() => me.put('owner', 'bob', { create: true } as never), /Registration.put has no option `create`/],
  ];
  for (const name of ['ifRevision', 'If-Match', 'prevValue', 'mod_revision', 'createOnly', 'NX', 'CAS'])
    refusals.push([() => t.put('owner', 'bob', { [name]: 1 }), /use `cas` or `create`/]);
  const elsewhere = { namespace: 'team' } as never;
  /* eslint-disable @typescript-eslint/no-unsafe-never -- JavaScript callers can pass what the types forbid. */
  for (const call of [
    () => t.get('owner', elsewhere),
    () => t.list('owner', elsewhere),
    () => t.put('owner', 'bob', elsewhere),
    () => t.add('options/count', 1, elsewhere),
    () => t.watch('owner', elsewhere).open(),
    () => t.watchKey('owner', elsewhere).open(),
    () => t.watch('owner', { initial: true }).next(elsewhere),
    () => t.lock('options', elsewhere),
    () => t.semaphore('options', elsewhere),
    () => t.elect('other-options', elsewhere, () => undefined),
    () => t.leader('options', elsewhere),
    () => t.register('options/2', 'h:1', elsewhere),
    () => t.services('options', elsewhere),
    () => t.config('options/', (tree) => tree, elsewhere),
    () => leader.publish('v', elsewhere),
    () => me.registered(elsewhere),
    () => me.write(Op.delete('owner'), elsewhere),
    () => new Tenure(member.endpoint, { ns: 'team' } as never).close(),
  ])
    refusals.push([async () => call(), /set `namespace`/]);
  /* eslint-enable @typescript-eslint/no-unsafe-never */
  for (const [call, message] of refusals) await assert.rejects(call, { name: 'Invalid', message });
  assert.equal((await t.get('owner'))?.text, 'ann');
});

test('a misspelled option is refused, and a harmless one is not', async () => {
  for (const call of [
    () => t.put('misspelled', '', { tll: '60s' } as never),
    () => t.put('misspelled', '', 60 as never),
    () => t.txn({ then: [Op.put('misspelled', '', { keepTTL: true } as never)] }),
    () => t.lock('misspelled', { timeout: 0 } as never),
    () => new Tenure(member.endpoint, { tokn: 'x' } as never).close(),
    () => new Tenure(member.endpoint, { tls: { certificate: 'x' } } as never).close(),
  ])
    await assert.rejects(async () => call(), { name: 'Invalid', message: /its options are `/ });
  assert.equal(await t.get('misspelled'), undefined);
  await using client = new Tenure(member.endpoint, { namespace: 'default' });
  const options = { ttl: '60s', if: undefined, namespace: 'default' };
  await client.put('harmless', '1', options);
  assert.equal((await client.get('harmless', options as never))?.text, '1');
});

test('locks, semaphores and elections fence their writes', async () => {
  const lock = await t.lock('a/b', { owner: 'ann' });
  for (const wait of [0, 50]) await assert.rejects(t.lock('a/b', { wait }), Held);
  await lock.semaphore('slots', { limit: 2, permits: 2 }, async (slot) => {
    await assert.rejects(t.semaphore('slots', { limit: 2, wait: 0 }), Held);
    await slot.put('fenced', 'both');
  });
  const next = t.lock('a/b', {}, (later) => later.token);
  await lock.release();
  assert.ok((await next) > lock.token);
  await assert.rejects(lock.put('fenced', 'late'), Fenced);
  await t.elect('boss', { value: 'one' }, async (me) => {
    await me.publish('two');
    assert.equal(await t.leader('boss'), 'two');
  });
  assert.equal(await t.leader('boss'), undefined);
});

test('a blocked process knows that its lock is lost before any timer has run', async () => {
  const work = t.lock('blocked', { ttl: '3s' }, (lock) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2750);
    return lock.isHeld;
  });
  await assert.rejects(work, Fenced);
});

test('time that the machine has slept counts', async () => {
  await using lock = await t.lock('slept', { ttl: '60s' });
  advanceWallClock(60_000);
  assert.equal(lock.isHeld, false);
  advanceWallClock(-60_000);
  assert.ok(lock.signal.reason instanceof Fenced);
});

test('an abort while waiting leaves no claim and no listener', async () => {
  await using lock = await t.lock('queue', { ttl: '5m' });
  const controller = new AbortController();
  const { signal } = controller;
  await Promise.all(Array.from({ length: 30 }, () => t.get('ready', { signal })));
  assert.equal(getEventListeners(signal, 'abort').length, 0);
  const waits = Array.from({ length: 12 }, () =>
    assert.rejects(t.lock('queue', { ttl: '5m', signal }), { name: 'AbortError' }),
  );
  await until(async () => (await countWaiters('queue')) === 12);
  assert.equal(getEventListeners(signal, 'abort').length, 1);
  controller.abort();
  await Promise.all(waits);
  await until(async () => (await countWaiters('queue')) === 0);
  assert.ok(lock.isHeld);
});

test('a watch keeps its place when a wait runs out, and ends with its signal', async () => {
  const controller = new AbortController();
  const watch = await t.watch('w/', { signal: controller.signal }).open();
  assert.equal(await watch.next({ wait: 10 }), undefined);
  await t.txn({ then: [Op.put('w/a', '1'), Op.put('w/b', '')] });
  assert.deepEqual(
    (await watch.next())?.changes.map((change) => change.text),
    ['1', ''],
  );
  const next = watch.next();
  controller.abort();
  await assert.rejects(next, { name: 'AbortError' });
  assert.equal(getEventListeners(controller.signal, 'abort').length, 0);
});

test('a write is unknown only if it may have been sent', async () => {
  await using refused = new Tenure(`127.0.0.1:${await findFreePort()}`, { timeout: '1s' });
  await assert.rejects(refused.put('k', 'v'), Unavailable);
  const early = new AbortController();
  const connecting = refused.put('k', 'v', { signal: early.signal });
  early.abort();
  await assert.rejects(connecting, { name: 'AbortError' });
  const silent = createServer().unref();
  await using client = new Tenure(`127.0.0.1:${await listen(silent)}`, { timeout: '60s' });
  const controller = new AbortController();
  const put = client.put('k', 'v', { signal: controller.signal });
  await once(silent, 'request');
  controller.abort();
  await assert.rejects(put, OutcomeUnknown);
  silent.close();
});

/** Starts a proxy that answers with these statuses in turn, and then repeats the last one. Returns its address. */
async function startRedirecting(
  context: TestContext,
  location: string | undefined,
  ...statuses: number[]
): Promise<string> {
  const server = createServer((_, response) => {
    const status = (statuses.length > 1 ? statuses.shift() : statuses[0]) ?? 308;
    // The body looks like a success to every call that would read it.
    response.writeHead(status, location ? { location } : {}).end('{"revision":1,"deleted":0,"items":[]}');
  }).unref();
  context.after(() => server.close().closeAllConnections());
  return `127.0.0.1:${await listen(server)}`;
}

// The test's limit is shorter than the client's, so a call that waits for its timeout fails the test.
test('a redirect is not followed, and fails at once', { timeout: 120_000 }, async (context) => {
  const settings = { timeout: '5m', onWarning: () => undefined };
  const message = new RegExp(`put http://${member.endpoint} in the endpoints`);
  for (const status of [301, 302, 303, 304, 307, 308]) {
    const proxy = await startRedirecting(context, `http://${member.endpoint}/v1/kv/redirected`, status);
    await using client = new Tenure(proxy, settings);
    for (const call of [
      () => client.get('redirected'),
      () => client.put('redirected', 'v'),
      () => client.watch('redirected').open(),
      () => client.lock('redirected'),
      () => client.register('redirected/1', 'h:1'),
      () => client.services('redirected'),
    ])
      await assert.rejects(call, { name: 'Unavailable', message });
  }
  assert.equal(await t.get('redirected'), undefined);
  for (const [location, message] of [
    ['https://ann:s3cret@localhost/x?s3cret', /to https:\/\/localhost:443\/x \(.* put https:\/\/localhost:443 in/],
    ['/login', /:\d+\/login .* put the address of a member/],
    ['http://[', /put the address of a member/],
    [undefined, /put the address of a member/],
  ] as const) {
    await using client = new Tenure(await startRedirecting(context, location, 302), settings);
    await assert.rejects(client.get('k'), { message });
  }
});

test('a redirect fails over, and hides no unknown outcome', async (context) => {
  const seen: string[] = [];
  const proxy = await startRedirecting(context, '/', 308);
  await using client = new Tenure([proxy, proxy, member.endpoint], {
    timeout: '60s',
    onWarning: (message) => seen.push(message),
  });
  assert.equal(await client.add('redirect/count', 1), 1);
  assert.equal(seen.length, 1);
  const settings = { timeout: '2s', onWarning: () => undefined };
  await using mixed = new Tenure([proxy, `127.0.0.1:${await findFreePort()}`], settings);
  await assert.rejects(mixed.get('k'), /redirects/);
  await using unsure = new Tenure(await startRedirecting(context, '/', 504, 308), settings);
  await assert.rejects(unsure.put('k', 'v'), OutcomeUnknown);
});

test('Deno follows no redirect', async (context) => {
  const proxy = await startRedirecting(context, `http://${member.endpoint}/v1/kv`, 307);
  const deno = [
    'run',
    '--allow-net',
    '--allow-env',
    '--allow-read',
    '--no-config',
    '--node-modules-dir=manual',
    locate('../tour.ts'),
  ];
  await assert.rejects(
    member.run(require.resolve('deno/bin.cjs'), deno, { TENURE_ENDPOINTS: proxy, DENO_NO_UPDATE_CHECK: '1' }),
    { stderr: new RegExp(`Unavailable.* put http://${member.endpoint} in the endpoints`) },
  );
});

test('a registration is listed, fences writes, and keeps its name', async () => {
  await t.put('services/api/bad', 'h:1; evil');
  await using api = await t.services('api');
  const me = await t.register('api/1', 'http://[::1]', { meta: { zone: 'a' }, ttl: '60s' });
  await until(() => api.value.length > 0);
  assert.deepEqual(
    api.value.map(({ host, port, meta }) => [host, port, meta]),
    [['[::1]', 80, { zone: 'a' }]],
  );
  await assert.rejects(t.register('api/1', 'h:1'), Held);
  await me.put('shard', '1');
  await me.deregister();
  await assert.rejects(me.put('shard', '2'), Fenced);
  await until(() => api.value.length === 0);
});

test('a schema decides between text and JSON, and the last good values are kept', async () => {
  const schema = z.object({ version: z.string(), db: z.object({ port: z.int(), tags: z.array(z.string()) }) });
  const file = join(member.directory, 'good.json');
  await t.txn({ then: [Op.put('c/version', '1.10'), Op.put('c/db/port', '5'), Op.put('c/db/tags', '["a"]')] });
  await using config = await t.config('c/', schema, { file });
  assert.deepEqual(config.value, { version: '1.10', db: { port: 5, tags: ['a'] } });
  assert.equal(statSync(file).mode & 0o777, 0o600);
  await t.put('c/db/port', 's3cret');
  await until(() => warnings.some((message) => message.includes('c/db/port')));
  assert.doesNotMatch(warnings.join(), /s3cret/);
  await assert.rejects(t.config('c/', schema), Invalid);
  await using restarted = await t.config('c/', schema, { file });
  assert.deepEqual([config.value.db.port satisfies number, restarted.value.db.port], [5, 5]);
});

test('large integers inside a JSON value stay text', async () => {
  await t.put('big/ids', '[9007199254740993, 7, 0.12345678901234567, "\\"9007199254740993"]');
  await using config = await t.config('big/', (tree) => tree.ids);
  assert.deepEqual(config.value, ['9007199254740993', 7, Number('0.12345678901234567'), '"9007199254740993']);
});

test('the first value has a time limit, even if the watch has opened', async (context) => {
  const client = await mockMember(context, '500ms', (request, response) => {
    if (request.url?.startsWith('/v1/watch')) response.flushHeaders();
    else response.end('{"revision":1}');
  });
  await assert.rejects(client.services('web'), Unavailable);
  const file = join(member.directory, 'saved.json');
  writeFileSync(file, '{"port":"5"}');
  assert.equal((await client.config('c/', (tree) => tree.port, { file })).value, 5);
});

test('a watch that could not connect can try again', async (context) => {
  let isDown = true;
  const client = await mockMember(context, '300ms', (request, response) => {
    if (isDown) request.destroy();
    else response.end('{"type":"synced","revision":1}\n');
  });
  const watch = client.watch('w/', { initial: true });
  await assert.rejects(watch.open(), Unavailable);
  await assert.rejects(watch.next(), Unavailable);
  isDown = false;
  await until(async () => (await watch.next().catch(() => undefined))?.number === 1);
});

test('a registration ends as soon as another instance has its name', async (context) => {
  let isTaken = false;
  const client = await mockMember(context, '60s', ({ method, url = '' }, response) => {
    if (url.includes('wait=') && !isTaken) {
      isTaken = true;
      response.end();
    } else if (method === 'PUT' && isTaken) {
      response.writeHead(412).end('{"code":"precondition-failed","current":{"lease":"other","mod_revision":2}}');
    } else if (method !== 'GET') response.end('{"id":"own","revision":1}');
    else if (!isTaken && !url.includes('wait=')) response.writeHead(404).end('{"code":"key-not-found"}');
  });
  const me = await client.register('web/1', 'h:1', { ttl: '10m' });
  await until(() => !me.isRegistered);
  // The renewals that still succeed must not end the gap.
  await assert.rejects(me.registered({ signal: AbortSignal.timeout(600) }));
});

test('a long wait for a name survives a transient error', async (context) => {
  let state: 'taken' | 'failing' | 'free' = 'taken';
  const client = await mockMember(context, '60s', ({ method, url = '' }, response) => {
    if (state === 'taken') {
      if (url.includes('wait=')) {
        advanceWallClock(61_000);
        state = 'failing';
      }
      response.end('{"lease":"other","mod_revision":1,"ttl_ms":1000}');
    } else if (state === 'failing') {
      state = 'free';
      response.writeHead(503).end();
    } else if (method !== 'GET') response.end('{"id":"own","revision":2}');
    else if (!url.includes('wait=')) response.writeHead(404).end('{"code":"key-not-found"}');
  });
  assert.ok((await client.register('web/1', 'h:1', { ttl: '10m', wait: '10m' })).isRegistered);
});

test('close aborts a scope at once, and a write that it cuts off is unknown', async (context) => {
  const leading = new Tenure(member.endpoint, { timeout: '60s' });
  const { signal } = await leading.elect('closing', { ttl: '5m' });
  const closed = leading.close();
  assert.ok(signal.aborted);
  await closed;
  const client: Tenure = await mockMember(context, '60s', () => void client.close());
  await assert.rejects(client.put('k', 'v'), OutcomeUnknown);
});

test('no key reaches a prototype', async () => {
  await t.txn({ then: [Op.put('p/__proto__/admin', 'true'), Op.put('p/constructor/prototype/admin', 'true')] });
  await using config = await t.config('p/', (tree) => tree);
  assert.deepEqual(Object.keys(config.value), ['__proto__', 'constructor']);
  assert.ok(!('admin' in config.value) && !('admin' in {}));
});

test('inherited fences go with writes to keys', async (context) => {
  const { env } = process;
  context.after(() => (process.env = env));
  const connect = (fences: string | undefined, scopes: string) => {
    process.env = { TENURE_ENDPOINTS: member.endpoint, TENURE_FENCE: fences, TENURE_FENCE_SCOPES: scopes };
    const client = Tenure.fromEnv();
    context.after(() => client.close());
    return client;
  };
  const outer = await t.lock('outer');
  const fence = `outer=${outer.token}`;
  const entry = `${fence}@default@${member.endpoint}`;
  await connect(`${fence}, a=1,,b=1`, `${entry} a=1@team@${member.endpoint} b=1@default@other`).put(
    'inherited',
    'held',
  );
  await outer.release();
  await connect(undefined, entry).put('inherited', 'opted out');
  for (const child of [connect(fence, ''), connect('a=1', `${entry} a=1@default@other`)]) {
    await using me = await child.elect('own');
    for (const client of [child, me]) await assert.rejects(client.put('inherited', 'lost'), Fenced);
    await me.publish('still leading');
    await child.lease('5s');
    await (await child.register('heir/1', 'h:1')).deregister();
    await child.rateLimit('inherited-rate', { limit: 9, per: '1s' });
    await child.txn({});
    await child.apply('inherited/', { a: '1' }, { dryRun: true });
  }
  await using named = new Tenure(member.endpoint);
  await named.put('inherited', 'named');
});

test('after close, nothing is held and the process exits by itself', async () => {
  const program = `
    const { Tenure } = require(${JSON.stringify(fileURLToPath(new URL('dist/cjs/node.js', PACKAGE)))});
    (async () => {
      const t = Tenure.fromEnv({ timeout: '60s' });
      await t.lock('closed', { ttl: '5m' });
      await t.register('closed/1', 'h:1', { ttl: '5m' });
      await t.services('closed');
      const pending = [t.lock('closed', { ttl: '5m' }).catch((error) => error.name), (await t.watch('none/').open()).next()];
      await t.close();
      console.log(await Promise.all(pending), process.getActiveResourcesInfo().includes('Timeout'));
    })();`;
  assert.deepEqual(await member.run(process.execPath, ['-e', program]), {
    stdout: "[ 'Invalid', undefined ] false\n",
    stderr: '',
  });
  assert.equal(await t.get('services/closed/1'), undefined);
  assert.deepEqual(
    Object.keys(require('@tenure/client') as object)
      .filter((name) => name !== '__esModule')
      .sort(),
    Object.keys(tenure),
  );
});

test('users, tokens and namespaces', async () => {
  await using own = await new Member().start();
  await own.command('namespace create team');
  await using team = new Tenure(own.endpoint, { namespace: 'team' });
  await team.lock('l', {}, (lock) => lock.put('k', 'team'));
  assert.equal(await own.command('get k --ns team'), 'team');
  await own.command('auth enable --user root:pä:ssword1');
  const token = (await own.command('token add app --as root --user root:pä:ssword1')).split('\n')[0];
  for (const settings of [{ user: 'root', password: 'pä:ssword1' }, { token }]) {
    await using client = new Tenure(own.endpoint, settings);
    assert.deepEqual([(await client.get('ready'))?.text, await client.get('k')], ['yes', undefined]);
  }
  await using stranger = new Tenure(own.endpoint);
  await assert.rejects(stranger.get('ready'), Denied);
  await assert.rejects(stranger.services('web'), Denied);
  writeFileSync(join(own.directory, 'password'), 'pä:ssword1\n');
  await own.run(process.execPath, [locate('../examples/tour.js')], {
    TENURE_USER: 'root',
    TENURE_PASSWORD_FILE: 'password',
  });
});

test('files with a byte-order mark read like clean ones', async () => {
  await using own = new Member();
  for (const line of ['init', 'issue --server n1 --san 127.0.0.1', 'issue --client root'])
    await own.command(`cert ${line}`);
  const asRoot = '--ca tls/ca.crt --cert tls/root.crt --key tls/root.key';
  await own.start('--tls-cert tls/n1.crt --tls-key tls/n1.key --tls-client-ca tls/ca.crt'.split(' '), asRoot);
  await own.command(`user add ann:pä:ssword1 --role root ${asRoot}`);
  const token = await own.command(`token add ci --as ann ${asRoot}`);
  await own.command(`auth enable --user root:password1 ${asRoot}`);
  // This certificate names no user, so only the token or the password can log in.
  await own.command('cert issue --client nobody');
  const readPem = (name: string) => readFileSync(join(own.directory, 'tls', name), 'utf8');
  const program = `const t = require(process.argv[1]).Tenure.fromEnv(); t.put('k', 'v').then(() => t.close())`;
  for (const encode of [
    (text: string) => Buffer.from(text),
    (text: string) => Buffer.from(text, 'utf16le'),
    (text: string) => Buffer.from(text, 'utf16le').swap16(),
  ]) {
    const write = (name: string, text: string) => {
      writeFileSync(join(own.directory, name), encode(`\uFEFF${text.replaceAll('\n', '\r\n')}`));
      return join(own.directory, name);
    };
    const [ca, cert, key] = ['ca.crt', 'nobody.crt', 'nobody.key'].map((name) => write(name, readPem(name)));
    for (const login of [
      { TENURE_TOKEN_FILE: write('token', `${token}\n`) },
      { TENURE_USER: 'ann', TENURE_PASSWORD_FILE: write('password', 'pä:ssword1\n') },
    ]) {
      const variables = { TENURE_CA: ca, TENURE_CERT: cert, TENURE_KEY_FILE: key, ...login };
      await own.run(process.execPath, ['-e', program, require.resolve('@tenure/client')], variables);
    }
  }
});

test('TLS with a client certificate, in Node and Deno', async (context) => {
  await using own = new Member();
  for (const line of ['init', 'issue --server n1 --san 127.0.0.1', 'issue --client ann'])
    await own.command(`cert ${line}`);
  await own.start(
    '--tls-cert tls/n1.crt --tls-key tls/n1.key --tls-client-ca tls/ca.crt'.split(' '),
    '--ca tls/ca.crt --cert tls/ann.crt --key tls/ann.key',
  );
  const variables = { TENURE_CA: 'tls/ca.crt', TENURE_CERT: 'tls/ann.crt', TENURE_KEY_FILE: 'tls/ann.key' };
  const output = /^held the lock with token \d+\nled the election\nsaw app\/version change\nregistered web\/1\n$/;
  assert.match((await own.run(process.execPath, [locate('../examples/tour.js')], variables)).stdout, output);
  await using distrusting = new Tenure(`https://${own.endpoint}`, { timeout: '2s' });
  await assert.rejects(distrusting.get('ready'), Unavailable);
  await using anonymous = new Tenure(own.endpoint, { ca: join(own.directory, 'tls/ca.crt'), timeout: '1s' });
  await assert.rejects(anonymous.get('ready'), Unavailable);
  await context.test('Deno', async () => {
    const deno = [
      'run',
      '--allow-net',
      '--allow-env',
      '--allow-read',
      '--no-config',
      '--node-modules-dir=manual',
      locate('../tour.ts'),
    ];
    const ran = await own.run(require.resolve('deno/bin.cjs'), deno, { ...variables, DENO_NO_UPDATE_CHECK: '1' });
    assert.match(ran.stdout, output);
  });
});

test("the README's programs run", async () => {
  const blocks = [...readFileSync(new URL('README.md', PACKAGE), 'utf8').matchAll(/```js\n(.*?)```/gs)].map(
    ([, code]) => code,
  );
  await using own = await new Member().start();
  // The later blocks continue the first one, before its last line.
  const [first = '', ...rest] = blocks;
  const programs = [first, first.replace('await t.close();', (last) => [...rest, last].join('\n'))];
  for (const [index, program] of programs.entries()) {
    writeFileSync(locate('readme.mjs'), program);
    assert.match(
      (await own.run(process.execPath, [locate('readme.mjs')], { TENURE_BIN: process.env.TENURE_BIN })).stdout,
      new RegExp(`^deployed v2, run ${index + 1}\n`),
    );
  }
});

test(
  'a page of another origin works in Chromium',
  { skip: !existsSync(CHROMIUM) && 'no Chromium' },
  async (context) => {
    const site = createServer((request, response) => {
      if (request.url?.startsWith('/v1/')) return void response.writeHead(307, { location: '/' }).end();
      const name = /^\/((?:internal\/)?[\w-]+\.js)$/.exec(request.url ?? '')?.[1];
      response.setHeader('content-type', name ? 'text/javascript' : 'text/html');
      response.end(name ? readFileSync(new URL(`dist/esm/${name}`, PACKAGE)) : '');
    }).unref();
    const origin = `http://127.0.0.1:${await listen(site)}`;
    await using own = await new Member().start(['--cors-origin', origin]);
    const { chromium } = await import('playwright-core');
    const browser = await chromium.launch({ executablePath: CHROMIUM });
    context.after(() => browser.close());
    const page = await browser.newPage();
    await page.goto(origin);
    const seen = await page.evaluate(
      async ({ endpoint, script }) => {
        const { Tenure } = (await import(script)) as typeof tenure;
        const client = new Tenure(endpoint, { timeout: '60s' });
        const watch = await client.watch('app/').open();
        await client.lock('deploy', {}, (lock) => lock.put('app/color', 'blue'));
        const config = await client.config('app/', (tree) => tree.color, { storage: localStorage });
        const me = await client.register('web/1', 'h:1');
        await me.put('shard', '1');
        await me.deregister();
        for (let count = 0; count < 3; count++) await client.watch('more/').open();
        // A sixth stream would take the last connection, and block every other call.
        const sixth = await new Tenure(endpoint, { timeout: '1s' })
          .watch('more/')
          .open()
          .then(
            () => 'open',
            (error: unknown) => (error as Error).name,
          );
        const results = [
          (await watch.next())?.changes[0]?.text,
          config.value,
          localStorage.getItem('tenure:app/'),
          sixth,
          await client.add('n', 1),
        ];
        await client.close();
        return results;
      },
      { endpoint: own.endpoint, script: '/index.js' },
    );
    const saved = JSON.stringify({ color: 'blue', '//': '{"//":"default:app/"}' }, null, 2);
    assert.deepEqual(seen, ['blue', 'blue', saved, 'Unavailable', 1]);
    const redirected = page.evaluate(async (script) => {
      const { Tenure } = (await import(script)) as typeof tenure;
      return new Tenure(location.origin, { timeout: '60s' }).put('k', 'v');
    }, '/index.js');
    await assert.rejects(redirected, /Unavailable.* redirects/);
  },
);

test('the source files have no import cycles, even through types or dynamic imports', async () => {
  const { default: ts } = await import('typescript');
  // This reads the sources, because the compiled package has lost its type imports.
  const root = locate('../../src');
  const findImports = (file: string) => {
    const imports: string[] = [];
    const collect = (node: Node) => {
      // Every form of import or re-export names its target in a string such as './keys.js'.
      if (ts.isStringLiteralLike(node) && /^\.\.?\/.*\.js$/.test(node.text)) {
        imports.push(join(dirname(file), node.text.replace(/\.js$/, '.ts')));
      }
      node.forEachChild(collect);
    };
    collect(ts.createSourceFile(file, readFileSync(join(root, file), 'utf8'), ts.ScriptTarget.Latest));
    return imports;
  };
  assert.ok(findImports('index.ts').length, 'found no imports, so the test would check nothing');

  const cycles: string[] = [];
  const visited = new Set<string>();
  const visit = (file: string, importers: string[]) => {
    if (importers.includes(file)) cycles.push([...importers.slice(importers.indexOf(file)), file].join(' -> '));
    if (visited.has(file)) return;
    visited.add(file);
    for (const imported of findImports(file)) visit(imported, [...importers, file]);
  };
  for (const file of readdirSync(root, { encoding: 'utf8', recursive: true })) {
    if (file.endsWith('.ts')) visit(file, []);
  }
  assert.deepEqual(cycles, []);
});
