// Tests what applications build on: expiry, updates, outages, renewed credentials, shutdown and the test server.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { copyFileSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Conflict, Denied, Fenced, Invalid, Op, OutcomeUnknown, Tenure } from '@tenure/client';
import { TestServer } from '@tenure/client/testing';
import { z } from 'zod';
import { listen, Member, until } from './member.js';

const server = await TestServer.start();
const t = server.client({ timeout: '60s', onWarning: () => undefined });
after(() => server.close());

function recordWarnings() {
  const warnings: string[] = [];
  return { warnings, settings: { timeout: '60s', onWarning: (message: string) => warnings.push(message) } };
}

test('TTLs are read, set and kept', async () => {
  assert.deepEqual([await t.ttl('ttl/a'), await t.setTtl('ttl/a', '1h')], [undefined, false]);
  await t.put('ttl/a', '1');
  assert.deepEqual([await t.ttl('ttl/a'), await t.setTtl('ttl/a', '1h')], [undefined, true]);
  await t.put('ttl/a', '2', { keepTtl: true });
  await t.add('ttl/b', 1, { ttl: '1h' });
  await t.txn({ then: [Op.put('ttl/c', '1', { ttl: '1h' }), Op.add('ttl/d', 1, { ttl: '1h' })] });
  for (const name of 'abcd') assert.ok(((await t.ttl(`ttl/${name}`)) ?? 0) > 3_000_000, name);
  await assert.rejects(t.put('ttl/a', '3', { ttl: '1h', keepTtl: true }), Invalid);
});

test('a rate limit refuses with a result', async () => {
  const take = () => t.rateLimit('a/../b', { limit: 1, per: '1h', burst: 3, cost: 2 });
  assert.deepEqual(await take(), { allowed: true, remaining: 1, retryAfter: 0 });
  const { allowed, retryAfter } = await take();
  assert.ok(!allowed && retryAfter > 3_000_000);
});

test('updates are exact, and keep the TTL and the content type', async () => {
  assert.equal(await t.update('u', () => undefined), undefined);
  await Promise.all(Array.from({ length: 12 }, () => t.update('u', (old) => String(Number(old?.text ?? 0) + 1))));
  assert.equal((await t.update('u', () => undefined))?.text, '12');
  await fetch(`${server.url}/v1/kv/u?ttl=1h`, { method: 'PUT', body: '1', headers: { 'content-type': 'text/csv' } });
  assert.deepEqual(await t.update('u', () => '2'), await t.get('u'));
  assert.ok(await t.ttl('u'));
  assert.equal((await fetch(`${server.url}/v1/kv/u`)).headers.get('content-type'), 'text/csv');
  await assert.rejects(
    server.client({ timeout: '3s' }).update('u', () => t.put('u', 'other').then(String)),
    Conflict,
  );
});

test('an update is not repeated after an unknown outcome', async () => {
  const proxy = createServer(({ method }, response) => {
    response.writeHead(method === 'GET' ? 404 : 500).end(method === 'GET' ? '{"code":"key-not-found"}' : '');
  }).unref();
  await using client = new Tenure(`127.0.0.1:${await listen(proxy)}`, { timeout: '2s' });
  let calls = 0;
  await assert.rejects(
    client.update('k', () => String(++calls)),
    OutcomeUnknown,
  );
  assert.equal(calls, 1);
  proxy.close();
});

test('the keys of a lease end with its scope or its client', async () => {
  const ended = await t.lease('5m', {}, async (lease) => {
    await t.put('leased/a', '1', { lease });
    await t.txn({ then: [Op.put('leased/b', '1', { lease: lease.id })] });
    await t.update('leased/a', () => '2');
    return lease;
  });
  await assert.rejects(t.put('leased/a', '1', { lease: ended }), Fenced);
  await t.lock('outer', {}, (lock) =>
    assert.rejects(lock.txn({ then: [Op.put('leased/a', '1', { lease: ended })] }), Fenced),
  );
  const client = server.client();
  await t.put('leased/c', '1', { lease: await client.lease('5m') });
  await client.close();
  assert.deepEqual(await t.list('leased/'), []);
});

