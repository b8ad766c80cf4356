// Registers an instance of `web`, and prints all instances whenever one comes or goes. Start several.

import { Tenure } from '@tenure/client';

const port = process.argv[2] ?? '8080';
await using t = Tenure.fromEnv();
await t.register(`web/${port}`, `http://127.0.0.1:${port}`);
for await (const instances of await t.services('web')) {
  console.log(`web: ${instances.flatMap((one) => one.address ?? []).join(' ')}`);
}
