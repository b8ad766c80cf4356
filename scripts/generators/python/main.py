"""Uses the client that openapi-python-client generates against the node at TENURE_URL."""

import os
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO

from tenure_client import Client
from tenure_client.api.keys import kv_get, kv_head, kv_put
from tenure_client.api.locks import lock_acquire, lock_release
from tenure_client.api.watch import watch
from tenure_client.models import Claim, LockAcquire, Problem, PutResult, Released, WatchPoll
from tenure_client.types import File


def put(client: Client, key: str, value: bytes) -> PutResult:
    result = kv_put.sync(key, client=client, body=File(BytesIO(value)))
    assert isinstance(result, PutResult), result
    return result


def check_values(client: Client) -> None:
    key = "python/a b/value"
    for version, value in enumerate(["grüße".encode(), bytes(range(256))], start=1):
        result = put(client, key, value)
        assert (result.key, result.version) == (key, version), result
        read = kv_get.sync(key, client=client)
        assert isinstance(read, File), read
        assert read.payload.read() == value

    missing = kv_get.sync("python/missing", client=client)
    assert isinstance(missing, Problem) and missing.code == "key-not-found", missing
    assert kv_head.sync_detailed(key, client=client).status_code == 200
    assert kv_head.sync_detailed("python/missing", client=client).status_code == 404


def check_watch(client: Client) -> None:
    key = "python/watched"
    before = put(client, key, b"old")
    with ThreadPoolExecutor() as pool:
        pending = pool.submit(watch.sync, client=client, key=[key], after=before.revision, wait="10s")
        written = put(client, key, b"new")
        poll = pending.result()
    assert isinstance(poll, WatchPoll), poll
    seen = [(event.type_, event.key, event.value, event.revision) for event in poll.events]
    assert seen == [("put", key, "new", written.revision)], seen


def check_lock(client: Client) -> None:
    def acquire(owner: str) -> object:
        return lock_acquire.sync("python", client=client, body=LockAcquire(ttl="60s", owner=owner))

    first = acquire("first")
    assert isinstance(first, Claim) and first.state == "held", first

    conflict = acquire("second")
    assert isinstance(conflict, Problem) and conflict.code == "lock-held", conflict
    assert isinstance(conflict.holder, Claim) and conflict.holder.owner == "first", conflict

    released = lock_release.sync("python", first.lease, client=client)
    assert isinstance(released, Released) and released.released, released

    second = acquire("second")
    assert isinstance(second, Claim) and second.state == "held" and second.token > first.token, second


def main() -> None:
    with Client(os.environ["TENURE_URL"], raise_on_unexpected_status=True) as client:
        check_values(client)
        check_watch(client)
        check_lock(client)


if __name__ == "__main__":
    main()
