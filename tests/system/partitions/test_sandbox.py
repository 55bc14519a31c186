"""What an isolated key sees of its node, and at which paths (docs/guides/isolation.md#files)."""

import json
import os
import pathlib
import re
import shutil

import pytest

from tests.lib import tenants
from tests.lib.harness import call, wait_until
from tests.system.partitions.test_tenants import (
    TenantMachines,
    attempt,
    deploy,
    go_public,
    run,
    serves,
    shell,
)

pytestmark = [
    pytest.mark.cluster(kind=TenantMachines, servers=1, agents=2, lease_ms=None),
    pytest.mark.timeout(240),
]
SERVE = tenants.FILE_SERVER["command"]


def write(path, text, mode=0o644):
    path = pathlib.Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def failure_of(cluster, name, **fields):
    cluster.put({"name": name, "isolation": True, "restart": "temporary"} | fields, wait=None)
    return cluster.wait_state(name, "failed")["reason"]


def test_a_key_sees_its_program_and_nothing_beside_it(cluster):
    # A script in a virtual environment, whose interpreter is elsewhere, behind a link to a release.
    write("/var/lib/releases/2/bin/serve", "#!/var/lib/venv/bin/python\nimport main\n", 0o755)
    write("/var/lib/releases/2/lib/data", "beside the program")
    write("/var/lib/releases/1/lib/data", "")
    os.symlink("releases/2", "/var/lib/current")
    os.makedirs("/var/lib/python/bin")
    shutil.copy(os.path.realpath("/usr/bin/python3"), "/var/lib/python/bin/python3")
    call("/var/lib/python/bin/python3", "-m", "venv", "--without-pip", "/var/lib/venv")
    (packages,) = pathlib.Path("/var/lib/venv").glob("lib/*/site-packages")
    write(packages / "main.py", f"import os\nos.system('exec {' '.join(SERVE)}')\n")
    for path in ("one.conf", "other.conf", "models/small", "private/diary"):
        write(f"/var/lib/{path}", path)
    go_public(
        cluster,
        command=["/var/lib/current/bin/serve", "--config=/var/lib/one.conf", "/var/lib/private"],
        sandbox={"read_only": ["/var/lib/models", "/", "/sys/fs/cgroup"]},
    )
    seen = shell(cluster, "files/alice", "cd /var/lib; echo * releases/*; cat current/lib/data")
    assert seen == "current models one.conf python releases venv releases/2\nbeside the program"
    assert (
        shell(cluster, "files/alice", "find /sys/fs/cgroup /sys/class/net -name '*mallory*'") == ""
    )
    top = set(shell(cluster, "files/alice", "ls /").split())
    assert not top & {"boot", "home", "mnt", "root", "srv"}, top
    for path in ("/x", "/etc/x", "/usr/x", "/var/lib/models/x", "/var/lib/venv/x", "/run/x"):
        assert attempt(cluster, "files/alice", f"touch {path}").returncode != 0, path
    shell(cluster, "files/alice", "touch /tmp/x /var/tmp/x /dev/shm/x; script -qec tty /dev/null")


def test_a_script_among_unrelated_files_brings_only_its_modules(cluster):
    write("/var/lib/main.py", "import server\n")
    write("/var/lib/server.py", f"import os\nos.system('exec {' '.join(SERVE[:3])} $PORT')\n")
    write("/var/lib/private/diary.py", "")
    write("/var/lib/passwords", "")
    os.symlink("private/diary.py", "/var/lib/link.py")
    go_public(
        cluster, command=["sh", "-c", "ls /var/lib/passwords; /usr/bin/python3 /var/lib/main.py"]
    )
    assert shell(cluster, "files/alice", "ls /var/lib").split() == ["main.py", "server.py"]

    for number in range(101):
        write(f"/var/lib/other{number}.py", "")
    failure_of(cluster, "crowded", command=["/usr/bin/python3", "/var/lib/main.py"])
    assert "give the program a directory of its own" in run(cluster, "logs", "crowded")


