"""The Python program of `docs/programs.md`: a lock, an election, a watch and a registration."""

from tenure import Tenure

with Tenure() as t:
    changes = t.watch("app/")

    with t.lock("deploy", wait=60) as lock:
        lock.put("app/version", "v2")  # raises Fenced once the lock is lost
        print(f"held the lock with token {lock.token}")

    t.elect("scheduler", value="node-1:9000").run(lambda me: me.put("job/owner", "node-1"))
    print("led the election")

    print(f"saw {next(changes).changes[0].name} change")

    with t.register("web/1", "http://10.0.0.7:8080"):
        print("registered web/1")
