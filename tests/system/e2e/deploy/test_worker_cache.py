"""`max_running` is the size of a cache: unused workers give way, and requests wait for that."""

import itertools
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib import harness
from tests.lib.counters import SERVICE, Counters
from tests.lib.harness import DEADLINE_S, remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_on_demand import call, deploy, path

pytestmark = pytest.mark.cluster(servers=1, agents=2, lease_ms=10_000)

# Replies at once. The body "hold" delays the reply until the file $V exists, and a number sets an
# alarm for that date.
WORKER = """
import json, os, time
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    reply = {"type": "reply", "id": message.get("id"), "body": "done"}
    if message.get("body") == "hold":
        open(os.environ["V"] + "." + os.environ["BROOD_KEY"], "w")
        while not os.path.exists(os.environ["V"]):
            time.sleep(0.05)
    elif isinstance(message.get("body"), int) and message["body"] > 1:
        reply["alarm_at"] = message["body"]
    if message["type"] in ("message", "alarm"):
        os.write(3, json.dumps(reply | {"state": message["type"]}).encode() + b"\\n")
"""


def deploy_workers(cluster, **fields):
    """Returns the file that ends each "hold"."""
    release = cluster.public_directory() / "release"
    release.parent.chmod(0o777)
    command = ["/usr/bin/python3", "-Sc", WORKER]
    deploy(cluster, str(release), command=command, handoff_timeout_ms=0, **fields)
    cluster.wait_tried()
    return release


def awake_keys(cluster):
    workers = cluster.children("service=room")
    return "".join(sorted(each["key"] for each in workers if each["state"] == "running"))


def expect_awake(cluster, keys):
    wait_until(f"only {keys} are awake", lambda: awake_keys(cluster) == keys)


def now_ms():
    return int(time.time() * 1000)


def test_the_worker_that_has_been_unused_longest_on_any_node_gives_way(cluster):
    deploy_workers(cluster, on_demand={"max_running": 4})
    for key in "abcdcab":
        call(cluster, key)
        time.sleep(0.5 * cluster.slow)  # reported ages are as inexact as the reports are late
    for key, awake in ("e", "abce"), ("f", "abef"), ("d", "bdef"):
        call(cluster, key)
        expect_awake(cluster, awake)
    assert cluster.api("PUT", path("g"))["address"]
    expect_awake(cluster, "defg")
    assert not cluster.problems()


def test_a_worker_does_not_give_way_before_it_has_handled_an_accepted_message(cluster):
    top = cluster.public_directory()
    top.chmod(0o777)
    script = f"""
        read -r line <&3
        until test -e {top}/go; do sleep 0.05; done
        echo "$line" >>{top}/read
        echo "$line" | sed s/message/reply/ >&3
        exec sleep 1000
    """
    limits = {"max_running": 1}
    deploy(cluster, command=["/bin/sh", "-c", script], handoff_timeout_ms=0, on_demand=limits)
    cluster.api("PUT", path("a"))
    cluster.api("POST", "/v1/names/room%2Fa/messages", b'"accepted"', 202)
    cluster.api("PUT", path("b"), status=429)
    (top / "go").touch()
    wait_until("b is awake", lambda: cluster.run("start", "room/b").returncode == 0)
    assert "accepted" in (top / "read").read_text()


def hold_without_a_caller(cluster, release, key):
    cluster.api("PUT", path(key))
    cluster.api("POST", f"{path(key)}/call?timeout_ms=200", b'"hold"', 504)
    wait_until("the handler runs", release.with_suffix(f".{key}").exists)


def test_a_handler_keeps_its_worker_awake_after_its_caller_has_left(cluster):
    release = deploy_workers(cluster, on_demand={"max_running": 1, "idle_ms": 200})
    hold_without_a_caller(cluster, release, "a")
    cluster.api("PUT", path("b"), status=429)
    assert awake_keys(cluster) == "a"
    release.touch()
    expect_awake(cluster, "")


