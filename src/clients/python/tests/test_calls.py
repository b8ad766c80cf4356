"""Keys, watches, claims, services and configuration, through the blocking API."""

import json
import re
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pydantic
import pytest
from conftest import PATIENCE, Member, wait_until

import tenure
from tenure import Compare, Conflict, Fenced, Held, Invalid, Leadership, Op, Tenure, aio
from tenure._core.http.failure import Failure, Kind
from tenure._core.http.retry import RetryState
from tenure._core.http.settings import Settings as HttpSettings


@pytest.mark.parametrize("key", [b"/a/../\xff", b"k/\xfe", b"..", b"a//b", b"a b+c%2F?#&", b"\0", "k/é".encode()])
def test_any_bytes_are_a_key(t: Tenure, key: bytes) -> None:
    with t.watch_key(key) as watch:
        revision = t.put(key, b"\0\xff")
        assert t.get(key) == t.list(key)[0] == tenure.Entry(key, b"\0\xff", revision, revision, 1)
        assert next(watch).changes == [tenure.Change(key, b"\0\xff")]
    assert t.txn(when=[Compare.value(key, b"\0\xff")], then=[Op.delete(key)]).succeeded
    assert t.get(key) is None


def test_conditions_counters_and_pages(t: Tenure) -> None:
    revision = t.put("cas", "", create=True)
    with pytest.raises(Conflict) as conflict:
        t.put("cas", "other", create=True)
    assert conflict.value.current == t.get("cas")
    assert (t.delete("cas", cas=revision), t.delete("cas")) == (True, False)
    assert not t.txn(when=[Compare.exists("cas")], otherwise=[Op.add("hits", 2)]).succeeded
    assert t.add("hits", -3) == -1
    for page in range(9):
        t.txn(then=[Op.put(f"many/{page}/{n}", "") for n in range(128)])
    assert len(t.list("many/")) == t.delete_prefix("many/") == 9 * 128


BAD_CALLS: list[tuple[str, Callable[[Any], object]]] = [
    ("`value`", lambda t: t.put("k", 1)),
    ("`ttl`", lambda t: t.lock("l", ttl=0.5)),
    ("`wait`", lambda t: t.lock("l", wait=float("nan"))),
    ("`then`", lambda t: t.txn(then=Op.delete("k"))),
    ("NAME/INSTANCE", lambda t: t.register("web", "h:1")),
    ("HOST:PORT", lambda t: t.register("web/1", "h:1;x")),
    ("`schema`", lambda t: t.config("app/", int)),
    ("cannot name a user", lambda _: Tenure("ann:secret@localhost")),
    ("`timeout`", lambda _: Tenure(timeout=301)),
    ("`cas` is None", lambda t: t.put("k", "", cas=None)),
    ("`cas` is None", lambda t: t.delete("k", cas=None)),
    ("`lease` is None", lambda t: t.put("k", "", lease=None)),
    ("`lease` is ''", lambda _: Op.put("k", "", lease="")),
    ("`prefix` is empty", lambda t: t.delete_prefix("")),
    ("`prefix` is empty", lambda _: Op.delete_prefix("")),
    ("`prefix` is empty", lambda t: t.apply("", {"a": "1"})),
    ("`namespace` is empty", lambda _: Tenure(namespace="")),
    ("`ca` is empty", lambda _: Tenure(ca="")),
    ("`token` must not be empty", lambda _: Tenure(token="")),
    ("`endpoints` is empty", lambda _: Tenure([])),
    ("only one of", lambda _: Tenure(user="ann:pw", token="x")),
]


@pytest.mark.parametrize(("message", "call"), BAD_CALLS)
def test_bad_input_is_named(t: Tenure, message: str, call: Callable[[Any], object]) -> None:
    with pytest.raises(Invalid, match=message):
        call(t)


