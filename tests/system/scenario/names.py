"""Two name servers that give one name the addresses of all members. It must not know what a scenario is.

They need port 53 and their own `/etc/resolv.conf`, so the whole run has to be inside `NAMESPACES`.
"""

import asyncio
import fcntl
import socket
import struct
import subprocess
from pathlib import Path

NAMESPACES = ["unshare", "--map-root-user", "--net", "--mount"]
NAME = "store.test"
ADDRESSES = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]
SERVERS = ["127.0.0.51", "127.0.0.52"]
# From netdevice(7).
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
TYPE_A = b"\0\1"
# A pointer to the question's name, type A, class IN, a TTL of 60 seconds, and four bytes of data.
RECORD_HEAD = bytes.fromhex("c00c 0001 0001 0000003c 0004")


class NameServer(asyncio.DatagramProtocol):
    is_silent = False
    transport: asyncio.DatagramTransport

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        question = data[12 : data.index(0, 12) + 5]
        records = [RECORD_HEAD + socket.inet_aton(address) for address in ADDRESSES if question[-4:-2] == TYPE_A]
        head = data[:2] + struct.pack("!5H", 0x8180, 1, len(records), 0, 0)
        if not self.is_silent:
            self.transport.sendto(head + question + b"".join(records), addr)


def can_create_namespaces() -> bool:
    try:
        return subprocess.run([*NAMESPACES, "true"], capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False


def set_up_namespaces(directory: Path) -> None:
    with socket.socket() as handle:
        fcntl.ioctl(handle, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    (directory / "resolv.conf").write_text("".join(f"nameserver {server}\n" for server in SERVERS))
    subprocess.run(["mount", "--bind", directory / "resolv.conf", "/etc/resolv.conf"], check=True)


async def start_name_servers() -> list[NameServer]:
    servers = []
    for address in SERVERS:
        transport, server = await asyncio.get_running_loop().create_datagram_endpoint(NameServer, (address, 53))
        server.transport = transport
        servers.append(server)
    return servers
