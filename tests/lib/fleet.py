"""Many agents in one thread, as the servers see them. Each follows agent/session/session.c and
agent/session/renewer.c: it registers, renews its lease, polls for its assignments and reports them
as running. No process is started, no agent has IP addresses, and none acts as a witness or contacts
one."""

import json
import random
import re
import resource
import threading
from time import monotonic

from tests.lib.async_http import Client, Loop
from tests.lib.harness import wait_until

RETRY_S = 0.1
REPORT_CHILDREN = 256
# Parsing the specs would take this single thread longer than three servers take to write them.
HEAD = re.compile(rb'\{"index":(\d+),"session":(\d+)')
NAME = re.compile(rb'\{"spec":\{"name":"([^"]+)"')
WANT = re.compile(rb'poch":(\d+),"want":"(\w+)"')
RUNNING = '"state":"running","pid":1000,"ready":true,"started_at":"2026-01-01T00:00:00.000Z"'
STOPPED = '"state":"stopped","ended":true'


class Agent:
    def __init__(self, fleet, number):
        self.fleet, self.name, self.path = fleet, f"f{number}", f"/v1/agents/f{number}"
        self.client = fleet.client(fleet.context_of(self.name))
        self.renewer = fleet.client(self.client.context)
        self.renews_at = self.polls_at = self.reports_at = fleet.server_of(number)
        self.session = self.min_index = self.sequence = 0
        self.lease, self.phase, self.granted = 10.0, random.random(), monotonic()
        self.poll_s, self.period, self.grant, self.parameters_version = 5.0, 2.0, None, 0
        self.running, self.unreported, self.loop = {}, [], fleet.loop

    async def run(self, start_s):
        await self.loop.sleep(random.uniform(0, start_s))
        while True:
            await self.register()
            self.loop.start(self.poll(self.session))
            await self.keep_lease()
            self.fleet.ran_out.add(self.name)  # by the leader's count

    async def register(self):
        body = json.dumps(
            {
                "id": self.name,
                "boot_id": self.name,
                "address": "127.0.0.1",
                "http": "127.0.0.1:9",
                "instance": self.name,
                "machine": self.name,
                "uptime_ms": 10**9,
                "spec_level": 1,
                "children": [
                    {"name": name, "epoch": epoch} for name, epoch in self.running.items()
                ],
            }
        )
        while (response := await self.client.request(self.reports_at, "PUT", self.path, body, 5))[
            0
        ] != 200:
            self.reports_at = self.fleet.after(self.reports_at)
            await self.loop.sleep(RETRY_S)
        response = json.loads(response[2])
        self.session = response["session"]
        self.min_index = response["index"]
        self.lease = response["lease_ms"] / 1000
        self.poll_s, self.period = self.lease * 2 / 3, self.lease / 5
        self.granted, self.parameters_version, self.index = monotonic(), 0, 0

    def lease_request(self):
        if not self.parameters_version:
            return f'{{"session":{self.session}}}'
        term, stamp_ms, received = self.grant
        return (
            f'{{"session":{self.session},"parameters_version":{self.parameters_version},'
            f'"parameters_applied":true,'
            f'"terms_version":{self.parameters_version},"terms_applied":true,'
            f'"assignments_index":{self.index},'
            f'"witness":{{"term":{term},"stamp_ms":{stamp_ms},'
            f'"since_stamp_ms":{int((monotonic() - received) * 1000)},"since_vouch_ms":1000000}}}}'
        )

    def apply_grant(self, grant):
        """An older build, beside which a benchmark may run, calls the parameters terms."""
        if "duration_ms" in grant:
            self.lease = grant["duration_ms"] / 1000
            self.grant = grant["term"], grant["stamp_ms"], monotonic()
        if parameters := grant.get("parameters") or grant.get("terms"):
            self.parameters_version, self.period = (
                parameters["version"],
                parameters["renew_ms"] / 1000,
            )

    async def renew(self):
        """A slow request is sent to the next server as well, and the first response counts."""
        calls = []
        for server, timeout in (
            (self.renews_at, self.lease / 20),
            (self.fleet.after(self.renews_at), self.lease / 10),
        ):
            calls.append(
                self.renewer.send(server, "POST", self.path + "/lease", self.lease_request())
            )
            if not calls[-1].response:
                await self.loop.sleep(timeout)
            if calls[0].response:
                break
        first, *others = sorted(calls, key=lambda call: call.response is None)
        for call in others:
            call.close()
        status, _, body = self.renewer.finish(first)
        return status, body, first.address, first.sent

    async def keep_lease(self):
        """Runs until the session ends."""
        while True:
            status, body, server, sent = await self.renew()
            if status == 409:
                return
            if status != 200:
                self.renews_at = self.fleet.after(self.renews_at)
                await self.loop.sleep(RETRY_S)
                continue
            self.fleet.longest_s = max(self.fleet.longest_s, monotonic() - self.granted)
            if monotonic() - self.granted > self.lease:
                self.fleet.ran_out.add(self.name)
            self.granted = sent
            self.reports_at = server
            grant = json.loads(body)
            self.apply_grant(grant)
            self.renews_at = grant.get("leader") or server
            sooner = (sent - self.phase * self.period) % self.period
            await self.loop.sleep(sent + self.period - sooner - monotonic())

    async def poll(self, own_session):
        index = 0
        while self.session == own_session:
            requested = self.min_index
            path = (
                f"{self.path}/assignments?index={index}&wait_ms={int(self.poll_s * 1000)}&"
                f"min_index={requested}"
            )
            status, _, body = await self.client.request(
                self.polls_at, "GET", path, "", self.poll_s * 1.4
            )
            shown, session = map(int, HEAD.match(body).groups()) if status == 200 else (0, 0)
            if requested <= shown < self.min_index:
                continue
            # A response older than the last report is ignored.
            if session != own_session or index != shown < self.min_index:
                self.polls_at = self.fleet.after(self.polls_at)
                await self.loop.sleep(RETRY_S)
                continue
            index, self.min_index = shown, max(shown, self.min_index)
            self.index = index
            for name, (epoch, want) in zip(NAME.findall(body), WANT.findall(body), strict=True):
                self.assign(name.decode(), int(epoch), want == b"up")

    def assign(self, name, epoch, up):
        if up:
            self.running[name] = epoch
            self.fleet.arrived.setdefault(name, monotonic())
        else:
            self.running.pop(name, None)
        self.unreported.append(
            f'{{"name":"{name}","epoch":{epoch},"incarnation":1,{RUNNING if up else STOPPED}}}'
        )
        if len(self.unreported) == 1:
            self.loop.start(self.report())

    async def report(self):
        while self.unreported:
            self.sequence, batch = self.sequence + 1, self.unreported[:REPORT_CHILDREN]
            body = (
                f'{{"session":{self.session},"sequence":{self.sequence},'
                f'"children":[{",".join(batch)}]}}'
            )
            status, _, response = await self.client.request(
                self.reports_at, "POST", self.path + "/reports", body, 2
            )
            if status == 200:
                self.min_index = max(self.min_index, json.loads(response)["index"])
                self.fleet.reported += len(batch)
                del self.unreported[: len(batch)]
            else:
                self.reports_at = self.fleet.after(self.reports_at)
                await self.loop.sleep(RETRY_S)


