"""Three servers under a thousand simulated agents. The agents are one Python thread, which is often what limits the times."""

import os
import time

from bench import cpu_ns, group, percentile, say
from fleet import Fleet
from harness import expect, wait_until

NODES = 1000
CHILDREN = int(os.environ.get("BROOD_CHILDREN", 20000))  # whole thousands
SLEEP = ["/bin/sleep", "1000000"]


@group
def fleet_figures(bench):
    """Placing many children, processor time at rest, and the time from a PUT to its agent."""
    cluster = bench.cluster(agents=0, lease_ms=10000)
    fleet = Fleet(cluster.addresses(), NODES)
    try:
        wait_until("all nodes are ready", lambda: cluster.get("/v1/nodes?limit=1000").text.count('"ready"') == NODES, 60, 0.5)
        leader = cluster.leader()

        def spent_ms(servers):
            return sum(cpu_ns(cluster.pid(f"server-{server}")) for server in servers) / 1e6

        began, before = time.monotonic(), spent_ms([leader])
        for part in range(CHILDREN // 1000):
            cluster.apply([{"name": f"part{part}", "count": 1000, "command": SLEEP}], supervisor=f"part{part}")
        wait_until("all children run", lambda: len(fleet.arrived) == CHILDREN, 40 + CHILDREN / 500, 0.1)
        say("fleet_placed", CHILDREN / (time.monotonic() - began), "1/s")
        say("fleet_leader_work_a_child", (spent_ms([leader]) - before) * 1000 / CHILDREN, "us")

        time.sleep(3)  # for the last reports, and a snapshot
        before = spent_ms(cluster.numbers())
        time.sleep(10)  # two long polls of each agent
        say("fleet_servers_at_rest", (spent_ms(cluster.numbers()) - before) / 10, "ms/s")

        sent = {}
        for number in range(100):
            sent[f"one-{number}"] = time.monotonic()
            cluster.put({"name": f"one-{number}", "command": SLEEP}, wait=None, server=1 + number % 3)
            time.sleep(0.05)
        wait_until("all have arrived", lambda: len(fleet.arrived) == CHILDREN + len(sent))
        took = [(fleet.arrived[name] - at) * 1000 for name, at in sent.items()]
        say("fleet_put_to_agent_p50", percentile(took, 0.5), "ms")
        say("fleet_put_to_agent_p99", percentile(took, 0.99), "ms")
        expect(not fleet.ran_out and not fleet.failures(), f"{len(fleet.ran_out)} leases ran out; {fleet.failures()[:1]}")
    finally:
        fleet.end()
        cluster.stop()
