#!/bin/bash
# supervisor 4.2.5-1 (Debian 12). A percent sign in a value is written %%. But `environment` of [supervisord] is expanded twice, and
# needs %%%%: the same line gives another value there than in a [program:x]. It matters for URLs, and for formats of dates.
#
# Seen: "5%%%%" arrives as 5% from [supervisord], and as 5%% from [program:x].
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download supervisor=4.2.5-1 >/dev/null 2>&1
dpkg -x supervisor_*.deb installed
cat >supervisord.conf <<'END'
[supervisord]
nodaemon=true
childlogdir=%(here)s
environment=GLOBAL="5%%%%"
[program:show]
environment=OWN="5%%%%"
command=/bin/sh -c "echo $GLOBAL $OWN >seen && kill $PPID"
startsecs=0
END
PYTHONPATH=installed/usr/lib/python3/dist-packages timeout 60 /usr/bin/python3 installed/usr/bin/supervisord -c supervisord.conf >/dev/null 2>&1
cat seen
[ "$(cat seen)" = "5% 5%%" ]
