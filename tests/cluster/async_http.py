"""An HTTP/1.1 client for asyncio, lean enough that thousands of them leave the processors to the servers."""

import asyncio
import re

LENGTH = re.compile(rb"\r\nContent-Length: (\d+)", re.I)
RECEIVED = memoryview(bytearray(1 << 18))  # shared: each read is copied out at once


class Connection(asyncio.BufferedProtocol):
    def __init__(self):
        self.transport = self.answer = self.on_bytes = None
        self.input = bytearray()

    def connection_made(self, transport):
        self.transport = transport

    def connection_lost(self, _error):
        self.finish(0, b"", b"the connection has ended")

    def get_buffer(self, _size):
        return RECEIVED

    def buffer_updated(self, size):
        if self.on_bytes:
            self.on_bytes(bytes(RECEIVED[:size]))
            return
        self.input += RECEIVED[:size]
        body_at = self.input.find(b"\r\n\r\n") + 4
        length = LENGTH.search(self.input, 0, body_at)
        if body_at >= 4 and len(self.input) >= body_at + (int(length[1]) if length else 0):
            whole, self.input = bytes(self.input), bytearray()
            self.finish(int(whole[9:12]), whole[:body_at], whole[body_at:])

    def finish(self, *answer):
        if self.answer and not self.answer.done():
            self.answer.set_result(answer)


class Client:
    """Keeps its connections, and opens another when all are busy, as libcurl does. Failures are appended to `errors`."""

    def __init__(self, errors, context=None):
        self.errors, self.context, self.idle = errors, context, {}

    async def connect(self, address, seconds):
        idle = self.idle.setdefault(address, [])
        while idle:
            if not (connection := idle.pop()).transport.is_closing():
                return connection
        host, port = address.split(":")
        opening = asyncio.get_running_loop().create_connection(Connection, host, int(port), ssl=self.context)
        return (await asyncio.wait_for(opening, seconds))[1]

    async def ask(self, address, method, path, body="", seconds=15, on_bytes=None):
        """(status, head, body); the status is 0 if no answer came in time. `on_bytes` gets a stream of events as it comes."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + seconds
        try:
            connection = await self.connect(address, min(seconds, 2))
        except (OSError, asyncio.TimeoutError) as error:
            self.errors.append(f"{method} {path}: {error!r}")
            return 0, b"", b""
        connection.answer, connection.on_bytes = loop.create_future(), on_bytes
        connection.transport.write((f"{method} {path} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json\r\n"
                                    f"Accept: {'text/event-stream' if on_bytes else 'application/json'}\r\n"
                                    f"Content-Length: {len(body)}\r\n\r\n{body}").encode("ascii"))
        timer, status = loop.call_at(deadline, connection.finish, 0, b"", b"no answer in time"), 0
        try:
            status, head, text = await connection.answer
        finally:
            timer.cancel()
            connection.answer = None
            if status:
                self.idle[address].append(connection)
            else:
                connection.transport.abort()
        if not 200 <= status < 300:
            self.errors.append(f"{method} {path}: {status} {text[:200]}")
        return status, head, text

    def close(self):
        for idle in self.idle.values():
            for connection in idle:
                connection.transport.abort()
