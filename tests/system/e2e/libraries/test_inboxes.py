"""Inboxes that are full, whose keys are removed, or that a backup does not have."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import wait_until

pytestmark = [pytest.mark.cluster(servers=1, agents=1), pytest.mark.timeout(180)]

# A room notes the numbers that it hears, and those that come back. A message can make it wait for a
# file, send an answer of the same size, or delete its key.
ROOM = """
import os, sys, time, brood

def handle(worker, request):
    while "gate" in request and not os.path.exists(f"{sys.argv[1]}/{request['gate']}"):
        open(f"{sys.argv[1]}/{worker.key}-waits", "w").close()
        time.sleep(0.05)
    for body in request.get("send", []):
        worker.send("room", {**body, "pad": "x" * request.get("bytes", 0)}, key=request["to"])
    if "number" in request:
        worker.state["heard"].append(request["number"])
    if request.get("hops"):
        worker.send("room", {**request, "hops": request["hops"] - 1}, key=worker.sender[5:])
    if "delete" in request:
        worker.delete()
    return os.getpid()

def come_back(worker, message, error):
    worker.state["returned"].append(message.body["number"])

brood.run(handle, state={"heard": [], "returned": []}, on_undelivered=come_back)
"""
LARGE = 60000  # three such messages make an inbox busy, and five fill it


@pytest.fixture(name="gates")
def deploy_rooms(cluster):
    gates = f"{cluster.directory}/gates"
    os.mkdir(gates)
    os.chmod(gates, 0o777)
    command = ["/usr/bin/python3", "-c", ROOM, gates]
    spec = {"command": command, "count": "on_demand", "channel": True, "may_call": ["room"]}
    cluster.api("PUT", "/v1/services/room", spec)
    return gates


def call(cluster, key, body, timeout_ms=90000, **options):
    path = f"/v1/services/room/keys/{key}/call?timeout_ms={timeout_ms}"
    return cluster.api("POST", path, body, timeout=100, **options)


def tell(cluster, sender, key, *bodies, size=0):
    return call(cluster, sender, {"send": bodies, "to": key, "bytes": size})


def noted(cluster, key, what="heard"):
    """Does not wake the key."""
    return cluster.api("GET", f"/v1/services/room/keys/{key}/state", status=(200, 404)).get(what)


def block(cluster, gates, key, sender="porter"):
    """Keeps the key in the handler of message 0, until `release`."""
    tell(cluster, sender, key, {"gate": "open", "number": 0})
    wait_until("the handler waits", lambda: os.path.exists(f"{gates}/{key}-waits"))


def release(gates):
    open(f"{gates}/open", "w", encoding="ascii").close()


def test_a_busy_inbox_makes_the_clients_of_its_sender_wait_even_while_that_sleeps(cluster, gates):
    block(cluster, gates, "slow")
    for number in 1, 2, 3:
        tell(cluster, "alice", "slow", {"number": number}, size=LARGE)
    cluster.run("stop", "room/alice").check_returncode()

    refusal = call(cluster, "alice", {"number": 9}, timeout_ms=300, status=429)
    assert "'room/slow', whose inbox is full" in refusal["detail"]
    assert cluster.api("GET", "/v1/services/room/keys/alice")["asleep"]
    call(cluster, "porter", {})  # its message was there before the inbox became busy
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(tell, cluster, "alice", "slow", {"number": 4})
        release(gates)
        waiting.result()
    wait_until("all have arrived", lambda: noted(cluster, "slow") == [0, 1, 2, 3, 4])
    assert not noted(cluster, "alice")


def test_a_full_inbox_delays_a_commit_and_restarts_nothing(cluster, gates):
    block(cluster, gates, "slow")
    pid = call(cluster, "relay", {})
    for number in range(1, 13):
        order = {"number": number, "send": [{"number": number}], "to": "slow", "bytes": LARGE}
        tell(cluster, "alice", "relay", order)
        if number <= 5:  # a batch would be accepted as a whole
            wait_until("it is passed on", lambda n=number: n in (noted(cluster, "relay") or []))
    call(cluster, "relay", {}, timeout_ms=4000, status=429)
    assert noted(cluster, "relay") == [1, 2, 3, 4, 5]

    release(gates)
    wait_until("all have arrived", lambda: noted(cluster, "slow") == list(range(13)))
    assert call(cluster, "relay", {}) == pid


def test_two_keys_with_full_inboxes_keep_answering_each_other(cluster, gates):
    pids = {key: call(cluster, key, {}) for key in ("ping", "pong")}
    for key, other in ("ping", "pong"), ("pong", "ping"):
        # It sends from its inbox, so that no client has to wait for that.
        orders = [{"send": [{"number": n, "hops": 4}], "to": other} for n in range(1, 8)]
        tell(cluster, "porter", key, {"gate": "open"}, *({**o, "bytes": LARGE} for o in orders))
    release(gates)
    for key in pids:
        wait_until("all hops are made", lambda k=key: len(noted(cluster, k) or []) == 7 * 5, 120)
        assert sorted(noted(cluster, key)) == sorted(list(range(1, 8)) * 5)
    assert {key: call(cluster, key, {}) for key in pids} == pids


@pytest.mark.parametrize("flags", [[], ["--purge"]])
def test_removing_a_key_returns_its_messages_to_a_sleeping_sender(cluster, gates, flags):
    block(cluster, gates, "slow", sender="alice")
    tell(cluster, "alice", "slow", {"number": 1}, {"number": 2})
    cluster.run("stop", "room/alice").check_returncode()
    with ThreadPoolExecutor() as pool:
        removal = pool.submit(cluster.run, "rm", "room/slow", *flags, timeout=90)
        wait_until("they are back", lambda: noted(cluster, "alice", "returned") == [0, 1, 2])
        tell(cluster, "alice", "slow", {"number": 3})
        release(gates)  # the handler of a returned message must have no effect
        removal.result().check_returncode()
    wait_until("a new key has the later one", lambda: noted(cluster, "slow") == [3])


def test_a_key_that_deletes_itself_leaves_its_messages_to_a_new_one(cluster, gates):
    block(cluster, gates, "once", sender="alice")
    tell(cluster, "alice", "once", {"number": 1, "delete": 1}, {"number": 2}, {"number": 3})
    release(gates)
    wait_until("a new key has the rest", lambda: noted(cluster, "once") == [2, 3])
    assert not noted(cluster, "alice", "returned")


@pytest.mark.cluster(servers=1, agents=1, lease_ms=20_000)
def test_a_worker_that_outlives_its_agent_and_the_servers_does_not_repeat_a_message(cluster, gates):
    block(cluster, gates, "slow", sender="alice")
    tell(cluster, "alice", "slow", {"number": 1})
    backup = f"{cluster.directory}/backup"
    cluster.run("cluster", "snapshot", "save", backup).check_returncode()
    release(gates)
    wait_until("those in the backup are handled", lambda: noted(cluster, "slow") == [0, 1])
    pids = {key: call(cluster, key, {}) for key in ("alice", "slow")}

    cluster.restore(backup, meanwhile=lambda: cluster.kill("agent-n1"))
    tell(cluster, "alice", "slow", {"number": 2})
    wait_until("all have arrived", lambda: 2 in (noted(cluster, "slow") or []))
    assert noted(cluster, "slow") == [0, 1, 2]
    assert call(cluster, "alice", {}) == pids["alice"] and call(cluster, "slow", {}) != pids["slow"]


@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_after_a_restore_a_surviving_worker_neither_repeats_nor_loses_a_message(cluster, gates):
    block(cluster, gates, "slow", sender="alice")
    tell(cluster, "alice", "slow", {"number": 1})
    backup = f"{cluster.directory}/backup"
    cluster.run("cluster", "snapshot", "save", backup).check_returncode()
    release(gates)
    wait_until("those in the backup are handled", lambda: noted(cluster, "slow") == [0, 1])
    os.unlink(f"{gates}/slow-waits")
    tell(cluster, "alice", "slow", {"gate": "later", "number": 2}, {"number": 3})
    wait_until("the handler waits", lambda: os.path.exists(f"{gates}/slow-waits"))

    cluster.restore(backup)
    open(f"{gates}/later", "w", encoding="ascii").close()
    tell(cluster, "alice", "slow", {"number": 4})
    wait_until("all have arrived", lambda: 4 in (noted(cluster, "slow") or []))
    assert noted(cluster, "slow") == [0, 1, 2, 3, 4]
