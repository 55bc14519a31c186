"""An image of 400 MB: its first release on three nodes, beside skopeo and umoci on each."""

import io
import itertools
import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import time

from tests.bench.bench import group, report
from tests.bench.secured_figures import SecuredBrood, follower_of
from tests.lib import images

SIZE = 400_000_000
NODES = 3
TREES = ["/usr/lib/python3", "/usr/include", "/usr/bin", "/usr/lib"]


def real_files():
    """A layer of this machine's files, which have realistic sizes and compress realistically."""
    output = io.BytesIO()
    paths = itertools.chain(*(pathlib.Path(tree).rglob("*") for tree in TREES))
    with tarfile.open(fileobj=output, mode="w") as archive:
        for path in paths:
            if output.tell() + path.lstat().st_size < SIZE:
                archive.add(path, f"opt{path}", recursive=False)
            elif output.tell() > 0.99 * SIZE:
                break
    return output.getvalue()


def seconds_of(function):
    os.sync()
    began = time.monotonic()
    function()
    return time.monotonic() - began


def copy_and_unpack(layout, scratch):
    script = 'skopeo copy -q "oci:$1:latest" "oci:$2:latest" && umoci unpack --image "$2" "$2.root"'
    nodes = [
        subprocess.Popen(["sh", "-c", script, "sh", layout, scratch / f"node{number}"])
        for number in range(NODES)
    ]
    assert [node.wait() for node in nodes] == [0] * NODES


def release(cluster, layout):
    spec = {"name": "big", "image": str(layout), "count": "per_node", "update": {"stable_ms": 0}}
    done = cluster.run("apply", "-f", "-", stdin=json.dumps(spec), timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
    assert len(cluster.children("service=big")) == NODES


@group
def image_deploy_figures(bench):
    if os.geteuid() != 0 or not all(map(shutil.which, ["busybox", "skopeo", "umoci"])):
        bench.skip("it needs root, busybox, skopeo and umoci")
        return
    scratch = pathlib.Path(bench.directory())
    layout = images.busybox_image(scratch / "image", real_files(), {"Cmd": ["sleep", "1000"]})
    report("skopeo_and_umoci_400_mb", seconds_of(lambda: copy_and_unpack(layout, scratch)), "s")
    cluster = SecuredBrood(bench)
    with follower_of(cluster):
        cluster.environment["XDG_CACHE_HOME"] = str(scratch / "cache")
        report("release_image_400_mb", seconds_of(lambda: release(cluster, layout)), "s")
        report("release_image_unchanged", seconds_of(lambda: release(cluster, layout)), "s")
