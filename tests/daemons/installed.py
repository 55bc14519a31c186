"""Debian 12 machines on which the daemons of the file `packages` are installed, and none runs."""

import os
import subprocess

from harness import call, expect
from machine import Machine, mirror

with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "packages"), encoding="utf-8") as listed:
    PACKAGES = listed.read().split()
# Each conflicts with another package of the list, so it is installed only on the machine that tries it.
RIVALS = ["exim4-base", "ntpsec", "openntpd", "proftpd-core", "syslog-ng-core"]
# The programs of packages that hold only a unit, those of the recipes, and clients.
BESIDES = ["nginx", "postgresql", "strongswan-charon", "gunicorn", "nodejs", "mosquitto-clients", "libfcgi-bin", "curl", "iproute2", "procps"]
NO_SERVICES = "printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d"


def install(machine, packages):
    done = machine.run("root", f"DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends {' '.join(packages)}",
                       stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    expect(done.returncode == 0, f"apt-get install: {done.stdout[-3000:]}")


def new_machine(directory):
    """The first one takes minutes; its disk is kept in `directory` for all later ones."""
    base = os.path.join(directory, "bookworm-daemons")
    if not os.path.exists(base):
        first = Machine(directory, "bookworm", mirror())
        try:
            expect(first.run("root", f"{NO_SERVICES} && apt-get -qq update").returncode == 0, "apt-get update failed")
            install(first, [package for package in PACKAGES if package not in RIVALS] + BESIDES)
            call("cp", "--archive", "--one-file-system", f"/proc/{first.first}/root/.", f"{base}.unfinished")
            os.rename(f"{base}.unfinished", base)
        finally:
            first.close()
    return Machine(directory, "bookworm-daemons", mirror())
