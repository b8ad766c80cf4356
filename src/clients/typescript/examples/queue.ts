// Works on the jobs below `todo/`. Each is completed once, even if workers die. Try `tenure put todo/1 resize`.

import { Compare, Held, Op, Tenure } from '@tenure/client';

await using t = Tenure.fromEnv();
const changes = await t.watch('todo/').open();
for (;;) {
  for (const job of await t.list('todo/')) {
    try {
      await using lock = await t.lock(job.name, { wait: 0 });
      const result = job.text.toUpperCase(); // the work
      const then = [Op.delete(job.key), Op.put(job.name.replace('todo/', 'done/'), result)];
      const { succeeded } = await lock.txn({ when: [Compare.revision(job.key, job.revision)], then });
      if (succeeded) console.log(`finished ${job.name}`);
    } catch (error) {
      if (!(error instanceof Held)) throw error; // Held: another worker has it
    }
  }
  // Wait for a new job, but look again for the jobs of workers that have died.
  await changes.next({ wait: '5s' });
}
