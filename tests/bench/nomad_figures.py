"""brood compared with Nomad, at its defaults and tuned. The three clusters run one after another.

A measurement is a generator of (figure, value). It leaves the cluster ready and without children.
Start times are recorded by the children themselves, so they do not depend on either API."""

import contextlib
import functools
import json
import os
import shutil
import signal
import time

from tests.bench.bench import group, median, memory_kib, note, process_cpu_ms, report
from tests.bench.orchestrators import NODES, TIMEOUT_S, BroodCluster, NomadCluster
from tests.bench.verdict import short
from tests.lib.harness import call, kill_all, process_alive, wait_until
from tests.lib.isolation import run_isolated

STARTS = 5
REPLICAS = 4
LEADER_KILLS = 3
USAGE_S = 5  # brood's period for sampling resource usage
OUTAGE_S = 20  # of each of two phases; longer than brood's lease of 15 s
CLUSTER_LIMIT_S = 600

# figure: (its label in the table, its unit)
ROWS = {
    "cold_start": ("Cold start of the cluster until the first child runs", "s"),
    "server_memory": ("Idle server: memory (PSS)", "MiB"),
    "server_cpu": ("Idle server: CPU time", "ms/s"),
    "empty_node_memory": ("Node without children: memory (PSS)", "MiB"),
    "empty_node_cpu": ("Node without children: CPU time", "ms/s"),
    "start": ("Child submitted until it runs, median", "ms"),
    "restart": ("Child killed until it runs again, median", "ms"),
    "update": (f"Rolling update of {REPLICAS} replicas, each stable for 1 s", "s"),
    "update_missing": ("Rolling update: most replicas missing at once", "replicas"),
    "cut_off_moved": ("Node cut off: until its child runs elsewhere", "s"),
    "cut_off_downtime": ("Node cut off: time in which no copy runs", "s"),
    "cut_off_ran_twice": ("Node cut off: two copies ran at once", "boolean"),
    "frozen_moved": ("Agent frozen: until its child runs elsewhere", "s"),
    "frozen_downtime": ("Agent frozen: time in which no copy runs", "s"),
    "frozen_ran_twice": ("Agent frozen: two copies ran at once", "boolean"),
    "failover": ("Leader killed until the next accepted write, median", "ms"),
    "outage_running": (f"All servers down for {OUTAGE_S} s: still running, of 2", "children"),
    "outage_and_node_running": ("Then the third node is lost too: still running, of 2", "children"),
    "outage_recovery": ("Servers started again until both children run", "s"),
    "many_started": ("{total} children submitted until all run", "s"),
    "full_node_memory": ("Node with {per_node} children: memory (PSS)", "MiB"),
    "full_node_cpu": ("Node with {per_node} children: CPU time", "ms/s"),
}


def usage(cluster, **roles):
    """Yields the average memory and CPU time of the programs of each role, with their helpers."""
    pids = {
        role: [pid for program in programs for pid in cluster.processes(program)]
        for role, programs in roles.items()
    }
    before = {role: sum(map(process_cpu_ms, pids[role])) for role in roles}
    time.sleep(USAGE_S)
    after = {role: sum(map(process_cpu_ms, pids[role])) for role in roles}
    for role, programs in roles.items():
        yield f"{role}_cpu", (after[role] - before[role]) / USAGE_S / len(programs)
        yield f"{role}_memory", sum(memory_kib(pid)[1] for pid in pids[role]) / 1024 / len(programs)


@contextlib.contextmanager
def cut_off(cluster, node):
    """Drops all packets that the node sends."""
    rule = f"meta skgid {cluster.agent(node).options['group']} drop"
    chain = f"chain output {{ type filter hook output priority 0; {rule}; }}"
    call("nft", "-f", "-", input=f"table ip cut {{ {chain}; }}\n")
    yield
    call("nft", "delete", "table", "ip", "cut")


def cold_start(cluster, _):
    began = time.time()
    for server in cluster.servers():
        server.start()
    # A Nomad client that finds no leader waits 15 to 30 s before it tries again.
    wait_until("the servers accept a write", lambda: cluster.write(1), TIMEOUT_S)
    for node in NODES:
        cluster.agent(node).start()
    cluster.submit("first")
    yield "cold_start", cluster.wait_started("first").time - began
    cluster.delete("first")


