"""Cancellation, interrupts, clocks, event loops, closing, forking and exiting."""

import asyncio
import gc
import json
import os
import signal
import socket
import threading
import time
import urllib.request

import pytest
from conftest import PATIENCE, Member, wait_until

from tenure import Fenced, Held, Invalid, Leadership, OutcomeUnknown, Tenure, aio
from tenure._core import timing


def count_claims(member: Member, lock: str) -> int:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{member.address}/v1/locks/{lock}") as answer:
        state = json.load(answer)
    return int(state["held"]) + len(state.get("waiters", []))


def client_threads() -> list[threading.Thread]:
    return [thread for thread in threading.enumerate() if thread.name.startswith(("tenure", "asyncio"))]


def test_loss_cancels_the_task(member: Member) -> None:
    async def main() -> None:
        async with aio.Tenure(member.address) as t:
            with pytest.raises(Fenced):
                async with t.lock("cancelled", ttl=6) as lock:
                    lock.on_lost((called := asyncio.Event()).set)
                    member.run("lock", "break", "cancelled")
                    await asyncio.sleep(PATIENCE)
                    pytest.fail("the task was not cancelled")
            await called.wait()
            async with t.lock("cancelled") as lock:
                await lock.release()
                await t.put("after/release", "the task goes on")

    asyncio.run(main())


def test_deadline_counts_suspension(t: Tenure, monkeypatch: pytest.MonkeyPatch) -> None:
    lock, real = t.lock("suspended", ttl=300), timing.now
    # Only the deadline sees the jump. No timer fires, and the cluster still has the lock.
    monkeypatch.setattr(timing, "now", lambda: real() + 280)
    assert not lock.is_held
    with pytest.raises(Fenced):
        lock.put("suspended/write", "late")


def test_cancelled_wait_leaves_no_claim(t: Tenure, member: Member) -> None:
    async def main() -> None:
        async with aio.Tenure(member.address) as other:
            waiting = asyncio.ensure_future(other.lock("queue", ttl=300))
            await asyncio.to_thread(wait_until, lambda: count_claims(member, "queue") == 2)
            waiting.cancel()
            await asyncio.wait([waiting])
            assert waiting.cancelled()
            wait_until(lambda: count_claims(member, "queue") == 1)

    with t.lock("queue"):
        asyncio.run(main())


def test_interrupted_wait_leaves_no_claim(t: Tenure, member: Member) -> None:
    def interrupt() -> None:
        wait_until(lambda: count_claims(member, "interrupted") == 2)
        os.kill(os.getpid(), signal.SIGINT)

    # A shell starts background jobs with this signal ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with t.lock("interrupted"):
        threading.Thread(target=interrupt).start()
        with pytest.raises(KeyboardInterrupt):
            t.lock("interrupted", ttl=300)
        wait_until(lambda: count_claims(member, "interrupted") == 1)


def test_close_leaves_nothing(member: Member) -> None:
    gc.collect()
    before = set(os.listdir("/dev/fd"))
    t = Tenure(member.address.replace("127.0.0.1", "localhost"))
    lock, me, watch, live = t.lock("closed"), t.register("closed/1", "h:1"), t.watch("closed/"), t.services("closed")
    lock.on_lost(lambda: None)
    t.elect("closed")(lambda leader: leader.lost())
    wait_until(lambda: t.leader("closed") is not None)
    t.close()
    assert not client_threads() and set(os.listdir("/dev/fd")) <= before and count_claims(member, "closed") == 0
    assert not lock.is_held and not me.is_registered and list(watch) == [] and list(live)
    with pytest.raises(Invalid, match="closed"):
        t.get("k")


def test_collected_client_stops(member: Member) -> None:
    Tenure(member.address).get("k")
    gc.collect()
    wait_until(lambda: not client_threads())


def test_event_loops_in_turn(member: Member) -> None:
    t = aio.Tenure(member.address)

    async def begin() -> tuple[aio.Lock, aio.Watch]:
        return await t.lock("loops"), await t.watch("loops/")

    async def finish(lock: aio.Lock, watch: aio.Watch) -> None:
        with pytest.raises(Held):
            await t.lock("loops", wait=0)
        assert await lock.put("loops/k", "v") == (await watch.__anext__()).number

        @t.elect("loops")
        async def lead(me: aio.Leadership) -> int:
            return await me.add("loops/terms")

        assert await lead.wait() == 1
        t.elect("loops")(lambda me: me.lost())
        await t.close()
        assert len(asyncio.all_tasks()) == 1

    asyncio.run(finish(*asyncio.run(begin())))
    assert not client_threads()


