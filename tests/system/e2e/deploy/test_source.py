"""`source` deploys a directory, and `command` may be a string (docs/guides/programs.md)."""

import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import ROOT, skip_part, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.children.test_runner_features import node_in
from tests.system.e2e.cli.test_proxy_http import proxy_port, start_proxy

pytestmark = pytest.mark.cluster(servers=1, agents=1)

SLEEPER = "name: web\nsource: .\ncommand: sleep 100000\nupdate: {stable: 0}\n"


def project(cluster, files, name="project"):
    top = pathlib.Path(cluster.directory, name)
    for path, text in files.items():
        (top / path).parent.mkdir(parents=True, exist_ok=True)
        (top / path).write_text(text)
    return top


def apply(cluster, top, *flags, code=0):
    done = cluster.run("apply", "-f", str(top / "app.yaml"), *flags, timeout=60)
    assert done.returncode == code, done
    return done


def checksum(cluster, top):
    return json.loads(apply(cluster, top, "--render").stdout)["children"][0]["artifacts"][0]["blob"]


def blobs(cluster):
    return [blob["sha256"] for blob in cluster.api("GET", "/v1/blobs")["items"]]


def deployed(cluster):
    return pathlib.Path(os.readlink(f"/proc/{cluster.child('web')['pid']}/cwd"))


def files_in(top):
    return {str(path.relative_to(top)) for path in top.rglob("*") if not path.is_dir()}


