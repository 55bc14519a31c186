"""Three servers under thousands of simulated agents, readers and dashboards. These share one Python
thread, and the processors with the servers."""

import contextlib
import gc
import json
import os
import random
import re
import time

from tests.bench.bench import (
    cpu_ns,
    group,
    median,
    memory_kib,
    named_only,
    note,
    percentile,
    report,
)
from tests.lib.fleet import Fleet
from tests.lib.harness import call, wait_until

CHILDREN = int(os.environ.get("BROOD_CHILDREN", 100000))  # whole thousands
SLEEP = ["/bin/sleep", "1000000"]
INDEX = re.compile(rb"X-Brood-Index: (\d+)")
CHILD_EVENT = re.compile(rb'"topic":"child".*?"name":"([^"]+)"')


async def reader(fleet, server, name):
    """Follows a name as discovery/view.c does."""
    client, index = fleet.client(), 0
    await fleet.loop.sleep(random.uniform(0, 2))
    while True:
        status, head, _ = await client.request(
            server,
            "GET",
            f"/v1/names/{name}?index={index}&wait_ms=4000" + ("&stale" if index else ""),
        )
        if status == 200:
            index = int(INDEX.search(head)[1])
        else:
            await fleet.loop.sleep(1)


class Dashboard:
    """What web/store.js asks once its page has loaded."""

    def __init__(self, fleet, server, index):
        self.fleet, self.server, self.client, self.changed = fleet, server, fleet.client(), set()
        self.child_query = f"?stale&min_index={index}"
        fleet.loop.start(
            self.client.request(
                server, "GET", f"/v1/events?after={index}", seconds=3600, on_bytes=self.on_events
            )
        )
        fleet.loop.start(self.poll())

    def on_events(self, text):
        if not self.changed:
            self.fleet.loop.start(self.fetch_children())
        self.changed.update(CHILD_EVENT.findall(text))

    async def poll(self):
        polls = random.randrange(30)
        await self.fleet.loop.sleep(random.uniform(0, 2))
        while True:
            polls += 1
            await self.client.request(self.server, "GET", "/v1/cluster")
            if polls % 30 == 0:
                await self.client.request(self.server, "GET", "/v1/nodes?limit=1000")
                await self.client.request(
                    self.server, "GET", "/v1/applications?jobs=false&limit=100"
                )
            await self.fleet.loop.sleep(2)

    async def fetch_children(self):
        while self.changed:
            await self.fleet.loop.sleep(0.12)
            for name in list(self.changed):
                await self.client.request(
                    self.server, "GET", f"/v1/children/{name.decode()}{self.child_query}"
                )
                self.changed.remove(name)


def default_lease_ms(bench):
    """Of the build that is measured: `brood dev` has a shorter one."""
    usage = call(os.path.join(bench.options.build, "brood"), "server", "--help")
    return int(re.search(r"--lease-ms.*?default:\s+(\d+)", usage, re.S)[1])


@contextlib.contextmanager
def fleet_of(bench, nodes):
    with contextlib.ExitStack() as stack:
        cluster = bench.cluster(agents=0, lease_ms=default_lease_ms(bench))
        stack.callback(cluster.stop)
        gc.disable()  # a collection would stop all agents at once
        stack.callback(gc.enable)
        fleet = Fleet(cluster, nodes)
        stack.callback(fleet.end)
        fleet.wait_registered()
        time.sleep(2)  # for each agent's second renewal
        yield cluster, fleet


def spent_ms(cluster):
    return sum(cpu_ns(cluster.pid(f"server-{server}")) for server in cluster.numbers()) / 1e6


