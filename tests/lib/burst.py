"""Many calls at the same moment, from clients that are already connected."""

import concurrent.futures
import contextlib
import queue
import time

from tests.lib.programs import connect, send_request

# A worker that replies 1 to every call, and starts within a few milliseconds.
REPLY = r'{"type":"reply","id":\1,"body":1}'
ECHO = ["/bin/sh", "-c", f"""exec sed -un 's/.*"id":\\([0-9]*\\).*/{REPLY}/p' <&3 >&3"""]


def opened_connections():
    """How many TCP connections have been opened in this network namespace."""
    with open("/proc/net/snmp", encoding="ascii") as file:
        return int([line.split()[5] for line in file if line.startswith("Tcp:")][1])


@contextlib.contextmanager
def connected_clients(address, count):
    """They connect in steps, and each step keeps the earlier ones from being closed as idle."""
    clients = [connect(address, 120) for _ in range(count)]
    try:
        for end in range(0, count, 50):
            for client in clients[: end + 50]:
                send_request(client, "GET", "/v1/tokens/self?stale")
        yield clients
    finally:
        for client in clients:
            client.close()


def call_new_keys(clients, service, count):
    """Each client makes one call at a time, until `count` keys have replied. Returns seconds."""
    keys = queue.SimpleQueue()
    for number in [*range(count), *[None] * len(clients)]:
        keys.put(number)

    def work(client):
        for number in iter(keys.get, None):
            path = f"/v1/services/{service}/keys/k{number}/call?timeout_ms=60000"
            response = send_request(client, "POST", path, b"1")
            assert response.status == 200, response.text

    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(work, clients))
    return time.monotonic() - began
