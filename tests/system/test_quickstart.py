"""Runs ./quickstart as a user would, but with other ports and another data directory."""

import pytest

from tests.lib.harness import ROOT, call, expect, expect_equal, free_port, processes_of, run
from tests.lib.programs import fetch


@pytest.mark.timeout(600)
@pytest.mark.busy
def test_quickstart_starts_the_examples_once_and_stops_them(directory, network):
    if not (ROOT / "build/built-with").exists():
        pytest.skip("./quickstart would rebuild a build directory that was configured by hand")
    port, data = free_port(), f"{directory}/data"
    address = f"127.0.0.1:{port}"
    start = [ROOT / "quickstart", "--detach", "--http-port", str(port), "--data-dir", data]
    try:
        run(*start)
        children = fetch(address, "GET", "/v1/children").json["items"]
        expect_equal({child["state"] for child in children}, {"running"}, "the children's states")
        expect_equal({child["node"] for child in children}, {"n1", "n2", "n3"}, "their nodes")
        expect("<html" in fetch(address, "GET", "/").text.lower(), "the dashboard is not served")
        assert fetch(f"127.0.0.1:{port + 3}", "GET", "/").status == 404, "the proxy's response"
        expect("already running" in call(*start), "a second start does not find the cluster")
    finally:
        run("./quickstart", "--stop", "--data-dir", data)
    expect_equal(processes_of(data), [], "the processes that are left")
