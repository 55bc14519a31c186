"""The merged output of a service, as the server sends it."""

import pytest

from tests.lib.harness import wait_until
from tests.system.e2e.cli.test_commands import DONE, check
from tests.system.e2e.deploy.test_pipeline import begun, read_until


def deploy(cluster, script, count=2, **fields):
    cluster.apply([{"name": "web", "count": count, "command": ["/bin/sh", "-c", script], **fields}])


def written_by(name, lines):
    return [line.split(" | ")[1].strip() for line in lines if f"{name} | " in line]


@pytest.mark.cluster(servers=1, agents=2)
def test_more_output_than_the_buffers_hold_is_merged_by_time(cluster):
    deploy(cluster, "seq 20000; printf %040000d 0", restart="temporary")
    wanted = [str(n) for n in range(1, 20001)] + ["0" * 16384] * 2 + ["0" * 7232]
    for query in ("follow&until_end", "positions"):
        lines = cluster.get(f"/v1/logs?about=web&tail=30000&{query}").text.splitlines()
        for name in ("web-0", "web-1"):
            assert written_by(name, lines) == wanted, f"{query}: {name} in {len(lines)} lines"
    times = [int(line.split()[0].split(".")[1]) for line in lines]
    assert times == sorted(times), "the lines are not ordered by time"
    check(cluster, DONE, "logs", "web", "--follow", "--tail", "1")


@pytest.mark.cluster(servers=1, agents=2, restart=False, lease_ms=20000)
def test_an_unreachable_node_is_reported_and_hides_no_other_output(cluster):
    deploy(cluster, "echo hello; exec sleep 1000", count="per_node")
    wait_until("both wrote", lambda: cluster.get("/v1/logs?about=web").text.count("hello") == 2)
    cluster.kill_node("n1")
    done = cluster.run("logs", "web")
    assert done.returncode != DONE, f"incomplete output counts as success: {done}"
    for line in ("web-n1 | brood: the agent cannot be reached", "web-n2 | hello"):
        assert done.stdout.count(line) == 1, f"{line!r} in {done}"


@pytest.mark.cluster(servers=3, agents=2)
def test_following_a_service_loses_and_repeats_no_line_when_its_server_dies(cluster):
    deploy(cluster, "i=0; while :; do echo $((i+=1)); echo $((i+=1)); sleep 0.05; done")
    lines = []
    with begun(cluster, "logs", "web", "--follow", "--tail", "10000") as logs:
        while len(lines) < 200:
            lines.append(read_until(logs, r"web-\d \| \d+")[0])
            if len(lines) == 30:
                cluster.kill("server-1")
    for name in ("web-0", "web-1"):
        numbers = [int(number) for number in written_by(name, lines)]
        assert numbers == list(range(1, len(numbers) + 1)), f"the lines of {name}"
