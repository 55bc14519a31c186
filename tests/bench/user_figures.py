"""Starts and restarts of children without a `user`, on a machine from `brood init`."""

import os

from tests.bench.bench import group
from tests.bench.crash_figures import AT_ONCE, kill_in_turn, report_times
from tests.bench.start_figures import start_all
from tests.lib.harness import free_port
from tests.lib.managed import ManagedCluster
from tests.lib.programs import CLOSED


@group
def default_user_figures(bench):
    """As crash_figures and start_figures, but with TLS and a change of user."""
    if os.geteuid() != 0:
        bench.skip("a change of user needs root")
        return
    cluster = ManagedCluster(bench.options, bench.directory(), free_port(), servers=1, agents=1)
    cluster.witness = os.path.join(bench.options.tools, "tests/system/e2e/witness")
    try:
        cluster.start()
        cluster.put(cluster.witness_spec("child", "beat=0", **AT_ONCE))
        report_times("default_user_crash_to_started", kill_in_turn(cluster, ["child"], 200)[0])
        cluster.api("DELETE", "/v1/children/child?wait")
        start_all(cluster, "default_user")
    finally:
        cluster.stop()
        CLOSED.clear()  # a later cluster may get the same ports
