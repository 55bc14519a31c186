#!/bin/bash
# ejabberd 23.01-1 (Debian 12). sd_notify(3) allows NOTIFY_SOCKET to be a path or an abstract name ("@…"). ejabberd speaks the protocol
# by itself and takes only a path. Given a name, its module does not fall silent but refuses to start, and the server with it.
#
# Seen: "with a path: ok; with an abstract name: esocktnosupport".
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download ejabberd=23.01-1 erlang-base=1:25.2.3+dfsg-1+deb12u4 >/dev/null 2>&1
for package in *.deb; do dpkg -x "$package" installed; done
ROOTDIR=$PWD/installed/usr/lib/erlang
BINDIR=$(echo "$ROOTDIR"/erts-*/bin)
export ROOTDIR BINDIR EMU=beam PROGNAME=erl
modules=$(dirname "$(find installed -name ejabberd_systemd.beam)")

answer() {
    NOTIFY_SOCKET=$1 "$BINDIR/erlexec" -noshell -pa "$modules" -kernel logger_level none \
        -eval 'io:write(case ejabberd_systemd:init([]) of {stop, Why} -> Why; Other -> element(1, Other) end), halt().'
}
path=$(answer "$PWD/notify") abstract=$(answer @notify)
echo "with a path: $path; with an abstract name: $abstract"
[ "$path" = ok ] && [ "$abstract" = esocktnosupport ]