class Fleet:
    """Runs until `end` in a thread of its own. The agents start within `start_s`."""

    def __init__(self, cluster, count, context_of=lambda name: None, start_s=2):
        resource.setrlimit(
            resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2
        )
        self.context_of = context_of  # a node's SSLContext, for a secured cluster
        self.leader = cluster.address(cluster.leader())
        self.addresses = sorted(cluster.addresses(), key=lambda address: address == self.leader)
        self.ran_out, self.longest_s, self.reported = set(), 0.0, 0
        self.arrived = {}  # name → when an agent first heard of the child
        self.errors, self.loop = [], Loop()
        self.agents = [Agent(self, number) for number in range(count)]
        for agent in self.agents:
            self.loop.start(agent.run(start_s))
        self.thread = threading.Thread(target=self.loop.run, daemon=True)
        self.thread.start()

    def server_of(self, number):
        return self.addresses[number % len(self.addresses)]

    def after(self, address):
        return self.server_of(self.addresses.index(address) + 1)

    def client(self, context=None):
        return Client(self.loop, self.errors, context)

    def wait_registered(self):
        wait_until(
            "all agents have registered",
            lambda: all(agent.session for agent in self.agents),
            120,
            0.2,
        )

    def end(self):
        assert self.thread.is_alive(), "the fleet itself has failed"
        self.loop.ended = True
        self.thread.join(10)