@pytest.mark.parametrize(
    "name",
    ["ENDPOINTS", "NAMESPACE", "TOKEN", "TOKEN_FILE", "USER", "PASSWORD_FILE", "CA", "CERT", "KEY_FILE", "FENCE"],
)
def test_empty_variable_is_refused(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    monkeypatch.setenv(f"TENURE_{name}", "")
    with pytest.raises(Invalid, match=f"TENURE_{name} is set but empty"):
        Tenure()


def test_inherited_fences_go_with_writes_to_keys(t: Tenure, member: Member, monkeypatch: pytest.MonkeyPatch) -> None:
    def connect(fences: str, scopes: str) -> Tenure:
        for name, value in {"ENDPOINTS": member.address, "FENCE": fences, "FENCE_SCOPES": scopes}.items():
            monkeypatch.setenv(f"TENURE_{name}", value)
        return Tenure()

    here = f"default@{member.address}"
    with t.lock("outer") as outer:
        fence = f"outer={outer.token}"
        with connect(f"{fence}, a=1,,b=1", f"{fence}@{here} a=1@team@{member.address} b=1@default@other") as child:
            child.put("inherited", "held")
    for fences, scopes in [(fence, ""), ("a=1", f"{fence}@{here} a=1@default@other")]:
        with connect(fences, scopes) as child, child.lease(), child.register("heir/1", "h:1"), child.elect("own") as me:
            for client in (child, me):
                with pytest.raises(Fenced):
                    client.put("inherited", "lost")
            me.publish("still leading")
            assert child.rate_limit("inherited-rate", limit=9, per=1).allowed and child.txn().succeeded
            child.apply("inherited/", {"a": "1"}, dry_run=True)
    with Tenure(member.address) as named:
        named.put("inherited", "named")
    monkeypatch.delenv("TENURE_FENCE")
    with Tenure() as opted_out:
        opted_out.put("inherited", "opted out")


def test_slow_reader_misses_nothing(t: Tenure) -> None:
    watch = t.watch("slow/")
    written = [t.put("slow/k", str(n)) for n in range(100)]
    assert [next(watch).number for _ in written] == written
    assert watch.next(timeout=0) is None
    assert next(t.watch("slow/", after=written[-2])).number == written[-1]


def test_lock_and_semaphore(t: Tenure) -> None:
    with t.lock("a/b", owner="ci") as lock:
        lock.put("version", "v2")
        for wait in (0, 0.1):
            with pytest.raises(TimeoutError) as held:
                t.lock("a/b", wait=wait)
            assert isinstance(held.value, Held) and held.value.owner == "ci"
    with pytest.raises(Fenced):
        lock.put("version", "v3")
    with t.semaphore("slots", 3), t.semaphore("slots", 3, permits=2) as slot, pytest.raises(Held):
        slot.put("built", "yes")
        t.semaphore("slots", 3, wait=0)


def test_broken_lock_is_reported(t: Tenure, member: Member) -> None:
    called = threading.Event()
    with pytest.raises(Fenced), t.lock("broken", ttl=300) as lock:
        lock.on_lost(called.set)
        member.run("lock", "break", "broken")
        with pytest.raises(Fenced):
            lock.put("broken/write", "late")
        assert lock.lost(0) and called.wait(PATIENCE)
    assert t.get("broken/write") is None


def test_decorated_leader_stands_again(t: Tenure) -> None:
    tokens = []

    @t.elect("again", value="one")
    def lead(me: Leadership) -> str | None:
        tokens.append(me.token)
        if len(tokens) == 1:
            raise Fenced
        me.publish("two")
        return t.leader("again")

    assert lead.wait() == "two" and tokens[0] < tokens[1] and t.leader("again") is None
    campaign = t.elect("again", value="three")(lambda me: me.lost())
    wait_until(lambda: t.leader("again") == "three")
    t.elect("again")(lambda me: me.lost()).stop()
    campaign.stop()
    assert t.leader("again") is None


def test_registration_is_discovered(t: Tenure) -> None:
    t.put("services/api/bad", "not an address")
    api = t.services("api")
    with t.register("api/1", "http://[::1]", meta={"zone": "a"}) as me:
        assert api.changed(PATIENCE)
        assert [(one.host, one.port, one.meta) for one in api.value] == [("[::1]", 80, {"zone": "a"})]
        me.put("shards/7", "api/1")
        with pytest.raises(Held):
            t.register("api/1", "h:1", wait=0)
    wait_until(lambda: not api.value)
    with pytest.raises(Fenced):
        me.put("shards/7", "late")


@dataclass
class Database:
    password: str
    port: int = 5432


@dataclass
class Settings:
    db: Database
    ratio: float | None
    tags: list[str] = field(default_factory=list)


class Model(pydantic.BaseModel):
    db: Database
    ratio: float | None = None
    tags: list[str] = []


@pytest.mark.parametrize("schema", [Settings, Model])
def test_config_keeps_the_last_good_value(t: Tenure, schema: Any, tmp_path: Path) -> None:
    prefix, file = f"{schema.__name__}/", tmp_path / "good.json"
    t.txn(then=[Op.put(prefix + "db/password", "123"), Op.put(prefix + "tags", '["a"]')])
    with t.config(prefix, schema, file=file) as config:
        assert config.value == schema(db=Database("123"), ratio=None, tags=["a"])
        t.put(prefix + "ratio", "1")
        assert config.changed(PATIENCE) and config.value.ratio == 1
    t.put(prefix + "db/port", "s3cret")
    with pytest.raises(Invalid, match=prefix + "db/port") as invalid:
        t.config(prefix, schema)
    assert "s3cret" not in str(invalid.value)
    assert t.config(prefix, schema, file=file).value == config.value
    saved = json.loads(file.read_text())
    assert json.loads(saved.pop("//")) == {"//": f"default:{prefix}"}
    assert saved == {"db/password": "123", "ratio": "1", "tags": '["a"]'}
    assert file.stat().st_mode & 0o777 == 0o600 and list(tmp_path.iterdir()) == [file]


def test_both_modules_have_the_same_names() -> None:
    for name in tenure.__all__:
        missing = set(dir(getattr(tenure, name))) - set(dir(getattr(aio, name)))
        assert {each for each in missing if not each.startswith("_")} == set()


def test_readme_and_tour_run(member: Member) -> None:
    root = Path(__file__).parent.parent
    blocks = re.findall(r"```python\n(.*?)```", (root / "README.md").read_text(), re.DOTALL)
    member.run("put", "shop/workers", "8")
    outputs = [member.run_python(block) for block in blocks]
    assert "<h1>Hello</h1>\n1\nserved\ntea,milk\n" in outputs
    (member.directory / "test_readme.py").write_text(next(block for block in blocks if "tenure_server" in block))
    assert "1 passed" in member.run_python("import pytest; pytest.main(['-p', 'tenure.testing', 'test_readme.py'])")
    assert re.fullmatch(r"blue\ndeploying with token \d+\n", outputs[0])
    tour = member.run_python((root / "examples/tour.py").read_text())
    assert re.fullmatch(
        r"held the lock with token \d+\nled the election\nsaw app/version change\nregistered web/1\n", tour
    )


def test_refusal_is_retried_although_another_request_was_served_meanwhile() -> None:
    retries = RetryState(HttpSettings([], 5, None, None, "Basic YTpi", None))
    refusal = Failure(Kind.DENIED, "wrong password", {"code": "unauthenticated"})
    for outcome in [None, refusal, None]:
        retries.record(outcome)
    assert retries.should_retry(refusal)
