"""On a secured cluster: a burst of calls to new keys, and messages between keys."""

import concurrent.futures
import os
import time

from tests.bench.bench import group, median, note, report
from tests.bench.secured_figures import SecuredBrood, follower_of
from tests.lib.burst import ECHO, call_new_keys, connected_clients
from tests.lib.harness import wait_until

CALLS, PACED_CLIENTS = 600, 32
KEYS, MESSAGES_PER_KEY, WARM_UP_S = 64, 4, 3
SERIES = 200

# Passes each message on until its period is over, and counts those that arrive within the period.
RELAY = f"""
import time, brood
def handle(worker, message):
    if message is None:
        return worker.state["count"]
    if message == "series":
        for _ in range({SERIES}):
            worker.send("relay", "one", key="last")
        return None
    if message == "one":
        worker.state["count"] += 1
        return None
    now = time.time()
    worker.state["count"] += message["from"] <= now < message["until"]
    if now < message["until"]:
        for step in message["steps"]:
            to = (message["at"] + step) % {KEYS}
            worker.send("relay", {{**message, "at": to, "steps": [step]}}, key=f"k{{to}}")
brood.run(handle, state={{"count": 0}})
"""


def deploy(cluster, name, **fields):
    entry = {"count": "on_demand", "channel": True, "on_demand": {"max_running": 1000}}
    cluster.api("PUT", f"/v1/services/{name}?wait", entry | fields, timeout=120)


def time_calls(cluster, server, client_count):
    deploy(cluster, "echo", command=ECHO)
    try:
        with connected_clients(cluster.address(server), client_count) as clients:
            return call_new_keys(clients, "echo", CALLS)
    finally:
        cluster.api("DELETE", "/v1/services/echo?purge&wait", timeout=300)


@group
def burst_figures(bench):
    """600 simultaneous calls to new keys, beside 600 that arrive 32 at a time."""
    cluster = SecuredBrood(bench)
    os.chmod(cluster.directory, 0o755)  # the keys' users have their directories below it
    with follower_of(cluster) as follower:
        for role, server in ("leader", cluster.wait_leader()), ("follower", follower):
            rounds = [
                [time_calls(cluster, server, count) for count in (PACED_CLIENTS, CALLS)]
                for _ in range(bench.options.repeats)
            ]
            report(f"paced_calls_{role}", median([pair[0] for pair in rounds]), "s")
            report(f"burst_calls_{role}", median([pair[1] for pair in rounds]), "s")


def call(cluster, server, key, body):
    path = f"/v1/services/relay/keys/{key}/call?timeout_ms=60000"
    return cluster.api("POST", path, body, server=server, timeout=90)


def commit_index(cluster):
    """That of a write, because the metric can lag by more than a short series takes."""
    response = cluster.request("PUT", "/v1/services/relay/keys/marker/state", {})
    return int(response.headers["X-Brood-Index"])


def measure_series(cluster, server):
    """Messages between two keys keep their order, and share no commit with those of other keys."""
    for key in "first", "last":
        call(cluster, server, key, b"null")
    first_index = commit_index(cluster)
    call(cluster, server, "first", b'"series"')
    state = "/v1/services/relay/keys/last/state"
    wait_until("all have arrived", lambda: cluster.api("GET", state) == {"count": SERIES}, 120)
    report(
        "raft_entries_per_message_2_keys", (commit_index(cluster) - first_index) / SERIES, "entries"
    )


@group
def message_figures(bench):
    """64 keys in Python pass 256 messages around, and store a count with each."""
    cluster = SecuredBrood(bench)
    os.chmod(cluster.directory, 0o755)  # the keys' users read the library below it
    with follower_of(cluster) as follower:
        deploy(cluster, "relay", command=["/usr/bin/python3", "-c", RELAY], may_call=["relay"])

        def call_all(make_body):
            def call_one(number):
                return call(cluster, follower, f"k{number}", make_body(number))

            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                return list(pool.map(call_one, range(KEYS)))

        def index_at(moment):
            time.sleep(max(0, moment - time.time()))
            return commit_index(cluster)

        measure_series(cluster, follower)
        call_all(lambda _: b"null")
        began = time.time() + WARM_UP_S
        period = {"from": began, "until": began + bench.seconds}
        steps = [1 + 2 * number for number in range(MESSAGES_PER_KEY)]
        call_all(lambda number: {**period, "at": number, "steps": steps})
        if time.time() > began:
            note("some keys began to send only after the measurement had begun")
        first_index = index_at(began)
        entries = index_at(period["until"]) - first_index
        count = sum(call_all(lambda _: b"null"))
        assert count > 0, "no message has arrived"
        report("messages_between_64_keys", count / bench.seconds, "1/s")
        report("raft_entries_per_message", entries / count, "entries")
