"""Migrates five Debian services from systemd to brood with the commands of
docs/guides/importing.md, while a client uses each service.

Before that, the units of tests/system/import/cases run under both, and must get the same arguments
and variables. systemd is process 1 of a machine as in tests/system/packages. Needs root,
debootstrap, overlayfs and a mirror."""

import contextlib
import itertools
import json
import os
import pathlib
import platform
import re
import shutil
import socket
import tempfile
import threading
import time

import pytest

from tests.lib.harness import ROOT, isolate_mounts
from tests.system.packages import test_packages as packages

run, wait_until = packages.run, packages.wait_until
# Package, unit and process have the same name: port, request, the beginning of the answer.
SERVICES = {
    "nginx": (80, b"GET / HTTP/1.0\r\n\r\n", b"HTTP/1.1 200"),
    "redis-server": (6379, b"INCR visits\r\n", b":"),
    "memcached": (11211, b"set a 0 0 1\r\nb\r\n", b"STORED"),
    "mosquitto": (1883, b"\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01a", b"\x20\x02\x00\x00"),
    "beanstalkd": (11300, b"use tube\r\n", b"USING"),
}
SHOW = """#!/bin/sh
{ printf '[%s]\\n' "$@"; id; umask; env | sort; } >/srv/shown/next &&
    mv /srv/shown/next /srv/shown/last
exec sleep 1d
"""
# Each supervisor has variables of its own, and brood gives root those of a user too.
OWN = re.compile(
    r"(BROOD_\w+|INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_EXEC_PID|MEMORY_PRESSURE_\w+|"
    r"PYTHONUNBUFFERED|LANG|PATH|HOME|USER|LOGNAME|SHELL)="
)
# An environment file has every sequence of three of these as a value.
PIECES = ["", "a", " ", "'b \\ c'", '"d \\" \\$ \\n"', "\\\\", "\\ ", "\\\n", "#", "$X=é"]
ENVIRONMENT = "".join(
    f"V{number}={''.join(pieces)}\n"
    for number, pieces in enumerate(itertools.product(PIECES, repeat=3))
) + (
    "  SPACED = a\r\nexport EXPORTED=1\n#A=1\n;B=1\nALONE\n1C=1\nD-E=1\nLINES='a\nb'\n"
    "OPTIONS=-a 'b c' \"\" d\\\\ e\nLAST=1"
)
ENVIRONMENT_UNIT = (
    "[Service]\nEnvironmentFile=-/etc\nEnvironmentFile=/opt/environment\nEnvironment=LAST=0\n"
    "ExecStart=/opt/show $OPTIONS $LINES\n"
)


def tree_with_services(trees):
    base = packages.tree_of(platform.freedesktop_os_release()["VERSION_CODENAME"], trees)
    tree = pathlib.Path(base + "-services")
    if not tree.with_suffix(".done").exists():
        shutil.rmtree(tree, ignore_errors=True)
        run("cp", "-a", base, str(tree))
        (tree / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n")
        (tree / "usr/sbin/policy-rc.d").chmod(0o755)
        run(
            "unshare",
            "--pid",
            "--fork",
            f"--mount-proc={tree}/proc",
            "chroot",
            str(tree),
            "sh",
            "-ec",
            "apt-get update; DEBIAN_FRONTEND=noninteractive apt-get install -y "
            "--no-install-recommends " + " ".join(SERVICES),
        )
        tree.with_suffix(".done").touch()
    return tree


def layer_with_brood(build, tree, folder):
    layer = pathlib.Path(folder, "brood")
    run("make", "-C", build, "install", f"DESTDIR={layer}")
    programs = [
        str(path)
        for path in layer.rglob("brood*")
        if path.is_file() and path.read_bytes().startswith(b"\x7fELF")
    ]
    # The warden is static.
    for library in map(
        pathlib.Path, set(re.findall(r"=> (/\S+)", run("ldd", *programs, check=False)))
    ):
        place = library.parent.resolve().relative_to("/") / library.name
        if not (tree / place).exists():
            (layer / place).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, layer / place)
    (layer / "opt").mkdir(exist_ok=True)
    (layer / "opt/show").write_text(SHOW)
    (layer / "opt/show").chmod(0o755)
    shutil.copytree(ROOT / "tests/system/import/cases", layer / "opt/cases")
    (layer / "opt/environment").write_bytes(ENVIRONMENT.encode())
    (layer / "opt/cases/environment-file").mkdir()
    (layer / "opt/cases/environment-file/input").write_text(ENVIRONMENT_UNIT)
    return layer


