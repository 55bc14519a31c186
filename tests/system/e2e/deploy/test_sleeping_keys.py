"""Requests that need a key's process, its output or its name, while the key is asleep."""

import concurrent.futures
import contextlib
import subprocess

import pytest

from tests.lib.cluster import child_path
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect, send_request
from tests.system.e2e.deploy.test_keys import SPEC, deploy, output
from tests.system.e2e.deploy.test_on_demand import call, path, wait_asleep
from tests.system.e2e.security.test_authorization import holder

pytestmark = pytest.mark.cluster(servers=1, agents=1)


def test_keys_are_found_by_part_of_their_name_and_show_their_size(cluster):
    def listed(query):
        return cluster.api("GET", f"/v1/services/room/keys?{query}")

    def names(target):
        return [item["name"] for item in cluster.api("GET", target)["items"]]

    deploy(cluster, key_pattern=".+")
    cluster.api("PUT", "/v1/services/room-b?wait", SPEC | {"count": "on_demand"})
    cluster.api("PUT", "/v1/services/room-b/keys/alice/state", b"1")
    cluster.api("PUT", "/v1/children/rooms", SPEC, 201)
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        keys = [f"k{number}" for number in range(1001)] + ["Alice", "malice"]
        list(pool.map(lambda key: cluster.api("PUT", path(key) + "/state", b"123"), keys))
    call(cluster, "slice", body=b"12")
    wait_until("the state is stored", lambda: listed("q=slice")["items"][0]["data_bytes"] == 2)

    first = listed("q=LICE&limit=2")
    second = listed(f"q=LICE&cursor={first['next_cursor']}")
    found = [(item["key"], item["data_bytes"]) for item in first["items"] + second["items"]]
    assert (found, second["next_cursor"]) == ([("Alice", 3), ("malice", 3), ("slice", 2)], None)
    assert listed("q=room")["items"] == []
    assert cluster.api("GET", "/v1/services/room")["data_bytes"] == 3 * len(keys) + 2

    assert names("/v1/search?q=ALICE") == ["room-b/alice", "room/Alice", "room/malice"]
    assert names("/v1/search?q=lice&workload=room") == ["room/Alice", "room/malice", "room/slice"]
    assert names("/v1/search?q=lice&kind=keyless") == []
    for text, omits in (("k1", False), ("room/k", True)):
        assert cluster.api("GET", f"/v1/search?q={text}")["omits_sleeping_keys"] == omits

    everything = ["room-b/alice", "rooms", "room/slice", *(f"room/{key}" for key in keys)]
    assert output(cluster, "ps --prefix roo -o name").split() == sorted(everything)
    for prefix in ("m", "room/m"):
        assert output(cluster, f"ps room --prefix {prefix} -o name") == "room/malice\n"
    assert "/scale" in cluster.api("PATCH", "/v1/services/room", {"replicas": 1}, 400)["detail"]
    assert names("/v1/children?prefix=room/m") == ["room/malice"]
    assert names("/v1/children?prefix=room&keyless") == ["rooms"]


@pytest.mark.release
@pytest.mark.timeout(900)
def test_a_search_that_reaches_its_limit_of_keys_continues_on_the_next_page(cluster):
    def create(keys):
        with contextlib.closing(connect(cluster.address())) as connection:
            for key in keys:
                assert send_request(connection, "PUT", path(key) + "/state", 1).status < 300

    deploy(cluster, max_workers=300_000)
    keys = [f"k{number}" for number in range(200_000)] + ["zoe"]
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(create, (keys[first::16] for first in range(16))))
    first = cluster.api("GET", "/v1/services/room/keys?q=oe")
    assert first["items"] == []
    rest = cluster.api("GET", f"/v1/services/room/keys?q=oe&cursor={first['next_cursor']}")
    assert ([item["key"] for item in rest["items"]], rest["next_cursor"]) == (["zoe"], None)
    assert [item["name"] for item in cluster.api("GET", "/v1/search?q=oe")["items"]] == ["room/zoe"]
    assert output(cluster, "ps room --prefix z -o name") == "room/zoe\n"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, agents=1)
