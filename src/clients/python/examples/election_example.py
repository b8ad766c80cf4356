"""Leads an election, and counts rounds with writes that no former leader can make. Start several."""

import sys

from tenure import Leadership, Tenure

name = sys.argv[1] if len(sys.argv) > 1 else "node-1"


@Tenure().elect("scheduler", value=name, ttl=5)
def lead(me: Leadership) -> None:
    """Runs while this process leads. After a loss, the write raises Fenced and the process stands again."""
    while True:
        print(f"round {me.add('scheduler/rounds', 1)} with token {me.token}", flush=True)
        me.lost(timeout=1)


lead.wait()
