// The TypeScript program of `docs/programs.md`: a lock, an election, a watch and a registration.

import { Tenure } from '@tenure/client';

await using t = Tenure.fromEnv();
const changes = await t.watch('app/').open();

await t.lock('deploy', { wait: '60s' }, async (lock) => {
  await lock.put('app/version', 'v2'); // throws Fenced once the lock is lost
  console.log(`held the lock with token ${lock.token}`);
});

await t.elect('scheduler', { value: 'node-1:9000' }, (me) => me.put('job/owner', 'node-1'));
console.log('led the election');

const revision = await changes.next();
console.log(`saw ${revision?.changes[0]?.name} change`);

const me = await t.register('web/1', 'http://10.0.0.7:8080');
console.log('registered web/1');
await me.deregister();
