"""Runs the commands of each page in PAGES, in the page's order, on the machines that it names.
A machine is a network namespace with its own /etc and /var/lib. Each block of commands begins with
where it runs: "# on server 1", "# on each node", "# on your machine" or "# anywhere". The pages
that begin with ./quickstart run in one shell on one machine."""

import http.client
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import time

import pytest

from tests.lib.harness import ROOT, expect, remark, run
from tests.lib.isolation import run_isolated
from tests.system.operating import stand_ins
from tests.system.operating.stand_ins import MACHINES, PATIENCE_S


class Machine:
    def __init__(self, kind, number, scratch):
        self.number, self.name = number, f"{kind}{number}"
        place = os.path.join(scratch, self.name)
        shutil.copytree("/etc", place + "/etc", symlinks=True)
        with open(place + "/etc/passwd", "a", encoding="ascii") as users, open(
            place + "/etc/group", "a", encoding="ascii"
        ) as groups:
            users.write("brood:x:64700:64700::/:/bin/false\n")
            groups.write("brood:x:64700:\n")
        for directory in ("/etc/brood", "/lib", "/run", "/log", "/home"):
            os.makedirs(place + directory, exist_ok=True)
        binds = " && ".join(
            f"mount --bind {place}/{source} {target}"
            for source, target in (
                ("etc", "/etc"),
                ("lib", "/var/lib"),
                ("run", "/run"),
                ("log", "/var/log"),
            )
        )
        self.holder = subprocess.Popen(
            [
                "unshare",
                "--net",
                "--mount",
                "--propagation",
                "private",
                "sh",
                "-c",
                f"{binds} && ip link set lo up && echo ready && exec sleep infinity",
            ],
            stdout=subprocess.PIPE,
        )
        if self.holder.stdout.readline() != b"ready\n":
            raise OSError(f"no machine can be made for {self.name}")
        run(
            "ip",
            "link",
            "add",
            self.name,
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "netns",
            str(self.holder.pid),
        )
        run("ip", "link", "set", self.name, "master", "br0", "up")
        inside = ("nsenter", "-t", str(self.holder.pid), "-n", "ip")
        run(*inside, "addr", "add", MACHINES[kind, number] + "/24", "dev", "eth0")
        run(*inside, "link", "set", "eth0", "up")
        self.place = place

    def shell(self, commands, environment):
        return subprocess.run(
            [
                "nsenter",
                "-t",
                str(self.holder.pid),
                "-n",
                "-m",
                "bash",
                "-euc",
                "cd " + self.place + "/home\n" + commands,
            ],
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=3 * PATIENCE_S,
            check=False,
        )