def idle(cluster, _):
    time.sleep(2)
    yield from usage(cluster, server=cluster.servers(), empty_node=list(map(cluster.agent, NODES)))


def starts(cluster, _):
    """Each child is killed only once, so that no back-off applies."""
    names, durations, killed_at = [f"single{i}" for i in range(STARTS)], [], {}
    for name in names:
        began = time.time()
        cluster.submit(name)
        durations.append(cluster.wait_started(name).time - began)
        time.sleep(0.2)
    yield "start", 1000 * median(durations)
    for name in names:
        pid = cluster.wait_started(name).pid
        killed_at[name] = time.time()
        os.kill(pid, signal.SIGKILL)
        time.sleep(0.3)
    durations = [cluster.wait_started(name, 2).time - killed_at[name] for name in names]
    yield "restart", 1000 * median(durations)
    cluster.delete(*names)


def rolling_update(cluster, _):
    counts = []

    def all_replaced():
        counts.append(len(cluster.alive("web")))
        return len(cluster.recorded("web-new")) >= REPLICAS

    cluster.submit("web", REPLICAS, tag="web-old", rolling=True)
    cluster.wait_started("web-old", REPLICAS)
    wait_until("web is rolled out", lambda: cluster.is_rolled_out("web"), TIMEOUT_S, 0.2)
    began = time.time()
    cluster.submit("web", REPLICAS, tag="web-new", rolling=True)
    wait_until("all replicas are replaced", all_replaced, TIMEOUT_S)
    yield "update", cluster.recorded("web-new")[-1].time - began
    yield "update_missing", REPLICAS - min(counts)
    cluster.delete("web")


def node_loss(cluster, _):
    """At the same moment n1 is cut off and the agent of n2 is frozen. n3 takes over."""
    faults, originals, last_alive = {"cut_off": "n1", "frozen": "n2"}, {}, {}

    def replacement(node):
        return next((s for s in cluster.recorded(f"locked-{node}") if s.node == "n3"), None)

    def all_moved():
        last_alive.update((n, time.time()) for n, s in originals.items() if process_alive(s.pid))
        return all(map(replacement, originals))

    for node in faults.values():
        cluster.submit(f"locked-{node}", prefer=node)
        originals[node] = cluster.wait_started(f"locked-{node}")
        assert originals[node].node == node, f"the child did not start on {node}"
    time.sleep(2)
    frozen = cluster.supervising_pids(faults["frozen"])
    with cut_off(cluster, faults["cut_off"]):
        began = time.time()
        kill_all(frozen, signal.SIGSTOP)
        wait_until("both children run on n3", all_moved, TIMEOUT_S, 0.05)
        kill_all(frozen, signal.SIGCONT)
    for fault, node in faults.items():
        start = replacement(node)
        yield f"{fault}_moved", start.time - began
        yield f"{fault}_downtime", 0 if start.overlaps else start.time - last_alive[node]
        yield f"{fault}_ran_twice", start.overlaps
    cluster.delete(*(f"locked-{node}" for node in originals))


def failover(cluster, _):
    durations = []
    for _ in range(LEADER_KILLS):
        leader = cluster.wait_leader()
        write = functools.partial(cluster.write, leader % cluster.server_count + 1)
        began = time.time()
        cluster.server(leader).process.kill()
        wait_until("another server accepts a write", write, TIMEOUT_S, 0.005)
        durations.append(time.time() - began)
        cluster.server(leader).end()
        cluster.start(TIMEOUT_S)
        wait_until("the server is back", functools.partial(cluster.write, leader), TIMEOUT_S, 0.2)
        time.sleep(1)
    yield "failover", 1000 * median(durations)


