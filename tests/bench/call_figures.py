"""Calls to on-demand counters, beside a SQLite-backed Durable Object on workerd:

    npm install --prefix /tmp/workerd --ignore-scripts workerd@1.20261211.1
    tests/bench/run --workerd /tmp/workerd/node_modules/@cloudflare/*/bin/workerd durable_figures

Neither system uses TLS. brood has one node, and is called through its leader."""

import contextlib
import os
import pathlib
import subprocess

from tests.bench.bench import HERE, group, process_cpu_ms, report, request_json
from tests.lib.harness import free_port, kill_all, wait_until

LOADS = ((1, 1, 1), (3, 32, 1), (3, 32, 32))  # brood's servers, callers, keys
CALL_PATH = "/v1/services/counter/keys/k%d/call"


@contextlib.contextmanager
def brood_counters(bench, servers, *arguments):
    """Yields the address to call, a function that kills the workers, and the agent's pid."""
    cluster = bench.cluster(servers=servers, agents=1, lease_ms=15000)
    try:
        command = [os.path.join(bench.options.tools, "tests/bench/counter"), *arguments]
        spec = {"name": "counter", "count": "on_demand", "channel": True, "command": command}
        cluster.api("PUT", "/v1/services/counter?wait", spec, (200, 201))

        def crash():
            pids = [child["pid"] for child in cluster.children("service=counter", specs=False)]
            assert pids and all(pids), f"the workers' pids are {pids}"
            kill_all(pids)

        yield cluster.address(cluster.leader()), crash, cluster.pid("agent-n1")
    finally:
        cluster.stop()


@contextlib.contextmanager
def workerd_counters(bench):
    """Yields the address to call, a function that kills workerd and starts it again, and None."""
    address, directory = f"127.0.0.1:{free_port()}", bench.directory()
    command = [bench.options.workerd, "serve", os.path.join(HERE, "workerd.capnp")]
    command += [f"--socket-addr=http={address}", f"--directory-path=data={directory}"]
    with contextlib.ExitStack() as running:

        def restart():
            running.close()
            log = running.enter_context(open(os.path.join(directory, "workerd.log"), "ab"))
            process = running.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
            running.callback(process.kill)

        restart()
        yield address, restart, None


def read_total(address, keys):
    """The sum of the counters. Waits for those that are starting."""

    def read_all():
        replies = [request_json(address, "POST", CALL_PATH % key, "0") for key in range(keys)]
        assert all(status == 200 for status, _ in replies), replies
        return [total for _, total in replies]

    return sum(wait_until("the counters reply", read_all))


def measure(bench, kind, counters, callers, keys):
    """Reports the rate, and checks that every call was counted. Unless `kind` is "plain", the
    totals must survive SIGKILL."""
    name, result = f"{kind}_call_c{callers}_keys_{keys}", pathlib.Path(bench.directory(), "result")
    with counters as (address, crash, agent):
        assert read_total(address, keys) == 0, f"{name}: the counters do not start at 0"
        before_ms = agent and process_cpu_ms(agent)
        bench.wrk(
            name,
            f"http://{address}",
            callers,
            "call.lua",
            CALL_PATH=CALL_PATH,
            KEYS=str(keys),
            IDEMPOTENT=str(kind == "idempotent"),
            RESULT=str(result),
        )
        agent_ms = agent and process_cpu_ms(agent) - before_ms
        if kind != "plain":
            crash()
        total = read_total(address, keys)
    replies, errors = map(int, result.read_text().split())
    assert errors == 0, f"{name}: {errors} calls failed"
    # Each caller may have had a call in progress when wrk stopped.
    assert 0 < replies <= total <= replies + callers, f"{name}: {replies} replies, total {total}"
    if agent:
        report(f"{name}_agent_cpu", 1000 * agent_ms / replies, "us")


@group
def call_figures(bench):
    """Calls that store nothing."""
    for servers, callers, keys in LOADS:
        measure(bench, "plain", brood_counters(bench, servers), callers, keys)


@group
def durable_figures(bench):
    """Calls that store a state, without and with an Idempotency-Key. workerd replicates nothing."""
    if not bench.options.workerd:
        bench.skip("--workerd was not given (see tests/bench/call_figures.py)")
    for servers, callers, keys in LOADS:
        if bench.options.workerd and not bench.is_other:
            measure(bench, "workerd", workerd_counters(bench), callers, keys)
        for kind in ("durable", "idempotent"):
            measure(bench, kind, brood_counters(bench, servers, "durable"), callers, keys)