# ---------------------------------------------------------------- the page


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```$", page, re.M | re.S)


def places(machines, commands):
    where = re.match(
        r"# (?:(anywhere|on your machine)|on (each|)\s?(server|node)(?: (\d))?)\n", commands
    )
    if where is None:
        raise AssertionError(f"this block does not say where it runs:\n{commands}")
    if where.group(1):
        return [machines["desk", 1]]
    if where.group(2):
        return [machines[where.group(3), number] for number in (1, 2, 3)]
    return [machines[where.group(3), int(where.group(4))]]


def run_page(page, machines, environment):
    """Returns how the last block ended."""
    for commands in blocks(page, "sh"):
        for machine in places(machines, commands):
            done = machine.shell(
                re.sub(r"^N=1$", f"N={machine.number}", commands, flags=re.M), environment
            )
            if done.returncode != 0:
                raise AssertionError(
                    f"on {machine.name}, exit code {done.returncode}:\n{commands}\n"
                    f"{done.stdout}{done.stderr}"
                )
        for line in re.findall(r"^export (.*)$", commands, re.M):
            environment.update(
                word.replace("$PWD", machine.place + "/home").split("=") for word in line.split()
            )
    return done


# The cluster that ./quickstart starts. test_quickstart.py tests that script itself.
QUICKSTART = f"""
ln -s "$BROOD_BUILD" build
ln -s {ROOT}/examples examples
brood dev --servers 3 --agents 3 --data-dir "$PWD/.brood" >/var/log/dev.log 2>&1 &
until [ "$(brood nodes 2>/dev/null | grep -c ' ready ')" = 3 ]; do kill -0 $!; sleep 0.1; done
trap "kill -CONT \\$(cat .brood/server-*.pid); kill $!; wait" EXIT
brood apply -f {ROOT}/examples/examples.json --wait
"""


def try_after_quickstart(page, machines, environment):
    """A command must succeed, unless "# exits with N" follows it. "# prints TEXT" is checked."""
    script, begun = "".join(blocks(page, "sh")), time.monotonic()
    script = re.sub(r"(.*)  # exits with (\d+)", r"code=0; \1 || code=$?; [ $code = \2 ]", script)
    script = re.sub(r"(.*)  # prints (.*)", r'[ "$(\1 | xargs)" = "\2" ]', script)
    done = machines["desk", 1].shell(f"{QUICKSTART}set -x\n{script}", environment)
    if done.returncode != 0 or not script:
        raise AssertionError(f"exit code {done.returncode}:\n{done.stdout}{done.stderr}")
    return f"{len(blocks(page, 'sh'))} blocks of commands, {time.monotonic() - begun:.1f} s"


def try_cluster_setup(page, machines, environment):
    begun = time.monotonic()
    last = run_page(page, machines, environment)
    took = time.monotonic() - begun
    found = machines["desk", 1].shell("brood ps; brood nodes; brood cluster", environment).stdout
    if (
        "(forbidden" not in last.stderr
        or "other" in found
        or len(re.findall(r"^front.*running", found, re.M)) != 3
    ):
        raise AssertionError(
            "the token has not deployed under its supervisor alone:\n"
            f"{last.stdout}{last.stderr}{found}"
        )
    if len(re.findall(r"^n\d .*ready", found, re.M)) != 3 or found.count(":4700") < 3:
        raise AssertionError(f"there are not three servers and three nodes:\n{found}")
    count = len(re.findall(r"\b(?:brood [a-z]|scp |cat |export )", "".join(blocks(page, "sh"))))
    return f"{count} commands, {took:.1f} s"


def try_operating(page, machines, environment):
    # A warden refuses a reload if the machine is too slow to start an agent within the lease.
    page = page.replace("bootstrap-expect = 3\n", "bootstrap-expect = 3\nlease-ms = 30000\n")
    run_page(page, machines, environment)
    return (
        f"{len(blocks(page, 'sh'))} blocks of commands, "
        f"{check_metrics(machines['desk', 1].place + '/home')} figures"
    )


PAGES = {
    "README.md": try_after_quickstart,
    "docs/tutorials/getting-started.md": try_after_quickstart,
    "docs/tutorials/workers.md": try_after_quickstart,
    "docs/guides/cluster-setup.md": try_cluster_setup,
    "docs/guides/operating.md": try_operating,
}
MANUAL = {"docs/tutorials/getting-started.md"}  # takes half a minute


def check_metrics(home):
    """Each figure of the alert rules is one that the leader has."""
    context = ssl.create_default_context(cafile=home + "/ca.pem")
    with open(home + "/reader.token", encoding="ascii") as file:
        headers = {"Authorization": "Bearer " + file.read().strip()}

    def get(address, path):
        connection = http.client.HTTPSConnection(address, timeout=PATIENCE_S, context=context)
        connection.request("GET", path, headers=headers)
        return connection.getresponse().read().decode()

    leader = json.loads(get("10.0.0.1:4700", "/v1/cluster"))["leader"]["http"]
    known = set(re.findall(r"^# TYPE (\w+)", get(leader, "/metrics"), re.M))
    with open(os.path.join(ROOT, "packaging/prometheus/brood.rules.yml"), encoding="utf-8") as file:
        named = set(re.findall(r"\bbrood_\w+", file.read()))
    if not named or named - known:
        raise AssertionError(f"no server has these figures of the rules: {sorted(named - known)}")
    return len(named)


def try_page(build, name, scratch):
    for command in (
        "link add br0 type bridge",
        "addr add 10.0.0.254/24 dev br0",
        "link set br0 up",
    ):
        run("ip", *command.split())
    os.mkdir(scratch + "/bin")
    for tool in ("systemctl", "scp"):
        with open(f"{scratch}/bin/{tool}", "w", encoding="utf-8") as file:
            file.write(f'#!/bin/sh\nexec {sys.executable} {stand_ins.__file__} {tool} "$@"\n')
        os.chmod(f"{scratch}/bin/{tool}", 0o755)
    environment = dict(
        os.environ, PATH=f"{scratch}/bin:{build}:{os.environ['PATH']}", BROOD_BUILD=build
    )
    environment.pop("BROOD_ADDR", None)
    machines = {key: Machine(*key, scratch) for key in MACHINES}
    remark(PAGES[name]((ROOT / name).read_text("utf-8"), machines, environment))


@pytest.mark.root
@pytest.mark.needs("nsenter", "ip", "curl")
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "page",
    [pytest.param(page, marks=pytest.mark.manual) if page in MANUAL else page for page in PAGES],
)
def test_the_commands_of_the_page_work(options, directory, page):
    passed = run_isolated(lambda: try_page(options.build, page, directory), seconds=None)
    expect(passed, f"the commands of {page} failed; see the captured output")