@pytest.mark.needs("cc", "curl")
@pytest.mark.parametrize(
    "_kind",
    [
        pytest.param("trial", marks=pytest.mark.cluster(kind=Cluster, servers=1, agents=1)),
        pytest.param(
            "secured",
            marks=[pytest.mark.root, pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)],
        ),
    ],
)
def test_the_guide_works_as_written(cluster, _kind):
    start_proxy(cluster)
    guide = (ROOT / "docs/guides/programs.md").read_text().replace(":4703", f":{proxy_port()}")
    blocks = re.findall(r"^```sh\n(.*?)^```", guide, re.M | re.S)
    if not shutil.which("node", path="/usr/local/bin:/usr/bin"):
        skip_part("the example for Node.js needs node in a standard directory")
        blocks = [block for block in blocks if "server.mjs" not in block]
    script = re.sub(r"^(.*?) +# prints (.*)", r'test "$(\1)" = "\2"', "".join(blocks), flags=re.M)
    prefix = f'brood() {{ {cluster.brood} --server {cluster.url()} "$@"; }}\n'
    done = subprocess.run(
        [
            "bash",
            "-exc",
            prefix + script.replace("brood.yaml\ncurl", "brood.yaml --stable 0\ncurl"),
        ],
        cwd=cluster.public_directory(),
        env=os.environ | cluster.environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    wait_until("print() is logged", lambda: "a visit" in cluster.run("logs", "hello/bob").stdout)


def test_only_a_change_of_content_is_a_release(cluster):
    long = "/".join(["n" * 90] * 3)
    shipped = {"app.py": "", "a/keep.log": "", "a/tests/x": "", "cafe\u0301": "", long: "x" * 70000}
    omitted = [".git/HEAD", "a/.env", "__pycache__/app.pyc", "b.log", "tests/x", "a/b/c/tmp", "key"]
    rules = "# comment\n*.log\n!keep.log\n/tests/  \r\na/**/tmp\napp.py/\n"
    manifest = SLEEPER + "secrets: {KEY: {from_file: key}}\n"
    files = shipped | dict.fromkeys(omitted, "x") | {".broodignore": rules, "app.yaml": manifest}
    top = project(cluster, files)
    links = {"system": "/usr/bin/python3", "a/inside": f"{top}/{long}", "up": "../nothing"}
    for name, target in links.items():
        (top / name).symlink_to(target)
    os.link(top / "app.py", top / "twin")
    os.mkfifo(top / "pipe")
    (top / "a/keep.log").chmod(0o700)

    assert "leaving out" in apply(cluster, top, "--dry-run").stderr
    assert cluster.run("diff", "-f", str(top / "app.yaml")).returncode == 1
    apply(cluster, top, "--if-plan", "0" * 16, code=4)
    assert blobs(cluster) == [], "neither a plan nor a refused release uploads anything"

    began = time.time()
    assert "project/: pushed" in apply(cluster, top).stderr
    folder, pid = deployed(cluster), cluster.child("web")["pid"]
    assert files_in(folder) == {*shipped, *links, "twin"}
    assert (folder / "a/inside").read_text() == shipped[long]
    assert [os.readlink(folder / name) for name in links] == [
        links["system"],
        f"../{long}",
        links["up"],
    ]
    assert os.access(folder / "a/keep.log", os.X_OK) and not os.access(folder / "twin", os.X_OK)
    assert (folder / "app.py").stat().st_mtime > began - 1, "so that browsers fetch it again"

    other = project(cluster, dict(reversed(files.items())) | {"twin": "", "b.log": "y"}, "other")
    for name, target in links.items():
        (other / name).symlink_to(target.replace(str(top), str(other)))
    (other / "a/keep.log").chmod(0o775)
    os.utime(other / "app.py", (5, 5))
    again = apply(cluster, other)
    assert "1 unchanged" in again.stdout and "pushed" not in again.stderr
    assert cluster.child("web")["pid"] == pid and len(blobs(cluster)) == 1

    (other / "app.py").write_text("changed")
    apply(cluster, other)
    assert (deployed(cluster) / "app.py").read_text() == "changed"
    (other / "app.yaml").write_text(SLEEPER.replace("source: .", "source: gone"))
    assert cluster.run("rm", "-f", str(other / "app.yaml")).returncode == 0, "without packing"


def test_manifests_are_told_from_the_files_of_the_program(cluster):
    shipped = {
        "package.json": '{"name": "web", "source": "index.js"}',
        "tsconfig.json": "{ // a comment\n}",
        "fruit.json": '[{"name": "apple", "image": "apple.png"}]',
        "compose.yaml": "services:\n  web:\n    command: x\n",
        "node_modules/a/a.json": '{"name": "a", "command": "a"}',
        ".env/pyvenv.cfg": "",
    }
    other = "name: other\nsource: ..\ncommand: sleep 100000\nupdate: {stable: 0}\n"
    omitted = {"deploy/other.yaml": other + "secrets: {A: {from_file: key}}", "deploy/key": "x"}
    top = project(cluster, shipped | omitted | {"app.yaml": SLEEPER, "a/.env/password": "x"})
    (top / "python").symlink_to("/on/the/nodes")
    apply(cluster, top)
    assert files_in(deployed(cluster)) == {*shipped, "python"}
    done = cluster.run("apply", "-f", str(top))
    assert done.returncode == 0 and "1 unchanged" in done.stdout, done
    assert {child["name"] for child in cluster.children()} == {"web", "other"}
    (top / "deploy/other.yaml").write_text(other + "env: {")
    done = cluster.run("apply", "-f", str(top))
    assert done.returncode != 0 and "other.yaml" in done.stderr


def test_credentials_are_left_out_or_named(cluster):
    omitted = [".ssh/id", ".aws/credentials", ".netrc", "a/.npmrc", ".kube/config"]
    shipped = ["key.pem", "keys/one", "venv/pyvenv.cfg", "venv/lib/x", "node_modules/a/x"]
    top = project(cluster, dict.fromkeys(omitted + shipped, "x") | {"app.yaml": SLEEPER})
    for path in top, *top.rglob("*"):
        path.chmod(0o755)
    for name in *omitted, *shipped, "keys", "app.yaml":
        (top / name).chmod(0o700)
    links = {"static": "../outside", "a/back": "../../project/a", "a/inside": "../key.pem"}
    for name, target in links.items():
        (top / name).symlink_to(target)

    warnings = apply(cluster, top).stderr
    assert files_in(deployed(cluster)) == {*shipped, *links}
    assert re.findall(r"project/(\S+) is private", warnings) == ["key.pem", "keys"]
    assert re.findall(r"project/(\S+) is a link that leaves", warnings) == ["a/back", "static"]

    piped = cluster.run("apply", "-f", "-", "--render", stdin=SLEEPER.replace(".", str(top), 1))
    assert checksum(cluster, top) in piped.stdout, "a piped manifest is left out too"

    for number in range(5):
        (top / f"z{number}").touch(0o600)
    assert "2 more files are private" in apply(cluster, top, "--render").stderr
    top.chmod(0o700)
    assert "private" not in apply(cluster, top, "--render").stderr


def test_compiled_modules_of_an_environment_stay_valid(cluster):
    place = "venv/lib/python3/site-packages"
    top = project(
        cluster, {"app.yaml": SLEEPER, f"{place}/good.py": "", f"{place}/stale.py": "A=1"}
    )

    def compile_at(seconds):
        for name in ("good", "stale"):
            os.utime(top / place / f"{name}.py", (seconds, seconds))
        flags = ["-qf", "--invalidation-mode=timestamp"]
        subprocess.run([sys.executable, "-E", "-m", "compileall", *flags, top], check=True)
        return checksum(cluster, top)

    assert compile_at(1 << 30) == compile_at(1 << 29)
    (top / place / "stale.py").write_text("A=2")
    apply(cluster, top)
    done = subprocess.run(
        [sys.executable, "-EBvc", "import good, stale; print(stale.A)"],
        cwd=deployed(cluster) / place,
        capture_output=True,
        text=True,
        check=True,
    )
    assert re.search(r"good\S*pyc matches", done.stderr) and done.stdout == "2\n"


@pytest.mark.cluster(servers=1, agents=0)
def test_a_directory_that_nodes_would_refuse_changes_nothing(cluster):
    top = project(cluster, {"app.yaml": SLEEPER})

    def refused(words):
        message = cluster.run("apply", "-f", str(top / "app.yaml")).stderr
        assert words in message and "app.yaml:2" in message and "/source" in message, message

    refused("has no files")
    with open(top / "zeros", "wb") as file:
        for size, words in (16 << 20, "so small an archive"), (17 << 30, "any archive"):
            file.truncate(size)
            refused(words)
    (top / "zeros").unlink()
    (top / "/".join("d" * 64)).mkdir(parents=True)
    refused("63 levels")
    for source, words in (
        ("gone", "No such file"),
        ("app.yaml", "Not a directory"),
        ("[a]", "must be the path"),
        ("/sys/kernel/mm/transparent_hugepage", "changed while"),  # its sizes are not true
    ):
        if source[0] != "/" or os.path.isdir(source):
            (top / "app.yaml").write_text(SLEEPER.replace("source: .", f"source: {source}"))
            refused(words)
    assert blobs(cluster) == []

    missing = hashlib.sha256(b"x").hexdigest()
    spec = {"name": "web", "command": "sleep 1", "artifacts": [{"blob": missing, "to": "x"}]}
    for query, status in (
        (f"dry_run&pending_blobs={'0' * 64},{missing}", 200),
        (f"dry_run&pending_blobs={'0' * 64}", 404),
        (f"pending_blobs={missing}", 400),
    ):
        cluster.api("POST", f"/v1/apply?{query}", spec, status=status)


def test_commands_get_their_port_and_their_signals(cluster):
    script = '#!/bin/sh\necho "$@" $ADDRESS\ntrap "echo stopped; exit" TERM\nsleep 100000 & wait\n'
    top = project(cluster, {"app/bin/show": script})
    (top / "app/bin/show").chmod(0o755)
    commands = {
        "words": "show $PORT :${PORT}",
        "list": ["bin/show", "$PORT", ":${PORT}"],
        "script": "cd bin && A='b; c' ./show $PORT :${PORT} 2>&1",
    }
    common = {"source": "app", "expose": True, "ready": {"command": "test $PORT -gt 0"}}
    common |= {"env": {"ADDRESS": "host:${PORT}"}}
    specs = [{"name": name, "command": command} | common for name, command in commands.items()]
    (top / "app.yaml").write_text(json.dumps(specs))
    assert apply(cluster, top, "--stable", "0").stderr.count("pushed") == 1
    for name in commands:
        port = cluster.child(name)["ports"]["http"]
        assert cluster.run("stop", name).returncode == 0
        log = cluster.run("logs", name).stdout
        assert f"{port} :{port} host:{port}" in log and "stopped" in log, name
    refusal = cluster.api("POST", "/v1/apply", {"name": "a", "command": "a $PORT"}, status=400)
    assert "expose: true" in refusal["detail"]


def expect_read_only(cluster):
    top = project(cluster, {"app.py": "open('visits.txt', 'w')"})
    job = "name: job\nrestart: temporary\ncommand: /usr/bin/python3 app.py\n"
    for source, words in ("", "write 'source: .'"), ("source: .", "write to $BROOD_DATA_DIR"):
        (top / "app.yaml").write_text(job + source)
        done = cluster.run("apply", "-f", str(top / "app.yaml"), "--wait=completed")
        assert done.returncode != 0 and words in done.stdout + done.stderr, done
    assert not list(pathlib.Path(cluster.directory).rglob("visits.txt"))


@pytest.mark.root
def test_root_cannot_write_to_the_source_in_a_trial(cluster):
    expect_read_only(cluster)


@pytest.mark.root
@pytest.mark.cluster(servers=1, agents=0, installed=True)
def test_the_user_of_an_agent_cannot_write_to_the_source(cluster):
    with node_in(cluster, "setpriv --reuid=1 --regid=1 --clear-groups".split()):
        expect_read_only(cluster)


@pytest.mark.root
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_privileged_hook_does_not_find_programs_in_the_source(cluster):
    spec = {"name": "job", "source": ".", "restart": "temporary", "command": "id"}
    spec |= {"hooks": {"before_start": [{"command": "id", "privileges": "root"}]}}
    top = project(cluster, {"app.yaml": json.dumps(spec), "bin/id": "#!/bin/sh\necho shipped"})
    (top / "bin/id").chmod(0o755)
    apply(cluster, top, "--wait=completed")
    log = cluster.run("logs", "job").stdout
    assert "uid=0" in log and log.count("shipped") == 1, log
