"""The user of a child whose spec names none."""

import json
import os
import pathlib
import re

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import DEADLINE_S, call, wait_until
from tests.lib.managed import ManagedCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(120)]
from_init = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
SLEEP = ["/bin/sleep", "600"]


def run(cluster, *arguments, code=0, **options):
    done = cluster.run(*arguments, timeout=3 * DEADLINE_S, **options)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout


def token(cluster, name, *flags):
    secret = run(cluster, "token", "create", name, "--deploy", "all", *flags).strip()
    return {"Authorization": f"Bearer {secret}"}


def default_user(cluster):
    settings = (cluster.home(1) / "agent.conf").read_text()
    return re.search("^default-user = (.*)", settings, re.M)[1]


def reconfigure(cluster, user):
    arguments = [*cluster.programs["agent-n1"].arguments[2:], f"--default-user={user}"]
    session = cluster.node("n1")["session"]
    call(cluster.brood, "agent", "reload", "--reconfigure", *arguments)
    wait_until("it has registered again", lambda: cluster.node("n1")["session"] != session)


def uid_of(child):
    status = pathlib.Path(f"/proc/{child['pid']}/status").read_text()
    return int(re.search(r"^Uid:\s+(\d+)", status, re.M)[1])


@from_init
def test_every_command_of_a_spec_runs_without_privileges(cluster):
    notes = pathlib.Path(cluster.directory, "notes")
    notes.mkdir()
    notes.chmod(0o777)
    script = f"""set -e
        test "$HOME" = "$BROOD_DATA_DIR"
        touch "$HOME/$1"
        test -r "$BROOD_TOKEN_FILE"
        keys=$(grep -rlsa 'PRIVATE.KEY-' {cluster.home(1)} || true)
        test -r {cluster.home(1)}/secrets.key && keys=secrets.key
        echo $(id -u) $(id -G) $keys >>{notes}/$1
        shift
        exec "$@"
    """

    def noting(step, *then):
        return {"command": ["/bin/sh", "${BROOD_ARTIFACTS}/note", step, *then]}

    common = {"artifacts": [{"text": script, "to": "note"}], "api": {"read": "all"}}
    hooks = ["before_start", "after_start", "stop", "after_stop"]
    runner = {"hooks": {hook: [noting(hook)] for hook in hooks}}
    runner["reload"] = {"commands": [noting("reload")]}
    weak = token(cluster, "ci")
    for name, fields in (("plain", {}), ("hooked", runner)):
        ready = {"type": "command", **noting(f"{name}-check")}
        spec = {"name": name, "ready": ready, **noting(name, *SLEEP), **common, **fields}
        assert cluster.put(spec, headers=weak)["user"] == default_user(cluster)
    run(cluster, "reload", "hooked")

    def have_run(*steps):
        return all((notes / step).exists() and (notes / step).read_text() for step in steps)

    wait_until("they have run", lambda: have_run("plain", "hooked", "reload"))
    run(cluster, "stop", "hooked")
    wait_until("all have run", lambda: have_run(*hooks, "plain-check", "hooked-check"))
    (line,) = {path.read_text().splitlines()[0] for path in notes.iterdir()}
    assert re.fullmatch(r"[1-9]\d* [1-9]\d*", line)
    assert re.search(rf"^user:? +{default_user(cluster)}$", run(cluster, "show", "plain"), re.M)

    secret = str(cluster.home(1) / "secrets.key")
    for name, fields in {
        "reads": {"command": ["/bin/cat", secret]},
        "silent": {"command": ["/usr/bin/test", "-r", secret]},
        "executes": {"command": [secret]},
        "enters": {"command": SLEEP, "cwd": str(cluster.home(1) / "server")},
        "hook": {"command": SLEEP, "hooks": {"before_start": [{"command": ["cat", secret]}]}},
    }.items():
        cluster.put({"name": name, "restart": "temporary", **fields}, wait=None)
        assert f"user is '{default_user(cluster)}'" in cluster.wait_state(name, "failed")["reason"]


@from_init
def test_root_must_be_written_out_by_a_token_that_allows_it(cluster):
    weak = token(cluster, "ci", "--user", "www-data")
    plain = {"name": "plain", "command": SLEEP}
    cluster.put(plain, wait=None, status=403, headers=token(cluster, "names", "--no-programs"))
    assert "root" not in run(cluster, "apply", "--dry-run", "-f", "-", stdin=json.dumps(plain))
    for fields, words in (
        ({"user": "root"}, "runs as root"),
        ({"user": "00:1"}, "runs as root"),
        ({"env_files": ["/etc/environment"]}, "acts as root for 'env_files'"),
        ({"process": {"privileges": "root"}}, "acts as root for 'process/privileges'"),
    ):
        cluster.put(plain | fields, wait=None, status=403, headers=weak)
        manifest = json.dumps(plain | fields)
        assert words in run(cluster, "apply", "--dry-run", "-f", "-", stdin=manifest)
        assert words in cluster.run("diff", "-f", "-", stdin=manifest).stdout
    manifest = json.dumps(dict(plain, process={"supplementary_groups": ["adm"]}))
    assert "can take over" in cluster.run("apply", "--dry-run", "-f", "-", stdin=manifest).stderr
    uid = uid_of(cluster.put(plain, headers=weak))
    assert uid != 0
    assert uid_of(cluster.put(dict(plain, name="named", user="brood-child"))) == uid
    assert uid_of(cluster.put(dict(plain, name="strong", user="root"))) == 0
    cluster.put(dict(plain, name="strong"), wait=None, status=403, headers=weak)

    for user, words in (("root", "default user is root"), ("no-such-user", "does not exist")):
        reconfigure(cluster, user)
        cluster.put(dict(plain, name=user), wait=None, headers=weak)
        assert words in cluster.wait_state(user, "failed")["reason"]
    wait_until(
        "the running child shows its own user",
        lambda: cluster.child("plain")["user"] == default_user(cluster),
    )


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_an_open_agent_uses_its_own_user_until_it_is_given_a_default(cluster):
    for directory in (cluster.directory, cluster.data):
        os.chmod(directory, 0o755)
    script = 'id -u >>"$BROOD_DATA_DIR/uids"; exec sleep 600'

    def uids():
        return [path.read_text().split() for path in pathlib.Path(cluster.data).rglob("uids")]

    assert cluster.put({"name": "web", "command": ["/bin/sh", "-c", script]})["user"] == "root"
    wait_until("it has written", lambda: uids() == [["0"]])
    reconfigure(cluster, "54321")
    run(cluster, "restart", "web")
    wait_until("it has kept its file", lambda: uids() == [["0", "54321"]])
