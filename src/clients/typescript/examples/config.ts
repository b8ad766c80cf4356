// Follows the settings below `app/`, and starts from a file if the cluster is down.
// Run `tenure put app/color red` first.

import { Tenure } from '@tenure/client';
import { z } from 'zod';

const Settings = z.object({ color: z.string().default(''), workers: z.int().min(0).default(0) });

await using t = Tenure.fromEnv();
for await (const { color, workers } of await t.config('app/', Settings, { file: 'app.json' })) {
  console.log(`color ${JSON.stringify(color)}, ${workers} workers`);
}
