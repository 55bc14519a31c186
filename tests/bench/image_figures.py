"""Keys from an image, beside isolated keys that run the same program from the node."""

import hashlib
import os
import pathlib
import re
import subprocess
import tarfile
import time

from tests.bench.bench import group, median, report
from tests.bench.secured_figures import SecuredBrood, follower_of
from tests.bench.wake_figures import deploy
from tests.lib import images
from tests.lib.cluster import child_path

PYTHON = os.path.realpath("/usr/bin/python3")
WAKES = 100
# Replies with the pid of its process.
WORKER = """
import json, os
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "message":
        reply = {"type": "reply", "id": message["id"], "body": os.getpid()}
        os.write(3, json.dumps(reply).encode() + b"\\n")
"""


def push(bench, cluster, program, *trees):
    """Makes an image that has a program of this machine in /usr/bin."""
    path = pathlib.Path(bench.directory(), "image.tar")
    path.write_bytes(
        images.layer(images.with_libraries(program, f"usr/bin/{os.path.basename(program)}"))
    )
    with tarfile.open(path, "a") as archive:
        for name in "/etc/ld.so.cache", *trees:
            archive.add(name)
    done = cluster.run("artifact", "push", str(path), timeout=300)
    assert done.returncode == 0, done.stderr
    return {"blob": hashlib.sha256(path.read_bytes()).hexdigest()}


def call(cluster, service, key):
    return cluster.api("POST", f"/v1/services/{service}/keys/{key}/call", {}, timeout=120)


def wake_ms(cluster, service):
    cluster.api("POST", child_path(f"{service}/one") + "/stop?wait", timeout=60)
    began = time.perf_counter()
    call(cluster, service, "one")
    return (time.perf_counter() - began) * 1000


def cpu_ms(pid):
    """The CPU time of a key's program and of its runner, which a busy machine hardly changes."""
    runner = (
        pathlib.Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()[1]
    )
    paths = [pathlib.Path(f"/proc/{each}/schedstat") for each in (pid, runner)]
    return sum(int(path.read_text(encoding="ascii").split()[0]) for path in paths) / 1e6


def program_kib(pid, kind):
    """Adds up the pages of the process's executable code that smaps lists under this name."""
    maps = pathlib.Path(f"/proc/{pid}/smaps").read_text(encoding="utf-8")
    pattern = rf"^\S+ r-xp [^\n]* /[^\n]*\n(?:[A-Z][^\n]*\n)*?{kind}: +(\d+)"
    return sum(map(int, re.findall(pattern, maps, re.MULTILINE)))


def compare_wakes(cluster, name, command, image):
    """Alternates between the two, so that both meet the same noise."""
    fields = {"placement": {"require": ["node == n1"]}}
    deploy(cluster, f"{name}-host", isolation=True, command=command, **fields)
    inside = [f"/usr/bin/{os.path.basename(command[0])}", *command[1:]]
    deploy(cluster, f"{name}-image", image=image, command=inside, **fields)
    times, costs = {"host": [], "image": []}, {"host": [], "image": []}
    for root in times:
        call(cluster, f"{name}-{root}", "one")
    for _ in range(WAKES):
        for root, series in times.items():
            series.append(wake_ms(cluster, f"{name}-{root}"))
            costs[root].append(cpu_ms(cluster.wait_state(f"{name}-{root}/one", "running")["pid"]))
    for root, series in times.items():
        report(f"wake_{name}_from_{root}_cpu", median(costs[root]), "ms")
        report(f"wake_{name}_from_{root}", median(series), "ms")


@group
def image_figures(bench):
    if os.geteuid() != 0:
        bench.skip("isolation needs root")
        return
    cluster = SecuredBrood(bench)
    with follower_of(cluster):
        counter = str(cluster.public_copy(os.path.join(bench.options.tools, "tests/bench/counter")))
        image = push(bench, cluster, counter)
        compare_wakes(cluster, "c", [counter], image)
        modules = subprocess.check_output(
            [PYTHON, "-c", "import os; print(os.__file__)"], text=True
        )
        image = push(bench, cluster, PYTHON, os.path.dirname(modules))
        compare_wakes(cluster, "python", [PYTHON, "-Sc", WORKER], image)
        # A page that both keys map counts half. With a copy for each key, Pss would equal Rss.
        second = call(cluster, "python-image", "two")
        report("second_key_code_mapped", program_kib(second, "Rss"), "KiB")
        report("second_key_code_share", program_kib(second, "Pss"), "KiB")
