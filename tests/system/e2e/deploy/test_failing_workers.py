"""Workers that fail: they sleep, are tried again, and judge only releases that broke them."""

import contextlib
import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.cluster import ISOLATED_IF_POSSIBLE
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_proxy_http import request, start_proxy, visit
from tests.system.e2e.deploy.test_on_demand import COUNTER, call, deploy, path, wait_asleep

pytestmark = pytest.mark.cluster(servers=1, agents=1)


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_a_failed_worker_sleeps_and_the_next_request_tries_again(cluster):
    follower, top = cluster.wait_leader() % 3 + 1, cluster.public_directory()
    deploy(cluster, cwd=f"{top}/${{BROOD_KEY}}", on_demand={"idle_ms": 200, "max_running": 1})
    problem = call(cluster, "a", 503, server=follower)
    assert "working directory" in problem["detail"] and "brood restart" not in problem["detail"]
    assert cluster.api("PUT", path("b"), status=503)["outcome"] == "failed"
    wait_asleep(cluster, 2)
    assert "workers_down" in cluster.problems()

    call(cluster, "a", 503, server=follower)
    (top / "a").mkdir()
    assert call(cluster, "a", server=follower) == ["a", "1", 1]
    assert "workers_down" not in cluster.problems()


def test_a_worker_that_is_not_ready_stays_awake_only_while_a_request_waits(cluster, tmp_path):
    ready = {"type": "command", "command": ["/usr/bin/test", "-e", f"{tmp_path}/ready"]}
    deploy(cluster, ready=ready | {"timeout_ms": 600000}, on_demand={"idle_ms": 100})
    with ThreadPoolExecutor() as pool:
        put = pool.submit(cluster.api, "PUT", path("put"))
        reply = pool.submit(call, cluster, "call")
        wait_until("both start", lambda: cluster.api("GET", "/v1/services/room")["replicas"] == 2)
        name = cluster.api("PUT", path("abandoned") + "?async", status=202)["name"]
        wait_asleep(cluster, 1)
        assert [event["name"] for event in cluster.events() if event["type"] == "idle"] == [name]
        (tmp_path / "ready").touch()
        assert put.result()["address"]
        assert reply.result() == ["call", "1", 1]


def test_a_successful_exit_before_readiness_is_a_failed_start(cluster):
    deploy(
        cluster,
        command=["/bin/true"],
        channel=False,
        ports={"http": 0},
        expose="http",
        **ISOLATED_IF_POSSIBLE,
    )
    cluster.api("PUT", path("a") + "?async", status=202)
    wait_until("status names it", lambda: "before it was ready" in cluster.run("status").stdout)


def test_a_worker_that_ignores_its_handoff_is_reported_and_left_running(cluster):
    script = '[ "$BROOD_KEY" = deaf ] && exec sleep 1000; exec /usr/bin/python3 -Sc "$0"'
    command = ["/bin/sh", "-c", script, COUNTER]
    deploy(cluster, command=command, handoff_timeout_ms=2000, on_demand={"idle_ms": 100})
    name = cluster.api("PUT", path("deaf"))["name"]
    wait_until("status names it", lambda: "could not sleep" in cluster.run("status").stdout)
    for _ in range(2):  # each takes longer than `idle`
        call(cluster, "other")
        wait_asleep(cluster, 1)
    events = [event["type"] for event in cluster.events() if event["name"] == name]
    assert events.count("handoff_failed") == 1
    assert cluster.api("GET", path("deaf"))["state"] == "running"


