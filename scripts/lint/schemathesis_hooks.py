"""Schemathesis hooks that serialize NDJSON bodies and keep waits short."""

import json

import schemathesis


@schemathesis.serializer("application/x-ndjson")
def lines(_context, value):
    if isinstance(value, (bytes, str)):
        return value if isinstance(value, bytes) else value.encode()
    entries = value if isinstance(value, list) else [value]
    return b"".join(json.dumps(entry).encode() + b"\n" for entry in entries)


@schemathesis.hook
def map_body(_context, body):
    """Shortens a `wait` in the request body, as schemathesis.toml does for the query parameter."""
    if isinstance(body, dict) and isinstance(body.get("wait"), (str, int)):
        return {**body, "wait": "10ms"}
    return body
