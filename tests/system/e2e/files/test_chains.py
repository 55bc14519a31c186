"""A save costs what has changed: chains, their merges, and the bundles in which the saves of
several keys are stored."""

import concurrent.futures
import contextlib
import io
import subprocess
import tarfile

import pytest

from tests.lib.cluster import LEASE_MS, STEADY_LEADER, Cluster
from tests.lib.harness import wait_until
from tests.lib.s3 import Rclone
from tests.lib.saver import objects_on
from tests.system.e2e.children.test_data import brood
from tests.system.e2e.files.test_backups import (
    back_up,
    call,
    deploy,
    finish_recovery,
    only_on,
    replace_server,
)
from tests.system.e2e.files.test_copies import files, metric, stop

FLAGS = (*STEADY_LEADER, "--lease-ms", str(LEASE_MS))
DURABLE = {"durable_responses": True, "interval_ms": 86400000}
KEYS = [f"room/k{number}" for number in range(6)]
BOTH_STORES = pytest.mark.parametrize("uses_bucket", [False, True])
pytestmark = [
    pytest.mark.timeout(180),
    pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=FLAGS),
]


@contextlib.contextmanager
def store(cluster, uses_bucket):
    """Yields a function that maps the name of each stored object or bundle to its bytes."""
    if not uses_bucket:

        def on_disk():
            with contextlib.suppress(FileNotFoundError):
                return {name: path.read_bytes() for name, path in objects_on(server).items()}
            return on_disk()

        server = cluster.server(1)
        yield on_disk
        return
    with Rclone(cluster) as s3:
        s3.select()
        yield lambda: {name: s3.curl("GET", f"/{key}").stdout for name, key in s3.objects().items()}


@contextlib.contextmanager
def running_agent(cluster, name):
    agent = cluster.new_agent(name).start()
    try:
        yield
    finally:
        agent.stop()


def append_together(cluster, count):
    def append(name):
        for number in range(count):
            call(cluster, name, f"echo {number} >>notes")

    with concurrent.futures.ThreadPoolExecutor(len(KEYS)) as pool:
        list(pool.map(append, KEYS))


def expect_notes(cluster, names, *counts):
    expected = " ".join(str(number) for count in counts for number in range(count))
    for name in names:
        assert call(cluster, name, "echo $(cat notes)") == expected


def download(cluster, name):
    packed = cluster.get(f"/v1/children/{name.replace('/', '%2F')}/files").body
    plain = subprocess.run(["zstd", "-d"], input=packed, capture_output=True, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(plain)) as archive:
        files = {each.name: archive.extractfile(each).read() for each in archive if each.isfile()}
    assert files.pop(".brood-state.json") == b"{}\n"
    return files


def test_saves_hold_only_the_changes_and_are_merged_without_the_node(cluster):
    name, count = KEYS[0], 120
    deploy(cluster, saves=DURABLE | {"keep": "0s"})
    only_on(cluster, "n1")
    call(cluster, name, "head -c 3000000 /dev/urandom >photo")
    before = {each: metric(cluster, "n1", each) for each in ("saved_bytes_total", "freezes_total")}
    for number in range(count):
        call(cluster, name, f"echo {number} >>notes; head -c 4096 /dev/urandom >>log")
    assert metric(cluster, "n1", "saved_bytes_total") - before["saved_bytes_total"] < count * 5000
    wait_until("the chain is short", lambda: len(objects_on(cluster.server(1))) < 40)
    assert metric(cluster, "n1", "freezes_total") - before["freezes_total"] <= count + 2

    assert len(download(cluster, name)["log"]) == count * 4096
    checksums = call(cluster, name, "cksum *")
    stop(cluster, name)
    only_on(cluster, "n2")
    assert call(cluster, name, "cksum *") == checksums
    assert metric(cluster, "n2", "restores_total") == 1


def test_a_save_that_rewrites_everything_needs_no_earlier_one(cluster):
    name, server = KEYS[0], cluster.server(1)
    deploy(cluster, saves=DURABLE | {"keep": "0s"})
    for old, new in ("-a", "ab"):
        call(cluster, name, f"rm -f ./{old}; head -c 200000 /dev/urandom >{new}")
    wait_until("one object is left", lambda: len(objects_on(server)) == 1)
    assert download(cluster, name).keys() == {"b"}


