"""Releases on machines that share no files: from a compiler to a rollback, and with full disks."""

import os
import pathlib
import subprocess

import pytest

from tests.lib.cluster import STEADY_LEADER
from tests.lib.harness import remark, table, wait_until
from tests.lib.programs import fetch

SERVER = r"""
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
int main(void)
{
    if (VERSION == 3) return fputs("version 3 cannot read its settings\n", stderr), 1;
    struct sockaddr_in address = {AF_INET, htons(atoi(getenv("BROOD_PORT_HTTP")))};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0) return 2;
    if (listen(listener, 16) != 0) return 2;
    for (char request[4096];;) {
        int client = accept(listener, NULL, NULL);
        if (read(client, request, sizeof request) > 0)
            dprintf(client, "HTTP/1.0 200 OK\r\n\r\n%d", VERSION);
        close(client);
    }
}
"""
MANIFEST = """
vars: {build: null}
update: {max_parallel: 1, stable_ms: 300, on_failure: rollback}
children:
  - name: web
    count: 3
    artifacts: [{blob: "${build}", to: web}]
    command: ["${BROOD_ARTIFACTS}/web"]
    ports: {http: 0}
    ready: {type: http, port: http}
    groups: [web]
    placement: {apart_from: ["group:web"]}
"""
RELEASE = [
    "cc -DVERSION={version} -o web web.c",
    "build=$(brood artifact push web)",
    "brood apply -f web.yaml --var build=$build --wait",
]


def release(cluster, version, exit_code, serving):
    """Returns what the commands have printed."""
    done = subprocess.run(
        ["sh", "-ec", "\n".join(RELEASE).format(version=version)],
        cwd=cluster.workspace,
        text=True,
        check=False,
        env=dict(
            os.environ, PATH=f"{cluster.build}:{os.environ['PATH']}", BROOD_ADDR=cluster.url()
        ),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    assert done.returncode == exit_code, f"the release of version {version}:\n{done.stdout}"
    answers = {
        child["node"]: fetch(f"{child['address']}:{child['ports']['http']}", "GET", "/").text
        for child in cluster.children()
    }
    assert answers == dict.fromkeys(cluster.agents, str(serving)), "the versions that answer"
    return done.stdout


def seen_by(cluster, unit, path):
    return pathlib.Path(f"/proc/{cluster.pid(unit)}/root{path}")


def fill_disk(cluster, unit, left_bytes):
    filler = seen_by(cluster, unit, f"{cluster.data}/{unit}/filler")
    disk = os.statvfs(filler.parent)
    with open(filler, "wb") as file:
        os.posix_fallocate(file.fileno(), 0, disk.f_bavail * disk.f_frsize - left_bytes)
    return filler


@pytest.mark.timeout(120)
@pytest.mark.cluster(lease_ms=10000, private_disks=True, server_flags=STEADY_LEADER)
def test_releases_and_rollbacks_work_without_a_shared_file_system(cluster):
    pathlib.Path(cluster.workspace, "web.c").write_text(SERVER, encoding="ascii")
    pathlib.Path(cluster.workspace, "web.yaml").write_text(MANIFEST, encoding="ascii")
    release(cluster, 1, exit_code=0, serving=1)
    release(cluster, 2, exit_code=0, serving=2)
    said = release(cluster, 3, exit_code=10, serving=2)
    assert "cannot read its settings" in said, f"the last lines of the broken version: {said}"
    for path in (cluster.workspace, f"{cluster.data}/server-1", f"{cluster.data}/agent-n2"):
        assert os.listdir(seen_by(cluster, "agent-n1", path)) == [], f"what n1 sees in {path}"
    table([[command.format(version="N")] for command in RELEASE])
    remark(f"{len(RELEASE)} commands for each of 3 releases")

    before = cluster.child("web-1")
    filler = fill_disk(cluster, f"agent-{before['node']}", 0)
    said = release(cluster, 4, exit_code=10, serving=2)
    assert "No space left on device" in said, f"a full disk on one node: {said}"
    assert cluster.child("web-1")["pid"] == before["pid"], "the process on that node"
    filler.unlink()

    follower = 1 + cluster.wait_leader() % 3
    fill_disk(cluster, f"server-{follower}", 30 << 20)
    wait_until(
        "it has noticed",
        lambda: "disk_low" in cluster.get("/v1/cluster?stale", server=follower).text,
    )
    release(cluster, 5, exit_code=0, serving=5)  # a majority has room