def test_child_has_its_own_client(member: Member) -> None:
    output = member.run_python("""
import gc, os, sys, tenure
t = tenure.Tenure(timeout=40)
lock, me, watch = t.lock("forked"), t.register("forked/1", "h:1"), t.watch("forked/")
config = t.config("forked/", dict[str, str], allow_empty=True)
if os.fork() == 0:
    gc.collect()
    assert not lock.is_held and not me.is_registered and config.value == {}
    lock.release()
    me.deregister()
    t.lock("child", ttl=300).put("forked/by", "child")
    assert config.changed(40) and config.value == {"by": "child"}
    sys.exit()
assert os.wait()[1] == 0
lock.put("forked/lock", "held")
me.put("forked/instance", "registered")
t.lock("child", wait=0)
print(next(watch).changes[0].text)
""")
    assert output == "child\n"


def test_child_closes_the_connections_of_its_parent(member: Member) -> None:
    """They would keep the instances of a killed parent registered."""
    output = member.run_python("""
import os, tenure
t = tenure.Tenure(timeout=40)
watches = [t.watch("inherited/") for _ in range(3)]
before = len(os.listdir("/dev/fd"))
if os.fork() == 0:
    print(before - len(os.listdir("/dev/fd")))
else:
    os.wait()
""")
    assert int(output) >= 3


def test_exit_without_close_releases(member: Member) -> None:
    member.run_python(
        "import tenure; t = tenure.Tenure(); l = t.lock('x', ttl=300); w = t.watch('x'); t.register('x/1', 'h:1')"
    )
    assert count_claims(member, "x") == 0


def test_blocked_loop_keeps_the_lock(member: Member) -> None:
    async def main() -> None:
        async with aio.Tenure(member.address) as t, t.lock("blocked", ttl=6) as lock:
            time.sleep(6)  # noqa: ASYNC251
            await lock.put("blocked/write", "still held")

    asyncio.run(main())


def test_close_waits_for_the_leader(member: Member) -> None:
    t, leads = Tenure(member.address), threading.Event()
    seen: list[object] = []

    @t.elect("closing", value="first", ttl=300)
    def lead(me: Leadership) -> None:
        leads.set()
        me.lost()
        time.sleep(0.2)  # An early release would arrive in this time.
        with Tenure(member.address) as other:
            seen.append(other.leader("closing"))

    assert leads.wait(PATIENCE)
    t.close()
    assert seen == ["first"]


def test_close_during_a_write() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        t = Tenure(f"127.0.0.1:{silent.getsockname()[1]}", timeout=PATIENCE)

        def close() -> None:
            with silent.accept()[0] as connection:
                connection.recv(1)
                t.close()

        (closing := threading.Thread(target=close)).start()
        with pytest.raises(OutcomeUnknown, match="closed"):
            t.put("k", "v")
        closing.join()


def test_leader_stops_its_own_campaign(t: Tenure) -> None:
    started = threading.Event()

    def lead(me: Leadership) -> None:
        started.wait()
        campaign.stop()

    campaign = t.elect("stopping")(lead)
    started.set()
    with pytest.raises(Fenced):
        campaign.wait()


def test_threads_share_a_candidate(t: Tenure) -> None:
    candidate = t.elect("shared")
    entered: list[Leadership] = []
    with candidate as first:
        first.resign()
        (thread := threading.Thread(target=lambda: entered.append(candidate.__enter__()))).start()
        thread.join()
    assert entered[0].is_held


def test_inner_loss_does_not_hide_the_outer(member: Member) -> None:
    async def main() -> None:
        async with aio.Tenure(member.address) as t:
            with pytest.raises(Fenced):
                async with t.lock("outer") as outer:
                    try:
                        async with t.lock("inner") as inner:
                            outer._deadline.end()
                            inner._deadline.end()
                            await asyncio.sleep(PATIENCE)
                    except Fenced:
                        pytest.fail("the task goes on without the outer lock")

    asyncio.run(main())