def start_brood(machine):
    machine.do(
        """set -e; command -v brood || ln -s /usr/local/bin/brood /usr/bin
        systemd-run --unit brood-one brood server --id 1 --http 127.0.0.1:4700 \
            --raft 127.0.0.1:4701 --bootstrap-expect 1 --data-dir /srv/server
        systemd-run --unit brood-node -p Delegate=yes -p KillMode=mixed brood agent \
            --servers http://127.0.0.1:4700 --data-dir /srv/agent --label host=$(hostname)"""
    )
    wait_until("the node is ready", lambda: "ready" in machine.do("brood node ls", check=False))


def compare_units(machine):
    def shown():
        wait_until("it has run", lambda: "last" in machine.do("ls /srv/shown"))
        return [
            line
            for line in machine.do("cat /srv/shown/last; rm /srv/shown/last").splitlines()
            if not OWN.match(line)
        ]

    def imported(arguments):
        return json.loads(machine.do(f"brood import -o json {arguments} 2>/dev/null"))

    machine.do("install -d -m 777 /srv/shown")
    for name in ("unit-quoting", "unit-ignored-lines", "unit-node-variables", "environment-file"):
        machine.do(
            f"cp /opt/cases/{name}/input /etc/systemd/system/{name}.service && "
            f"systemctl start {name}"
        )
        expected = shown()
        written = imported(f"{name}.service")
        loaded = imported(f"--running {name}")
        assert written == loaded, f"the file gives {written}, systemctl show {loaded}"
        machine.do(
            f"systemctl stop {name} && brood import {name}.service | brood apply --no-wait -f -"
        )
        got = shown()
        assert got == expected, (
            f"{name}: only under systemd {set(expected) - set(got)}, "
            f"only under brood {set(got) - set(expected)}"
        )
        machine.do(f"brood rm {name}")
        print(f"ok       {name} gets the same arguments and variables from both")
    edit = "/etc/systemd/system/unit-quoting.service"
    machine.do(
        "systemctl start unit-quoting && systemctl set-property unit-quoting TasksMax=77 && echo "
        f"Environment=KEPT=2 >>{edit}"
    )
    child = imported("--running unit-quoting")["children"][0]
    assert (child["limits"]["pids"], child["env"]["KEPT"]) == (
        77,
        "1",
    ), f"not what is in force: {child}"
    said = machine.do(
        f"sed -i s/tab/bat/ {edit}; brood import --running unit-quoting; "
        "systemctl stop unit-quoting"
    )
    assert "refused: unit-quoting: ExecStart" in said, said
    print("ok       --running gives what systemd has loaded, not what was edited since")


class Client(threading.Thread):
    """Asks a service every 5 ms, on a new connection."""

    def __init__(self, name):
        super().__init__(name=name, daemon=True)
        self.answers = []  # (time, bytes)
        self.start()

    def run(self):
        port, request, beginning = SERVICES[self.name]
        while True:
            with contextlib.suppress(OSError), socket.create_connection(
                ("127.0.0.1", port), 5
            ) as connection:
                connection.sendall(request)
                answer = connection.recv(4096)
                if answer.startswith(beginning):
                    self.answers.append((time.monotonic(), answer[:20]))
            time.sleep(0.005)

    def await_answer(self):
        count = len(self.answers)
        wait_until(f"{self.name} answers", lambda: len(self.answers) > count + 1)
        return count


