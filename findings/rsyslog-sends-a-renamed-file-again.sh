#!/bin/bash
# imfile of rsyslog 8.2302.0 (Debian 12) records its position by inode and content, not by name. Yet in polling mode, it sends a file
# again when a rotation renames it within the watched pattern. deleteStateOnFileDelete="off" prevents that, although nothing is deleted.
#
# Seen: "200 lines written; delivered by default: 300; with the option off: 200".
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download rsyslog=8.2302.0-1+deb12u2 libestr0=0.1.11-1 libfastjson4=1.2304.0-1 >/dev/null 2>&1
for package in *.deb; do dpkg -x "$package" installed; done
libraries=$(echo "$PWD"/installed/usr/lib/*-linux-*)

delivered() {
    cd "$(mktemp -d -p "$PWD")"
    cat >conf <<END
global(workDirectory="$PWD")
module(load="imfile" mode="polling" pollingInterval="1")
input(type="imfile" file="$PWD/log*" tag="app" ruleset="app" $1)
ruleset(name="app") { action(type="omfile" file="$PWD/delivered") }
END
    seq -f 'first %020.0f' 100 >log
    LD_LIBRARY_PATH=$libraries timeout 16 ../installed/usr/sbin/rsyslogd -n -iNONE -M "$libraries/rsyslog" -f "$PWD/conf" &
    sleep 4
    mv log log.1
    seq -f 'second %020.0f' 100 >log
    wait
    wc -l <delivered
}

default=$(delivered '')
off=$(delivered 'deleteStateOnFileDelete="off"')
echo "200 lines written; delivered by default: $default; with the option off: $off"
[ "$default $off" = "300 200" ]
