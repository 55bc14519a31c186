"""The program of every key. It keeps a list of notes, and otherwise does what each request says.

    tenant.py site  an HTTP server, with its notes in a file
    tenant.py room  a durable worker, with its notes in its stored state

A request is {"do": NAME, ...}, where NAME is a method of Site or Room. If it has a "note", that is
added when the method has returned. Every response lists the notes. The variables START_S, DEFECT
and PASSWORD select how a release behaves."""

import contextlib
import json
import os
import pathlib
import signal
import socket
import sys
import threading
import time

DEFECT = os.environ.get("DEFECT")
DAMAGE_SHOWS_S = 3


def respond(notes):
    return {"notes": notes, "version": os.environ["VERSION"]}


def announce(note):
    with contextlib.suppress(OSError):
        print(f"added {note}", file=sys.stderr, flush=True)


class Site:
    def __init__(self):
        self.notes = pathlib.Path("notes")
        self.processes = []

    def handle(self, do, note=None, **arguments):
        getattr(self, do)(**arguments)
        if note:
            with self.notes.open("a") as file:
                file.write(f"{note}\n")
            announce(note)
        return respond(self.notes.read_text().split() if self.notes.exists() else [])

    def nothing(self):
        pass

    def wait(self, seconds):
        time.sleep(seconds)

    def fail(self):
        raise OSError("as requested")

    def exit(self):
        os._exit(1)

    def store(self, files, size, seconds=0):
        time.sleep(seconds)
        for _ in range(files):
            with open(f"junk{time.monotonic_ns()}", "wb") as file:
                os.posix_fallocate(file.fileno(), 0, size)

    def map(self, size):
        """A file that is one large hole, as LMDB makes it."""
        with open("junk", "wb") as file:
            file.truncate(size)

    def allocate(self, size):
        bytearray(b"x") * size

    def fork(self, count):
        for _ in range(count):
            self.processes.append(os.posix_spawn("/bin/sleep", ["sleep", "600"], {}))

    def print(self, size):
        sys.stdout.write(f"{'x' * 99}\n" * (size // 100))

    def compute(self, seconds, result):
        """Goes on after the response, with a quarter of a processor, and writes its progress."""

        def work():
            for step in range(10 * seconds):
                end = time.thread_time() + 0.025
                while time.thread_time() < end:
                    pass
                pathlib.Path("progress").write_text(str(step))
                time.sleep(0.075)
            self.handle("nothing", result)

        threading.Thread(target=work, daemon=True).start()

    def clean(self):
        for path in pathlib.Path().glob("junk*"):
            path.unlink(missing_ok=True)
        while self.processes:
            pid = self.processes.pop()
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)

    def serve(self, connection):
        """One request. Importing http.server would double the cost of a start."""
        with connection, connection.makefile("rb") as stream:
            headers = {}
            while line := stream.readline().strip().lower():
                name, _, headers[name] = line.partition(b": ")
            if b"upgrade" in headers:
                upgrade = b"Connection: Upgrade\r\nUpgrade: websocket"
                connection.sendall(b"HTTP/1.1 101 OK\r\n%s\r\n\r\n" % upgrade)
                stream.read()
            elif headers:
                request = json.loads(stream.read(int(headers[b"content-length"])))
                try:
                    status, body = 200, json.dumps(self.handle(**request))
                except OSError as error:
                    status, body = 422, json.dumps(str(error))
                head = f"HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {len(body)}"
                connection.sendall(f"{head}\r\n\r\n{body}".encode())

    def run(self):
        pathlib.Path("/tmp/pid").write_text(str(os.getpid()))  # as many servers do
        if DEFECT == "damage":
            self.notes.write_text("")
        listener = socket.create_server(("127.0.0.1", int(os.environ["PORT"])), backlog=256)

        def accept():
            while True:
                with contextlib.suppress(ConnectionError):
                    self.serve(listener.accept()[0])

        # A fixed pool, so that it can still serve at its limit of processes.
        for _ in range(7):
            threading.Thread(target=accept, daemon=True).start()
        accept()


class Room:
    def __init__(self):
        self.service = os.environ["BROOD_NAME"].partition("/")[0]

    async def handle(self, worker, request):
        arguments = dict(request)
        do, note, padding = (arguments.pop(name, None) for name in ("do", "note", "padding"))
        if DEFECT == "typo" and padding is not None:
            raise KeyError("a typo in the handler of messages")
        await getattr(self, do)(worker, **arguments)
        if note:
            worker.state["notes"].append(note)
            announce(note)
        return respond(worker.state["notes"])

    async def nothing(self, worker):
        pass

    async def wait(self, worker, seconds):
        import asyncio  # here, so that a site does not pay for it

        await asyncio.sleep(seconds)

    async def fail(self, worker):
        raise OSError("as requested")

    async def exit(self, worker):
        os._exit(1)

    async def grow(self, worker, size):
        worker.state["junk"] += "x" * size

    async def send(self, worker, key, requests, size):
        for request in requests:
            worker.send(self.service, request | {"padding": "x" * size}, key=key)

    async def call(self, worker, key, request):
        await self.wait(worker, 1)  # some I/O of its own
        await worker.call(self.service, request, key=key)

    async def set_alarm(self, worker, request):
        worker.state["due"].append(request)
        worker.alarm = time.time() + 1

    async def on_alarm(self, worker):
        while worker.state["due"]:
            await self.handle(worker, worker.state["due"].pop())

    async def clean(self, worker):
        worker.state["junk"] = ""
        worker.state["due"] = [each for each in worker.state["due"] if "note" in each]

    def run(self):
        import brood

        def migrate(state):
            return state | {"notes": []} if DEFECT == "damage" else state

        state = {"notes": [], "junk": "", "due": []}
        brood.run(self.handle, state=state, on_alarm=self.on_alarm, migrate=migrate)


if __name__ == "__main__":
    if DEFECT == "crash" or os.environ.get("PASSWORD") == "mistyped":
        sys.exit("cannot start")
    time.sleep(float(os.environ["START_S"]))
    if DEFECT == "damage":
        signal.alarm(DAMAGE_SHOWS_S)
    {"site": Site, "room": Room}[sys.argv[1]]().run()
