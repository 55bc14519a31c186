"""What the groups of figures share: registration, output, clusters and load generators."""

import collections
import os
import re
import subprocess
import tempfile
import time

from tests.bench import verdict
from tests.lib.cluster import DevCluster
from tests.lib.harness import free_port
from tests.lib.programs import NOWHERE, fetch

HERE = os.path.dirname(os.path.abspath(__file__))
GROUPS = {}
FIGURES = {"this": {}, "other": {}}  # of each build: name → verdict.Figure
NAMED_ONLY = set()  # groups that take long: measured when they are named
measured = "this"  # the build whose turn it is


def group(function):
    GROUPS[function.__name__] = function
    return function


def named_only(function):
    NAMED_ONLY.add(function.__name__)
    return group(function)


def report(name, value, unit):
    FIGURES[measured].setdefault(name, verdict.Figure(unit, [])).values.append(value)
    print(f"{'other_' if measured == 'other' else ''}{name} {value:.6g} {unit}", flush=True)


def note(text):
    print(f"# {text}", flush=True)


def busy_share(seconds=0.3):
    """The share of all processors that is busy during `seconds`."""

    def ticks():
        with open("/proc/stat", encoding="ascii") as file:
            fields = [int(field) for field in file.readline().split()[1:9]]
        return sum(fields), fields[3] + fields[4]

    before = ticks()
    time.sleep(seconds)
    after = ticks()
    return 1 - (after[1] - before[1]) / max(1, after[0] - before[0])


def note_machine():
    """Prints the load, because figures from a busy machine are worth little."""
    load = os.getloadavg()
    note(
        f"machine: {os.cpu_count()} processors, load {load[0]:.2f} {load[1]:.2f}, "
        f"{busy_share():.0%} busy before this begins"
    )


def median(values):
    return percentile(values, 0.5)


class Table:
    """Collects several values per cell; prints one combined figure for each cell, then the
    table."""

    def __init__(self, title, columns):
        # columns: name → (unit, how several values become one)
        self.title = title
        self.columns = columns
        self.rows = {}

    def add(self, row, **values):
        cells = self.rows.setdefault(row, {})
        for column, value in values.items():
            cells.setdefault(column, []).append(value)

    def show(self):
        lines = [["", *(f"{name} ({unit})" for name, (unit, _) in self.columns.items())]]
        for row, cells in self.rows.items():
            line = [row]
            for name, (unit, combine) in self.columns.items():
                value = combine(cells[name]) if cells.get(name) else None
                if value is not None:
                    report(re.sub(r"[^a-z0-9]+", "_", f"{self.title}_{row}_{name}"), value, unit)
                line.append(
                    "-"
                    if value is None
                    else f"{value:.4g}"
                    if isinstance(value, float) and value < 1000
                    else f"{value:.0f}"
                )
            lines.append(line)
        note_table(lines)


def note_table(lines):
    widths = [max(len(line[i]) for line in lines) for i in range(len(lines[0]))]
    for line in lines:
        note(
            "| "
            + " | ".join(
                cell.ljust(widths[i]) if i == 0 else cell.rjust(widths[i])
                for i, cell in enumerate(line)
            )
            + " |"
        )


def note_verdicts(title, rows):
    """Prints a table of verdict.py, and returns how often each verdict stands in it."""
    counts = collections.Counter(row[-1] for row in rows[1:])
    if counts:
        note_table(rows)
        note(f"{title}: " + ", ".join(f"{count} {word}" for word, count in counts.most_common()))
    return counts


def note_results(skipped):
    """Prints the last tables, for the groups in `Bench.skipped`. Returns whether a target fails."""
    with open(os.path.join(HERE, "targets"), encoding="utf-8") as file:
        targets = verdict.parse_targets(file)
    unknown = targets.keys() - GROUPS.keys()
    assert not unknown, f"unknown groups in the file targets: {unknown}"
    note_verdicts("beside the other build", verdict.beside_other(**FIGURES))
    counts = note_verdicts("targets", verdict.beside_targets(FIGURES["this"], targets, skipped))
    for name, reasons in skipped.items():
        for reason in sorted(reasons):
            note(f"not measured in {name}: {reason}")
    return bool(counts["MISSED"] or counts["NO FIGURE"])


def percentile(values, share):
    return sorted(values)[min(len(values) - 1, int(len(values) * share))]


