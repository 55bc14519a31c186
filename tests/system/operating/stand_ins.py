"""Stands in for `systemctl` and `scp` on the machines of test_operating.py: it controls the
services according to their units, and copies between the machines' directories."""

import os
import re
import select
import shutil
import signal
import socket
import subprocess
import sys

ROOT = os.path.realpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", ".."))
PATIENCE_S = 100
MACHINES = {("server", number): f"10.0.0.{number}" for number in (1, 2, 3, 4)} | {
    ("node", number): f"10.0.0.1{number}" for number in (1, 2, 3)
}
MACHINES["desk", 1] = "10.0.0.100"


def unit_setting(service, key):
    with open(
        os.path.join(ROOT, "packaging", "systemd", service + ".service.in"), encoding="utf-8"
    ) as file:
        text = re.search(rf"^{key}=(.*)$", file.read(), re.M).group(1)
    return text.replace("@bindir@", os.environ["BROOD_BUILD"]).replace("@sysconfdir@", "/etc")


def service_start(service):
    notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    notices.bind(f"/run/{service}.notify")
    notices.settimeout(PATIENCE_S)
    with open(f"/var/log/{service}.log", "ab") as log:
        process = subprocess.Popen(
            unit_setting(service, "ExecStart").split(),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            env=dict(os.environ, NOTIFY_SOCKET=f"/run/{service}.notify"),
            start_new_session=True,
        )
    with open(f"/run/{service}.pid", "w", encoding="ascii") as file:
        file.write(str(process.pid))
    while b"READY=1" not in notices.recv(4096):
        pass
    os.unlink(f"/run/{service}.notify")


def service_pid(service):
    with open(f"/run/{service}.pid", encoding="ascii") as file:
        return int(file.read())


def service_stop(service):
    process = os.pidfd_open(service_pid(service))
    signal.pidfd_send_signal(process, signal.SIGTERM)
    if not select.select([process], [], [], PATIENCE_S)[0]:
        sys.exit(f"{service} does not stop")


def systemctl(verb, *arguments):
    service = arguments[-1]
    if verb in ("stop", "restart"):
        service_stop(service)
    if verb in ("start", "restart", "enable"):
        service_start(service)
    if verb == "reload":
        subprocess.run(
            unit_setting(service, "ExecReload"),
            shell=True,
            check=True,
            env=dict(os.environ, MAINPID=str(service_pid(service))),
        )


def scp(*arguments):
    address, _, folder = arguments[-1].removeprefix("root@").partition(":")
    kind, number = next(key for key in MACHINES if MACHINES[key] == address)
    for file in arguments[:-1]:
        shutil.copy(file, f"../../{kind}{number}{folder or '/home'}")


if __name__ == "__main__":
    {"systemctl": systemctl, "scp": scp}[sys.argv[1]](*sys.argv[2:])
