"""Runs ./quickstart as a user would, but with other ports and another data directory."""

import pytest

from tests.lib.harness import ROOT, call, free_port, processes_of, run
from tests.lib.programs import fetch


def try_suggested_commands(output):
    commands = output.partition("Five commands to try:\n")[2].partition("\n\n")[0].splitlines()
    assert len(commands) == 5, output
    for command in commands:
        run("sh", "-c", command)


@pytest.mark.basic
@pytest.mark.timeout(600)
@pytest.mark.busy
def test_quickstart_starts_the_examples_once_and_stops_them(directory, network):
    if not (ROOT / "build/built-with").exists():
        pytest.skip("./quickstart would rebuild a build directory that was configured by hand")
    port, data = free_port(), f"{directory}/data"
    address = f"127.0.0.1:{port}"
    start = [ROOT / "quickstart", "--detach", "--http-port", str(port), "--data-dir", data]
    try:
        output = call(*start)
        children = fetch(address, "GET", "/v1/children").json["items"]
        assert {child["state"] for child in children} == {"running"}
        assert {child["node"] for child in children} == {"n1", "n2", "n3"}
        assert "<html" in fetch(address, "GET", "/").text.lower(), "the dashboard is not served"
        assert fetch(f"127.0.0.1:{port + 3}", "GET", "/").status == 404, "the proxy's response"
        assert "already running" in call(*start), "a second start does not find the cluster"
        try_suggested_commands(output)
    finally:
        run("./quickstart", "--stop", "--data-dir", data)
    assert processes_of(data) == [], "the processes that are left"
