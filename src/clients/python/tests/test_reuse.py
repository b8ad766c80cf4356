"""Objects that are entered again, nested, or shared by threads and tasks."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from conftest import PATIENCE, Member, wait_until

from tenure import Fenced, Held, Invalid, Tenure, aio

CLAIMS: dict[str, Callable[[Any, str], Any]] = {
    "lock": lambda t, name: t.lock(name, wait=0),
    "semaphore": lambda t, name: t.semaphore(name, 1, wait=0),
    "election": lambda t, name: t.elect(name, wait=0).acquire(),
}


@pytest.mark.parametrize("kind", CLAIMS)
def test_second_block_acquires_again(t: Tenure, kind: str) -> None:
    with CLAIMS[kind](t, "twice") as lock:
        first = lock.token
    with CLAIMS[kind](t, "twice"), pytest.raises(Held), lock:
        pytest.fail("the block runs while somebody else holds the claim")
    with lock as entered:
        assert entered is lock and lock.token > first
        lock.put("twice/write", kind)
        with pytest.raises(Held):
            CLAIMS[kind](t, "twice")
    CLAIMS[kind](t, "twice").release()


@pytest.mark.parametrize("kind", CLAIMS)
def test_second_async_block_acquires_again(member: Member, kind: str) -> None:
    async def main() -> None:
        async with aio.Tenure(member.address, timeout=PATIENCE) as t:
            async with await CLAIMS[kind](t, "twice") as lock:
                first = lock.token
            async with await CLAIMS[kind](t, "twice"):
                with pytest.raises(Held):
                    await lock.__aenter__()
            async with lock:
                assert lock.token > first
                await lock.put("twice/write", kind)
            await (await CLAIMS[kind](t, "twice")).release()

    asyncio.run(main())


def test_threads_exclude_each_other(t: Tenure) -> None:
    lock = t.lock("threads")
    tokens: list[int] = []

    def work(_: int) -> None:
        with lock:
            seen = tokens.copy()
            lock.put("threads/write", "x")
            assert tokens == seen
            tokens.append(lock.token)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(12)))
    assert tokens == sorted(set(tokens)) and len(tokens) == 12


def test_wait_limits_the_wait_for_another_thread(t: Tenure) -> None:
    with t.lock("busy", wait=0.05) as lock, ThreadPoolExecutor(1) as pool:
        with pytest.raises(Held):
            pool.submit(lock.__enter__).result()
        lock.put("busy/write", "still held")
    with lock:
        assert lock.is_held


def test_tasks_take_turns_and_a_cancelled_one_leaves_the_queue(member: Member) -> None:
    async def main() -> None:
        async with aio.Tenure(member.address, timeout=PATIENCE) as t:
            lock = await t.lock("tasks")
            order: list[str] = []

            async def work(name: str) -> None:
                for _ in range(2):
                    async with lock:
                        order.append(name)
                        await lock.put("tasks/write", name)
                        order.append(name)

            a, b, c = (asyncio.ensure_future(work(name)) for name in "abc")
            await asyncio.sleep(0)
            b.cancel()
            await asyncio.gather(a, c)
            assert "".join(order) == "aaccaacc" and b.cancelled()

    asyncio.run(main())


def test_outermost_block_releases(t: Tenure, member: Member) -> None:
    with t.lock("nested") as lock:
        with lock:
            pass
        lock.put("nested/write", "still held")
    assert not lock.is_held

    async def main() -> None:
        async with aio.Tenure(member.address, timeout=PATIENCE) as t:
            async with t.lock("nested") as lock:
                async with lock:
                    pass
                await lock.put("nested/write", "still held")
            with pytest.raises(Fenced):
                async with lock, lock:
                    lock._deadline.end()
                    await asyncio.sleep(PATIENCE)
                    pytest.fail("the task was not cancelled")
            permit = t.semaphore("nested", 2)
            async with permit as outer:
                async with permit as inner:
                    pass
                assert outer.is_held and not inner.is_held
            assert not outer.is_held

    asyncio.run(main())


def test_loss_before_the_block_is_reported_once(t: Tenure, member: Member) -> None:
    lock = t.lock("lost-early", ttl=300)
    member.run("lock", "break", "lost-early")
    with pytest.raises(Fenced):
        lock.put("lost-early/write", "late")
    with pytest.raises(Fenced), lock:
        pytest.fail("the block runs without the lock")
    with lock:
        lock.put("lost-early/write", "held")


def test_inner_lock_carries_the_new_outer_fence(t: Tenure) -> None:
    with t.lock("fence-outer") as outer, outer.lock("fence-inner") as inner:
        pass
    with outer, inner:
        inner.put("fence/write", "both held")
    with inner, pytest.raises(Fenced):
        inner.put("fence/write", "only the inner one held")


def test_child_does_not_wait_for_a_thread_of_its_parent(member: Member) -> None:
    output = member.run_python("""
import os, threading, tenure
lock = tenure.Tenure(timeout=40).lock("fork-turn", wait=40)
(thread := threading.Thread(target=lock.__enter__)).start()
thread.join()
first = lock.token
if os.fork() == 0:
    with lock:
        print(lock.is_held and lock.token > first)
else:
    lock.__exit__(None)
    assert os.wait()[1] == 0
""")
    assert output == "True\n"


def test_second_block_registers_again(t: Tenure, member: Member) -> None:
    me = t.register("twice/1", "h:1")
    for _ in range(2):
        with me:
            me.put("twice/instance", "registered")
        assert t.get("services/twice/1") is None

    async def main() -> None:
        async with aio.Tenure(member.address, timeout=PATIENCE) as t:
            me = await t.register("twice/1", "h:1")
            for _ in range(2):
                async with me:
                    await me.put("twice/instance", "registered")
                assert await t.get("services/twice/1") is None

    asyncio.run(main())


def test_closed_streams_do_not_look_open(t: Tenure, member: Member) -> None:
    with t.watch("stream/") as watch, t.config("stream/", dict[str, str], allow_empty=True) as config:
        pass
    with pytest.raises(Invalid, match="closed"), watch:
        pass
    t.put("stream/k", "1")
    with config:
        assert config.value == {"k": "1"}
        t.put("stream/k", "2")
        wait_until(lambda: config.value == {"k": "2"})

    async def main() -> None:
        async with aio.Tenure(member.address, timeout=PATIENCE) as t:
            async with t.watch("stream/") as watch, t.config("stream/", dict[str, str], allow_empty=True) as config:
                pass
            with pytest.raises(Invalid, match="closed"):
                await watch.__aenter__()
            await t.put("stream/k", "3")
            async with config:
                assert config.value == {"k": "3"}

    asyncio.run(main())
