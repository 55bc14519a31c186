"""Stands in for `systemctl`, `ssh` and `apt-get` on the machines of test_operating.py: it controls
the services according to their units, runs commands on other machines, and installs brood."""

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
NODES = ["m1", "m2", "m3", "m4"]
REPLACEMENTS = ["m5", "m6", "m7"]
MACHINES = {name: f"10.0.0.{name[1]}" for name in NODES + REPLACEMENTS} | {"desk": "10.0.0.100"}
PROGRAMS = ["brood", "brood-warden", "brood-runner", "brood-unpack", "brood-gateway"]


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
    os.unlink(f"/run/{service}.pid")


def is_started(service):
    return os.path.exists(f"/run/{service}.pid")


def systemctl(verb, *arguments):
    if verb == "disable":  # only brood's own services ever run here
        return
    for service in (argument for argument in arguments if not argument.startswith("-")):
        control("start" if "--now" in arguments else verb, service.removesuffix(".service"))


def control(verb, service):
    if verb in ("stop", "restart") and is_started(service):
        service_stop(service)
    if verb in ("start", "restart") and not is_started(service):
        service_start(service)
    if verb == "is-active" and not is_started(service):
        sys.exit(3)
    if verb == "reload":
        subprocess.run(
            unit_setting(service, "ExecReload"),
            shell=True,
            check=True,
            env=dict(os.environ, MAINPID=str(service_pid(service))),
        )


def apt_get(verb, *_):
    """Other packages are installed already. Like dpkg, this renames new files over the old ones,
    and then runs the package's script. The package is the directory BROOD_PACKAGE."""
    if verb != "install":
        return
    directory = os.environ["BROOD_BUILD"]
    old_version = "0.1.0" if os.path.exists(f"{directory}/brood") else ""
    for program in PROGRAMS:
        shutil.copy(f"{os.environ['BROOD_PACKAGE']}/{program}", f"{directory}/{program}.new")
        os.rename(f"{directory}/{program}.new", f"{directory}/{program}")
    subprocess.run("id brood >/dev/null 2>&1 || useradd --system brood", shell=True, check=True)
    script = f"{ROOT}/packaging/debian/brood.postinst"
    subprocess.run(["sh", script, "configure", old_version], check=True)


def shell_on(place, commands):
    """The command line that runs `commands` on the machine whose files are in `place`."""
    with open(f"{place}/pid", encoding="ascii") as file:
        enter = ["nsenter", "-t", file.read(), "--net", "--mount", "--uts"]
    return [*enter, "env", f"HOME={place}/home", "bash", "-euc", f"cd\n{commands}"]


def ssh(host, *words):
    name = next(name for name in MACHINES if MACHINES[name] == host.removeprefix("root@"))
    os.execvp(
        "nsenter", shell_on(os.path.abspath(f"{os.environ['HOME']}/../../{name}"), " ".join(words))
    )


if __name__ == "__main__":
    {"systemctl": systemctl, "ssh": ssh, "apt-get": apt_get}[sys.argv[1]](*sys.argv[2:])
