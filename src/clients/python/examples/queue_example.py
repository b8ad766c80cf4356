"""Works on the jobs below `todo/`. Each is completed once, even if workers die. Try `tenure put todo/1 resize`."""

from contextlib import suppress

from tenure import Compare, Fenced, Held, Op, Tenure

t = Tenure()
changes = t.watch("todo/")
while True:
    for job in t.list("todo/"):
        with suppress(Held, Fenced), t.lock(job.name, wait=0) as lock:  # Held: another worker has it
            result = job.text.upper()  # the work
            finish = [Op.delete(job.key), Op.put(job.name.replace("todo/", "done/", 1), result)]
            if lock.txn(when=[Compare.revision(job.key, job.revision)], then=finish).succeeded:
                print(f"finished {job.name}", flush=True)
    # Wait for a new job, but look again for the jobs of workers that have died.
    changes.next(timeout=5)