def test_a_health_check_ends_a_handler_that_hangs(cluster):
    check = ["/bin/sh", "-c", '! rm "$V.$BROOD_KEY.hung"']
    health = {"command": check, "interval_ms": 100, "failures": 1}
    release = deploy_workers(cluster, health=health, on_demand={"max_running": 1})
    hold_without_a_caller(cluster, release, "a")
    release.with_suffix(".a.hung").touch()
    wait_until("b gets the place", lambda: cluster.run("start", "room/b").returncode == 0)


@pytest.mark.parametrize("verdict", ["exit 0", "sleep 60"])
def test_an_unused_worker_gives_way_although_many_older_ones_are_busy(cluster, verdict):
    check = ["/bin/sh", "-c", f"case $BROOD_KEY in busy*) {verdict};; *) exit 1;; esac"]
    deploy_workers(cluster, on_demand={"max_running": 12, "busy": {"command": check}})
    busy = [f"busy{number}" for number in range(8)]
    for key in [*busy, *"abcd", "new"]:
        call(cluster, key)
    assert "".join(busy) in awake_keys(cluster)


def test_a_busy_check_that_cannot_run_is_reported_and_prevents_only_idle_sleep(cluster):
    limits = {"max_running": 1, "idle_ms": 200, "busy": {"command": ["/no/such/check"]}}
    deploy_workers(cluster, on_demand=limits)
    call(cluster, "a")
    wait_until("status reports it", lambda: "child_incident" in cluster.problems())
    assert "busy check" in cluster.problems()["child_incident"]
    assert awake_keys(cluster) == "a"
    call(cluster, "b")
    expect_awake(cluster, "b")


def test_a_slow_start_keeps_its_place_only_while_a_request_waits_for_it(cluster):
    ready = {"type": "command", "command": ["/bin/sh", "-c", 'test "$BROOD_KEY" = b -o -e "$V"']}
    release = deploy_workers(cluster, ready=ready, on_demand={"max_running": 2})
    with ThreadPoolExecutor() as pool:
        slow = pool.submit(call, cluster, "slow")
        try:
            wait_until("it is starting", lambda: cluster.children("service=room"))
            assert cluster.run("call", "room/left", "1", "-t", "1s").returncode != 0
            call(cluster, "b")
        finally:
            release.touch()
        assert slow.result() == "done"
    expect_awake(cluster, "bslow")


def test_a_burst_of_short_calls_beyond_the_limit_waits_and_succeeds(cluster):
    counters = Counters(cluster, 40, idle_ms=300_000, max_running=2)
    counters.release("v0")

    def call_once(key):
        with counters.connect(1) as connection:
            counters.call(connection, key)

    with ThreadPoolExecutor(len(counters.keys)) as pool:
        list(pool.map(call_once, counters.keys))
    counters.check_no_call_failed()
    assert len(counters.records("start")) == len(counters.keys), "starts without a call"


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1, lease_ms=10_000)
def test_requests_are_refused_and_alarms_overdue_only_while_every_worker_is_in_use(cluster):
    release = deploy_workers(cluster, on_demand={"max_running": 1})
    follower = cluster.wait_leader() % 3 + 1
    call(cluster, "t", body=str(now_ms() + 5000).encode())
    with ThreadPoolExecutor() as pool:
        held = pool.submit(cluster.api, "POST", path("a") + "/call?timeout_ms=90000", b'"hold"')
        try:
            wait_until("the worker is in use", release.with_suffix(".a").exists)
            put = pool.submit(cluster.api, "PUT", path("c"), status=429)
            problem = call(cluster, "b", 429, server=follower)
            assert "max_running" in problem["detail"] and problem["delivered"] == "no"
            assert "max_running" in put.result()["detail"]
            assert "workers_refused" in cluster.problems()
            wait_until("status reports the alarm", lambda: "wakeups_overdue" in cluster.problems())
        finally:
            release.touch()
        assert held.result() == "done"
    wait_until("no problem is left", lambda: not cluster.problems())
    assert call(cluster, "b", server=follower) == "done"


def test_a_worker_that_was_woken_for_an_alarm_is_the_first_to_give_way(cluster):
    deploy_workers(cluster, on_demand={"max_running": 3})
    call(cluster, "t", body=str(now_ms() + int(6000 * cluster.slow)).encode())
    for key in "abc":
        time.sleep(0.5 * cluster.slow)  # reported ages are as inexact as the reports are late
        call(cluster, key)
    expect_awake(cluster, "bct")
    wait_until("the alarm has fired", lambda: "alarm" in cluster.get(path("t") + "/state").text)
    call(cluster, "d")
    expect_awake(cluster, "bcd")


