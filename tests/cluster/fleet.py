"""Many agents in one thread, as the servers see them. Each follows agent/session.c and agent/renewer.c: it registers, renews its
lease, polls for its assignments and reports them as running. No process is started."""

import asyncio
import json
import random
import re
import resource
import threading
from time import monotonic

from async_http import Client
from harness import expect, wait_until

TRY_AGAIN = 0.1
REPORT_CHILDREN = 256
# To parse the specs would cost this one thread more than it costs three servers to write them.
HEAD = re.compile(rb'\{"index":(\d+),"session":(\d+)')
NAME = re.compile(rb'\{"spec":\{"name":"([^"]+)"')
WANT = re.compile(rb'poch":(\d+),"want":"(\w+)"')
RUNNING = '"state":"running","pid":1000,"ready":true,"started_at":"2026-01-01T00:00:00.000Z"'
STOPPED = '"state":"stopped","ended":true'


class Agent:
    def __init__(self, fleet, number):
        self.fleet, self.name, self.path = fleet, f"f{number}", f"/v1/agents/f{number}"
        self.client = fleet.client(fleet.context_of(self.name))
        self.renewer = self.client if fleet.early_build else fleet.client(self.client.context)
        self.renews_at = self.polls_at = self.reports_at = fleet.server_of(0 if fleet.early_build else number)
        self.session = self.min_index = 0
        self.lease, self.phase, self.granted = 10.0, random.random(), monotonic()
        self.running, self.unreported, self.has_news = {}, [], asyncio.Event()

    async def live(self):
        await asyncio.sleep(random.uniform(0, 2))
        while True:
            await self.register()
            work = [self.fleet.start(self.poll()), self.fleet.start(self.report())]
            await self.keep_lease()
            self.fleet.ran_out.add(self.name)  # by the leader's count
            for task in work:
                task.cancel()

    async def register(self):
        body = json.dumps({
            "id": self.name, "boot_id": self.name, "address": "127.0.0.1", "http": "127.0.0.1:9", "instance": self.name,
            "machine": self.name, "uptime_ms": 10 ** 9, **({} if self.fleet.early_build else {"spec_level": 1}),
            "children": [{"name": name, "epoch": epoch} for name, epoch in self.running.items()]})
        while (answer := await self.client.ask(self.reports_at, "PUT", self.path, body, 5))[0] != 200:
            self.reports_at = self.fleet.after(self.reports_at)
            await asyncio.sleep(TRY_AGAIN)
        answer = json.loads(answer[2])
        self.session, self.min_index, self.lease, self.granted = answer["session"], answer["index"], answer["lease_ms"] / 1000, monotonic()

    async def renew_at(self, server):
        sent = monotonic()
        status, _, body = await self.renewer.ask(server, "POST", self.path + "/lease", f'{{"session":{self.session}}}', self.lease / 10)
        return status, body, server, sent

    async def renew(self):
        """A slow request is sent to the next server as well."""
        done, pending = await asyncio.wait([asyncio.ensure_future(self.renew_at(self.renews_at))], timeout=self.lease / 20)
        if pending:
            pending.add(asyncio.ensure_future(self.renew_at(self.fleet.after(self.renews_at))))
        while pending and not any(task.result()[0] in (200, 409) for task in done):
            done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
        for task in pending:
            task.cancel()
        return max((task.result() for task in done), key=lambda answer: answer[0] == 200)

    async def keep_lease(self):
        """Until the session is over."""
        period = self.lease / 5
        while True:
            status, body, server, sent = await self.renew()
            if status == 409:
                return
            if status != 200:
                self.renews_at = self.fleet.after(self.renews_at)
                await asyncio.sleep(TRY_AGAIN)
                continue
            self.fleet.longest_s = max(self.fleet.longest_s, monotonic() - self.granted)
            if monotonic() - self.granted > self.lease:
                self.fleet.ran_out.add(self.name)
            self.granted, self.reports_at, self.renews_at = sent, server, json.loads(body).get("leader") or server
            sooner = 0 if self.fleet.early_build else (sent - self.phase * period) % period
            await asyncio.sleep(sent + period - sooner - monotonic())

    async def poll(self):
        index = 0
        while True:
            asked = self.min_index
            path = f"{self.path}/assignments?index={index}&wait_ms={int(self.lease * 500)}&min_index={asked}"
            status, _, body = await self.client.ask(self.polls_at, "GET", path, "", self.lease * 0.7)
            shown, session = map(int, HEAD.match(body).groups()) if status == 200 else (0, 0)
            if asked <= shown < self.min_index and not self.fleet.early_build:
                continue
            if session != self.session or index != shown < self.min_index:  # an answer older than the last report is not taken
                self.polls_at = self.fleet.after(self.polls_at)
                await asyncio.sleep(TRY_AGAIN)
                continue
            index, self.min_index = shown, max(shown, self.min_index)
            for name, (epoch, want) in zip(NAME.findall(body), WANT.findall(body), strict=True):
                self.take(name.decode(), int(epoch), want == b"up")

    def take(self, name, epoch, up):
        if up:
            self.running[name] = epoch
            self.fleet.arrived.setdefault(name, monotonic())
        else:
            self.running.pop(name, None)
        self.unreported.append(f'{{"name":"{name}","epoch":{epoch},"incarnation":1,{RUNNING if up else STOPPED}}}')
        self.has_news.set()

    async def report(self):
        sequence = 0
        while True:
            if not self.unreported:
                self.has_news.clear()
                await self.has_news.wait()
            sequence, batch = sequence + 1, self.unreported[:REPORT_CHILDREN]
            body = f'{{"session":{self.session},"sequence":{sequence},"children":[{",".join(batch)}]}}'
            status, _, answer = await self.client.ask(self.reports_at, "POST", self.path + "/reports", body, 2)
            if status == 200:
                self.min_index = max(self.min_index, json.loads(answer)["index"])
                self.fleet.reported += len(batch)
                del self.unreported[:len(batch)]
            else:
                self.reports_at = self.fleet.after(self.reports_at)
                await asyncio.sleep(TRY_AGAIN)


