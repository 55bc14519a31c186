"""Resource usage on cgroup v2 with controllers (docs/guides/monitoring.md)."""

import pytest

from tests.lib import known_load

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.shared_process("vm")]


@pytest.mark.timeout(400)
def test_usage_is_read_from_the_cgroup(cluster):
    cluster.put(known_load.spec("load"), seconds=120)
    cluster.put(known_load.limited_spec("limited"), seconds=120)
    known_load.expect_measured(cluster, "load", "cgroup", seconds=120)
    known_load.expect_throttled(cluster, "limited", seconds=120)