def supervisors_of(machine, name):
    """Who has a process of this name. brood's are read first: if systemd's live after that, both
    lived at once."""
    found = []
    for supervisor, unit in (("brood", "brood-node"), ("systemd", name)):
        for directory, _, _ in os.walk(f"{machine.cgroup}/system.slice/{unit}.service"):
            with contextlib.suppress(OSError):  # it has just ended
                pids = pathlib.Path(directory, "cgroup.procs").read_text().split()
                if any(
                    pathlib.Path(f"/proc/{pid}/comm").read_text().strip() == name for pid in pids
                ):
                    found.append(supervisor)
                    break
    return tuple(found)


def follow(machine, client, title):
    """Runs the commands below a heading. Returns the longest time without an answer, and who ran
    the service meanwhile."""
    page = (
        (ROOT / "docs/guides/importing.md")
        .read_text("utf-8")
        .split(f"\n### {title}\n")[1]
        .split("\n##")[0]
    )
    script = "".join(re.findall(r"```sh\n(.*?)```", page, re.S)).replace(
        "redis-server", client.name
    )
    seen, done = [], threading.Event()

    def watch():
        while not done.wait(0.002):
            seen.append(supervisors_of(machine, client.name))

    threading.Thread(target=watch, daemon=True).start()
    first = client.await_answer()
    machine.do("set -e; cd\n" + script)
    client.await_answer()
    done.set()
    assert ("brood", "systemd") not in seen, f"two of {client.name} ran at once"
    times = [at for at, _ in client.answers[first:]]
    return max(later - earlier for earlier, later in zip(times, times[1:])), seen


def move_services(machine):
    with open(f"/proc/{machine.init}/ns/net", "rb") as network:
        assert packages.LIBC.setns(network.fileno(), packages.CLONE_NEWNET) == 0
    machine.do("systemctl start " + " ".join(SERVICES))
    listed = machine.do("brood import --running --check")
    assert (
        all(f"not checked: {name}:" in listed for name in SERVICES) and "journald" not in listed
    ), listed
    machine.do("cp /bin/sleep /opt/nginx && brood run twin -- /opt/nginx 1d")
    assert supervisors_of(machine, "nginx") == (
        "brood",
        "systemd",
    ), "two at once would not be noticed"
    machine.do("brood rm twin")
    wait_until("the twin is gone", lambda: supervisors_of(machine, "nginx") == ("systemd",))
    clients = {name: Client(name) for name in SERVICES}
    for name, client in clients.items():
        gap, seen = follow(machine, client, "Move a service")
        machine.do(f"systemctl start {name}")
        assert (seen[0], supervisors_of(machine, name)) == (
            ("systemd",),
            ("brood",),
        ), f"{name} has not moved for good"
        print(
            f"ok       {name:13} no answer for {gap * 1000:4.0f} ms; "
            f"never two in {len(seen)} looks",
            flush=True,
        )
    gap, seen = follow(machine, clients["redis-server"], "Return to systemd")
    assert seen[-1] == ("systemd",), "it has not gone back"
    visits = [int(answer[1:]) for _, answer in clients["redis-server"].answers]
    assert visits == sorted(set(visits)), "redis has lost writes"
    print(
        f"ok       redis-server goes back: no answer for {gap * 1000:.0f} ms; "
        f"none of {len(visits)} writes is lost"
    )


@pytest.mark.release
@pytest.mark.root
@pytest.mark.timeout(3600)
def test_services_move_from_systemd_while_they_are_used(options):
    assert isolate_mounts(), "cannot create a mount namespace"
    del os.environ["TMPDIR"]  # it does not exist in a chroot
    os.makedirs(packages.TREES, exist_ok=True)
    tree = tree_with_services(packages.TREES)
    with tempfile.TemporaryDirectory(prefix="brood-import.") as folder:
        layer = layer_with_brood(options.build, tree, folder)
        packages.own_network()
        with contextlib.closing(packages.Machine(1, f"{layer}:{tree}", folder)) as machine:
            try:
                start_brood(machine)
                compare_units(machine)
                move_services(machine)
            except (AssertionError, SystemExit):
                print(machine.do("journalctl --no-pager -n 30; brood ps", check=False))
                raise
