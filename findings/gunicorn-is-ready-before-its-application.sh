#!/bin/bash
# gunicorn 20.1.0 (Debian 12) says READY=1 when it has bound its port, before a worker has loaded the application. So a release that
# cannot even be imported has started well in the eyes of a supervisor. --preload changes the order; so does a check by HTTP.
#
# Seen: "an application that does not exist is ready: True; with --preload: False".
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download python3-gunicorn=20.1.0-6+deb12u1 python3-pkg-resources=66.1.1-1+deb12u2 >/dev/null 2>&1
for package in *.deb; do dpkg -x "$package" installed; done

PYTHONPATH=installed/usr/lib/python3/dist-packages NOTIFY_SOCKET=$PWD/notify python3 - <<'END'
import select, socket, subprocess, sys

notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notify.bind("notify")

def says_ready(*options):
    done = subprocess.run([sys.executable, "-m", "gunicorn", "--bind", "unix:http", *options, "missing:app"], capture_output=True, timeout=60)
    assert b"No module named 'missing'" in done.stderr
    return bool(select.select([notify], [], [], 0)[0]) and b"READY=1" in notify.recv(4096)

plain, preloaded = says_ready(), says_ready("--preload")
print(f"an application that does not exist is ready: {plain}; with --preload: {preloaded}")
assert plain and not preloaded
END