@BOTH_STORES
def test_keys_share_bundles_and_a_purge_erases_only_its_own_objects(cluster, uses_bucket):
    with store(cluster, uses_bucket) as stored:
        deploy(cluster, saves=DURABLE)
        only_on(cluster, "n1")
        append_together(cluster, 8)
        bundles = [content for name, content in stored().items() if name.startswith("bundle.")]
        erased = next(
            name for name in KEYS if any(name[5:].encode() + b"." in each for each in bundles)
        )
        marker, others = erased[5:] + ".00", [name for name in KEYS if name != erased]
        brood(cluster, "rm", erased, "--purge")

        def is_erased():
            cached = [path.read_bytes() for path in objects_on(cluster.server(1)).values()]
            everything = [*cached, *(name.encode() + content for name, content in stored().items())]
            return not any(marker.encode() in each for each in everything)

        def settled():
            with contextlib.suppress(FileNotFoundError):
                return is_erased()
            return False

        wait_until("no bundle has the key's objects", settled, 120 * cluster.slow)
        for name in others:
            stop(cluster, name)
        only_on(cluster, "n2")
        expect_notes(cluster, others, 8)
        assert not cluster.problems("error")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1, server_flags=FLAGS)
@pytest.mark.parametrize("damage", ["index", "neighbours"])
def test_a_purge_erases_a_key_from_a_damaged_bundle(cluster, damage):
    deploy(cluster, saves=DURABLE)
    append_together(cluster, 8)
    path = next(
        path for name, path in objects_on(cluster.server(1)).items() if name.startswith("bundle.")
    )
    content = path.read_bytes()
    members = sorted(
        (name for name in KEYS if name[5:].encode() + b".00" in content),
        key=lambda name: content.rindex(name[5:].encode() + b".00"),
    )
    # The first object begins at the start of the file, and the index is at its end.
    path.write_bytes(content[:-2] if damage == "index" else bytes(64) + content[64:])
    for name in members if damage == "index" else members[1:]:
        brood(cluster, "rm", name, "--purge")
    wait_until("the bundle is deleted", lambda: not path.exists(), 90 * cluster.slow)


@pytest.mark.cluster(kind=Cluster, servers=3, agents=2, server_flags=FLAGS)
def test_a_server_that_has_missed_bundles_copies_their_objects(cluster):
    deploy(cluster, saves=DURABLE)
    only_on(cluster, "n1")
    leader = cluster.wait_leader()
    away = cluster.server(max(number for number in cluster.numbers() if number != leader))
    away.stop()
    append_together(cluster, 5)
    for name in KEYS:
        stop(cluster, name)
    assert any(name.startswith("bundle.") for name in objects_on(cluster.server(leader)))
    away.start()
    wait_until("it has every object", lambda: len(objects_on(away)) >= 5 * len(KEYS))
    for server in cluster.running():
        for path in objects_on(server).values() if server is not away else ():
            path.unlink()
    only_on(cluster, "n2")
    expect_notes(cluster, KEYS, 5)


@BOTH_STORES
def test_a_recovery_finds_the_chains_in_the_backup_and_the_bucket(cluster, uses_bucket):
    with store(cluster, uses_bucket):
        deploy(cluster, saves=DURABLE | {"keep": "0s"})
        only_on(cluster, "n1")
        append_together(cluster, 10)
        backup = back_up(cluster)
        if uses_bucket:
            append_together(cluster, 70)  # the links of the backup are merged with later ones
        for node in ("n1", "n2"):
            cluster.programs[f"agent-{node}"].stop()
        replace_server(cluster, backup)
        with running_agent(cluster, "n3"):
            if uses_bucket:  # a node of the backup returns, so this is no rehearsal
                cluster.programs["agent-n2"].start()
                wait_until("n2 has returned", lambda: cluster.node("n2")["state"] == "ready")
            finish_recovery(cluster, *(["n1"] if uses_bucket else ["n1", "n2"]))
            expect_notes(cluster, KEYS, *((10, 70) if uses_bucket else (10,)))
            append_together(cluster, 40)
        if not uses_bucket:
            return
        cluster.programs["agent-n2"].stop()
        replace_server(cluster, backup)  # the chains now have links from both clusters
        with running_agent(cluster, "n4"):
            finish_recovery(cluster, "n1", "n2")
            expect_notes(cluster, KEYS, 10, 70, 40)


