"""HAProxy by DNS and nginx by a template, without retries, each in front of three replicas. Under
load: a release, a rolling restart, a node's clean shutdown, a drain and a scale-down.
Shows how many requests failed in each, and fails if any did. `--set delay=0` shows what
stop_delay_ms prevents."""

import asyncio
import json
import signal
import time

import pytest

from tests.lib.harness import table, wait_until
from tests.system.partitions import proxy_rig

WAYS = {port: way for port, way in proxy_rig.WAYS.items() if "no retry" in way}
STABLE_MS = 2000
AFTERWARDS_S = 2  # of load after each operation


def operations(cluster, spec):
    """name → a function that returns when the operation is complete."""

    def brood(*arguments, stdin=None):
        done = cluster.run(*arguments, stdin=stdin, timeout=120 * cluster.slow)
        assert done.returncode == 0, f"brood {arguments}: {done.stdout}{done.stderr}"

    def release():
        manifest = {"update": {"stable_ms": STABLE_MS}, "children": [{**spec, "env": {"V": "2"}}]}
        brood("apply", "-f", "-", "--wait", stdin=json.dumps(manifest))

    def shut_down():
        node = cluster.child("web-0")["node"]
        cluster.kill(f"warden-{node}", signal.SIGTERM)
        wait_until("it has left", lambda: cluster.node(node)["state"] == "left", 60 * cluster.slow)
        cluster.program(node).process.wait()
        cluster.boot(node)
        cluster.wait_ready()

    return {
        "release": release,
        "rolling restart": lambda: brood("restart", "web"),
        "clean shutdown": shut_down,
        "drain": lambda: brood("drain", cluster.child("web-0")["node"], "--wait"),
        "scale-down": lambda: brood("scale", "web", "2"),
    }


def processes(cluster):
    return {(child["name"], child["fence"]) for child in cluster.children("state=running")}


async def under_load(cluster, operation, count, rate):
    def operate():
        time.sleep(0.5)
        operation()
        wait_until(
            "all run",
            lambda: len(processes(cluster)) == len(cluster.children()) == count,
            60 * cluster.slow,
        )
        time.sleep(AFTERWARDS_S)

    operating = asyncio.create_task(asyncio.to_thread(operate))
    requests = await proxy_rig.load(WAYS, rate, lambda _: not operating.done())
    await operating
    return requests


@pytest.mark.release
@pytest.mark.timeout(250)
@pytest.mark.parameters(lease=7.5, rate=100, delay=3.0)
def test_planned_stops_lose_no_request(options, proxies, cluster):
    place, haproxy, nginx = proxies
    spec = proxy_rig.service(place, haproxy, stop_delay_ms=int(options.delay * 1000))
    rows, lost = [["", "replicas stopped", "requests each", *WAYS.values()]], 0
    with proxy_rig.serving(cluster, place, haproxy, nginx, spec):
        for name, operation in operations(cluster, spec).items():
            before, count = processes(cluster), 2 if name == "scale-down" else 3
            requests = asyncio.run(under_load(cluster, operation, count, options.rate))
            stopped = len(before - processes(cluster))
            assert stopped > 0, f"the {name} has stopped no replica"
            failed = [
                sum(to == port and who is None for to, _, _, who in requests) for port in WAYS
            ]
            rows.append(
                [
                    name,
                    str(stopped),
                    str(len(requests) // len(WAYS)),
                    *(f"{n} failed" for n in failed),
                ]
            )
            lost += sum(failed)
    table(rows)
    assert lost == 0, f"{lost} requests failed"
