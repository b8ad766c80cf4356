"""TTLs, leases, updates, rate limits, callbacks and outages. These tests must not know the client's internals."""

import asyncio
import math
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, Member, wait_until

from tenure import ApplyResult, Conflict, Fenced, Invalid, Op, OutcomeUnknown, Status, Tenure, aio
from tenure.testing import TestServer


def test_ttls(t: Tenure) -> None:
    assert t.ttl("ttl/a") is None and not t.set_ttl("ttl/a", 600)
    t.put("ttl/a", "")
    assert t.ttl("ttl/a") is None and t.set_ttl("ttl/a", 600)
    t.put("ttl/a", "kept", keep_ttl=True)
    t.add("ttl/b", ttl=600)
    t.txn(then=[Op.put("ttl/c", "", ttl=600), Op.add("ttl/d", ttl=600)])
    assert all(400 < (t.ttl(f"ttl/{name}") or 0) < 601 for name in "abcd")
    with pytest.raises(Invalid, match="only one"):
        t.put("ttl/a", "", ttl=5, keep_ttl=True)


def test_rate_limit(t: Tenure) -> None:
    first, second = (t.rate_limit("limited", 1, 3600, cost=2, burst=3) for _ in range(2))
    assert first and (first.remaining, first.retry_after) == (1, 0)
    assert not second and 3000 < second.retry_after <= 3600


def test_lease(t: Tenure, member: Member) -> None:
    with t.lease() as lease:
        t.put("leased/a", "", lease=lease)
        t.txn(then=[Op.put("leased/b", "", lease=lease)])
        assert t.update("leased/a", lambda _: "still leased")
    assert not lease.is_held and t.list("leased/") == []
    with t.lock("outlasts") as lock:
        with pytest.raises(Fenced):
            lock.put("leased/a", "", lease=lease)
        assert lock.is_held
    with lease:
        t.put("leased/a", "", lease=lease.id)
    with pytest.raises(Fenced), t.lease(6) as lease:
        member.run("lease", "revoke", lease.id)
        assert lease.lost(PATIENCE)


def test_update(t: Tenure, member: Member) -> None:
    assert t.update("updated", lambda _: None) is None
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: t.update("updated", lambda old: old.text + "x" if old else "x"), range(20)))
    assert (entry := t.update("updated", lambda _: None)) and entry.text == "x" * 20
    member.run("put", "updated", "{}", "--content-type=application/json", "--ttl=10m")
    assert t.update("updated", lambda _: "[]") == t.get("updated")
    assert t.ttl("updated") and "application/json" in member.run("get", "updated", "-o", "json")
    with Tenure(member.address, timeout=3) as hasty, pytest.raises(Conflict):
        hasty.update("updated", lambda _: str(t.put("updated", "first")))


def test_update_does_not_bring_back_a_key_without_its_ttl(t: Tenure) -> None:
    def outlast(_: object) -> str:
        wait_until(lambda: not t.get("expiring"))
        return "2"

    t.put("expiring", "1", ttl=1, cas=None, create=True, lease=None)
    with pytest.raises(Conflict, match="expired"):
        t.update("expiring", outlast)
    assert t.get("expiring") is None


