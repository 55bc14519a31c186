"""The user of a child whose spec names none."""

import json
import pathlib
import re

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import DEADLINE_S, wait_until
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


def create_applications(cluster, *names):
    for name in names:
        run(
            cluster,
            "apply",
            "-f",
            "-",
            stdin=json.dumps(
                {
                    "application": name,
                    "children": [{"name": name + "-first", "command": SLEEP}],
                    "update": {"stable_ms": 0},
                }
            ),
        )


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
    create_applications(cluster, "shop")
    for name, fields in (("plain", {}), ("hooked", runner)):
        ready = {"type": "command", **noting(f"{name}-check")}
        spec = {"name": name, "ready": ready, **noting(name, *SLEEP), **common, **fields}
        child = cluster.put(spec | {"application": "shop"}, headers=weak)
        user = f"brood-{uid_of(child)}"
        assert child["user"] == user
    run(cluster, "reload", "hooked")

    def have_run(*steps):
        return all((notes / step).exists() and (notes / step).read_text() for step in steps)

    wait_until("they have run", lambda: have_run("plain", "hooked", "reload"))
    run(cluster, "stop", "hooked")
    wait_until("all have run", lambda: have_run(*hooks, "plain-check", "hooked-check"))
    (line,) = {path.read_text().splitlines()[0] for path in notes.iterdir()}
    assert re.fullmatch(r"[1-9]\d* [1-9]\d*", line)
    assert re.search(rf"^user:? +{user}$", run(cluster, "show", "plain"), re.M)

    secret = str(cluster.home(1) / "secrets.key")
    for name, fields in {
        "reads": {"command": ["/bin/cat", secret]},
        "silent": {"command": ["/usr/bin/test", "-r", secret]},
        "executes": {"command": [secret]},
        "enters": {"command": SLEEP, "cwd": str(cluster.home(1) / "server")},
        "hook": {"command": SLEEP, "hooks": {"before_start": [{"command": ["cat", secret]}]}},
    }.items():
        cluster.put({"name": name, "restart": "temporary", **fields}, wait=None)
        assert "user is 'brood-" in cluster.wait_state(name, "failed")["reason"]


@from_init
def test_root_must_be_written_out_by_a_token_that_allows_it(cluster):
    weak = token(cluster, "ci", "--user", "www-data", "--user", "default")
    plain = {"name": "plain", "command": SLEEP}
    cluster.put(plain, wait=None, status=403, headers=token(cluster, "www", "--user", "www-data"))
    cluster.put(dict(plain, user="default"), wait=None, status=403, headers=weak)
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
    create_applications(cluster, "shop")
    manifest = json.dumps(
        dict(plain, application="shop", process={"supplementary_groups": ["adm"]})
    )
    assert "can take over" in cluster.run("apply", "--dry-run", "-f", "-", stdin=manifest).stderr
    uid = uid_of(cluster.put(plain, headers=weak))
    assert uid != 0
    cluster.put(dict(plain, name="named", user=str(uid)), wait=None, status=403, headers=weak)
    assert uid_of(cluster.put(dict(plain, name="strong", user="root"))) == 0
    cluster.put(dict(plain, name="strong"), wait=None, status=403, headers=weak)


@from_init
def test_only_the_members_of_one_application_share_a_user(cluster):
    create_applications(cluster, "shop", "staging")
    applications = {"web": "shop", "mailer": "shop", "test": "staging", "one": None, "two": None}
    uids = {
        name: uid_of(cluster.put({"name": name, "application": application, "command": SLEEP}))
        for name, application in applications.items()
    }
    assert uids["web"] == uids["mailer"] and len(set(uids.values()) - {0}) == 4
    for name in ("web", "one"):
        assert int(run(cluster, "run", "--like", name, "--", "id", "-u")) == uids[name]
    record = json.loads(pathlib.Path(f"/run/userdb/{uids['web']}.user").read_text())
    assert record["userName"] == cluster.child("web")["user"]


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_an_open_agent_uses_its_own_user(cluster):
    assert cluster.put({"name": "web", "command": SLEEP})["user"] == "root"


@from_init
def test_a_child_that_moves_to_another_application_does_not_keep_the_former_user(cluster):
    def put_into(application):
        children = [{"name": "mover", "command": SLEEP}]
        manifest = {"application": application, "children": children, "update": {"stable_ms": 0}}
        run(cluster, "apply", "--adopt", "-f", "-", stdin=json.dumps(manifest))

    create_applications(cluster, "production", "staging")
    for application in ("production", "staging"):
        put_into(application)
        expected = uid_of(cluster.child(f"{application}-first"))
        assert uid_of(cluster.child("mover")) == expected
        assert int(run(cluster, "exec", "--no-stdin", "mover", "--", "id", "-u")) == expected
