"""A drain and a shutdown stop children in the reverse order of dependence."""

import pathlib
import signal

import pytest

from tests.lib.harness import assert_stays, wait_until

# Notes its stop signal, and exits when the test allows it.
SCRIPT = """trap 'echo $0 >>signalled; until [ -e $0.exit ]; do sleep 0.05; done; exit' TERM
: >$0.armed; sleep 1000 & wait"""
ORDER = ["sidecar", "worker", "queue", "db", "dns"]


@pytest.mark.parametrize("how", ["drain", "shutdown", "shutdown without servers"])
@pytest.mark.cluster(servers=1, agents=1, restart=False, lease_ms=60000)
def test_a_child_outlives_those_that_depend_on_it(cluster, how):
    place = pathlib.Path(cluster.directory)

    def entry(name, **fields):
        command = ["/bin/sh", "-c", SCRIPT, name]
        return dict(fields, name=name, command=command, cwd=str(place), shutdown_ms=100000)

    def signalled():
        return (place / "signalled").read_text().split()

    ordered = [entry("db"), entry("queue")]
    others = [
        entry("dns", count="per_node"),
        entry("worker", after={"queue": "ready"}),
        entry("sidecar", placement={"same_node_as": "worker"}),
    ]
    manifests = [
        {"application": "data", "strategy": "rest_for_one", "children": ordered},
        {"children": others},
    ]
    cluster.disable_witnesses()
    cluster.api("POST", "/v1/apply?wait", {"manifests": manifests, "update": {"stable_ms": 0}})
    wait_until("all have set their traps", lambda: len(list(place.glob("*.armed"))) == len(ORDER))

    if how == "shutdown without servers":
        cluster.kill("server-1")
    if how == "drain":
        cluster.api("POST", "/v1/nodes/n1/drain", {"force": True}, status=(200, 202))
    else:
        cluster.kill("warden-n1", signal.SIGTERM)
    for count, name in enumerate(ORDER, 1):
        wait_until(f"{name} is signalled", lambda: name in signalled())
        if name == "worker":
            cluster.kill("agent-n1")  # its successor keeps the order
        assert_stays("the others wait", signalled, 0.3, equal_to=ORDER[:count])
        (place / f"{name}.exit").touch()
    assert signalled() == ORDER