test('fake timers stop no renewal, and a revoked lease is noticed', async (context) => {
  const realPause = sleep(6000);
  context.mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.now() });
  context.mock.method(performance, 'now', () => 0);
  await using lock = await t.lock('faked', { ttl: '5s' });
  await using lease = await t.lease('5s');
  context.mock.timers.tick(3_600_000);
  await realPause;
  await lock.put('faked', '1', { lease });
  context.mock.reset();
  await fetch(`${server.url}/v1/leases/${lease.id}`, { method: 'DELETE' });
  await until(() => !lease.isHeld);
});

test('a callback is run or refused', async () => {
  const generator = function* () {
    yield 1;
  };
  const untyped = t as unknown as Record<'watch' | 'register', (...args: unknown[]) => Promise<unknown>>;
  for (const call of [
    () => t.lock('kind', {}, generator),
    () => t.elect('kind', {}, generator),
    () => t.lease('5s', {}, generator),
    () => t.lock('kind', {}, Promise.resolve() as never),
    () => t.config('kind/', generator),
    () => untyped.watch('kind/', String),
    () => untyped.watch('kind/', {}, String),
    () => untyped.register('kind/1', 'h:1', {}, String),
    () => server.client({ onWarning: console as never }).close(),
  ])
    await assert.rejects(async () => call(), Invalid);
  const onWarning = (): unknown => Promise.reject(new Error('a broken logger'));
  await t.put('services/kind/1', 'not an address');
  await (await server.client({ onWarning }).services('kind')).close();
});

test('a condition, a target or an identity without a value is refused before anything is sent', async () => {
  await using nowhere = new Tenure('127.0.0.1:1');
  const calls: [() => unknown, RegExp][] = [
    [() => nowhere.put('k', '', { cas: undefined }), /`cas` of put is undefined/],
    [() => nowhere.delete('k', { cas: null as never }), /`cas` of delete is null/],
    [() => nowhere.put('k', '', { lease: undefined }), /`lease` of put is undefined/],
    [() => Op.put('k', '', { lease: '' }), /`lease` of Op.put is empty/],
    [() => nowhere.txn({ when: undefined as never, then: [] }), /`when` of txn is undefined/],
    [() => nowhere.deletePrefix(''), /`prefix` is empty/],
    [() => Op.deletePrefix(''), /`prefix` is empty/],
    [() => nowhere.apply('', { a: '1' }), /`prefix` is empty/],
  ];
  for (const name of ['namespace', 'user', 'token', 'ca'])
    calls.push([() => new Tenure('127.0.0.1:1', { [name]: '' }), new RegExp(`${name}. is empty`)]);
  for (const [call, message] of calls) await assert.rejects(Promise.resolve().then(call), { name: 'Invalid', message });
  await t.put('nothing/created', '', { cas: undefined, create: true, lease: undefined, ttl: '1h' });
});

test('a variable that is set but empty is refused', (context) => {
  const { env } = process;
  context.after(() => (process.env = env));
  for (const name of 'ENDPOINTS NAMESPACE TOKEN TOKEN_FILE USER PASSWORD_FILE CA CERT KEY_FILE FENCE'.split(' ')) {
    process.env = { [`TENURE_${name}`]: '' };
    assert.throws(() => Tenure.fromEnv(), { name: 'Invalid', message: new RegExp(`^TENURE_${name} is set but empty`) });
  }
});

test('an update does not bring back a key without its TTL', async () => {
  await t.put('expiring', '1', { ttl: '1s' });
  const outlast = () => until(async () => !(await t.get('expiring'))).then(() => '2');
  await assert.rejects(t.update('expiring', outlast), Conflict);
  assert.equal(await t.get('expiring'), undefined);
});