def test_the_log_names_what_the_spec_mentions_and_a_key_does_not_see(cluster):
    for path in ("site/index.html", "packages/a.py", "app/dist/main", "app/node_modules/a.js"):
        write(f"/var/lib/{path}", "")
    env = {"PYTHONPATH": "/var/lib/packages:/var/lib/app/node_modules:/var/lib/missing"}
    command = ["sh", "-c", 'exec "$@"', "/var/lib/app/dist/main", *SERVE, "-d", "/var/lib/site"]
    deploy(cluster, tenants.FILE_SERVER, command=command, env=env)
    run(cluster, "start", "files/alice")
    named = re.findall(r"sees the node's '(.*)' only if", run(cluster, "logs", "files/alice"))
    assert sorted(named) == ["/var/lib/app/node_modules", "/var/lib/packages", "/var/lib/site"]
    assert "sandbox.read_only" in failure_of(
        cluster, "cd", command=["sh", "-c", "cd /var/lib/site"]
    )


def test_a_key_has_the_nodes_hosts_and_time_zone_wherever_their_links_lead(cluster):
    write("/var/lib/generated/hosts", "127.0.0.1 localhost linked\n")
    shutil.copy("/usr/share/zoneinfo/Asia/Tokyo", "/var/lib/generated/localtime")
    for name in ("hosts", "localtime"):
        pathlib.Path("/etc", name).unlink(missing_ok=True)
        os.symlink(f"/var/lib/generated/{name}", f"/etc/{name}")
    go_public(cluster)
    script = "getent hosts linked >/dev/null && flock /var/lock/mine date +%Z"
    assert shell(cluster, "files/alice", script) == "JST"


def test_a_key_does_not_see_brood_or_other_keys_in_a_tree_that_it_is_given(cluster):
    write("/var/lib/notes/serve", '#!/bin/sh\nexec "$@"\n', 0o755)
    go_public(
        cluster,
        command=["/var/lib/notes/serve", *SERVE],
        directories=[{"type": "state", "path": "notes/${BROOD_NAME}"}],
        sandbox={"read_only": [str(cluster.home("n1").parent)]},
    )
    shell(cluster, "files/alice", "chmod 755 $STATE_DIRECTORY")
    assert "alice" not in shell(cluster, "files/mallory", "ls -a $STATE_DIRECTORY/..")
    assert shell(cluster, "files/mallory", f"ls -A {cluster.home('n1')}") == ""

    hook = {"command": ["true", f"{cluster.home('n1')}/agent.conf"]}
    deploy(cluster, tenants.FILE_SERVER, hooks={"before_start": [hook]})
    assert serves(cluster, "mallory")
    assert shell(cluster, "files/mallory", f"ls -A {cluster.home('n1')}") == "agent.conf"


def test_a_link_of_a_key_shows_it_nothing(cluster):
    write("/var/lib/private/diary", "")
    os.mkdir("/var/lib/open")
    os.chmod("/var/lib/open", 0o1777)
    sandbox = {"writable": ["/var/lib/open"]}
    go_public(cluster, sandbox=sandbox)
    shell(cluster, "files/mallory", "ln -s /var/lib/private /var/lib/open/bin")
    deploy(cluster, tenants.FILE_SERVER, sandbox=sandbox, env={"PATH": "/bin:/var/lib/open/bin"})
    assert serves(cluster, "mallory") and serves(cluster, "alice")
    for key in ("alice", "mallory"):
        assert attempt(cluster, f"files/{key}", "ls /var/lib/open/bin/diary").returncode != 0


def test_a_key_cannot_block_a_path_that_all_keys_are_given(cluster):
    write("/var/lib/private/diary", "")
    os.mkdir("/var/lib/open")
    os.chmod("/var/lib/open", 0o1777)
    listed = [f"/var/lib/open/{name}" for name in ("link", "closed/models", "file/models")]
    go_public(cluster, sandbox={"writable": ["/var/lib/open"], "read_only": listed})
    script = "cd /var/lib/open; ln -s /var/lib/private link; mkdir -m 0 closed; touch file"
    shell(cluster, "files/mallory", script)
    assert serves(cluster, "bob")
    assert attempt(cluster, "files/bob", "ls /var/lib/open/link/diary").returncode != 0
    assert run(cluster, "logs", "files/bob").count("the sandbox omits") == len(listed)


