"""A client that sends one request on many connections, again and again, and ignores Retry-After."""

import collections
import concurrent.futures
import contextlib
import http.client
import socket
import threading

from tests.lib.programs import connect


class Flood:
    """Runs throughout a `with` block, and then leaves without waiting for its responses. Every
    fourth connection never reads a response. `statuses` counts those of the others."""

    def __init__(self, addresses, count, request):
        """`request` has the method, the path, the body and the headers."""
        self.request = request
        self.connections = [connect(addresses[n % len(addresses)], 120) for n in range(count)]
        self.statuses = collections.Counter()
        self.ended = False
        self.start = threading.Barrier(count + 1)
        self.pool = concurrent.futures.ThreadPoolExecutor(count)

    def send(self, connection, reads):
        self.start.wait()
        with contextlib.suppress(OSError, http.client.HTTPException):
            while not self.ended:
                connection.request(*self.request)
                if not reads:
                    return
                response = connection.getresponse()
                self.statuses[response.status] += 1
                while response.read(1 << 20):
                    pass

    def __enter__(self):
        self.sockets = []
        for connection in self.connections:
            connection.connect()
            connection.auto_open = False
            self.sockets.append(socket.socket(fileno=socket.dup(connection.sock.fileno())))
        self.senders = [
            self.pool.submit(self.send, connection, number % 4 != 3)
            for number, connection in enumerate(self.connections)
        ]
        self.start.wait()
        return self

    def __exit__(self, *_):
        self.ended = True
        for duplicate in self.sockets:
            with duplicate, contextlib.suppress(OSError):
                duplicate.shutdown(socket.SHUT_RDWR)
        self.pool.shutdown()
        for connection, sender in zip(self.connections, self.senders):
            connection.close()
            sender.result()