def outage(cluster, _):
    """One child runs on n1 and one on n2. All servers fail, and later n3 is cut off as well."""
    names = {f"outage-{node}": node for node in NODES[:2]}
    for name, node in names.items():
        cluster.submit(name, require=node)
    cluster.wait_started("outage", len(names))
    time.sleep(2)
    for server in cluster.servers():
        server.end()
    time.sleep(OUTAGE_S)
    yield "outage_running", len(cluster.alive("outage"))
    with cut_off(cluster, NODES[2]):
        time.sleep(OUTAGE_S)
        yield "outage_and_node_running", len(cluster.alive("outage"))
    began = time.time()
    for server in cluster.servers():
        server.start()
    wait_until("both run", lambda: len(cluster.alive("outage")) >= len(names), TIMEOUT_S, 0.1)
    yield "outage_recovery", max(0, cluster.recorded("outage")[-1].time - began)
    cluster.wait_ready(TIMEOUT_S)
    cluster.delete(*names)


def many_children(cluster, options):
    """This must be the last measurement, because it leaves its children running."""
    total, began = options.per_node * len(NODES), time.time()
    for node in NODES:
        cluster.submit(f"many-{node}", options.per_node, require=node)
    wait_until("all run", lambda: len(cluster.alive("many")) >= total, TIMEOUT_S + total, 0.25)
    yield "many_started", cluster.recorded("many")[-1].time - began
    time.sleep(cluster.SETTLE_S)
    yield from usage(cluster, full_node=list(map(cluster.agent, NODES)))


ALL = (cold_start, idle, starts, rolling_update, node_loss, failover, outage, many_children)
# column: (the class of its cluster, its measurements). The tuning does not concern rolling updates
# or elections, so those are not repeated.
COLUMNS = {
    "brood": (BroodCluster, ALL),
    "Nomad": (NomadCluster, ALL),
    "Nomad tuned": (
        functools.partial(NomadCluster, tuned=True),
        [measurement for measurement in ALL if measurement not in (rolling_update, failover)],
    ),
}


def measure(bench, column):
    """Returns the figures of one cluster, and whether they are complete."""
    new_cluster, measurements = COLUMNS[column]
    directory = bench.directory()

    def run():
        cluster = new_cluster(bench.options, directory)
        for measurement in measurements:
            began = time.monotonic()
            for figure in measurement(cluster, bench.options):
                print(json.dumps(figure), file=results, flush=True)
            cluster.wait_ready(TIMEOUT_S)
            note(f"{column}: {measurement.__name__} took {time.monotonic() - began:.0f} s")

    with open(os.path.join(directory, "results"), "a+", encoding="ascii") as results:
        complete = run_isolated(run, CLUSTER_LIMIT_S + 3 * bench.options.per_node)
        results.seek(0)
        return dict(map(json.loads, results)), complete


def print_markdown(columns, per_node):
    def cell(value):
        if isinstance(value, bool):
            return "yes" if value else "no"
        return "–" if value is None else short(value)

    lines = [["figure", *columns], ["---", *["---:"] * len(columns)]]
    for figure, (label, unit) in ROWS.items():
        label = label.format(per_node=per_node, total=per_node * len(NODES))
        label += f", {unit}" if unit in ("s", "ms", "ms/s", "MiB") else ""
        lines.append([label, *(cell(figures.get(figure)) for figures in columns.values())])
    print("".join(f"\n| {' | '.join(line)} |" for line in lines), end="\n\n", flush=True)


@group
def nomad_figures(bench):
    """Starts, restarts, updates, failures and resource usage of brood and Nomad. Prints a Markdown
    table."""
    options = bench.options
    if bench.is_other:
        return
    if not options.nomad:
        bench.skip("no Nomad binary was given (--nomad PATH)")
        return
    if os.geteuid() != 0 or not shutil.which("nft"):
        bench.skip("the comparison with Nomad needs root, and nft (Debian: nftables)")
        return
    note(", ".join(call(p, "--version").splitlines()[0] for p in (options.brood, options.nomad)))
    columns, failed = {}, []
    for column in COLUMNS:
        columns[column], complete = measure(bench, column)
        failed += [] if complete else [column]
        for figure, value in columns[column].items():
            report(f"compared_{column.lower().replace(' ', '_')}_{figure}", value, ROWS[figure][1])
    print_markdown(columns, options.per_node)
    assert not failed, f"the measurements of {', '.join(failed)} failed; --keep keeps the logs"