def test_a_check_with_a_new_program_restarts_a_key(cluster):
    def check(name):
        write(f"/var/lib/{name}", "#!/bin/sh\n", 0o755)
        return {"command": [f"/var/lib/{name}"], "interval": "100ms"}

    go_public(cluster, health=check("old/check"))
    pid = cluster.child("files/alice")["pid"]
    deploy(cluster, tenants.FILE_SERVER, health=check("old/other"))
    assert cluster.child("files/alice")["pid"] == pid
    deploy(cluster, tenants.FILE_SERVER, health=check("new/check"))
    assert serves(cluster, "alice")
    assert shell(cluster, "files/alice", "ls /var/lib") == "new"


@pytest.fixture
def nodes_data():
    """An empty /data. Only its mount point is visible outside of this test."""
    existed = os.path.exists("/data")
    os.makedirs("/data", exist_ok=True)
    call("mount", "-t", "tmpfs", "-o", "mode=755", "none", "/data")
    yield
    call("umount", "--lazy", "/data")
    if not existed:
        os.rmdir("/data")


def test_a_failure_names_a_program_that_the_childs_own_files_replace(cluster, nodes_data):
    write("/data/notes/run", "#!/bin/sh\n", 0o755)
    os.symlink("/data/notes", "/etc/notes")
    for name, fields in {
        "direct": {"command": ["/data/notes/run"]},
        "linked": {"command": ["/etc/notes/run"]},
        "listed": {"command": ["true"], "sandbox": {"read_only": ["/etc/notes"]}},
    }.items():
        assert "is the node's '/data/notes" in failure_of(cluster, name, **fields), name
    failure_of(cluster, "script", command=["sh", "/data/notes/run"])
    assert "is the node's '/data/notes/run'" in run(cluster, "logs", "script")


def test_a_file_that_a_key_can_write_names_no_interpreter(cluster):
    write("/var/lib/private/diary", "")
    write("/var/lib/open/notes", "#!/var/lib/private/diary\n", 0o666)
    hooks = {"before_start": [{"command": ["true", "/var/lib/open/notes"]}]}
    go_public(cluster, hooks=hooks, sandbox={"writable": ["/var/lib/open"]})
    assert shell(cluster, "files/mallory", "ls /var/lib") == "open"


def test_a_working_directory_replaces_no_directory_of_a_key(cluster):
    go_public(cluster, cwd="/tmp")
    assert shell(cluster, "files/alice", "touch mine; ls -A") == "mine"
    directories = [{"type": "state", "path": "notes/${BROOD_NAME}"}]
    deploy(cluster, tenants.FILE_SERVER, cwd="/var/lib/notes", directories=directories)
    assert serves(cluster, "alice") and serves(cluster, "mallory")
    assert "alice" not in shell(cluster, "files/mallory", "ls -a")


def test_a_key_with_the_nodes_network_sees_its_interfaces(cluster):
    go_public(cluster, isolation={"network": "host"})
    for key in ("alice", "mallory"):
        assert "lo" in shell(cluster, f"files/{key}", "ls /sys/class/net").split()


def test_paths_do_not_change_with_the_key_the_node_or_the_release(cluster):
    hook = {"command": ["/bin/sh", "-c", 'cp "$SETTINGS" ${BROOD_DATA_DIR}/copy']}
    fields = {
        "env": {"SETTINGS": "${BROOD_ARTIFACTS}/settings"},
        "hooks": {"before_start": [hook | {"privileges": "full"}]},
    }
    go_public(cluster, artifacts=[{"to": "settings", "text": "light"}], **fields)
    script = "echo $BROOD_DATA_DIR $HOME $PWD $(getent passwd $USER | cut -d: -f6) $SETTINGS"
    for key in ("alice", "mallory"):
        assert shell(cluster, f"files/{key}", script) == "/data /data /data /data /app/settings"
    shell(cluster, "files/alice", "ln -s $SETTINGS link; ln -s $HOME/copy other; rm copy")
    deploy(
        cluster, tenants.FILE_SERVER, "n2", artifacts=[{"to": "settings", "text": "dark"}], **fields
    )
    assert serves(cluster, "alice")
    assert shell(cluster, "files/alice", "cat link other; echo $BROOD_NODE") == "darkdarkn2"

    manifest = json.dumps(tenants.FILE_SERVER | {"sandbox": {"read_only": ["/data/models"]}})
    refusal = cluster.run("apply", "-f", "-", stdin=manifest)
    assert refusal.returncode != 0 and "read_only" in refusal.stderr, refusal.stderr


