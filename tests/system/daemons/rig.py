"""One daemon under brood, on a machine of its own."""

import contextlib
import http.client
import pathlib
import re
import shutil
import ssl
import time

from tests.lib.harness import call, wait_until
from tests.lib.programs import send_request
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


class Rig:
    """The calling thread moves into the machine's network for good."""

    def __init__(self, machine, build):
        self.machine, self.name = machine, None
        self.root = pathlib.Path(f"/proc/{machine.first}/root")
        for program in ("brood", "brood-warden", "brood-runner", "brood-gateway", "brood-unpack"):
            shutil.copy(build / program, self.root / "usr/local/bin")
        for library in map(
            pathlib.Path, re.findall(r"=> (/\S+)", call("ldd", str(build / "brood")))
        ):
            if not any(self.root.glob(f"usr/lib/*-linux-*/{library.name}")):
                shutil.copy(library, self.root / "usr/lib")
        with open(f"/proc/{machine.first}/ns/net", "rb") as network:
            assert (
                libc.setns(network.fileno(), CLONE_NEWNET) == 0
            ), "the machine's network cannot be entered"

    def get(self, path):
        connection = http.client.HTTPSConnection(
            "10.0.0.1:4700", timeout=PATIENCE_S, context=self.context
        )
        with contextlib.closing(connection):
            response = send_request(connection, "GET", f"/v1/{path}", headers=self.headers)
        assert response.status == 200, response
        return response.json

    def boot(self, setup, nodes=1):
        """Starts a cluster from `brood init`, with the nodes n1, n2, and so on."""
        do = self.machine.do
        self.machine.leave_mirror()
        do(
            f"""{BOOT}
            {setup}
            brood init --dir /srv/n1 --name n1 --address 10.0.0.1
            setsid -f brood server --config /srv/n1/server.conf >/var/log/brood 2>&1"""
        )
        self.context = ssl.create_default_context(cadata=do("brood context show --print ca"))
        self.headers = {"Authorization": "Bearer " + do("brood context show --print token").strip()}
        wait_until("the server answers", lambda: self.get("nodes"), PATIENCE_S)
        do(
            f"""for n in $(seq 2 {nodes}); do
                brood token join | brood join --dir /srv/n$n --name n$n --port 47${{n}}0
            done
            for n in $(seq {nodes}); do
                setsid -f brood agent --config /srv/n$n/agent.conf >>/var/log/brood 2>&1
            done"""
        )
        wait_until(
            "the nodes are ready",
            lambda: [node["state"] for node in self.get("nodes")["items"]] == ["ready"] * nodes,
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
        (self.name,) = (child["name"] for child in self.get("children")["items"])

    def child(self):
        return self.get(f"children/{self.name}")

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
        assert self.child()["last_exit"] == before, f"it has ended: {self.child()['reason']}"

    def stop(self):
        """Returns how it ended, the seconds that it took, and whether systemd would call that a
        clean end."""
        began = time.monotonic()
        self.machine.do(f"brood stop {self.name}")  # fails if anything had to be killed
        seconds, child = time.monotonic() - began, self.child()
        if (child["state"], child["failure"]) != ("stopped", None) or "failed" in child["reason"]:
            raise AssertionError(f"{child['state']}: {child['reason']}")
        left = set(self.machine.processes()) - self.processes_before
        assert not left, f"left running: {left}"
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