test('a configuration without keys keeps its last good value and file', async () => {
  await using own = new Member();
  const { warnings, settings } = recordWarnings();
  const client = server.client(settings);
  const [schema, file] = [z.object({ n: z.int().default(0) }), join(own.directory, 'saved.json')];
  await assert.rejects(client.config('emptied/', schema, { file }), { name: 'Invalid', message: /allowEmpty/ });
  await using allowing = await client.config('emptied/', schema, { allowEmpty: true });
  await t.put('emptied/n', '3');
  await until(() => allowing.value.n === 3);
  await assert.rejects(client.config('emptied/', schema, { file: join(file, 'missing') }), /writable directory/);
  await using keeping = await client.config('emptied/', schema, { file });
  const events: [connected: boolean, current: boolean, n: number][] = [];
  keeping.onStatus(({ connected, current }) => events.push([connected, current, keeping.value.n]));
  await t.deletePrefix('emptied/');
  await until(() => allowing.value.n === 0 && warnings.some((message) => message.includes('no keys')));
  await using restarted = await client.config('emptied/', schema, { file });
  assert.deepEqual([keeping.value.n, restarted.value.n], [3, 3]);
  assert.deepEqual([keeping.status.current, restarted.status.current, allowing.status.current], [false, false, true]);
  for (const n of ['4', '5']) await t.put('emptied/n', n);
  await until(() => keeping.value.n === 5 && restarted.status.current);
  assert.deepEqual(events, [
    [true, false, 3],
    [true, true, 4],
  ]);
});

test('a rejection is reported once', async () => {
  const { warnings, settings } = recordWarnings();
  await t.put('rejected/n', '1');
  await using config = await server.client(settings).config('rejected/', z.object({ n: z.int() }));
  await t.put('rejected/n', 'many');
  await t.put('rejected/other', '1');
  await t.put('rejected/n', '2');
  await until(() => config.value.n === 2);
  assert.deepEqual([warnings.length, config.status.current], [1, true]);
});

test('a configuration skips changes only if it is far behind', async () => {
  for (const count of [5, 60]) {
    const written = Promise.withResolvers<undefined>();
    const sizes: number[] = [];
    await t.put(`burst${count}/k0`, '0');
    await using config = await t.config(`burst${count}/`, async (_, texts) => {
      if (sizes.push(texts.size) > 1) await written.promise;
      return texts.size;
    });
    for (let number = 1; number < count; number++) await t.put(`burst${count}/k${number}`, '0');
    written.resolve(undefined);
    await until(() => config.value === count);
    assert.equal(sizes.length < count, count === 60);
  }
});

test('a deposed leader stands again, and close ends candidates without an error', async () => {
  const client = server.client(recordWarnings().settings);
  let terms = 0;
  const stand = () =>
    client.elect('a/b', { ttl: '5s' }, (me) => {
      terms += 1;
      return once(me.signal, 'abort');
    });
  const leader = stand();
  await until(() => terms >= 1);
  await server.depose('a/b');
  await until(() => terms >= 2);
  assert.deepEqual(await Promise.all([leader, stand(), client.close()]), [undefined, undefined, undefined]);
  await assert.rejects(stand(), Invalid);
});

test('a message reaches the history, and keeps the fence', async () => {
  await using lock = await t.withMessage('größer\n100%').lock('message');
  await lock.put('message', '1');
  assert.match(await (await fetch(`${server.url}/v1/history/message`)).text(), /größer\\n100%/);
  await server.breakLock('message');
  await assert.rejects(lock.withMessage('late').apply('message/', { a: '1' }), Fenced);
  await assert.rejects(server.breakLock('message'), Invalid);
});

test('an exported schema accepts what config accepts', async () => {
  const schema = z.object({
    version: z.coerce.string(),
    ratio: z.number().transform(String),
    db: z.object({ pool: z.int().default(4), url: z.url() }),
    since: z.coerce.date().optional(),
  });
  const values = { version: '1.10', ratio: '0.50', 'db/url': 'http://h/ä', extra: 'x' };
  await t.setSchema('shop/', schema);
  assert.equal((await t.apply('shop/', values, { dryRun: true })).written, 4);
  assert.deepEqual(await t.list('shop/'), []);
  await t.apply('shop/', values);
  await using config = await t.config('shop/', schema);
  assert.deepEqual(config.value, { version: '1.10', ratio: '0.5', db: { pool: 4, url: 'http://h/ä' } });
  await assert.rejects(t.put('shop/db/pool', 'many'), /must be an integer/);
  await assert.rejects(t.put('shop/db/url', 'not set yet'), /must match/);
  const { revision } = await t.apply('shop/', new Map([['db/pool', '5']]), { keepExtra: true });
  assert.equal((await t.apply('shop/', {}, { keepExtra: true })).deleted, 0);
  await assert.rejects(t.apply('shop/', values, { dry_run: true } as never), Invalid);
  await assert.rejects(t.apply('shop/', {}), /Invalid: `values` is empty/);
  await assert.rejects(t.apply('shop', values), /neighbours/);
  const expected = { written: 0, deleted: 1, blocked: 0, skippedSecrets: 0, revision: revision + 1 };
  assert.deepEqual(await t.apply('shop/', values), expected);
  await t.put('blocked/a', '1', { ttl: '1h' });
  assert.equal((await t.apply('blocked/', { a: '2' })).blocked, 1);
  await assert.rejects(t.setSchema('shop/', String), Invalid);
});

