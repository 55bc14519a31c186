"""What followers do themselves: consistent reads, and being prepared for an election."""

import re

import pytest

from tests.lib.harness import expect_equal, wait_until
from tests.lib.programs import NOWHERE
from tests.system.e2e.security.test_authorization import bearer, new_token


def reads_served(cluster, server):
    found = re.search(
        r'method="GET",route="/v1/children/{name}",status="2xx"} (\d+)',
        cluster.get("/metrics", server=server).text,
    )
    return int(found[1]) if found else 0


@pytest.mark.cluster(closed=True, agents=0)
def test_a_follower_serves_consistent_reads_with_current_permissions(cluster):
    leader = cluster.wait_leader()
    follower, path = 1 + leader % 3, "/v1/children/web"
    for number in range(20):
        token = new_token(cluster, f"reader-{number}", "read all")
        cluster.api("GET", "/v1/tokens/self", server=follower, headers=bearer(token["secret"]))
        spec = {"name": "web", "command": ["/bin/echo", str(number)], **NOWHERE}
        cluster.api("PUT", "/v1/children/web", spec, (200, 201), server=leader)
        shown = cluster.api("GET", path, server=follower, headers=bearer(token["secret"]))
        expect_equal(shown["spec"]["command"], spec["command"], "a read after a write")
        cluster.api("DELETE", f"/v1/tokens/{token['id']}", status=204, server=leader)
        if number % 5 == 4:  # many refusals are slowed down
            cluster.api("GET", path, status=401, server=follower, headers=bearer(token["secret"]))

    def not_forwarded():
        before = reads_served(cluster, leader)
        answer = cluster.get(path, server=follower)
        expect_equal(
            (answer.status, answer.headers["X-Brood-Last-Contact-Ms"]),
            (200, "0"),
            "status and last contact",
        )
        return reads_served(cluster, leader) == before and reads_served(cluster, follower) > 0

    wait_until("a read is not forwarded", not_forwarded)
    view = cluster.api("GET", "/v1/cluster", server=follower)
    expect_equal(view["answered_by"], view["leader"]["id"], "who tells what only the leader knows")


def connections_to(address):
    with open("/proc/net/tcp", encoding="ascii") as table:
        return sum(
            row[2].endswith(f":{int(address.rpartition(':')[2]):04X}") and row[3] == "01"
            for row in map(str.split, table)
        )


@pytest.mark.cluster(agents=0)
def test_followers_connect_to_each_other_before_an_election_needs_it(cluster):
    name = f"server-{1 + cluster.leader() % 3}"
    addresses = [server["raft"] for server in cluster.api("GET", "/v1/cluster")["servers"]]
    wait_until("all are connected", lambda: list(map(connections_to, addresses)) == [2, 2, 2])
    pid = cluster.kill(name)
    wait_until("the follower runs again", lambda: cluster.pid(name) not in (None, 0, pid))
    wait_until("all are connected again", lambda: list(map(connections_to, addresses)) == [2, 2, 2])
