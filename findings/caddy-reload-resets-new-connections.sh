#!/bin/bash
# Caddy 2.6.2 (Debian 12) describes its reloads as graceful, but some connections that arrive during a reload are closed without a
# response. A configuration that is rewritten for each change of the backends therefore loses requests. 2.11.2 did the same.
#
# Seen: "failed requests in 30 skipped reloads: 0; in 30 real reloads: 6".
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download caddy=2.6.2-5 >/dev/null 2>&1
dpkg -x caddy_*.deb installed
printf ':8080 {\n\trespond ok\n}\n' >Caddyfile

HOME=$PWD unshare --map-root-user --net --pid --fork python3 - <<'END'
import http.client, subprocess, time

def served():
    connection = http.client.HTTPConnection("127.0.0.1", 8080, timeout=30)
    try:
        connection.request("GET", "/")
        return connection.getresponse().read() == b"ok"
    except ConnectionError:
        return False

def caddy(*arguments):
    return subprocess.Popen(["installed/usr/bin/caddy", *arguments], stderr=subprocess.DEVNULL)

def failures_during(*arguments):
    failures = 0
    for _ in range(30):
        command = caddy(*arguments)
        while command.poll() is None:
            failures += not served()
        assert command.returncode == 0
    return failures

subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
server = caddy("run")
while not served():
    assert server.poll() is None
    time.sleep(0.1)
# Without --force, Caddy skips a configuration that has not changed.
skipped, real = failures_during("reload"), failures_during("reload", "--force")
print(f"failed requests in 30 skipped reloads: {skipped}; in 30 real reloads: {real}")
assert skipped == 0 and real > 0
END