test('a live value reports an outage once, and a refused value ages', async () => {
  const { warnings, settings } = recordWarnings();
  await t.put('live/n', '1');
  await using live = await server.client(settings).config('live/', (tree) => tree.n);
  await using refusing = await t.config('live/', z.object({ n: z.int() }));
  await t.put('live/n', 'two');
  await t.put('elsewhere', '1');
  const events: boolean[] = [];
  live.onStatus(({ connected }) => events.push(connected));
  assert.ok(live.status.connected);
  await server.stop();
  const storage = { getItem: () => '{"n":"0"}', setItem: () => undefined };
  const late = recordWarnings();
  await using saved = await server
    .client({ ...late.settings, timeout: '2s' })
    .config('live/', (tree) => tree.n, { storage });
  assert.deepEqual(saved.status, { current: false, connected: false, age: Infinity });
  await until(() => !live.status.connected);
  assert.ok(live.status.age >= 6000);
  await server.start();
  await until(() => live.status.age < 3000 && saved.status.age < 3000 && refusing.status.connected);
  assert.ok(refusing.status.age >= 6000);
  assert.deepEqual([live.value, events, warnings.length, late.warnings.length], ['two', [false, true], 2, 2]);
});

test('a token function outlasts its own failure and the end of a token', async () => {
  await using own = await new Member().start();
  const asRoot = (line: string) => own.command(`${line} --user root:password1`);
  const addToken = async (name: string) => (await asRoot(`token add ${name} --as root`)).split('\n')[0] ?? '';
  await asRoot('auth enable');
  const first = await addToken('first');
  let [token, calls] = [first, 0];
  await using client = new Tenure(own.endpoint, {
    timeout: '60s',
    token: () => (calls++ === 0 ? Promise.reject(new Error('the issuer is down')) : ` ${token}\n`),
    onWarning: () => undefined,
  });
  await using watch = await client.watch('k').open();
  await using live = await client.config('app/', (tree) => tree.n, { allowEmpty: true });
  await using fixed = new Tenure(own.endpoint, { timeout: '60s', token });
  await using ended = await fixed.watch('k').open();
  await asRoot(`token revoke ${first}`);
  await assert.rejects(ended.next({ wait: '60s' }), Denied);
  await assert.rejects(client.watch('k').open(), Denied);
  assert.equal(await watch.next({ wait: '2s' }), undefined);
  token = await addToken('second');
  const revision = await client.put('k', 'v');
  assert.equal((await watch.next())?.number, revision);
  await client.put('app/n', '1');
  await until(() => live.value === 1);
});

test('a masked secret is never taken for an empty value, and apply keeps it', async () => {
  await using own = await new Member().start();
  await own.command('secret add app/password');
  await own.command('role set plan --read-masked app/ --write app/');
  const token = await own.command('token add ci --role plan');
  await own.command('auth enable --user root:s3cret');
  const { warnings, settings } = recordWarnings();
  await using client = new Tenure(own.endpoint, { ...settings, token });
  await client.put('app/n', '1');
  await using live = await client.config('app/', (tree) => tree);
  await using watch = await client.watch('app/').open();
  await client.put('app/password', 'hunter2');
  const denied = /Denied: .*app\/password/;
  await assert.rejects(watch.next(), denied);
  await assert.rejects(client.list('app/'), denied);
  await assert.rejects(client.put('app/password', 'other', { create: true }), denied);
  await until(() => warnings.some((warning) => warning.includes('no longer updated')));
  assert.deepEqual({ ...live.value }, { n: 1 });
  assert.equal((await client.apply('app/', { n: '1' })).skippedSecrets, 1);
  assert.equal((await client.apply('app/', { n: '1' }, { includeSecrets: true })).deleted, 1);
});