@pytest.mark.cluster(servers=1, agents=1, lease_ms=10_000)
def test_unused_workers_give_way_when_the_machine_runs_out_of_memory(cluster):
    if not harness.isolate_mounts():
        pytest.skip("cannot create a mount namespace")
    cluster.stop()
    cluster.start()  # in that namespace
    release = deploy_workers(cluster)
    meminfo = release.with_name("meminfo")
    meminfo.write_text("MemTotal: 8000000 kB\nMemAvailable: 100000 kB\n")
    with ThreadPoolExecutor() as pool:
        held = pool.submit(call, cluster, "a", body=b'"hold"')
        wait_until("the worker is in use", release.with_suffix(".a").exists)
        for key in "bc":
            call(cluster, key)
        expect_awake(cluster, "abc")
        harness.call("mount", "--bind", meminfo, "/proc/meminfo")
        try:
            expect_awake(cluster, "a")
        finally:
            harness.call("umount", "-l", "/proc/meminfo")
            release.touch()
        assert held.result() == "done"


def visit_while_alarms_fire(cluster, users, seconds, alarms):
    """The service has the default settings, and the calls have the default timeout."""
    counters = Counters(cluster, 0, idle_ms=None)
    spec = {field: counters.spec("v0")[field] for field in ("count", "command", "env", "channel")}
    cluster.api("PUT", f"/v1/services/{SERVICE}", spec, (200, 201))
    servers = itertools.cycle(cluster.numbers())

    def call_all(keys, body):
        began = time.monotonic()
        with ThreadPoolExecutor(32) as pool:
            list(pool.map(counters.send, keys, itertools.repeat(body), servers))
        counters.check_no_call_failed()
        return time.monotonic() - began

    # All alarms must be set before they are due, so a sample shows how long that takes.
    timers = [f"timer{number}" for number in range(alarms)]
    sample = timers[:1000]
    needed_s = call_all(sample, "read") * len(timers) / len(sample)
    due_s = time.time() + 1.5 * needed_s + 2
    call_all(timers, f"alarm-{int(due_s * 1000)}")

    def visit(number):
        time.sleep(max(0, due_s + number * seconds / users - time.time()))  # the rate of arrivals
        began = time.monotonic()
        counters.send(f"user{number}", "add", next(servers))
        return time.monotonic() - began

    with ThreadPoolExecutor(200) as pool:
        visits = pool.map(visit, range(users))
        wait_until(
            "each alarm has fired",
            lambda: len({record.key for record in counters.records("alarm")}) == alarms,
            seconds=needed_s * 10 + seconds + DEADLINE_S,
            every=0.25,
        )
        last_alarm_s = time.time() - due_s
        latencies = sorted(visits)
    remark(
        f"{users} users in {seconds} s: median {latencies[users // 2] * 1000:.0f} ms, maximum "
        f"{latencies[-1] * 1000:.0f} ms; the last of {alarms} alarms after {last_alarm_s:.1f} s"
    )
    counters.check_no_call_failed()
    assert counters.records("overlap") == [], "second processes of a key"
    assert len(counters.records("alarm")) == alarms, "alarms have fired twice"
    assert [call.result for call in counters.calls[-users:]] == [1] * users
    wait_until("no problem is left", lambda: not cluster.problems())


@pytest.mark.timeout(180)
@pytest.mark.alone
def test_more_users_and_alarms_than_max_running_cause_no_error(cluster):
    visit_while_alarms_fire(cluster, users=150, seconds=5, alarms=150)


@pytest.mark.release
@pytest.mark.timeout(1200)
@pytest.mark.cluster(servers=3, agents=2, lease_ms=10_000)
@pytest.mark.parameters(users=5000, seconds=60, alarms=10_000)
def test_thousands_of_users_and_alarms_cause_no_error(cluster, options):
    visit_while_alarms_fire(cluster, options.users, options.seconds, options.alarms)