class Fleet:
    """Runs until `end` in a thread of its own. The agents start within two seconds."""

    def __init__(self, cluster, count, context_of=lambda name: None):
        resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
        self.context_of = context_of  # a node's SSLContext, for a closed cluster
        # The agents of a build from before spec levels all stay with the first server of their list. Mostly that is a follower.
        self.early_build = "spec_level" not in cluster.get("/openapi.json").text
        self.leader = cluster.address(cluster.leader())
        self.addresses = sorted(cluster.addresses(), key=lambda address: address == self.leader)
        self.ran_out, self.longest_s, self.reported = set(), 0.0, 0
        self.arrived = {}  # name → when an agent first heard of the child
        self.errors, self.clients, self.tasks = [], [], []
        self.agents = [Agent(self, number) for number in range(count)]
        self.loop = asyncio.new_event_loop()
        for agent in self.agents:
            self.start(agent.live())
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def server_of(self, number):
        return self.addresses[number % len(self.addresses)]

    def after(self, address):
        return self.server_of(self.addresses.index(address) + 1)

    def client(self, context=None):
        self.clients.append(Client(self.errors, context))
        return self.clients[-1]

    def start(self, coroutine):
        """From any thread. Returns its future."""
        self.tasks.append(asyncio.run_coroutine_threadsafe(coroutine, self.loop))
        return self.tasks[-1]

    def wait_registered(self):
        wait_until("all agents have registered", lambda: all(agent.session for agent in self.agents), 120, 0.2)

    def run(self):
        self.loop.run_forever()
        while tasks := asyncio.all_tasks(self.loop):  # wait_for may swallow a cancellation
            for task in tasks:
                task.cancel()
            self.loop.run_until_complete(asyncio.wait(tasks, timeout=0.1))
        for client in self.clients:
            client.close()
        self.loop.run_until_complete(asyncio.sleep(0))  # which closes their sockets
        self.loop.close()

    def end(self):
        """Fails if the fleet itself has."""
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join(10)
        failures = [task.exception() for task in self.tasks if task.done() and not task.cancelled() and task.exception()]
        expect(not failures, f"the fleet itself failed: {failures[:1]}")
