#!/bin/sh
# Fossil 2.21: if `fossil server --create` has created the repository, any later request that fails with a database error deletes it,
# with all that was written meanwhile. Two ordinary wiki edits at the same time are enough. After a restart of the server, or with
# `fossil init`, such a request only fails.
#
# Seen: "created by the server: deleted", "created by fossil init: kept".
set -eu
cd "$(mktemp -d)"
trap 'rm -r "$PWD"' EXIT
apt-get download fossil=1:2.21-1+deb12u1 >/dev/null 2>&1
dpkg -x fossil_*.deb installed
export FOSSIL_HOME="$PWD" USER=ann
fossil=$PWD/installed/usr/bin/fossil
url=http://127.0.0.1:18931

save() { curl -sf --noproxy '*' -o /dev/null -e $url/ $url/wikiajax/save -d "page=$1&isnew=1&content=Milk"; }

# Edits pages, eight at a time, until one edit fails. Prints what has become of the repository.
edit_until_a_failure() {
    "$fossil" server --create --nojail --localauth --port "${url#http://}" "$1" >/dev/null 2>&1 &
    server=$!
    until save first; do sleep 0.1; done
    rm -f failed
    for round in $(seq 100); do
        (for page in 1 2 3 4 5 6 7 8; do save "P$round.$page" || touch failed & done; wait)
        [ ! -e failed ] || break
    done
    kill $server
    wait $server 2>/dev/null || true
    [ -e failed ] || return 1
    if "$fossil" wiki list -R "$1" 2>/dev/null | grep -q first; then echo kept; else echo deleted; fi
}

by_server=$(edit_until_a_failure one)
echo "created by the server: $by_server"
"$fossil" init two >/dev/null
by_init=$(edit_until_a_failure two)
echo "created by fossil init: $by_init"
[ "$by_server" = deleted ] && [ "$by_init" = kept ]
