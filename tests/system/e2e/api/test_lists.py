"""Lists and other responses that are too large for one page, slice or piece."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from tests.lib.managed import ManagedCluster

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)

MIB = 1024 * 1024
SLEEP = {"command": ["sleep", "1000"]}


def names(items):
    return [item["name"] for item in items]


def test_pages_are_bounded_in_bytes_and_carry_summaries(cluster):
    spec = SLEEP | {"env": {"LARGE": "x" * 50000}}
    cluster.apply([spec | {"name": "web", "count": 50}])
    replicas = sorted(f"web-{number}" for number in range(50))

    for path, expected in (("/v1/children", replicas), ("/v1/services", ["web"])):
        page = cluster.api("GET", path)
        assert names(page["items"]) == expected
        assert not {"command", "env"} & page["items"][0]["spec"].keys()
    # A summary must not replace the spec that it was taken from.
    cluster.api("POST", "/v1/apply", page, status=(400,))

    for path in ("/v1/children?specs", "/v1/search?specs"):
        assert MIB <= len(cluster.get(path).text) < MIB + 60000
    for form, parse in (("json", json.loads), ("yaml", yaml.safe_load)):
        printed = parse(cluster.run("ps", "-o", form).stdout)
        assert names(printed["items"]) == replicas and printed["next_cursor"] is None
        assert printed["items"][-1]["spec"]["env"] == spec["env"]
    rows = cluster.run("ps", "-o", "wide").stdout.splitlines()[1:]
    assert [row.split()[0] for row in rows] == replicas


def test_long_reads_are_complete_and_in_order(cluster):
    started = [f"c{number:04}" for number in reversed(range(1200))]
    for part in (started[:600], started[600:]):
        cluster.apply([SLEEP | {"name": name} for name in part], application="fleet")

    export = cluster.api("GET", "/v1/export")
    manifests = export["manifests"]
    assert [names(each["children"]) for each in manifests] == [started[:1000], started[1000:]]
    assert cluster.api("GET", "/v1/export?pretty") == export
    assert list(yaml.safe_load_all(cluster.get("/v1/export?format=yaml").text)) == manifests
    assert cluster.get("/metrics?children").text.count("brood_child_up{") == len(started)
    assert names(cluster.api("GET", "/v1/resolve?about=fleet")["workloads"]) == sorted(started)
    assert cluster.run("name", "ls", "-o", "name").stdout.split() == sorted(started)

    found = cluster.api("GET", "/v1/search?offset=700&limit=5")
    assert names(found["items"]) == sorted(started)[700:705] and found["matches"] == len(started)
    cluster.api("POST", "/v1/children/c1101/stop")
    found = cluster.api("GET", "/v1/search?q=C110%20fleet&sort=state&offset=8")
    assert names(found["items"]) == ["c1109", "c1101"]
    assert found["by_state"] == {"pending": 9, "stopped": 1}


def test_watchers_get_current_responses_to_their_own_queries(cluster):
    def watch(prefix):
        return names(cluster.api("GET", f"/v1/children?index=1&prefix={prefix}")["items"])

    for count in (1, 2, 3):
        cluster.apply([SLEEP | {"name": f"{prefix}{count}"} for prefix in "ab"])
        with ThreadPoolExecutor(6) as pool:
            for prefix, listed in zip("ababab", pool.map(watch, "ababab")):
                assert listed == [f"{prefix}{number + 1}" for number in range(count)]


def test_a_large_group_is_counted_and_filtered_to_its_end(cluster):
    for name in "abc":
        cluster.apply([SLEEP | {"name": name, "count": 700, "groups": ["all"]}])
    cluster.api("POST", "/v1/children/c-99/stop")
    assert cluster.api("GET", "/v1/groups")["items"] == [
        {"name": "all", "members": 2100, "running": 0}
    ]
    assert names(cluster.api("GET", "/v1/groups/all?state=stopped")["members"]) == ["c-99"]
