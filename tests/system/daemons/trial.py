"""One daemon under brood, on a machine of its own."""

import json
import pathlib
import re
import shutil
import time
import urllib.request

from tests.lib.harness import Failure, call, expect, wait_until
from tests.system.fresh.machine import CLONE_NEWNET, libc

PATIENCE_S = 240
# What a boot leaves: directories below /run, a network interface (which leads nowhere), and a
# reader of /dev/log.
BOOT = """systemd-tmpfiles --create --prefix /run --prefix /var/run
    ip link add eth0 up type veth peer name wire
    ip link set wire up
    ip address add 10.0.0.1/24 broadcast + dev eth0
    ip route add default dev eth0
    setsid -f socat -u UNIX-RECV:/dev/log,mode=666 - >/var/log/received 2>&1"""


def get(path):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
        f"http://127.0.0.1:4700/v1/{path}", timeout=PATIENCE_S
    ) as answer:
        return json.load(answer)


class Trial:
    """The calling thread moves into the machine's network for good."""

    def __init__(self, machine, build):
        self.machine, self.name = machine, None
        self.root = pathlib.Path(f"/proc/{machine.first}/root")
        for program in ("brood", "brood-warden", "brood-runner"):
            shutil.copy(build / program, self.root / "usr/local/bin")
        for library in map(
            pathlib.Path, re.findall(r"=> (/\S+)", call("ldd", str(build / "brood")))
        ):
            if not any(self.root.glob(f"usr/lib/*-linux-*/{library.name}")):
                shutil.copy(library, self.root / "usr/lib")
        with open(f"/proc/{machine.first}/ns/net", "rb") as network:
            expect(
                libc.setns(network.fileno(), CLONE_NEWNET) == 0,
                "the machine's network cannot be entered",
            )

    def boot(self, setup, nodes=1, agent_options=""):
        self.machine.leave_mirror()
        self.machine.do(
            f"""{BOOT}
            {setup}
            exec >/var/log/brood 2>&1
            setsid -f brood server --id 1 --http 127.0.0.1:4700 --raft 127.0.0.1:4701 \
                --bootstrap-expect 1 --data-dir /srv/server"""
        )
        wait_until("the server answers", lambda: get("nodes"), PATIENCE_S)
        self.machine.do(
            f"""for n in $(seq {nodes}); do
            setsid -f brood agent --name n$n --servers http://127.0.0.1:4700 \
                --data-dir /srv/n$n {agent_options}
            done >>/var/log/brood 2>&1"""
        )
        wait_until(
            "the nodes are ready",
            lambda: [node["state"] for node in get("nodes")["items"]] == ["ready"] * nodes,
            PATIENCE_S,
        )
        self.processes_before = set(self.machine.processes())

    def version(self, package):
        """Upstream's part of it."""
        return re.match(
            r"(?:\d+:)?([^-+~]+)", self.machine.do(f"dpkg-query -W -f '${{Version}}' {package}")
        )[1]

    def apply(self, path):
        self.machine.do(f"brood apply --no-wait -f {path}")
        (self.name,) = (child["name"] for child in get("children")["items"])

    def child(self):
        return get(f"children/{self.name}")

    def started(self, seconds=PATIENCE_S):
        """The child, once its first start has succeeded or failed, or else after `seconds`."""
        deadline = time.monotonic() + seconds
        while True:
            child = self.child()
            if (
                child["ready"]
                or child["last_exit"]
                or child["failure"]
                or time.monotonic() > deadline
            ):
                return child
            time.sleep(0.05)

    def ended(self):
        return wait_until(
            "it has ended", lambda: (child := self.child())["last_exit"] and child, PATIENCE_S, 0.05
        )

    def await_answer(self, probe):
        """From the process that runs now."""
        before = self.child()["last_exit"]
        wait_until(
            "it answers",
            lambda: self.child()["last_exit"] != before or probe(self.machine),
            PATIENCE_S,
            0.2,
        )
        expect(self.child()["last_exit"] == before, f"it has ended: {self.child()['reason']}")

    def stop(self):
        """Returns how it ended, the seconds that it took, and whether systemd would call that a
        clean end."""
        began = time.monotonic()
        self.machine.do(f"brood stop {self.name}")  # fails if anything had to be killed
        seconds, child = time.monotonic() - began, self.child()
        if (child["state"], child["failure"]) != ("stopped", None) or "failed" in child["reason"]:
            raise Failure(f"{child['state']}: {child['reason']}")
        left = set(self.machine.processes()) - self.processes_before
        expect(not left, f"left running: {left}")
        spec, end = child["spec"], child["last_exit"]["signal"] or child["last_exit"]["code"]
        return (
            end,
            seconds,
            end
            in [
                0,
                "SIGHUP",
                "SIGINT",
                "SIGTERM",
                "SIGPIPE",
                *spec["success_exit_codes"],
                *spec["success_signals"],
            ],
        )

    def diagnosis(self):
        logs = (
            f"brood ps; brood logs {self.name} 2>&1 | tail -n 12"
            if self.name
            else "tail /var/log/brood"
        )
        return self.machine.do(
            rf"set +e; {logs}; sed 's/<[0-9]*>/\n/g' /var/log/received | grep -av ' su\[' | tail",
            check=False,
        )
