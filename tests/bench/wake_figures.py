"""Workers on demand in a secured cluster: a burst of calls to new keys, and messages between keys."""

import concurrent.futures
import time

from tests.bench.bench import group, median, note, report
from tests.bench.key_figures import metric
from tests.bench.secured_figures import SecuredBrood, follower_of
from tests.lib.burst import ECHO, call_new_keys, connected_clients

CALLS, PACED_CLIENTS = 600, 32
KEYS, MESSAGES_PER_KEY, WARM_UP_S = 64, 4, 3

# Passes each message on until its period is over, and counts those that arrive within the period.
RELAY = f"""
import time, brood
def handle(worker, message):
    if message is None:
        return worker.state["count"]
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
    with follower_of(cluster) as follower:
        for role, server in ("leader", cluster.wait_leader()), ("follower", follower):
            rounds = [
                [time_calls(cluster, server, count) for count in (PACED_CLIENTS, CALLS)]
                for _ in range(bench.options.repeats)
            ]
            report(f"paced_calls_{role}", median([pair[0] for pair in rounds]), "s")
            report(f"burst_calls_{role}", median([pair[1] for pair in rounds]), "s")


@group
def message_figures(bench):
    """64 keys in Python pass 256 messages around, and store a count with each."""
    cluster = SecuredBrood(bench)
    with follower_of(cluster) as follower:
        deploy(cluster, "relay", command=["/usr/bin/python3", "-c", RELAY], may_call=["relay"])

        def call_all(make_body):
            def call(number):
                path = f"/v1/services/relay/workers/k{number}/call?timeout_ms=60000"
                return cluster.api("POST", path, make_body(number), server=follower, timeout=90)

            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                return list(pool.map(call, range(KEYS)))

        def index_at(moment):
            time.sleep(max(0, moment - time.time()))
            return max(metric(cluster, "brood_raft_commit_index"))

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
