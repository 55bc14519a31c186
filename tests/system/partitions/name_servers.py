"""Name servers for the simulated machines, which reach them through the C library's resolver."""

import pathlib
import socket
import struct
import threading

from tests.lib.harness import call

HEADER_SIZE, TYPE_A, CLASS_IN = 12, 1, 1
FOUND, NO_SUCH_NAME = 0x8180, 0x8183  # the flags of a response
QUESTION_NAME = 0xC000 | HEADER_SIZE  # a compressed name that points at the question


def response_to(query, hosts):
    labels, at = [], HEADER_SIZE
    while length := query[at]:
        labels.append(query[at + 1 : at + 1 + length].decode())
        at += 1 + length
    address, record = hosts.get(".".join(labels)), b""
    if address and struct.unpack_from("!H", query, at + 1) == (TYPE_A,):
        record = struct.pack("!3HIH", QUESTION_NAME, TYPE_A, CLASS_IN, 0, 4)
        record += socket.inet_aton(address)
    header = struct.pack("!2s5H", query, FOUND if address else NO_SUCH_NAME, 1, bool(record), 0, 0)
    return header + query[HEADER_SIZE : at + 5] + record


class NameServers:
    """Serves `hosts` (name → IPv4 address) at each of `addresses`, and replaces the resolver's
    configuration. The caller must have its own network and mount namespaces."""

    def __init__(self, directory, addresses, hosts):
        self.hosts, self.silent = hosts, 0
        for name, text in (
            ("resolv.conf", "".join(f"nameserver {address}\n" for address in addresses)),
            ("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n"),
        ):
            path = pathlib.Path(directory, name)
            path.write_text(text, encoding="ascii")
            call("mount", "--bind", path, f"/etc/{name}")
        for position, address in enumerate(addresses):
            server = socket.socket(type=socket.SOCK_DGRAM)
            server.bind((address, 53))
            threading.Thread(target=self._serve, args=(server, position), daemon=True).start()

    def silence(self, count):
        """The first `count` servers ignore all queries from now on."""
        self.silent = count

    def _serve(self, server, position):
        while True:
            query, client = server.recvfrom(512)
            if position >= self.silent:
                server.sendto(response_to(query, self.hosts), client)
