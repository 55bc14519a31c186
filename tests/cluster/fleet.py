"""Many agents in one thread, as the servers see them: each registers, renews its lease, fetches its assignments and reports them as
running. No process is started. For what a cluster of a thousand nodes asks of its servers."""

import asyncio
import json
import threading
import time

TRY_AGAIN = 0.1


class Connection:
    """One request after another over HTTP/1.1, to the first server that answers."""

    def __init__(self, addresses, first, context):
        self.context = context
        self.addresses, self.at, self.reader, self.writer = addresses, first, None, None

    async def exchange(self, method, path, body):
        if self.writer is None:
            host, port = self.addresses[self.at % len(self.addresses)].split(":")
            self.reader, self.writer = await asyncio.open_connection(host, int(port), ssl=self.context)
        text = b"" if body is None else json.dumps(body).encode()
        self.writer.write(f"{method} {path} HTTP/1.1\r\nHost: fleet\r\nContent-Type: application/json\r\n"
                          f"Content-Length: {len(text)}\r\n\r\n".encode() + text)
        head = (await self.reader.readuntil(b"\r\n\r\n")).lower()
        length = head.partition(b"content-length:")[2].split(b"\r", 1)[0]
        return int(head[9:12]), await self.reader.readexactly(int(length or 0))

    async def ask(self, method, path, body=None, seconds=2.0):
        """The answer's status and JSON; after a failure the next server is asked."""
        while True:
            try:
                status, answer = await asyncio.wait_for(self.exchange(method, path, body), seconds)
                if status < 500:
                    return status, json.loads(answer) if answer else None
            except (OSError, EOFError, asyncio.TimeoutError):
                pass
            self.close()
            self.at += 1
            await asyncio.sleep(TRY_AGAIN)

    def close(self):
        if self.writer is not None:
            self.writer.close()
        self.writer = None


class Agent:
    def __init__(self, fleet, number):
        self.fleet, self.name = fleet, f"f{number}"
        self.path = f"/v1/agents/{self.name}"
        context = fleet.context_of(self.name)
        self.leases, self.work = (Connection(fleet.addresses, number, context) for _ in range(2))
        self.session, self.lease, self.granted, self.running = 0, 10.0, time.monotonic(), {}

    async def live(self):
        while True:
            _, answer = await self.leases.ask("PUT", self.path, {
                "id": self.name, "boot_id": self.name, "address": "127.0.0.1", "http": "127.0.0.1:9", "instance": self.name,
                "machine": self.name, "uptime_ms": 10 ** 9, "spec_level": 1,
                "children": [{"name": name, "epoch": epoch} for name, epoch in self.running.items()]}, 10.0)
            self.session, self.lease, self.granted = answer["session"], answer["lease_ms"] / 1000, time.monotonic()
            work = asyncio.ensure_future(self.follow(answer["index"]))
            await self.renew()
            work.cancel()

    async def renew(self):
        """Until the session is over."""
        while True:
            await asyncio.sleep(max(0.0, self.granted + self.lease / 5 - time.monotonic()))
            sent = time.monotonic()
            status, _ = await self.leases.ask("POST", self.path + "/lease", {"session": self.session}, self.lease / 10)
            if status != 200:
                self.fleet.ran_out.add(self.name)  # by the leader's count
                return
            self.fleet.longest_s = max(self.fleet.longest_s, time.monotonic() - self.granted)
            if time.monotonic() - self.granted > self.lease:
                self.fleet.ran_out.add(self.name)
            self.granted = sent

    async def follow(self, reached):
        index = sequence = 0
        while True:
            status, answer = await self.work.ask(
                "GET", f"{self.path}/assignments?index={index}&min_index={reached}&wait_ms=5000", None, 15.0)
            if status != 200 or answer["session"] != self.session:
                await asyncio.sleep(TRY_AGAIN)
                continue
            index = answer["index"]
            reports = [self.take(item) for item in answer["assignments"]]
            for first in range(0, len(reports), 256):
                sequence += 1
                await self.work.ask("POST", self.path + "/reports", {
                    "session": self.session, "sequence": sequence, "children": reports[first:first + 256]}, 10.0)

    def take(self, item):
        name, epoch = item["spec"]["name"], item["epoch"]
        if item["want"] == "down":
            self.running.pop(name, None)
            return {"name": name, "epoch": epoch, "incarnation": 1, "state": "stopped", "ended": True}
        self.running[name] = epoch
        self.fleet.arrived.setdefault(name, time.monotonic())
        return {"name": name, "epoch": epoch, "incarnation": 1, "state": "running", "pid": 1000, "ready": True}


class Fleet:
    """Runs until `end` in a thread of its own."""

    def __init__(self, addresses, count, context_of=lambda name: None):
        self.context_of = context_of  # a node's SSLContext, for a closed cluster
        self.addresses, self.ran_out, self.longest_s = addresses, set(), 0.0
        self.arrived = {}  # name → when an agent first heard of the child
        self.agents = [Agent(self, number) for number in range(count)]
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        asyncio.set_event_loop(self.loop)
        self.lives = [self.loop.create_task(agent.live()) for agent in self.agents]
        self.loop.run_forever()
        while tasks := asyncio.all_tasks(self.loop):  # wait_for may swallow a cancellation
            for task in tasks:
                task.cancel()
            self.loop.run_until_complete(asyncio.wait(tasks, timeout=0.1))

    def end(self):
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join(10)

    def failures(self):
        """What is wrong with the fleet itself."""
        return [life.exception() for life in self.lives if life.done() and not life.cancelled()]
