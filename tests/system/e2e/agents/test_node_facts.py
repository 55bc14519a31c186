"""What a node reports about itself: its platform, unenforced limits and replaced code."""

import os
import shutil
import subprocess

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import DEADLINE_S, wait_until
from tests.system.e2e.agents.test_usage import MixedCluster

SLEEPER = {"command": ["/bin/sleep", "1000"], "user": str(os.getuid())}


def pinned(name, *constraints, **fields):
    return {**SLEEPER, "name": name, "placement": {"require": list(constraints)}, **fields}


@pytest.mark.cluster(kind=MixedCluster, servers=1, agents=2, lease_ms=30000)
def test_a_limit_that_is_not_enforced_is_a_warning(cluster):
    if cluster.node("n2")["containment"] != "weak":
        pytest.skip("cannot hide the cgroups")
    assert set(cluster.node("n2")["unenforced_limits"]) - {"disk"} == {"memory", "cpu", "pids"}
    cluster.put(pinned("free", "node == n2", "os == linux", "arch", limits={"nofile": 100}))
    assert not {"limit_not_enforced", "weak_containment"} & set(cluster.problems())

    def plan(spec):
        return str(cluster.api("POST", "/v1/apply?dry_run", {"children": [spec]}))

    limits = {"memory_bytes": 64 << 20, "pids": 10}
    assert "not enforced on 'n2'" not in plan(pinned("app", "node == n1", limits=limits))
    assert "not enforced on 'n2'" in plan(pinned("app", "node == n2", limits=limits))
    cluster.put(pinned("app", "node == n2", limits=limits))
    assert cluster.problems()["limit_not_enforced"].endswith("controller for memory, pids")
    assert "not enforced" in cluster.run("status", "app").stdout
    assert "not enforced" not in cluster.run("status", "free").stdout
    cluster.api("POST", "/v1/children/app/stop?wait=stopped")
    assert "limit_not_enforced" not in cluster.problems()


@pytest.mark.cluster(
    kind=Cluster,
    servers=1,
    server_flags=["--insecure", "--advertise-http", "192.0.2.1:4700", "--lease-ms", "60000"],
)
def test_weak_containment_is_a_warning_once_a_networked_node_has_children(cluster):
    cluster.api("PUT", "/v1/agents/n1", {"id": "x", "boot_id": "x", "containment": "weak"})
    assert "weak_containment" not in cluster.problems()
    cluster.put({"name": "app", **SLEEPER}, wait=None)
    wait_until("there is a warning", lambda: "weak_containment" in cluster.problems())


class InstalledCluster(Cluster):
    def new_programs(self):
        self.install(self.build)
        return super().new_programs()


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=InstalledCluster, servers=1, agents=1)
def test_replaced_code_is_reported_until_its_process_restarts(cluster):
    def wait_for(*codes):
        def agrees():
            return {code for code in cluster.problems() if "outdated_code" in code} == set(codes)

        wait_until(f"the outdated code is {codes}", agrees, DEADLINE_S * cluster.slow, 0.2)

    program = os.path.join(cluster.directory, "shell")
    shutil.copy("/bin/sh", program)
    script = f"{program} -c 'echo started; sleep 1000; true'; true"
    cluster.put({"name": "app", "command": ["/bin/sh", "-c", script]})
    hooks = {"after_stop": [{"command": ["/bin/true"]}]}
    cluster.put({"name": "keeps-its-runner", "hooks": hooks, **SLEEPER})
    wait_until("the subprocess runs", lambda: "started" in cluster.run("logs", "app").stdout)
    os.unlink(program)
    shutil.copy("/bin/sh", program)
    cluster.install(cluster.build)
    own = ["server_outdated_code", "warden_outdated_code"]
    wait_for("outdated_code", "agent_outdated_code", *own)
    assert cluster.problems()["outdated_code"] == f"app: still runs the replaced file {program}"

    assert cluster.run("restart", "app").returncode == 0
    assert "outdated_code" not in cluster.problems()
    data = os.path.join(cluster.data, "agent-n1")
    subprocess.run([cluster.brood, "agent", "reload", "--data-dir", data], check=True)
    wait_for(*own)
    assert "warden_outdated_code" not in cluster.problems("warning")
