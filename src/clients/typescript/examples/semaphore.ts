// Runs a build when one of two slots is free. Start several.

import { setTimeout as sleep } from 'node:timers/promises';
import { Tenure } from '@tenure/client';

await using t = Tenure.fromEnv();
await t.semaphore('builders', { limit: 2, wait: '10m' }, async (slot) => {
  console.log(`building with token ${slot.token}`);
  await sleep(1000, undefined, { signal: slot.signal });
  console.log('built');
});