# Writes each message into the file `mapped`, in a way that causes no event.
QUIET_WRITER = """
import concurrent.futures, ctypes, json, mmap, os, sys
CLONE_FILES, libc = 0x400, ctypes.CDLL(None)
os.chdir(os.environ["BROOD_DATA_DIR"])

def prepare():
    global descriptor, kept
    assert sys.argv[1] != "own descriptors" or libc.unshare(CLONE_FILES) == 0
    descriptor = os.open("mapped", os.O_RDWR | os.O_CREAT)
    os.ftruncate(descriptor, 1)
    kept = mmap.mmap(descriptor, 1) if sys.argv[1] == "guarded mapping" else None

def write(text):
    address = ctypes.byref(ctypes.c_char.from_buffer(kept)) if kept else None
    assert not kept or libc.mprotect(address, 1, mmap.PROT_READ | mmap.PROT_WRITE) == 0
    (kept or mmap.mmap(descriptor, 1))[0] = ord(text)
    assert not kept or libc.mprotect(address, 1, mmap.PROT_READ) == 0

thread = concurrent.futures.ThreadPoolExecutor(1, initializer=prepare)
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "message":
        thread.submit(write, message["body"]).result()
        os.write(3, json.dumps({"type": "reply", "id": message["id"], "body": 0}).encode() + b"\\n")
"""


@pytest.mark.parametrize("way", ["guarded mapping", "own descriptors"])
def test_a_write_without_an_event_is_saved_before_its_response(cluster, way):
    deploy(cluster, saves=DURABLE, command=["/usr/bin/python3", "-Sc", QUIET_WRITER, way])
    for text in "abcdefgh":
        call(cluster, KEYS[0], text)
        assert download(cluster, KEYS[0]) == {"mapped": text.encode()}


# Leaves 60 processes behind, with 4,000 descriptors each.
HOARDER = """
import os, resource, time
resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
descriptors = [os.dup(0) for _ in range(4000)]
for _ in range(60):
    if os.fork() == 0:
        time.sleep(1000)
"""


def test_a_key_with_too_many_descriptors_to_list_is_compared_in_full(cluster):
    deploy(cluster, saves=DURABLE, env={"HOARDER": HOARDER})
    call(cluster, KEYS[0], r"echo a >mapped; python3 -Sc \"$HOARDER\" >/dev/null 2>&1")
    for text in "bcd":
        call(cluster, KEYS[0], f"={text}")
        assert download(cluster, KEYS[0]) == {"mapped": f"={text}".encode()}


def test_holes_and_excluded_paths_do_not_count(cluster):
    name, saves = KEYS[0], DURABLE | {"exclude": ["cache", "**/*.tmp"]}
    deploy(cluster, saves=saves)
    only_on(cluster, "n1")
    script = "mkdir cache d; head -c 3000000 /dev/urandom | tee cache/a >d/b.tmp; "
    call(cluster, name, script + "truncate -s 100G map; echo end >>map")
    assert files(cluster, name)["versions"][0]["size_bytes"] < 100000
    stop(cluster, name)
    only_on(cluster, "n2")
    assert call(cluster, name, "echo $(find * | sort) $(tail -c 4 map)") == "d map end"

    call(cluster, name, "echo new >late.tmp")
    deploy(cluster, saves=saves | {"exclude": ["cache"]})
    wait_until(
        "a file that is no longer excluded is saved",
        lambda: call(cluster, name, "true") == ""
        and files(cluster, name)["versions"][0]["number"] > 1,
    )
    wrong = {"count": "on_demand", "command": ["/bin/true"], "saves": {"exclude": ["/cache"]}}
    assert cluster.api("PUT", "/v1/services/other", wrong, 400)["field"] == "/saves/exclude/0"