def request_json(address, method, path, body=None, timeout=10):
    """(status, JSON or text); a connection of its own. OSError when nobody answers."""
    answer = fetch(address, method, path, body, timeout)
    return (
        answer.status,
        answer.json if "json" in answer.headers.get("Content-Type", "") else answer.text,
    )


class Bench:
    """What a group gets. `options.build` is measured with the programs of `options.tools`.
    `is_other`: this is the build given with --beside, for which peers and bounds are left out."""

    def __init__(self, options, is_other=False):
        self.options, self.is_other = options, is_other
        self.group = None  # the one that runs
        self.skipped = {}  # of each group that has run: what it could not measure, and why
        self.seconds = options.seconds
        self.directories = []

    def skip(self, reason):
        """The group cannot measure all of its figures on this machine."""
        self.skipped[self.group].add(reason)
        note(f"not measured: {reason}")

    def directory(self):
        self.directories.append(tempfile.mkdtemp(prefix="brood-bench-", dir=self.options.scratch))
        return self.directories[-1]

    def cluster(self, **options):
        options = {"lease_ms": 3000, "election_ms": None, **options}  # the defaults of `brood dev`
        made = DevCluster(self.options, self.directory(), free_port(), **options)
        usage = subprocess.check_output([self.options.brood, "dev", "--help"], text=True)
        if "--no-proxy" not in usage:  # the build of --beside may be older than the proxy
            made.no_proxy_flags = ()
        made.start()
        return made

    def wrk(self, name, url, connections, script=None, host=None, token=None, **environment):
        command = [
            "wrk",
            "-t1",
            f"-c{connections}",
            f"-d{self.seconds}s",
            "--timeout",
            "5s",
            "--latency",
        ]
        command += ["-s", os.path.join(HERE, script)] if script else []
        command += ["-H", f"Host: {host}"] if host else []
        command += ["-H", f"Authorization: Bearer {token}"] if token else []
        done = subprocess.run(
            command + [url],
            capture_output=True,
            text=True,
            env=dict(os.environ, **environment),
            check=False,
        )
        rate = re.search(r"Requests/sec:\s+([\d.]+)", done.stdout)
        if not rate:
            note(f"{name}: wrk said {done.stdout[-200:]} {done.stderr[-200:]}")
            return 0.0
        wrong = re.search(r"Non-2xx or 3xx responses: (\d+)", done.stdout)
        success_rate = float(rate[1])
        if wrong:
            success_rate *= 1 - int(wrong[1]) / int(re.search(r"(\d+) requests in", done.stdout)[1])
        report(name, success_rate, "1/s")
        for part in ("50", "99"):
            value, unit = re.search(rf"\b{part}%\s+([\d.]+)(us|ms|s)\b", done.stdout).groups()
            report(f"{name}_p{part}", float(value) * {"us": 0.001, "ms": 1, "s": 1000}[unit], "ms")
        broken = re.search(r"Socket errors: (.*)", done.stdout)
        if wrong:
            report(f"{name}_errors", int(wrong.group(1)), "requests")
        if broken:
            note(f"{name}: socket errors {broken.group(1)}")
        return success_rate


def apply_nowhere(cluster, count, prefix="k", server=None):
    server = server or cluster.leader()
    for start in range(0, count, 1000):
        children = [
            {
                "name": f"{prefix}{i:05}",
                "command": ["/usr/bin/app", "--port", "8080"],
                "env": {"MODE": "prod", "COUNT": "0"},
                **NOWHERE,
            }
            for i in range(start, min(count, start + 1000))
        ]
        cluster.api("POST", "/v1/apply", {"children": children}, server=server)


def memory_kib(pid):
    fields = {"Rss": 0, "Pss": 0, "Private_Clean": 0, "Private_Dirty": 0}
    with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as file:
        for line in file:
            key = line.split(":")[0]
            if key in fields:
                fields[key] = int(line.split()[1])
    return fields["Rss"], fields["Pss"], fields["Private_Clean"] + fields["Private_Dirty"]


def cpu_ns(pid):
    total = 0
    for task in os.listdir(f"/proc/{pid}/task"):
        with open(f"/proc/{pid}/task/{task}/schedstat", encoding="ascii") as file:
            total += int(file.read().split()[0])
    return total


def process_cpu_ms(pid):
    """Unlike cpu_ns, this includes threads that have exited."""
    process_clock = ~pid << 3 | 2  # what clock_getcpuclockid(3) returns on Linux
    return time.clock_gettime_ns(process_clock) / 1e6
