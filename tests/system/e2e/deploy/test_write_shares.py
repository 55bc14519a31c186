"""A key whose large commits would delay the writes of others gives way, and loses nothing."""

import pytest

from tests.lib.harness import wait_until
from tests.system.e2e.deploy.test_on_demand import call, deploy, path, wait_asleep

# Each call stores a count. After the call "flood", it keeps storing 60 KB that differ each time,
# without waiting for the commits, and notes the last count in the file $V before it ends.
WRITER = """
import json, os, select, signal
count, is_flooding, is_stopped = 0, False, []
signal.signal(signal.SIGTERM, lambda *_: is_stopped.append(True))
def write(line):
    os.write(3, json.dumps(line).encode() + b"\\n")
channel = open(3, "rb", 0)
while not is_stopped:
    if select.select([3], [], [], 0.001 if is_flooding else 0.05)[0]:
        message = json.loads(channel.readline().strip() or "{}")
        if message.get("type") == "message":
            count, is_flooding = count + 1, message["body"] == "flood"
            write({"type": "reply", "id": message["id"], "body": count, "state": [count]})
    elif is_flooding:
        count += 1
        write({"type": "save", "state": [count, os.urandom(30000).hex()]})
with open(os.environ["V"] + "." + os.environ["BROOD_KEY"], "w") as file:
    file.write(str(count))
"""


@pytest.mark.cluster(servers=1, agents=2)
@pytest.mark.parametrize("node_of_other", ["n1", "n2"])
def test_a_key_that_floods_the_servers_waits_for_others_and_is_named(cluster, node_of_other):
    last = cluster.public_directory() / "last"
    last.parent.chmod(0o777)
    deploy(cluster, str(last), command=["/usr/bin/python3", "-Sc", WRITER], handoff_timeout_ms=0)
    for key, node in (("greedy", "n1"), ("other", node_of_other)):
        for each in ("n1", "n2"):
            assert (
                cluster.run("node", "uncordon" if each == node else "cordon", each).returncode == 0
            )
        call(cluster, key)
        assert cluster.child(f"room/{key}")["node"] == node
    call(cluster, "greedy", body=b'"flood"')

    def write_and_look():
        count = call(cluster, "other")
        assert cluster.api("GET", path("other") + "/state") == [count]
        return cluster.problems().get("limit_exceeded")

    named = wait_until("a key is named", write_and_look, 30)
    assert "room/greedy: reached its share of the cluster's writes" in named
    assert "room/other" not in named

    assert cluster.run("stop", "room/greedy").returncode == 0
    wait_asleep(cluster, 1)
    stored = cluster.api("GET", path("greedy") + "/state")
    assert stored[0] == int(last.with_suffix(".greedy").read_text())