test('TLS files are reloaded, and TLS data needs no files', async () => {
  await using own = new Member();
  const path = (name: string) => join(own.directory, 'tls', name);
  for (const line of ['init', 'issue --server n1 --san 127.0.0.1', 'issue --client ann', 'issue --client root'])
    await own.command(`cert ${line}`);
  const asRoot = '--ca tls/ca.crt --cert tls/root.crt --key tls/root.key';
  await own.start('--tls-cert tls/n1.crt --tls-key tls/n1.key --tls-client-ca tls/ca.crt'.split(' '), asRoot);
  await own.command(`auth enable --user root:password1 ${asRoot}`);
  const { warnings, settings } = recordWarnings();
  await using client = new Tenure(own.endpoint, {
    ...settings,
    ca: path('ca.crt'),
    certificate: path('ann.crt'),
    key: path('ann.key'),
  });
  copyFileSync(path('root.crt'), path('ann.crt'));
  await until(() => assert.rejects(client.get('ready'), Denied).then(() => warnings.length > 0));
  copyFileSync(path('root.key'), path('ann.key'));
  await until(() => client.get('ready').then(Boolean, () => false));
  assert.match(warnings.join('\n'), /^keeping the previous TLS files.*\nreloaded the TLS files.*$/);
  const [ca, cert, key] = ['ca.crt', 'root.crt', 'root.key'].map((name) => readFileSync(path(name)));
  await using direct = new Tenure(own.endpoint, { tls: { ca, cert, key } });
  assert.ok(await direct.get('ready'));
  assert.throws(() => new Tenure(own.endpoint, { tls: { ca: path('ca.crt') } }), Invalid);
});

test('a test server ignores other variables, and ends with its process', async () => {
  await using own = new Member();
  const entryPoint = fileURLToPath(new URL('../node_modules/@tenure/client/dist/cjs/testing.js', import.meta.url));
  const program = `require(process.argv[1]).TestServer.start().then(({ url }) => {
    console.log(url);
    process.exit();
  })`;
  const run = (binary: string | undefined) =>
    own.run(process.execPath, ['-e', program, entryPoint], {
      TENURE_BIN: binary,
      TENURE_TLS_CERT: 'none',
      TMPDIR: own.directory,
    });
  const url = new URL((await run(process.env.TENURE_BIN)).stdout);
  await until(() =>
    fetch(url).then(
      () => false,
      () => true,
    ),
  );
  await assert.rejects(run('./none'), /set TENURE_BIN/);
});

test('the keys of a prefix are the document that the manual defines', async () => {
  const file = process.env.TENURE_DOCUMENT_CASES ?? 'document.json';
  const cases = JSON.parse(readFileSync(file, 'utf8')) as {
    keys: Record<string, [string, string]>;
    document: object;
  }[];
  await using member = await new Member().start();
  const client = new Tenure(member.endpoint, { onWarning: () => undefined });
  const store = async (prefix: string, keys: Record<string, [string, string?]>) => {
    const items = Object.entries(keys).map(([name, [value, content_type]]) => ({
      key: prefix + name,
      value,
      content_type,
    }));
    const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
    assert.ok(
      (
        await fetch(`http://${member.endpoint}/v1/apply`, {
          ...request,
          body: JSON.stringify({ prefix, items, allow_empty: true }),
        })
      ).ok,
    );
  };
  const saved = { file: join(member.directory, 'saved.json') };
  const copy = (tree: object) =>
    Object.keys(tree).length > 0 ? (JSON.parse(JSON.stringify(tree)) as object) : assert.fail();
  for (const { keys, document } of cases) {
    // Without the keys, the program starts from its file.
    for (const stored of [keys, {}]) {
      await store('document/', stored);
      await using config = await client.config('document/', copy, saved);
      assert.deepEqual(config.value, document);
    }
  }
  const [string, yaml] = ['text/plain; type=string', 'application/yaml'];
  await store('typed/', { port: ['80', string], mode: ['0755', yaml], word: ['True', yaml], 'labels/a.org/b': ['1'] });
  const schema = z.object({ port: z.int(), mode: z.int(), word: z.string(), labels: z.record(z.string(), z.string()) });
  await using config = await client.config('typed/', schema);
  assert.deepEqual(config.value, { port: 80, mode: 493, word: 'True', labels: { 'a.org/b': '1' } });
  await client.close();
});
