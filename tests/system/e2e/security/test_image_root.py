"""A child whose root is an image (docs/reference/image-root.md). The images are pushed as flat
archives, as a client of the API would do it."""

import hashlib
import json
import os
import pathlib
import signal

import pytest

from tests.lib import images
from tests.lib.harness import wait_until
from tests.lib.images import directory, program, symlink
from tests.lib.managed import ManagedCluster
from tests.system.e2e.security.test_isolated_users import var_lib  # noqa: F401

pytestmark = [
    pytest.mark.root,
    pytest.mark.needs("busybox"),
    pytest.mark.timeout(180),
    pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1),
]
SLEEP = ["sleep", "1000"]
ON_OVERLAY = """mkdir -p "$0"; mount -t tmpfs none "$0"; mkdir "$0/lower" "$0/upper" "$0/work"
    mount -t overlay -o "lowerdir=$0/lower,upperdir=$0/upper,workdir=$0/work" none "$0"
    exec "$@"
"""


def push(cluster, entries):
    """Returns the spec's `image`."""
    archive = images.layer(entries)
    path = pathlib.Path(cluster.directory, "image.tar")
    path.write_bytes(archive)
    run(cluster, "artifact", "push", str(path))
    return {"blob": hashlib.sha256(archive).hexdigest()}


