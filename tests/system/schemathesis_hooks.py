"""Schemathesis hooks that serialize NDJSON bodies, keep waits short and keep the node from calling other hosts."""

import json
import re

import schemathesis

# Matches every peer URL that the node accepts. It refuses the others without connecting to them.
PEER_URL = re.compile(r"https?://[\w.:\[\]-]+:\d+")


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


@schemathesis.hook
def before_call(_context, case, _kwargs):
    """Replaces a well-formed peer URL with a closed local port, because the node connects to it."""
    for fields in (case.query, case.body):
        if isinstance(fields, dict) and PEER_URL.search(str(fields.get("peer_url"))):
            fields["peer_url"] = "http://127.0.0.1:1"
