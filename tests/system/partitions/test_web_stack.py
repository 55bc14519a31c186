"""examples/recipes/web-stack.yaml and dns.yaml as they are, on two machines with Debian's
PostgreSQL, gunicorn and HAProxy."""

import pathlib

import pytest

from tests.lib.harness import wait_until
from tests.lib.programs import fetch
from tests.system.partitions.recipes import BROOD, RECIPES, Nodes, apply, brood, repeating

POSTGRESQL = pathlib.Path("/usr/lib/postgresql")


def release(cluster, addition, exits=0):
    program = pathlib.Path(cluster.directory, "guestbook.py")
    program.write_text((RECIPES / "guestbook.py").read_text() + addition)
    version = max(path.parts[-3] for path in POSTGRESQL.glob("*/bin/initdb"))
    apply(cluster, "web-stack.yaml", exits, build=brood(cluster, "push", program), version=version)


@pytest.mark.release("recipes")
@pytest.mark.needs("/usr/bin/pg_ctlcluster", "/usr/bin/gunicorn", "/usr/sbin/haproxy")
@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=Nodes, servers=1, agents=2, lease_ms=None, census_every=0.5)
def test_the_web_stack_loses_nothing_in_releases_a_drain_and_a_power_cut(cluster):
    cluster.environment["PGPASSWORD"] = "example"
    apply(cluster, "dns.yaml", brood=BROOD)
    release(cluster, "")
    assert cluster.child("web-0")["spec"]["stop_before"] == ["db"], "what web needs"
    database = cluster.child("db")
    (other,) = set(cluster.agents) - {database["node"]}
    site, responses = f"{cluster.host(database['node'])}:80", []

    def wait_for_site():
        wait_until("the site is up", lambda: fetch(site, "GET", "/").status == 200, 120, 0.5)
        assert int(fetch(site, "GET", "/").text) == len(responses), "the visits"

    wait_for_site()
    with repeating(lambda: responses.append(fetch(site, "POST", "/", timeout=30)), 0.3):
        release(cluster, '    execute("alter table visits add column if not exists name text")\n')
        release(cluster, '    execute("a migration that fails")\n', exits=10)
        brood(cluster, "drain", other)
    assert {response.status for response in responses} == {200}, f"the responses: {responses}"
    assert cluster.child("db")["pid"] == database["pid"], "the database's process"

    cluster.power_off(*cluster.servers, *cluster.agents)
    cluster.wires.mend()
    for machine in cluster.servers + cluster.agents:
        cluster.boot(machine)
    wait_for_site()