def test_a_release_to_sleepers_is_rolled_back_only_if_it_is_at_fault(cluster, tmp_path):
    def apply(version, command):
        entry = {
            "name": "room",
            "count": "on_demand",
            "command": command,
            "channel": True,
            "cwd": f"{tmp_path}/${{BROOD_KEY}}",
            "env": {"V": version},
            "handoff_timeout_ms": 30000,
            "on_demand": {"idle_ms": 200},
        }
        (tmp_path / "room.json").write_text(json.dumps(entry))
        return cluster.run("apply", "-f", str(tmp_path / "room.json"))

    counter = ["/usr/bin/python3", "-Sc", COUNTER]
    assert apply("1", counter).returncode == 0
    for count, key in enumerate("ab", 1):
        (tmp_path / key).mkdir()
        call(cluster, key)
        wait_asleep(cluster, count)
    (tmp_path / "b").rmdir()
    assert apply("2", counter).returncode == 0
    wait_asleep(cluster, 2)

    broken = apply("3", ["/no/such/program"])
    assert broken.returncode != 0 and "rolled back" in broken.stderr
    assert call(cluster, "a") == ["a", "2", 2]

    cluster.api("POST", "/v1/workloads?wait", {"verb": "stop", "names": ["room"]})
    untried = apply("4", counter)
    assert untried.returncode == 0 and "stopped" in untried.stderr


# Counts its calls in its state and in a file. The version "botches" spoils both when it starts, and
# then crashes. So does the version "picky", but only for the key "a".
LEDGER = """
import json, os, pathlib
file, version = pathlib.Path(os.environ["BROOD_DATA_DIR"], "count"), os.environ["V"]
botches = version == "botches" or (version, os.environ.get("BROOD_KEY")) == ("picky", "a")
count = 0
def say(**line):
    os.write(3, json.dumps(line).encode() + b"\\n")
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "end_handoff" and botches:
        file.write_text("botched")
        say(type="save", id=1, state=-100)
    elif message["type"] == "end_handoff":
        count = message["state"]
    elif message["type"] == "saved":
        raise SystemExit(1)
    elif message["type"] == "message":
        count += 1
        with file.open("a") as output:
            output.write("x")
        if version == "stateless":
            say(type="reply", id=message["id"], body=[version, file.read_text()])
        else:
            say(type="reply", id=message["id"], body=[count, file.read_text()], state=count)
"""


def apply_ledger(cluster, directory, version, **fields):
    command = ["/usr/bin/python3", "-Sc", LEDGER]
    entry = {"name": "room", "command": command, "channel": True, "files": "saved"}
    (directory / "room.json").write_text(json.dumps(entry | {"env": {"V": version}} | fields))
    return cluster.run("apply", "-f", str(directory / "room.json"), timeout=120 * cluster.slow)


@pytest.mark.cluster(kind=ManagedCluster, agents=1)
def test_a_failed_trial_leaves_states_and_files_as_they_were(cluster, tmp_path):
    assert apply_ledger(cluster, tmp_path, "1", count="on_demand").returncode == 0
    for key in "ab":
        assert call(cluster, key) == [1, "x"]
    assert cluster.run("stop", "room/b").returncode == 0

    broken = apply_ledger(cluster, tmp_path, "botches", count="on_demand")
    assert broken.returncode == 10, broken.stderr
    for key in "ab":
        assert call(cluster, key) == [2, "xx"]

    picky = apply_ledger(cluster, tmp_path, "picky", count="on_demand")
    assert picky.returncode == 0 and "room/a has failed" in picky.stderr, picky.stderr
    assert cluster.run("rollback", "room", timeout=120 * cluster.slow).returncode == 0
    for key in "ab":
        assert call(cluster, key) == [3, "xxx"]


# Spoils its state when it starts, and then answers calls without storing anything.
SPOILER = """
import json, os
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "end_handoff":
        os.write(3, b'{"type":"save","state":-100}\\n')
    if message["type"] == "message":
        os.write(3, json.dumps({"type": "reply", "id": message["id"], "body": 0}).encode() + b"\\n")
"""


