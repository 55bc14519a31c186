"""Debian 12 machines on which the daemons of units.py are installed, and none runs."""

import fcntl
import os
import subprocess

from tests.lib.distribution import mirror
from tests.lib.harness import call
from tests.system.fresh.machine import Machine, libc

# Each conflicts with another of them, so it is installed only on the machine that tries it.
RIVALS = ["exim4-base", "ntpsec", "openntpd", "proftpd-core", "syslog-ng-core"]
# The programs of packages that hold only a unit, those of the recipes, and clients.
BESIDES = [
    "nginx",
    "postgresql",
    "strongswan-charon",
    "gunicorn",
    "nodejs",
    "mosquitto-clients",
    "libfcgi-bin",
    "curl",
    "iproute2",
    "procps",
]
NO_SERVICES = (
    "printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d"
)
DROPPED = {
    "CAP_SYS_MODULE": 16,
    "CAP_SYS_RAWIO": 17,
    "CAP_SYS_BOOT": 22,
    "CAP_SYS_TIME": 25,
    "CAP_SYSLOG": 34,
}
PR_CAPBSET_DROP = 24


class ConfinedMachine(Machine):
    """It shares this kernel, whose clock, disks and settings its daemons must not change. This is
    no barrier to a hostile program."""

    def enter(self):
        super().enter()
        for name, number in DROPPED.items():
            assert libc.prctl(PR_CAPBSET_DROP, number, 0, 0, 0) == 0, f"{name} cannot be dropped"

    def boot(self, packages):
        super().boot(packages)
        self.packages = packages
        self.do(
            """mount --bind /proc/sys/net /proc/sys/net
            mount --rbind /proc/sys /proc/sys
            for place in /proc/sys /sys; do mount -o remount,bind,ro $place; done
            test ! -w /proc/sys/vm/swappiness"""
        )
        held = int(self.do("grep CapPrm /proc/self/status").split()[1], 16)
        assert not any(
            held >> number & 1 for number in DROPPED.values()
        ), f"root has the capabilities {held:x}"

    def do(self, script, check=True, stdin=""):
        """Runs it as root, up to the first failure, and returns its output."""
        done = self.run(
            "root",
            f"set -e\n{script}",
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
        assert (
            done.returncode == 0 or not check
        ), f"{script}: exit code {done.returncode}: {done.stdout[-3000:]}"
        return done.stdout

    def add(self, packages):
        with open(f"{self.packages}/turn", "w", encoding="utf-8") as turn:
            # The machines share their downloads, and apt does not wait for that lock.
            fcntl.flock(turn, fcntl.LOCK_EX)
            self.do(
                "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "
                f"{' '.join(packages)}"
            )


def new_machine(directory, packages):
    """The first one takes minutes; its disk is kept in `directory` for all later ones."""
    base = os.path.join(directory, "bookworm-daemons")
    if not os.path.exists(base):
        first = ConfinedMachine(directory, "bookworm", mirror())
        try:
            first.do(f"{NO_SERVICES} && apt-get -qq update")
            first.add([package for package in packages if package not in RIVALS] + BESIDES)
            call(
                "cp",
                "--archive",
                "--one-file-system",
                f"/proc/{first.first}/root/.",
                f"{base}.unfinished",
            )
            os.rename(f"{base}.unfinished", base)
        finally:
            first.close()
    return ConfinedMachine(directory, "bookworm-daemons", mirror())
