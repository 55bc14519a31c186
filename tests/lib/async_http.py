"""Coroutines on epoll, and an HTTP/1.1 client for them. With asyncio, a thousand simulated agents
took as much processor time as their three servers, and missed their own deadlines."""

import collections
import heapq
import itertools
import re
import select
import socket
import ssl
import types
from time import monotonic

LENGTH = re.compile(rb"\r\nContent-Length: (\d+)")


class Loop:
    def __init__(self):
        self.epoll, self.connections = select.epoll(), {}
        self.timers, self.tickets = [], itertools.count()
        self.parked = {}  # coroutine → the ticket of its timer
        self.ready, self.current, self.ended = collections.deque(), None, False

    def start(self, coroutine):
        """Starts a coroutine within 10 ms. May be called from any thread."""
        self.ready.append(coroutine)
        return coroutine

    @types.coroutine
    def park(self, until):
        """Sleeps until that time or until `wake` is called. Each response wakes the coroutine that
        sent its request."""
        self.parked[self.current] = ticket = next(self.tickets)
        heapq.heappush(self.timers, (until, ticket, self.current))
        yield

    def sleep(self, seconds):
        return self.park(monotonic() + seconds)

    def wake(self, coroutine):
        if self.parked.pop(coroutine, None) is not None:
            self.ready.append(coroutine)

    def run_ready(self):
        while self.ready:
            self.current = self.ready.popleft()
            try:
                self.current.send(None)
            except StopIteration:
                pass

    def run(self):
        """Runs until `ended` is set. Pending input is read before timers fire, so that a delay in
        this thread is not counted as a server's failure."""
        try:
            while not self.ended:
                now = monotonic()
                seconds = max(0, min(0.01, self.timers[0][0] - now)) if self.timers else 0.01
                for descriptor, _ in self.epoll.poll(seconds, len(self.connections) + 1):
                    if connection := self.connections.get(descriptor):
                        connection.proceed()
                        self.run_ready()
                while self.timers and self.timers[0][0] <= now:
                    _, ticket, coroutine = heapq.heappop(self.timers)
                    if self.parked.get(coroutine) == ticket:
                        self.wake(coroutine)
                self.run_ready()
        finally:
            for connection in list(self.connections.values()):
                connection.close()
            self.epoll.close()


class Connection:
    def __init__(self, loop, address, context):
        host, port = address.split(":")
        self.loop, self.address, self.events = loop, address, select.EPOLLIN
        self.socket = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context:
            self.socket = context.wrap_socket(
                self.socket, server_hostname=host, do_handshake_on_connect=False
            )
        self.socket.connect_ex((host, int(port)))
        self.input = self.output = b""
        # The request in progress.
        self.waiter = self.path = self.sent = self.response = self.on_bytes = None
        loop.connections[self.socket.fileno()] = self
        loop.epoll.register(self.socket, self.events)

    def proceed(self):
        wants_input = False
        try:
            if self.output:
                self.output = self.output[self.socket.send(self.output) :]
            elif received := self.socket.recv(65536):
                (self.on_bytes or self.receive)(received)
            else:
                raise ConnectionError("the connection has ended")
        except (BlockingIOError, ssl.SSLWantWriteError):
            pass
        except ssl.SSLWantReadError:
            wants_input = True
        except OSError as error:
            self.response = self.response or (0, b"", str(error).encode())
            self.loop.wake(self.waiter)
            self.close()
            return
        events = select.EPOLLOUT if self.output and not wants_input else select.EPOLLIN
        if events != self.events:
            self.events = events
            self.loop.epoll.modify(self.socket, events)

    def receive(self, received):
        self.input = text = self.input + received
        body_at = text.find(b"\r\n\r\n") + 4
        length = LENGTH.search(text, 0, body_at)
        if body_at >= 4 and len(text) >= body_at + (int(length[1]) if length else 0):
            self.response, self.input = (int(text[9:12]), text[:body_at], text[body_at:]), b""
            self.loop.wake(self.waiter)

    def close(self):
        if self.loop.connections.pop(self.socket.fileno(), None):
            self.loop.epoll.unregister(self.socket)
            self.socket.close()


class Client:
    """Keeps its connections, and opens another when all are busy, as libcurl does. Failures are
    appended to `errors`."""

    def __init__(self, loop, errors, context=None):
        self.loop = loop
        self.errors = errors
        self.context = context
        self.idle = collections.defaultdict(list)

    def send(self, address, method, path, body="", on_bytes=None):
        """Returns the connection, for `finish`. `on_bytes` gets a stream of events as it comes."""
        idle = self.idle[address]
        while idle and idle[-1].socket.fileno() < 0:
            idle.pop()
        call = idle.pop() if idle else Connection(self.loop, address, self.context)
        call.waiter = self.loop.current
        call.path = path
        call.sent = monotonic()
        call.response = None
        call.on_bytes = on_bytes
        call.output = (
            f"{method} {path} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json\r\n"
            f"Accept: {'text/event-stream' if on_bytes else 'application/json'}\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}"
        ).encode("ascii")
        call.proceed()
        return call

    def finish(self, call):
        """(status, head, body); the status is 0 if no response has come."""
        response, call.waiter = call.response or (0, b"", b"no response in time"), None
        if response[0]:
            self.idle[call.address].append(call)
        else:
            call.close()
        if not 200 <= response[0] < 300:
            self.errors.append(f"{call.path}: {response[0]} {response[2][:200]}")
        return response

    async def request(self, address, method, path, body="", seconds=15, on_bytes=None):
        call = self.send(address, method, path, body, on_bytes)
        if not call.response:
            await self.loop.park(call.sent + seconds)
        return self.finish(call)