@pytest.mark.cluster(kind=ManagedCluster, agents=2)
@pytest.mark.parametrize("has_served", (False, True), ids=("requested", "called"))
@pytest.mark.parametrize("loss", ("agent", "node"))
def test_only_service_keeps_a_trial_whose_agent_or_node_is_lost(
    cluster, tmp_path, loss, has_served
):
    assert apply_ledger(cluster, tmp_path, "1", count="on_demand").returncode == 0
    assert call(cluster, "a") == [1, "x"]
    assert cluster.run("stop", "room/a").returncode == 0

    entry = json.loads((tmp_path / "room.json").read_text())
    entry["command"] = ["/usr/bin/python3", "-Sc", SPOILER]
    entry["update"] = {"stable_ms": 600000, "deadline_ms": 1200000}
    cluster.api("POST", "/v1/apply", {"children": [entry]}, status=(200, 202))
    wait_until("it has saved", lambda: cluster.api("GET", path("a") + "/state") == -100)
    cluster.api("PUT", path("a"))
    if has_served:
        assert call(cluster, "a") == 0
    node = cluster.child("room/a")["node"]
    if loss == "agent":
        cluster.kill(f"agent-{node}")
    else:
        cluster.kill_node(node)
    rollback = cluster.run("rollback", "room", timeout=120 * cluster.slow)
    assert rollback.returncode == 0, rollback.stderr
    assert call(cluster, "a")[0] == (-99 if has_served else 2)


# A POST adds a page. The version "botches" first deletes all pages.
WIKI = """
import glob, http.server, os
os.chdir(os.environ["BROOD_DATA_DIR"])
if os.environ["V"] == "botches":
    for page in glob.glob("page*"):
        os.remove(page)
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        open("page-" + self.path[1:], "w").close()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(" ".join(sorted(glob.glob("page*"))).encode())
address = os.environ["BROOD_ADDRESS"], int(os.environ["BROOD_PORT_HTTP"])
http.server.socketserver.TCPServer(address, Handler).serve_forever()
"""


@pytest.mark.cluster(kind=ManagedCluster, agents=2)
@pytest.mark.parametrize("is_visited", (False, True), ids=("unvisited", "visited"))
def test_only_a_visitor_keeps_the_files_of_a_trial_whose_node_is_lost(cluster, is_visited):
    def release(version, **update):
        entry = {
            "name": "wiki",
            "count": "on_demand",
            "command": ["/usr/bin/python3", "-Sc", WIKI],
            "env": {"V": version},
            "ports": {"http": 0},
            "expose": "http",
            **ISOLATED_IF_POSSIBLE,
            "saves": {"durable_responses": True, "interval_ms": 1000},
            "update": update,
        }
        cluster.api("POST", "/v1/apply", {"children": [entry]}, status=(200, 202))

    def add_page(page):
        head = request(line=f"POST /{page} HTTP/1.0", host="a--wiki.localhost")
        with contextlib.closing(visit(head)) as client:
            return client.read_response()

    def newest_version():
        return cluster.child("wiki/a")["files"]["versions"][0]["number"]

    release("1")
    start_proxy(cluster)
    cluster.api("PUT", "/v1/services/wiki/keys/a")
    assert add_page(1) == (200, b"page-1")
    assert cluster.run("stop", "wiki/a").returncode == 0

    intact = newest_version()
    release("botches", stable_ms=600000, deadline_ms=1200000)
    wait_until("it is ready", lambda: cluster.child("wiki/a")["state"] == "running")
    wait_until("the damage is saved", lambda: newest_version() > intact)
    if is_visited:
        assert add_page(2) == (200, b"page-2")
    cluster.kill_node(cluster.child("wiki/a")["node"])
    rollback = cluster.run("rollback", "wiki", timeout=120 * cluster.slow)
    assert rollback.returncode == 0, rollback.stderr
    assert add_page(3) == (200, b"page-2 page-3" if is_visited else b"page-1 page-3")

    # The outcome, the rollout and the status name the command for the other choice.
    command = re.search("'brood (files restore wiki [^']*)'", rollback.stderr)[1]
    assert ("--before-release 2" if is_visited else "--undo") in command
    assert command in cluster.run("rollout", "show", "wiki@2").stdout
    assert command in cluster.run("status").stdout
    if not is_visited:  # it has been put back, so this would only discard page 3
        assert cluster.run(*"files restore wiki --before-release 2".split()).returncode == 3
    restore = cluster.run(*command.split(), timeout=120 * cluster.slow)
    assert restore.returncode == 0, restore.stderr
    assert add_page(4) == (200, b"page-1 page-4" if is_visited else b"page-4")
    assert command not in cluster.run("status").stdout


