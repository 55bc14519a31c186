#!/bin/bash
# prometheus-node-exporter 1.5.0-1+b6 (Debian 12). Its unit reloads it with SIGHUP, for which the program has no handler. The unit also
# says Restart=on-failure, and systemd.service(5) counts SIGHUP as a clean end: so a reload stops the exporter for good.
#
# Seen: "its unit's reload ended it by SIGHUP".
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download prometheus-node-exporter=1.5.0-1+b6 >/dev/null 2>&1
dpkg -x prometheus-node-exporter_*.deb installed
unit=installed/lib/systemd/system/prometheus-node-exporter.service
grep -qxF 'ExecReload=/bin/kill -HUP $MAINPID' $unit
grep -qxF 'Restart=on-failure' $unit

timeout 20 installed/usr/bin/prometheus-node-exporter --web.listen-address=127.0.0.1:0 2>log &
until grep -qs 'Listening on' log; do kill -0 $!; sleep 0.1; done
kill -HUP $! # timeout passes it on, and ends as its command does
code=0
wait $! 2>/dev/null || code=$?
[ "$code" = 129 ]
echo "its unit's reload ended it by SIGHUP"
