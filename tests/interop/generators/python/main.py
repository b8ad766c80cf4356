"""Uses the client that openapi-python-client generates against the node at TENURE_URL."""

import os
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO

from tenure_client import Client
from tenure_client.api.keys import kv_get, kv_head, kv_put
from tenure_client.api.locks import lock_acquire, lock_claim_put, lock_release
from tenure_client.api.watch import watch
from tenure_client.models import Claim, ClaimStatus, LockAcquire, LockClaimPut, Problem, PutResult, Released, WatchPoll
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


def check_lock_loop(client: Client) -> None:
    name, key = "python-loop", "python/guarded/value"
    put(client, "_tenure/guards/python/guarded/", name.encode())

    held = lock_claim_put.sync(name, "first", client=client, ttl="60s", wait="10s")
    assert isinstance(held, ClaimStatus) and held.state == "held", held
    assert isinstance(held.token, int) and isinstance(held.fence, str), held

    waiting = lock_claim_put.sync(name, "second", client=client, body=LockClaimPut(ttl="60s"))
    assert isinstance(waiting, ClaimStatus) and waiting.state == "waiting" and not waiting.fence, waiting

    unfenced = kv_put.sync(key, client=client, body=File(BytesIO(b"1")))
    assert isinstance(unfenced, Problem) and unfenced.code == "fence-required", unfenced
    fenced = kv_put.sync(key, client=client, body=File(BytesIO(b"1")), tenure_fence=held.fence)
    assert isinstance(fenced, PutResult), fenced

    renewed = lock_claim_put.sync(name, "first", client=client, ttl="60s", token=held.token)
    assert isinstance(renewed, ClaimStatus) and renewed.fence == held.fence, renewed

    assert isinstance(lock_release.sync(name, "first", client=client), Released)
    lost = lock_claim_put.sync(name, "first", client=client, ttl="60s", token=held.token)
    assert isinstance(lost, Problem) and lost.code == "claim-lost", lost


def main() -> None:
    with Client(os.environ["TENURE_URL"], raise_on_unexpected_status=True) as client:
        check_values(client)
        check_watch(client)
        check_lock(client)
        check_lock_loop(client)


if __name__ == "__main__":
    main()