def test_configuration_without_keys_keeps_the_last_good_value_and_file(
    t: Tenure, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    file = tmp_path / "saved.json"
    with pytest.raises(Invalid, match="allow_empty"):
        t.config("emptied/", dict, file=file)
    allowing = t.config("emptied/", dict, allow_empty=True)
    t.put("emptied/n", "3")
    wait_until(lambda: allowing.value)
    with pytest.raises(Invalid, match="writable directory"):
        t.config("emptied/", dict, file=tmp_path / "missing/saved.json")
    keeping = t.config("emptied/", dict, file=file)
    assert keeping.status.current
    t.delete_prefix("emptied/")
    assert keeping.status_changed(PATIENCE) and keeping.status.connected and not keeping.status.current
    wait_until(lambda: not allowing.value)
    assert allowing.status.current and caplog.text.count("no keys") == 1
    restarted = t.config("emptied/", dict, file=file)
    assert keeping.value == restarted.value == {"n": 3}
    assert not restarted.status.current and not restarted.status_changed(0)
    # The same value again changes only the status.
    t.put("emptied/n", "3")
    assert all(config.status_changed(PATIENCE) and config.status.current for config in (keeping, restarted))
    assert not keeping.changed(0)


def test_rejection_is_logged_once(t: Tenure, caplog: pytest.LogCaptureFixture) -> None:
    t.put("rejected/n", "1")
    with t.config("rejected/", dict[str, int]) as config:
        for name, value in [("n", "many"), ("other", "1"), ("n", "2")]:
            t.put(f"rejected/{name}", value)
        wait_until(lambda: config.value == {"n": 2, "other": 1} and config.status.current)
    assert caplog.text.count("rejected/n") == 1


@pytest.mark.parametrize(("count", "skips"), [(5, False), (60, True)])
def test_configuration_skips_changes_only_if_it_is_far_behind(t: Tenure, count: int, skips: bool) -> None:
    prefix, written, sizes = f"burst{count}/", threading.Event(), []

    @dataclass
    class Slow:
        keys: dict[str, int]

        def __post_init__(self) -> None:
            sizes.append(len(self.keys))
            assert len(self.keys) == 1 or written.wait(PATIENCE)

    t.put(prefix + "keys/k0", "0")
    with t.config(prefix, Slow) as config:
        for number in range(1, count):
            t.put(f"{prefix}keys/k{number}", "0")
        written.set()
        wait_until(lambda: len(config.value.keys) == count)
    assert (len(sizes) < count) == skips


def test_apply_with_a_message(t: Tenure, member: Member) -> None:
    revision = t.put("applied/old", "")
    assert t.apply("applied/", {"a": "1"}, dry_run=True).deleted == 1
    assert t.apply("applied/", {"a": "1"}, keep_extra=True) == ApplyResult(1, 0, revision + 1, 0)
    with t.lock("applied") as lock:
        noted = lock.with_message("Größe +100%")
        assert noted.apply("applied/", {"a": "2"}).deleted == 1
    assert "Größe +100%" in member.run("history", "applied/a")
    with pytest.raises(Fenced):
        noted.put("applied/a", "3")
    with pytest.raises(Invalid, match="neighbours"):
        t.apply("applied", {"a": "1"})
    with pytest.raises(Invalid, match="`values` is empty"):
        t.apply("applied/", {})
    assert t.apply("applied/", {}, keep_extra=True).deleted == 0
    t.set_ttl("applied/a", 600)
    assert t.apply("applied/", {"a": "3"}).blocked == 1


def test_apply_deletes_a_secret_only_on_request(t: Tenure, member: Member) -> None:
    member.run("secret", "add", "guarded/password")
    t.put("guarded/password", "hunter2")
    kept = t.apply("guarded/", {"a": "1"})
    assert (kept.deleted, kept.skipped_secrets) == (0, 1)
    deleted = t.apply("guarded/", {"a": "1"}, include_secrets=True)
    assert (deleted.deleted, deleted.skipped_secrets) == (1, 0)


def test_asyncio_calls(member: Member) -> None:
    async def main() -> None:
        async with aio.Tenure(member.address, timeout=PATIENCE) as t:
            await t.set_schema("aio/", {"type": "object"})
            await t.with_message("why").apply("aio/", {"a": "1"})
            assert await t.set_ttl("aio/a", 600) and await t.rate_limit("aio-rate", 1, 600)
            assert await t.update("aio/a", lambda _: asyncio.sleep(0, "2")) == await t.update("aio/a", lambda _: None)
            assert await t.ttl("aio/a")
            async with t.config("aio/", dict) as config:
                assert config.status.connected and not await config.status_changed(0)
            calls: asyncio.Queue[str] = asyncio.Queue()
            with pytest.raises(Fenced):
                async with t.lease(6) as lease:
                    lease.on_lost(lambda: calls.put("awaited"))
                    member.run("lease", "revoke", lease.id)
                    await asyncio.sleep(PATIENCE)
            assert await calls.get() == "awaited"
            async with lease:
                await t.put("aio/a", "3", lease=lease)
            assert await t.get("aio/a") is None

    asyncio.run(main())


def test_async_callbacks_are_run_or_refused(t: Tenure, member: Member) -> None:
    called = threading.Event()

    async def notice(*_: object) -> None:
        called.set()

    wrong: Any
    for wrong in (notice, lambda _: notice(), lambda _: (yield), None):
        with pytest.raises(Invalid, match="`lead`"):
            t.elect("wrong").run(wrong)
        with pytest.raises(Invalid, match="`function`"):
            t.update("wrong", wrong)
    (lock := t.lock("wrong")).on_lost(notice)
    member.run("lock", "break", "wrong")
    with pytest.raises(Fenced):
        lock.put("wrong", "")
    assert called.wait(PATIENCE)


def test_frozen_clock_does_not_stop_renewals(member: Member) -> None:
    member.run_python("""
import freezegun, tenure, unittest.mock
with freezegun.freeze_time("2020-01-01"), unittest.mock.patch("time.monotonic", lambda: 0):
    with tenure.Tenure() as t, t.lock("frozen", ttl=6) as lock, t.lease(6) as lease:
        assert not lock.lost(6.5)
        lock.put("frozen", "", lease=lease)
""")


def test_candidate_stands_again(tenure_server: TestServer) -> None:
    tokens: list[int] = []

    def lead(me: Any) -> Any:
        tokens.append(me.token)
        if len(tokens) % 3 == 1:
            raise OutcomeUnknown("the answer is lost")
        if len(tokens) % 3 == 2:
            tenure_server.depose("a/b")
        return me.put("led", "")

    async def main() -> None:
        async with aio.Tenure(tenure_server.url) as t:
            await t.elect("a/b").run(lead)

    tenure_server.client().elect("a/b").run(lead)
    asyncio.run(main())
    assert len(set(tokens)) == 6


def test_status_in_an_outage(tenure_server: TestServer, caplog: pytest.LogCaptureFixture, tmp_path: Path) -> None:
    t, file = tenure_server.client(), tmp_path / "good.json"
    t.put("app/workers", "1")
    config = t.config("app/", dict[str, int], file=file)
    assert config.status.connected and config.status.age < PATIENCE
    tenure_server.stop()
    stopped = time.monotonic()
    assert config.status_changed(PATIENCE) and not config.status.connected
    assert time.monotonic() - stopped < config.status.age
    with Tenure(tenure_server.url, timeout=2.5) as late:
        assert late.config("app/", dict, file=file).status == Status(False, math.inf)
    tenure_server.start()
    assert config.status_changed(PATIENCE) and config.status.connected and config.value == {"workers": 1}
    assert caplog.text.count("cannot follow 'app/'") == caplog.text.count("following 'app/' again") == 1
    t.put("elsewhere", "")
    written = time.monotonic()
    wait_until(lambda: config.status.age < time.monotonic() - written)
    t.put("app/workers", "many")
    assert t.config("app/", dict[str, int], file=file).status == Status(True, math.inf)


def test_server_outlives_the_thread_that_started_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TENURE_TLS_CERT", "ignored")
    with ThreadPoolExecutor(1) as pool:
        server = pool.submit(TestServer).result()
    with server:
        with pytest.raises(Invalid, match="no leader"):
            server.depose("vacant")
        assert server.client().put("k", "v")
    monkeypatch.setenv("TENURE_BIN", "no-such-program")
    with pytest.raises(Invalid, match="TENURE_BIN"):
        TestServer()
