#!/bin/bash
# varnish 7.1.1 (Debian 12). After SIGTERM to its manager it exits with 0. If the worker gets the signal too, the two race, and
# it often exits with 64. Debian's unit has neither KillMode= nor SuccessExitStatus=, so a good stop can count as a failure.
#
# Seen: "exit code 0 after SIGTERM to the manager, 64 after SIGTERM to both".
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download varnish=7.1.1-2+deb12u1 libjemalloc2=5.3.0-1 >/dev/null 2>&1
for package in *.deb; do dpkg -x "$package" installed; done
if grep -E '^(KillMode|SuccessExitStatus)=' installed/lib/systemd/system/varnish.service; then exit 1; fi

exit_code() { # exit_code manager|both
    local code=0 worker=
    LD_LIBRARY_PATH=$(echo "$PWD"/installed/usr/lib/*-linux-*) installed/usr/sbin/varnishd -F -j none -n "$PWD/$1" -a 127.0.0.1:0 -b none >"$1.log" 2>&1 &
    until grep -qs 'said Child starts' "$1.log"; do kill -0 $! || exit; sleep 0.1; done
    [ "$1" = manager ] || worker=$(cat /proc/$!/task/$!/children)
    kill -TERM $! $worker
    wait $! || code=$?
    rm "$1.log"
    echo "$code"
}
for _ in {1..20}; do
    manager=$(exit_code manager) both=$(exit_code both)
    [ "$manager$both" = 00 ] || break
done
echo "exit code $manager after SIGTERM to the manager, $both after SIGTERM to both"
[ "$manager" = 0 ] && [ "$both" = 64 ]