@pytest.mark.cluster(kind=ManagedCluster, agents=1)
def test_a_sleeper_whose_files_cannot_be_restored_is_not_woken_for_a_trial(cluster, tmp_path):
    local = {"count": "on_demand", "files": "local"}
    assert apply_ledger(cluster, tmp_path, "1", **local).returncode == 0
    assert call(cluster, "a") == [1, "x"]
    assert cluster.run("stop", "room/a").returncode == 0

    tried = apply_ledger(cluster, tmp_path, "botches", **local)
    assert tried.returncode == 0 and "room/brood-trial" in tried.stdout, tried.stdout
    assert cluster.run("rollback", "room", timeout=120 * cluster.slow).returncode == 0
    assert call(cluster, "a") == [2, "xx"]


def test_a_rollback_discards_only_what_a_child_has_stored_before_it_served(cluster, tmp_path):
    def count():
        return cluster.api("POST", "/v1/names/room/call?timeout_ms=30000", b"1")

    assert apply_ledger(cluster, tmp_path, "1", update={"stable_ms": 0}).returncode == 0
    assert count() == [1, "x"]
    assert apply_ledger(cluster, tmp_path, "botches").returncode == 10
    assert count() == [2, "xx"]

    # A call that stores no state has still changed the file.
    entry = json.loads((tmp_path / "room.json").read_text())
    entry |= {"env": {"V": "stateless"}, "update": {"stable_ms": 600000, "deadline_ms": 1200000}}
    cluster.api("POST", "/v1/apply", {"children": [entry]}, status=(200, 202))
    wait_until("the new process answers", lambda: count()[0] == "stateless")
    written = count()[1]
    assert apply_ledger(cluster, tmp_path, "2", update={"stable_ms": 0}).returncode == 0
    assert count()[1] == written + "x"


def test_a_child_whose_clients_are_unseen_keeps_the_writes_of_a_failed_release(cluster, tmp_path):
    ready = {"type": "command", "command": ["/bin/true"]}
    fields = {"ports": {"http": 0}, "ready": ready, "update": {"stable_ms": 0, "max_failures": 1}}
    assert apply_ledger(cluster, tmp_path, "1", **fields).returncode == 0
    assert cluster.api("POST", "/v1/names/room/call?timeout_ms=30000", b"1") == [1, "x"]

    fields["command"] = ["/usr/bin/python3", "-Sc", SPOILER]
    fields["ready"] = {"type": "command", "command": ["/bin/false"], "timeout_ms": 3000}
    release = apply_ledger(cluster, tmp_path, "2", **fields)
    assert release.returncode == 10
    assert "brood files restore room --before-release 2" in release.stderr
    assert cluster.api("GET", "/v1/children/room/state") == -100


def test_a_faulty_release_reaches_few_keys_and_a_good_one_replaces_them_together(cluster, tmp_path):
    """One key at a time would take 80 seconds."""

    def apply(version, rest):
        command = ["/bin/sh", "-c", f"touch {tmp_path}/{version}.$BROOD_KEY; {rest}"]
        entry = {"name": "room", "count": "on_demand", "command": command}
        return cluster.run("apply", "-f", "-", "--timeout", "40s", stdin=json.dumps(entry))

    def reached(version):
        return len(list(tmp_path.glob(f"{version}.*")))

    assert apply(1, "exec sleep 1000").returncode == 0
    assert cluster.run("start", *(f"room/k{number}" for number in range(40))).returncode == 0
    assert apply(2, "exec sleep 1000").returncode == 0
    assert reached(2) == 40
    assert cluster.run("stop", "room/k0").returncode == 0

    assert apply(3, "sleep 0.5; exit 1").returncode != 0
    assert 3 <= reached(3) <= 6
    service = cluster.api("GET", "/v1/services/room")
    assert service["ready"] >= 39 and not service["mixed"]