def run(cluster, *arguments, **options):
    done = cluster.run(*arguments, timeout=90, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def deploy(cluster, name, image, **fields):
    spec = {"name": name, "image": image, "command": SLEEP, "update": {"stable_ms": 0}} | fields
    run(cluster, "apply", "-f", "-", stdin=json.dumps(spec))


def shell(cluster, child, script):
    return run(cluster, "exec", "--no-stdin", child, "--", "/bin/sh", "-ec", script)


def failure_of(cluster, name, image, command, **fields):
    spec = {"name": name, "image": image, "command": command, "restart": "temporary"}
    cluster.put(spec | fields, wait=None)
    return cluster.wait_state(name, "failed")["reason"]


def test_keys_share_a_read_only_image_and_have_their_own_files(cluster):
    files = {
        "mark": "of the image",
        "run/service": directory(),
        "var/run": symlink("/run"),
        "var/cache/web/bodies": directory(),
        "home": symlink("srv/homes"),
        "srv/homes/other": "kept",
    }
    image = push(cluster, images.busybox_layer() | files)
    image |= {"data_path": "/home/web", "reference": "registry.example/web:1"}
    image |= {"architecture": images.ARCHITECTURE, "digest": "sha256:" + "1" * 64}
    shared = pathlib.Path(cluster.public_directory(), "shared")
    shared.mkdir(mode=0o755)
    (shared / "file").write_text("of the node")
    deploy(
        cluster,
        "web",
        image,
        count="on_demand",
        command=["httpd", "-f", "-p", "80"],
        ports={"http": 80},
        expose=True,
        cwd="/new/directory",
        channel=True,
        api={"read": "all"},
        artifacts=[{"text": "source", "to": "main"}],
        directories=[{"type": "cache", "path": "web"}],
        sandbox={"read_only": [str(shared)]},
        hooks={"before_start": [{"command": ["cp", "/mark", "/tmp/hook"]}]},
        ready={"command": ["cp", "/mark", "/tmp/check"]},
    )
    for key in "web/ann", "web/bob":
        run(cluster, "start", key)
    places = "$HOME /tmp /var/tmp /dev/shm /var/run/service $CACHE_DIRECTORY/bodies"
    seen = shell(
        cluster,
        "web/ann",
        f"""for each in {places}; do touch $each/ann; done
        for each in /mark /tmp/hook /tmp/check /app/main /home/other {shared}/file; do
            cat $each; echo
        done
        echo $PWD $HOME $BROOD_DATA_DIR $CACHE_DIRECTORY; echo $(ls /etc)
        test "$(id -un) $(id -gn)" = "$USER $USER"; grep -q ":$HOME:" /etc/passwd
        test -r $BROOD_TOKEN_FILE; test -r ${{PYTHONPATH}}/brood*; test -d /sys/fs/cgroup
        grep -q nameserver /etc/resolv.conf
        nc $(hostname) 80 </dev/null; nc localhost 80 </dev/null
        for each in /x /mark /bin/x /etc/passwd /app/x /new/directory/x {shared}/x; do
            if touch $each 2>/dev/null; then echo $each is writable; fi
        done
        grep -q '^image / overlay ro,nosuid,nodev' /proc/mounts""",
    )
    assert seen.splitlines() == [
        *["of the image"] * 3,
        *("source", "kept", "of the node"),
        "/new/directory /home/web /home/web /var/cache/web",
        "group hostname hosts nsswitch.conf passwd resolv.conf",
    ]
    assert shell(cluster, "web/bob", f"find {places} -name ann") == ""
    assert not os.path.exists("/var/cache/web")
    run(cluster, "restart", "web/ann")
    assert shell(cluster, "web/ann", f"find {places} -name ann") == "/home/web/ann"
    assert len(list(pathlib.Path(cluster.agent_directory("n1")).glob("**/bin/busybox"))) == 1

    assert "of the image" in run(cluster, "run", "--like", "web", "--", "cat", "/mark")
    shown = run(cluster, "show", "web")
    assert image["reference"] in shown and image["digest"] in shown


@pytest.mark.parametrize("place", ["app", "srv/a:b,c"])
def test_artifacts_lie_over_the_files_of_the_image(cluster, place):
    files = {f"{place}/{name}": "image" for name in ("main", "etc/kept", "etc/config", "data/old")}
    if place != "app":
        files["app"] = symlink(f"/{place}")
    image = push(cluster, images.busybox_layer() | files) | {"data_path": "/app/data"}
    artifacts = [{"text": "spec", "to": "etc/config"}]
    deploy(cluster, "app", image, artifacts=artifacts, cwd="/app")
    script = "touch data/new; echo $(cat main) $(cat etc/kept) $(cat etc/config) $(ls data)"
    assert shell(cluster, "app", f"{script}; if touch x; then false; fi") == "image image spec new"
    (programs,) = pathlib.Path(cluster.agent_directory("n1")).glob("artifacts/*/bin")
    assert programs.parent.stat().st_mode & 0o777 == 0o700


def test_a_keys_files_are_those_at_the_data_path(cluster):
    image = push(cluster, images.busybox_layer()) | {"data_path": "/var/lib/notes"}
    deploy(cluster, "notes", image, count="on_demand")
    run(cluster, "start", "notes/ann")
    shell(cluster, "notes/ann", "echo kept >/var/lib/notes/note")
    run(cluster, "stop", "notes/ann")
    archive = f"{cluster.directory}/ann.tar.zst"
    run(cluster, "files", "get", "notes/ann", archive)
    run(cluster, "files", "put", "notes/bob", archive)
    run(cluster, "start", "notes/bob")
    assert shell(cluster, "notes/bob", "cat /var/lib/notes/note") == "kept"
    run(cluster, "cp", "-", "notes/ann:new/note", stdin="copied ")
    script = "cd /var/lib/notes/new; echo and changed >>note && mv note moved && cat moved"
    assert shell(cluster, "notes/ann", script) == "copied and changed"


def test_a_scheduled_job_runs_in_its_image(cluster):
    image = push(cluster, images.busybox_layer() | {"mark": "of the image\n"})
    spec = {"name": "job", "image": image, "command": "cat /mark", "schedule": "0 0 1 1 *"}
    run(cluster, "apply", "-f", "-", stdin=json.dumps(spec))
    run(cluster, "job", "trigger", "job")
    wait_until("it has run", lambda: "of the image" in cluster.run("logs", "job").stdout)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_paths_of_the_node_appear_without_the_agents_files(cluster, var_lib):  # noqa: F811
    image = push(cluster, images.busybox_layer())
    state = [{"type": "state", "path": "app"}]
    deploy(cluster, "app", image, directories=state, process={"accept_main_pid": True})
    shell(cluster, "app", "test -S $NOTIFY_SOCKET; touch $STATE_DIRECTORY/a /var/lib/app/b")
    assert sorted(os.listdir(var_lib / "app")) == ["a", "b"]
    deploy(cluster, "reader", image, sandbox={"read_only": ["/var/lib"]})
    assert shell(cluster, "reader", "ls /var/lib; ls -A /var/lib/agent") == "agent\napp"


@pytest.mark.parametrize("target", ["node", "/proc/1/root", "/.brood/runner", "loop"])
def test_links_in_an_image_redirect_nothing(cluster, target):
    bait = pathlib.Path(cluster.public_directory(), "bait")
    bait.mkdir(mode=0o755)
    (bait / "passwd").write_text("of the node\n")
    names = "proc sys dev etc tmp var run data app .brood work loop".split()
    links = {name: symlink(str(bait) if target == "node" else target) for name in names}
    entries = {name: each for name, each in images.busybox_layer().items() if name[:3] == "bin"}
    image = push(cluster, entries | links)
    fields = {"artifacts": [{"text": "source", "to": "main"}], "channel": True}
    deploy(cluster, "odd", image, directories=[{"type": "cache", "path": "odd"}], **fields)
    script = """touch /tmp/a /var/tmp/a /dev/shm/a /run/a /data/a /var/cache/odd/a
        test -d /proc/self/fd; test -c /dev/null; test -d /sys/class; test ! -e /.brood/runner/image
        test $(id -un) = $USER; cat /app/main; grep -c 'of the node' /etc/passwd || true"""
    assert shell(cluster, "odd", script) == "source0"
    assert [(each.name, each.read_text()) for each in bait.iterdir()] == [
        ("passwd", "of the node\n")
    ]


def test_the_runner_takes_nothing_from_the_image(cluster):
    """Also, the image cannot run a program of the node through the runner's descriptors."""
    tool = pathlib.Path(cluster.public_directory(), "tool")
    tool.write_bytes(pathlib.Path("/bin/busybox").read_bytes())
    tool.chmod(0o755)
    settings = pathlib.Path(cluster.public_directory(), "settings")
    settings.write_text("SOURCE=node\n")
    files = {
        "etc/passwd": "x" * (1 << 20),
        "etc/group": "daemon:x:0:\n",
        "etc/resolv.conf": symlink("/dev/zero"),
        "etc/hosts/directory": directory(),
        str(settings)[1:]: "SOURCE=image\n",
        **{f"fd{n}/true": symlink(f"/proc/self/fd/{n}{tool}") for n in range(3, 40)},
    }
    image = push(cluster, images.busybox_layer() | files)
    process = {"supplementary_groups": ["daemon"], "forking": True, "pid_file": "/run/pid"}
    command = ["sh", "-c", "sleep 1000 & echo $! >/run/pid"]
    deploy(cluster, "odd", image, env_files=[str(settings)], process=process, command=command)
    seen = shell(cluster, "odd", "echo $SOURCE $(id -G | cut -d ' ' -f 2) $(wc -l </etc/passwd)")
    assert seen == "node 1 2"
    assert "node" not in shell(cluster, "odd", f"cat {settings} || true")
    runner = cluster.child("odd")["pid"]
    assert not os.path.exists(f"/proc/{runner_of(runner)}/root/fd3")
    path = {"PATH": ":".join(f"/fd{n}" for n in range(3, 40))}
    assert "not found in PATH" in failure_of(cluster, "thief", image, ["true"], env=path)


def runner_of(pid):
    while pathlib.Path(f"/proc/{pid}/comm").read_text() != "brood-runner\n":
        pid = int(pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    return pid


def test_a_late_clean_up_runs_in_the_image(cluster):
    image = push(cluster, images.busybox_layer() | {"mark": "of the image"})
    hooks = {"after_stop": [{"command": ["cp", "/mark", "/data/late"]}]}
    deploy(cluster, "app", image, hooks=hooks, cwd="/data/made/here")
    pid = cluster.child("app")["pid"]
    os.kill(runner_of(pid), signal.SIGKILL)
    wait_until("it runs again", lambda: cluster.child("app")["pid"] not in (None, pid))
    cluster.wait_state("app", "running")
    assert shell(cluster, "app", "cat /data/late; echo; pwd") == "of the image\n/data/made/here"


def test_a_failure_says_what_the_image_needs(cluster):
    image = push(cluster, images.busybox_layer() | {"entry": program("chown 0 /data")})
    bare = push(
        cluster,
        {
            "bin/script": program("true"),
            "bin/plain": images.file("true\n", mode=0o755),
            "bin/dynamic": images.file(pathlib.Path("/bin/true").read_bytes(), mode=0o755),
            "bin/foreign": images.file(b"\x7fELF" + bytes(100), mode=0o755),
        },
    )
    source = {"artifacts": [{"text": "", "to": "main"}], "cwd": "${BROOD_ARTIFACTS}"}
    cases = [
        (image, ["/entry"], {}, "the image seems to need root"),
        (image, ["mkdir", "/var/lib"], {}, "'/var/lib': Read-only file system"),
        (image, ["touch", "/etc/x"], {}, "image.data_path"),
        (image, ["touch", "x"], source, "/app are read-only"),
        (bare, ["sh"], {}, "not found in PATH in the image"),
        (bare, ["/usr/bin/python3"], {}, "not found in the image"),
        (bare, ["script"], {}, "'/bin/sh', which does not exist in the image"),
        (bare, ["plain"], {}, "needs /bin/sh, which does not exist in the image"),
        (bare, ["dynamic"], {}, "dynamic loader"),
        (bare, ["foreign"], {}, "built for another processor"),
    ]
    for number, (root, command, fields, expected) in enumerate(cases):
        reason = failure_of(cluster, f"job{number}", root, command, **fields)
        assert expected in reason and "sandbox.read_only" not in reason


def test_a_spec_that_cannot_run_safely_is_refused(cluster):
    image = push(cluster, {"file": ""})
    hook = {"command": ["true"], "privileges": "full"}
    paths = [
        "/",
        "data",
        "/a/../b",
        "/a/",
        "//a",
        "/a:b",
        "/etc",
        "/proc/1",
        "/.brood",
        "/app",
    ]
    cases = [
        ({"isolation": False}, "/isolation"),
        ({"user": "nobody"}, "/user"),
        ({"image": "registry.example/app"}, "/image/blob"),
        ({"image": image | {"digest": "latest"}}, "/image/digest"),
        ({"hooks": {"stop": [hook]}}, "/hooks/stop/0/privileges"),
        ({"process": {"privileges": "root"}}, "/process/privileges"),
        ({"process": {"ambient_capabilities": ["CAP_SYS_CHROOT"]}}, "/process/ambient_cap"),
        ({"directories": [{"path": "a", "preserve": True}]}, "/directories/0/preserve"),
        ({"image": image | {"architecture": "vax"}}, "built for vax, and no node"),
        *(({"image": image | {"data_path": path}}, "/image/data_path") for path in paths),
    ]
    for fields, expected in cases:
        spec = {"image": image, "command": SLEEP, "artifacts": [{"text": "", "to": "a"}]} | fields
        problem = cluster.api("PUT", "/v1/children/app", spec, status=(400, 409, 422))
        assert expected in json.dumps(problem), fields
    assert not cluster.children()


@pytest.mark.cluster(servers=1, agents=0)
def test_an_image_runs_only_on_a_node_that_can_isolate_it(cluster):
    def start(node, *wrapper):
        agent = cluster.new_agent(node)
        agent.wrapper = list(wrapper)
        agent.start()
        agents.append(agent)
        wait_until("the node is ready", lambda: cluster.node(node)["state"] == "ready")

    agents = []
    try:
        start("n1", "setpriv", "--bounding-set=-sys_admin")
        image = push(cluster, images.busybox_layer())
        spec = {"name": "app", "image": image, "command": SLEEP}
        for command in "diff", "apply":
            done = cluster.run(command, "-f", "-", stdin=json.dumps(spec))
            assert done.returncode != 0 and "run the agent as root" in done.stderr
        # As in a container, this agent's directory is on an overlay itself.
        start("n2", "unshare", "--mount", "sh", "-ec", ON_OVERLAY, cluster.agent_directory("n2"))
        deploy(cluster, "app", image, count=3)
        assert [child["node"] for child in cluster.children()] == ["n2"] * 3
        run(cluster, "cluster", "api", "POST", "/v1/rebalance?wait")
        assert [child["node"] for child in cluster.children()] == ["n2"] * 3
    finally:
        for agent in agents:
            agent.stop()
