#!/bin/sh
# release-with-curl.sh COMMIT — releases shop.tar.gz with curl and jq alone.
# BROOD_ADDR is one server's URL. With TLS, also set BROOD_CACERT and BROOD_TOKEN.
# Exits with 0 if the release runs, with 10 if it was rolled back, and otherwise with 1.
set -eu
commit=$1
build=$(sha256sum shop.tar.gz | cut -c1-64)
answer=$(mktemp)
trap 'rm -f "$answer"' EXIT

# ask PATH [CURL OPTION...]: stores the response body in $answer. The token is not passed in curl's arguments.
ask() {
    path=$1 && shift
    echo "${BROOD_TOKEN:+Authorization: Bearer $BROOD_TOKEN}" |
        curl -sS --fail-with-body --retry 5 --retry-connrefused ${BROOD_CACERT:+--cacert "$BROOD_CACERT"} \
            -H @- -o "$answer" "$@" "$BROOD_ADDR/v1/$path" || { jq -r .detail "$answer" >&2; exit 1; }
}

manifest=$(jq -n --arg build "$build" --arg commit "$commit" '[{blob: $build, unpack: true}] as $artifacts | {
    application: "shop", prune: true, git_sha: $commit,
    update: {max_parallel: 1, stable: "5s", on_failure: "rollback"},
    children: [
        {name: "migrate", restart: "temporary", user: "www-data", $artifacts,
         command: ["python3", "${BROOD_ARTIFACTS}/shop.py", "migrate"]},
        {name: "web", count: 3, user: "www-data", after: {migrate: "completed"}, $artifacts,
         command: ["python3", "${BROOD_ARTIFACTS}/shop.py", "${BROOD_PORT_HTTP}"],
         ports: {http: 0}, ready: {type: "http", port: "http", path: "/version"}, groups: ["web"]}]}')

ask "blobs/$build" --upload-file shop.tar.gz
# The idempotency key ensures that a request is applied only once if curl retries it.
ask apply --json "$manifest" -H "Idempotency-Key: $(cat /proc/sys/kernel/random/uuid)"
jq -r '.plan[] | "\(.name): \(.action)"' "$answer"
id=$(jq -r .rollout "$answer")

ask "rollouts/$id"
while [ "$(jq -r .outcome "$answer")" = pending ]; do
    ask "rollouts/$id?index=$(jq .modify_index "$answer")&wait_ms=30000"
    jq -r '"\(.id): \(.status_text), \(.done) of \(.total)"' "$answer"
done
jq -r '.failing[] | "\(.name): \(.reason)\n\(.log_tail)"' "$answer" >&2
case $(jq -r .outcome "$answer") in
succeeded) ;;
rolled_back) exit 10 ;;
*) exit 1 ;;
esac
