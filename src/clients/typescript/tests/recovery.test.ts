// Tests broken connections, killed processes, and stores that are restored or set up anew.

import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { createServer } from 'node:http';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Compacted, Tenure } from '@tenure/client';
import { listen, Member, until } from './member.js';

const settings = { timeout: '60s', onWarning: () => undefined };
const stand = (t: Tenure) => void t.elect('job', { value: 'me', ttl: '3s' }, (me) => once(me.signal, 'abort'));

test('a killed process is removed long before its TTL, and one whose connections break is not', async () => {
  await using member = await new Member().start();
  await using t = new Tenure(member.endpoint, settings);
  const sockets: Socket[] = [];
  const record = (message: unknown) => sockets.push((message as { socket: Socket }).socket);
  subscribe('net.client.socket', record);
  const { signal } = await t.register('web/alive', 'h:1', { ttl: '5m' });
  const before = await t.get('services/web/alive');
  const entryPoint = fileURLToPath(new URL('../node_modules/@tenure/client/dist/cjs/node.js', import.meta.url));
  const program = `require(process.argv[1]).Tenure.fromEnv().register('web/killed', 'h:2', { ttl: '5m' })
    .then(() => setTimeout(() => process.kill(process.pid, 'SIGKILL'), 1000))`;
  await assert.rejects(member.run(process.execPath, ['-e', program, entryPoint]), { signal: 'SIGKILL' });
  unsubscribe('net.client.socket', record);
  assert.ok(sockets.length > 0);
  for (const socket of sockets) socket.destroy();
  await Promise.all([sleep(2500), until(async () => !(await t.get('services/web/killed')))]);
  assert.deepEqual([await t.get('services/web/alive'), signal.aborted], [before, false]);
});

for (const isCopy of [false, true]) {
  test(`${isCopy ? 'a disk that is put back' : 'a new store that is ahead'} is noticed`, async () => {
    await using member = await new Member().start(['--data-dir=other']);
    await using t = new Tenure(member.endpoint, settings);
    for (let count = 0; count < 20; count++) await t.put('app/db', 'other');
    await member.stop();
    const options = { recursive: true, filter: (path: string) => !path.endsWith('.sock') };
    if (isCopy) cpSync(join(member.directory, 'other'), join(member.directory, 'first'), options);
    await member.start(['--data-dir=first']);
    for (let count = 0; count < 10; count++) await t.put('app/db', 'first');
    const [config, watch] = [await t.config('app/', (tree) => tree.db), await t.watch('app/').open()];
    await t.register('web/1', 'h:1');
    stand(t);
    await until(async () => Boolean(await t.leader('job')));
    await member.stop();
    await member.start(['--data-dir=other']);
    await assert.rejects(watch.next({ wait: '60s' }), Compacted);
    await until(() => config.value === 'other' && config.status.connected);
    await until(async () => Boolean((await t.get('services/web/1')) && (await t.leader('job'))));
  });
}

test('everything goes on after a restore', async () => {
  await using member = await new Member().start();
  const asRoot = (line: string) => member.command(`${line} --user root:password1`);
  await asRoot('auth enable');
  await using t = new Tenure(member.endpoint, { ...settings, user: 'root', password: 'password1' });
  await t.put('app/db', 'good');
  await asRoot('snapshot save saved');
  await t.put('app/db', 'bad');
  const config = await t.config('app/', (tree) => tree.db);
  await t.register('web/1', 'h:1');
  stand(t);
  stand(t);
  const bothStand = async () => (await t.list('_tenure/elections/')).length === 2;
  await until(bothStand);
  await asRoot('snapshot restore saved --confirm tenure');
  await until(async () => config.value === 'good' && Boolean(await t.get('services/web/1')));
  await until(bothStand);
});

test('a request gets past cut-off and hung members behind one endpoint', async (context) => {
  const sockets: Socket[] = [];
  const balancer = createServer(({ socket }, response) => {
    sockets.push(socket);
    if (socket === sockets[0]) response.writeHead(503).end('{"code":"no-leader","retryable":true}');
    else if (sockets.length > 3) response.end('{"leader":null}');
  });
  context.after(() => balancer.close().closeAllConnections());
  await using t = new Tenure(`127.0.0.1:${await listen(balancer)}`);
  assert.equal(await t.leader('job'), undefined);
  assert.equal(new Set(sockets).size, sockets.length);
});
