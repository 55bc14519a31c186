"""Writes beside those of a three-member etcd, through its gRPC and through its JSON gateway.

A stored state is what corresponds to etcd's value: both are opaque. A spec is also validated,
recorded as a release, and given to the scheduler."""

import os
import re
import shutil
import struct
import subprocess

from tests.bench.bench import group, report, request_json
from tests.bench.servers import Brood, Etcd

# A PutRequest in protobuf: a key, and a value of 150 bytes as in etcd-put.lua. h2load repeats one
# body, so etcd has one key to find where brood has 10,000. It logs and stores a new revision for
# each put all the same.
PUT_REQUEST = b"\x0a\x06k00001" + b"\x12\x96\x01" + b"x" * 150


def create_store(cluster, server):
    """The service whose states state.lua writes. Its keys never wake."""
    spec = {"count": "on_demand", "channel": True, "command": ["/bin/false"]}
    cluster.api("PUT", "/v1/services/store", spec, (200, 201), server=server)


def grpc_rate(bench, etcd, connections, streams, server=None):
    """Puts a second, with `streams` at a time on each connection to `server` or the leader."""
    leader, body = etcd.address(etcd.leader()), os.path.join(etcd.directory, "put.grpc")
    with open(body, "wb") as file:
        # Not compressed; its size.
        file.write(struct.pack(">?I", False, len(PUT_REQUEST)) + PUT_REQUEST)

    def revision():
        return int(
            request_json(leader, "POST", "/v3/kv/range", {"key": "AA=="})[1]["header"]["revision"]
        )

    before = revision()
    done = subprocess.run(
        [
            "h2load",
            f"-c{connections}",
            f"-m{streams}",
            f"-D{bench.seconds}",
            "-d",
            body,
            "-H",
            "te: trailers",
            "-H",
            "content-type: application/grpc",
            f"{etcd.url(server or etcd.leader())}/etcdserverpb.KV/Put",
        ],
        capture_output=True,
        text=True,
        timeout=bench.seconds + 30,
        check=False,
    )
    answered, stored = re.search(r"(\d+) succeeded, 0 failed", done.stdout), revision() - before
    # gRPC answers an error with status 200 too.
    if not answered or not 0 < int(answered[1]) <= stored:
        raise AssertionError(
            f"etcd stored {stored} puts, and h2load said: {done.stdout} {done.stderr}"
        )
    return int(answered[1]) / bench.seconds


@group
def etcd_figures(bench):
    """Three servers of each kind take turns. gRPC can also share one connection among all writers,
    which HTTP/1.1 cannot."""
    if bench.is_other:
        return
    if not shutil.which("etcd") or not shutil.which("h2load"):
        bench.skip("etcd or h2load is not installed (Debian: etcd-server, nghttp2-client)")
        return
    etcd, servers = Etcd(bench), Brood(bench)
    try:
        etcd.start()
        servers.start()
        servers.fill()
        create_store(servers, servers.leader())
        for count in (1, 64, 256):
            for name, script in ("state_put", "state.lua"), ("put", "put.lua"):
                url = servers.url(servers.leader())
                bench.wrk(f"{name}_beside_etcd_c{count}", url, count, script)
            report(f"etcd_grpc_put_c{count}", grpc_rate(bench, etcd, count, 1), "1/s")
            if count > 1:
                report(f"etcd_grpc_put_{count}_streams", grpc_rate(bench, etcd, 1, count), "1/s")
            bench.wrk(f"etcd_put_c{count}", etcd.url(etcd.leader()), count, "etcd-put.lua")
    finally:
        servers.stop()
        etcd.stop()