def place(fleet, count):
    """The seconds until all of `count` children have reached their agents. Waits for their reports
    too."""

    async def apply_all():
        client = fleet.client()
        for part in range(count // 1000):
            manifest = {
                "application": f"part{part}",
                "children": [{"name": f"part{part}", "count": 1000, "command": SLEEP}],
            }
            while (await client.request(fleet.leader, "POST", "/v1/apply", json.dumps(manifest)))[
                0
            ] in (0, 503, 504):
                await fleet.loop.sleep(0.1)

    began = time.monotonic()
    fleet.loop.start(apply_all())
    wait_until(
        "all children run",
        lambda: min(len(fleet.arrived), fleet.reported) >= count,
        40 + count / 1000,
        0.1,
    )
    return max(fleet.arrived.values()) - began


def report_rest(name, cluster, seconds):
    """The median of three periods. At rest a snapshot is taken once in minutes, but the first is
    due about when all is placed."""

    def period():
        before = spent_ms(cluster)
        time.sleep(seconds)
        return (spent_ms(cluster) - before) / seconds

    report(f"{name}_servers_at_rest", median([period() for _ in range(3)]), "ms/s")


def report_put_to_agent(name, fleet, count, gap_s):
    """The PUTs go to each server in turn, at random times."""
    client, sent, total = fleet.client(), {}, len(fleet.arrived) + count

    async def put(number):
        await fleet.loop.sleep(random.uniform(0.1, count * gap_s))
        sent[f"{name}-{number}"] = time.monotonic()
        await client.request(
            fleet.server_of(number),
            "PUT",
            f"/v1/children/{name}-{number}",
            json.dumps({"command": SLEEP}),
        )

    for number in range(count):
        fleet.loop.start(put(number))
    wait_until("all have arrived", lambda: len(fleet.arrived) == total, 30, 0.5)
    took = [(fleet.arrived[child] - at) * 1000 for child, at in sent.items()]
    report(f"{name}_put_to_agent_p50", percentile(took, 0.5), "ms")
    report(f"{name}_put_to_agent_p99", percentile(took, 0.99), "ms")


def report_errors(name, fleet):
    """Requests that failed or timed out, and leases that ran out, since the start."""
    report(f"{name}_errors", len(fleet.errors) + len(fleet.ran_out), "requests")
    if fleet.errors:
        note(f"the first: {fleet.errors[0]}")


@named_only
def resting_fleet_figures(bench):
    """1,000 nodes without children: what their renewals and polls cost the servers."""
    with fleet_of(bench, 1000) as (cluster, fleet):
        cluster.wait_settled()
        report_rest("fleet_empty", cluster, 10)
        report_errors("fleet_empty", fleet)


@group
def fleet_figures(bench):
    """1,000 nodes with 10 children each: at rest, and from a PUT to its agent. Then `watched` by
    1,000 readers and 200 dashboards."""
    with fleet_of(bench, 1000) as (cluster, fleet):
        place(fleet, 10000)
        report_rest("fleet", cluster, 5)  # one long poll of each agent
        report_put_to_agent("fleet", fleet, 200, 0.025)
        report_errors("fleet", fleet)
        index = cluster.api("GET", "/v1/cluster")["index"]
        for number in range(1000):
            fleet.loop.start(reader(fleet, fleet.server_of(number), f"part0-{number}"))
        for number in range(200):
            Dashboard(fleet, fleet.server_of(number), index)
        time.sleep(2)
        report_rest("fleet_watched", cluster, 4)
        report_put_to_agent("fleet_watched", fleet, 101, 0.1)
        report_errors("fleet_watched", fleet)


@group
def placing_figures(bench):
    """100,000 children on 1,000 nodes, in manifests of 1,000. A server remembers its longest turn
    for 10 to 20 s."""
    with fleet_of(bench, 1000) as (cluster, fleet):
        count = CHILDREN
        note(f"{count} children")
        before, own = spent_ms(cluster), time.process_time()
        report("fleet_placed", count / place(fleet, count), "1/s")
        report(
            "fleet_placing_servers_work_a_child", (spent_ms(cluster) - before) * 1000 / count, "us"
        )
        note(
            f"the simulated agents took {(time.process_time() - own) * 1e6 / count:.0f} us a child"
        )
        metrics = "".join(
            cluster.get("/metrics", server=server).text for server in cluster.numbers()
        )
        for turn in ("longest_turn", "longest_turn_processor"):
            report(
                f"fleet_placing_{turn}",
                1000
                * max(map(float, re.findall(rf"^brood_loop_{turn}_seconds (\S+)", metrics, re.M))),
                "ms",
            )
        report_errors("fleet_placing", fleet)


@group
def status_figures(bench):
    """GET /v1/status with 1,000 and with 100,000 healthy children, each on 100 nodes."""
    with fleet_of(bench, 100) as (cluster, fleet):
        rollouts = "/v1/rollouts"
        if cluster.get(rollouts).status == 404:  # an older build, given with --beside
            rollouts = "/v1/deployments"
        for name, count in (("few", 1000), ("many", CHILDREN)):
            place(fleet, count)
            wait_until(
                "the rollouts have ended",
                lambda: not cluster.api("GET", f"{rollouts}?state=running")["items"],
            )
            leader, took = cluster.leader(), []
            for _ in range(301):
                began = time.perf_counter()
                response = cluster.get("/v1/status", server=leader)
                took.append((time.perf_counter() - began) * 1000)
            assert response.json["ok"], response.text
            note(response.json["summary"])
            report(f"status_{name}_children_first", took[0], "ms")
            report(f"status_{name}_children_p50", median(took), "ms")


@group
def large_fleet_figures(bench):
    """3,000 nodes with 10 children each; at last their leader is killed. It needs a hard limit of
    20,000 descriptors."""
    with fleet_of(bench, 3000) as (cluster, fleet):
        report("fleet_3000_placed", 30000 / place(fleet, 30000), "1/s")
        report_rest("fleet_3000", cluster, 5)
        report_put_to_agent("fleet_3000", fleet, 101, 0.025)
        leader = f"server-{cluster.leader()}"
        report("fleet_3000_leader_rss", memory_kib(cluster.pid(leader))[0] / 1024, "MiB")
        report(
            "fleet_3000_leader_descriptors",
            len(os.listdir(f"/proc/{cluster.pid(leader)}/fd")),
            "descriptors",
        )
        report_errors("fleet_3000", fleet)
        cluster.kill(leader)
        killed = time.monotonic()
        wait_until(
            "the next leader has renewed each lease",
            lambda: min(agent.granted for agent in fleet.agents) > killed,
            30,
            0.2,
        )
        report("fleet_3000_leases_lost_with_the_leader", len(fleet.ran_out), "leases")
