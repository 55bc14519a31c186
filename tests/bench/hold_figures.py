"""How long one command, plan or tick holds a server's loop or its state lock."""

import subprocess

from tests.bench.bench import named_only, report


@named_only
def hold_figures(bench):
    """The longest CPU time for each kind, with 1,000, 10,000 and 100,000 replicas."""
    for records in ("1000", "10000", "100000"):
        command = [f"{bench.options.build}/tests/bench/holds", records]
        for line in subprocess.check_output(command, text=True).splitlines():
            name, value, _ = line.split(maxsplit=2)
            report(f"hold_{name}_{records}", float(value), "ms")
