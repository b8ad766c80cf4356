// Leads an election, and counts rounds with writes that no former leader can make. Start several.

import { setTimeout as sleep } from 'node:timers/promises';
import { Tenure } from '@tenure/client';

await using t = Tenure.fromEnv();
// This runs while the process leads. When the leadership is lost, the signal ends it and the process stands again.
await t.elect('scheduler', { value: process.argv[2] ?? 'node-1', ttl: '5s' }, async (me) => {
  for (;;) {
    const round = await me.add('scheduler/rounds', 1);
    console.log(`round ${round} with token ${me.token}`);
    await sleep(1000, undefined, { signal: me.signal });
  }
});