def test_a_command_says_so_if_its_key_does_not_wake_in_time(cluster):
    def run(command):
        return cluster.run(*command.split(), server=follower, stdin="", timeout=90)

    follower = cluster.wait_leader() % 3 + 1
    never = {"type": "command", "command": ["false"], "timeout": "10m"}
    cluster.put_untried_service("room", SPEC | {"count": "on_demand", "ready": never})
    for key in "ann", "bob":
        cluster.api("PUT", path(key) + "/state", b"1")
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for done in pool.map(run, ("exec room/ann -- true", "signal room/bob WINCH")):
            assert done.returncode != 0 and "within 25 s" in done.stderr, done


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_only_a_request_that_can_succeed_wakes_a_key(cluster):
    follower = cluster.wait_leader() % 3 + 1
    reader, operator = holder(cluster, "r", "read all"), holder(cluster, "o", "operate all")
    deploy(cluster, idle="1s")
    cluster.api("PUT", path("ann") + "/state", b"1")
    ann, signal = child_path("room/ann"), {"signal": "SIGWINCH"}
    for method, target, body, headers, status in (
        ("POST", ann + "/signal", signal, reader, 403),
        ("POST", ann + "/signal", signal, operator | {"If-Match": '"1"'}, 412),
        ("POST", ann + "/signal?dry_run", signal, operator, 200),
        ("POST", ann + "/reload", None, operator, 409),
        ("POST", ann + "/move", {"node": "nowhere"}, operator, 404),
        ("GET", ann + "/exec?command=true&dry_run", None, operator, 403),
    ):
        response = cluster.request(method, target, body, follower, headers)
        assert response.status == status, response
    assert cluster.child("room/ann")["epoch"] in (0, None)

    assert cluster.request("POST", ann + "/signal", signal, follower, operator).status == 200
    wait_asleep(cluster, 1)
    assert "no node other than" in cluster.api("POST", ann + "/move", {}, 409)["detail"]
    assert cluster.api("GET", path("ann"))["asleep"]
    # It lasts longer than the key may be idle.
    command = ("sh", "-c", "sleep 3; echo $BROOD_KEY")
    done = cluster.run("exec", "room/ann", "--", *command, server=follower, stdin="")
    assert (done.returncode, done.stdout) == (0, "ann\n"), done

    broken = {"count": "on_demand", "command": ["/nonexistent"]}
    cluster.put_untried_service("broken", broken)
    cluster.run("start", "broken/ann")
    cluster.run("stop", "broken/ann")
    done = cluster.run("exec", "broken/ann", "--", "true")
    assert done.returncode != 0 and "/nonexistent" in done.stderr, done


def test_a_request_that_ends_while_its_key_wakes_does_nothing(cluster, tmp_path):
    gate, trace = tmp_path / "gate", tmp_path / "trace"
    ready = {"type": "command", "command": ["test", "-e", str(gate)]}
    spec = {
        "count": "on_demand",
        "command": ["sleep", "1000"],
        "ready": ready,
        "reload": {"signal": "SIGWINCH"},
    }
    cluster.put_untried_service("room", spec)
    gate.touch()
    for command in ("start room/ann", "stop room/ann", "start room/bob", "stop room/bob"):
        output(cluster, command)
    gate.unlink()

    target = child_path("room/bob") + "/reload?wait&timeout_ms=300"
    assert "within 0.3 s" in cluster.api("POST", target, None, 409)["detail"]

    command = [cluster.brood, "--server", cluster.url(), "exec", "room/ann", "--", "touch", trace]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as client:
        cluster.wait_state("room/ann", "starting")
        client.kill()
    gate.touch()
    cluster.wait_state("room/ann", "running")
    output(cluster, "exec room/ann -- true")
    assert not trace.exists()


def test_the_log_of_a_service_has_the_keys_that_were_used_last(cluster, tmp_path):
    def use(key):
        call(cluster, key, body=b"null")
        cluster.api("POST", child_path(f"room/{key}") + "/stop?wait")

    def started(text):
        return [line.split()[3] for line in text.splitlines() if "| started" in line]

    deploy(cluster)
    use("first")
    assert started(output(cluster, "logs room --since 1h")) == ["first"]
    keys = [f"k{number}" for number in range(100)]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(use, keys))
    text = output(cluster, "logs room")
    assert sorted(started(text)) == sorted(keys) and "only the 100 that were used last" in text

    # A key that wakes is followed from then on, and its earlier output is not repeated.
    followed = tmp_path / "followed"
    with followed.open("w") as file:
        command = [cluster.brood, "--server", cluster.url(), "logs", "room", "--follow"]
        follower = subprocess.Popen(command, stdout=file)
    wait_until("it has begun", lambda: len(started(followed.read_text())) == len(keys))
    for key in ("first", "k0", "first", "last"):
        use(key)
    wait_until("all is shown", lambda: len(started(followed.read_text())) >= len(keys) + 4)
    assert sorted(started(followed.read_text())[len(keys) :]) == ["first", "first", "k0", "last"]
    follower.terminate()
    follower.wait()
