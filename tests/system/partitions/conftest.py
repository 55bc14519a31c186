"""Here a cluster has a simulated machine for each server and agent (machines.py)."""

import os
import pathlib

import pytest

from tests.system.partitions import machines, proxy_rig


@pytest.fixture
def proxies(directory):
    """(directory, command of HAProxy, command of nginx). Request it before `cluster`, in whose
    network the packages cannot be downloaded."""
    place = pathlib.Path(directory, "proxies")
    place.mkdir()
    return place, *proxy_rig.unpack(place)


@pytest.fixture
def cluster(options, directory, cluster_settings):
    """A setting that is a function is called with the cluster's directory. If the test has the
    parameter `lease`, that is the length of the lease in seconds."""
    if reason := machines.why_not():
        pytest.skip(reason)
    kind = cluster_settings.pop("kind", machines.Machines)
    settings = {
        key: value(directory) if callable(value) else value
        for key, value in cluster_settings.items()
    }
    if "lease" in options:
        settings["lease_ms"] = int(options.lease * 1000)
    try:
        with kind(options, directory, **settings).started_and_checked() as cluster:
            yield cluster
    finally:
        machines.destroy(os.path.join(machines.cgroup_root(), os.path.basename(directory)))
