"""How a service instance is stored: as the key `services/NAME/INSTANCE` with a JSON value.

Invariant: names and addresses are plain words, whoever wrote them. They cannot end a line, a string or a directive in a
configuration file that is rendered from them.
"""

import contextlib
import ipaddress
import re

from .._errors import Invalid
from .._values import Instance
from .http.transport import parse_object

PREFIX = "services/"
INSTANCE_BYTES_MAX = 64 << 10
# An instance cannot register while it has a key here.
MAINTENANCE_PREFIX = "_tenure/maintenance/"
NAME = re.compile(r"(?!\.\.?$)[A-Za-z0-9._:-]{1,200}")
PLAIN_WORD = re.compile(r"[\w.~:/?\[\]@+,=%&-]+")
ADDRESS = re.compile(r"(?:(.*?)://)?(\[[^\]]*\]|[\w.-]+)(?::([0-9]{1,5}))?(?:[/?].*)?")
# Resolvers accept 0.0.0.0 with fewer parts too, and in octal and hexadecimal.
IPV4_WILDCARD = re.compile(r"0[xX]?0*(?:\.0[xX]?0*){0,3}\.?")


def service_prefix(name: str) -> str:
    if not NAME.fullmatch(service := name.removesuffix("/")):
        raise Invalid(f"service {name!r}: a name has only letters, digits and -._:, such as web")
    return f"{PREFIX}{service}/"


def split_name(name: str) -> tuple[str, str]:
    service, _, instance = name.partition("/")
    if not NAME.fullmatch(service) or not NAME.fullmatch(instance):
        raise Invalid(f"instance {name!r}: expected NAME/INSTANCE, such as web/1, each of letters, digits and -._:")
    return service, instance


def split_address(address: object) -> tuple[str, int]:
    """Returns the host and the port."""
    wrong = Invalid(f"address {address!r}: expected [SCHEME://]HOST:PORT, with an IPv6 address in brackets")
    match = ADDRESS.fullmatch(address) if isinstance(address, str) and PLAIN_WORD.fullmatch(address) else None
    if not match or not 0 < (port := int(match[3] or {"http": 80, "https": 443}.get(match[1], 0))) < 65536:
        raise wrong
    host = match[2]
    if host.startswith("["):
        try:
            ipv6 = ipaddress.IPv6Address(host[1:-1])
        except ValueError:
            raise wrong from None
        is_wildcard = (ipv6.ipv4_mapped or ipv6).is_unspecified
    else:
        is_wildcard = bool(IPV4_WILDCARD.fullmatch(host))
    if is_wildcard:
        raise Invalid(
            f"address {address!r}: {host} is a wildcard, which other hosts cannot connect to: "
            "use the IP address or name of the instance's host"
        )
    return host, port


def decode_instance(key: bytes, value: bytes) -> Instance:
    """Other programs may write these keys too, so a bare address is also accepted."""
    service, instance = split_name(key.decode(errors="replace").removeprefix(PREFIX))
    fields = parse_object(value)
    if fields is None:
        fields = {"address": value.decode(errors="replace").strip()}
    address, node, meta = fields.get("address"), fields.get("node"), fields.get("meta")
    host, port = (None, None) if address is None else split_address(address)
    if address is None:
        # The gRPC resolver of etcd's Go client has its own field.
        with contextlib.suppress(Invalid):
            host, port = split_address(fields.get("Addr"))
            address = fields["Addr"]
    node = node if isinstance(node, str) and PLAIN_WORD.fullmatch(node) else None
    return Instance(service, instance, address, host, port, node, meta if isinstance(meta, dict) else {})