def test_a_key_without_isolation_has_its_data_directory_as_its_home(cluster):
    hook = {"command": ["/bin/sh", "-c", 'echo "hook in $PWD at $HOME."'], "privileges": "full"}
    for fields in ({"user": "nobody"}, {"hooks": {"before_start": [hook]}}):
        go_public(cluster, isolation=False, **fields)
        pid = cluster.child("files/alice")["pid"]
        (home,) = cluster.home("n1").glob("agent/data/*alice")
        assert os.readlink(f"/proc/{pid}/cwd") == str(home)
        assert shell(cluster, "files/alice", "echo $HOME $PWD") == f"{home} {home}"
    assert "hook in / at /." in run(cluster, "logs", "files/alice")


def test_a_failure_names_the_denied_call_or_the_missing_path(cluster):
    reason = failure_of(cluster, "aio", command=["/bin/sh", "-c", tenants.RESERVE_AIO_SLOT])
    assert "denied the system call io_setup" in reason
    assert "denied the system call io_setup" in run(cluster, "logs", "aio")
    hooks = {"before_start": [{"command": ["/bin/sh", "-c", tenants.RESERVE_AIO_SLOT]}]}
    assert "io_setup" in failure_of(cluster, "hook", command=["true"], hooks=hooks)

    # A tenant that tries them all gets errors, and a short log.
    flood = tenants.python("[libc.syscall(n) for _ in range(20) for n in range(600, 900)]", "1 / 0")
    assert "number 600" in failure_of(cluster, "flood", command=["/bin/sh", "-c", flood])
    assert len(run(cluster, "logs", "flood").splitlines()) < 20

    write("/var/lib/models/small", "", 0o755)
    reason = failure_of(cluster, "cat", command=["/bin/sh", "-c", "cat /var/lib/models/small"])
    assert "sees the node's '/var/lib/models/small' only if sandbox.read_only" in reason
    assert "sandbox" not in failure_of(cluster, "typo", command=["/var/lib/models/smal"])
    go_public(cluster)
    done = cluster.run("exec", "--no-stdin", "files/alice", "--", "/var/lib/models/small")
    assert done.returncode == 127 and "sandbox.read_only" in done.stderr


def test_no_key_gets_a_namespace_that_another_has_had(cluster):
    go_public(cluster)
    # The kernel reuses the numbers of namespaces, but no cookie.
    cookie = tenants.python("print(socket.socket().getsockopt(socket.SOL_SOCKET, 71, 8).hex())")
    script = "test ! -e /tmp/used; touch /tmp/used; test $(ipcs -m | grep -c ^0x) = 0; ipcmk -M 1"
    cookies = set()
    for number in range(6):
        assert serves(cluster, f"key{number}")
        cookies.add(shell(cluster, f"files/key{number}", f"{script} >/dev/null; {cookie}"))
        run(cluster, "stop", f"files/key{number}")
    assert len(cookies) == 6


def test_a_key_sees_what_the_node_has_mounted_since_the_first_start(cluster):
    go_public(cluster)
    os.mkdir("/etc/late")
    call("mount", "-t", "tmpfs", "-o", "mode=755", "none", "/etc/late")
    write("/etc/late/settings", "")

    def a_new_key_sees_it():
        key = os.urandom(4).hex()
        assert serves(cluster, key)
        return attempt(cluster, f"files/{key}", "cat /etc/late/settings").returncode == 0

    wait_until("a new key sees it", a_new_key_sees_it)
    assert "/etc/passwd" not in pathlib.Path("/proc/self/mountinfo").read_text()


@pytest.mark.needs("chromium")
def test_chromium_runs_in_a_key(cluster):
    call("umount", "--lazy", "/etc")  # it needs its own settings and the fonts
    go_public(cluster)
    script = (
        "echo '<script>document.write(6 * 7)</script>' >page.html; chromium --headless --no-sandbox"
        " --disable-gpu --disable-background-networking --dump-dom file:///data/page.html"
    )
    assert "42" in shell(cluster, "files/alice", script)
