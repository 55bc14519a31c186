"""The commands of docs/tutorials/deploying.md and the shell parts of examples/ci, as they are
written. Only update.stable and the user differ."""

import getpass
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import tarfile

import pytest

from tests.lib.harness import ROOT
from tests.lib.managed import ManagedCluster
from tests.lib.programs import fetch


def hurried(text):
    return re.sub(r'(stable:|stable_ms:|--stable) "?\d+s?"?', r"\1 0", text)


def shell(cluster, folder, script, code=0, **variables):
    environment = {
        **os.environ,
        "PATH": f"{cluster.build}:{os.environ['PATH']}",
        "BROOD_ADDR": cluster.url(),
        **variables,
    }
    done = subprocess.run(
        ["sh", "-ec", script],
        cwd=folder,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=90 * cluster.slow,
        check=False,
    )
    assert done.returncode == code, f"exit code of\n{script}\nwhich printed\n{done.stdout}"
    return done.stdout


def archive_variables(cluster):
    """Creates an archive with the layout of `make archive`, whose bin/brood is a link to the
    program under test. tests/system/archive tests the real archive."""
    path = pathlib.Path(cluster.directory, "brood.tar.gz")
    link = tarfile.TarInfo("brood-0-linux/bin/brood")
    link.type, link.linkname = tarfile.SYMTYPE, os.path.abspath(cluster.brood)
    with tarfile.open(path, "w:gz") as archive:
        archive.addfile(link)
    return {
        "BROOD_ARCHIVE_URL": path.absolute().as_uri(),
        "BROOD_ARCHIVE_SHA256": hashlib.sha256(path.read_bytes()).hexdigest(),
    }


# What GitHub's runner does before each step. The job starts without BROOD_CACERT.
GITHUB_STEP = """
unset BROOD_CACERT
touch "$GITHUB_ENV" "$GITHUB_PATH"
set -a; . "$GITHUB_ENV"; set +a
PATH=$(tail -n 1 "$GITHUB_PATH"):$PATH
"""


def tutorial_blocks():
    text = (ROOT / "docs/tutorials/deploying.md").read_text(encoding="utf-8")
    return re.findall(r"```sh\n(.*?)```", text, re.DOTALL)


def checked(script):
    """Turns the comments "exits with" and "prints" into checks."""
    script = re.sub(r"(.*)  # exits with (\d+)", r"code=0; \1 || code=$?; [ $code = \2 ]", script)
    return re.sub(r"(.*)  # prints (.*)", r'[ "$(\1 | xargs)" = "\2" ]', script)


# The same steps as in the tutorial. Each of its commands is one request.
TUTORIAL_WITH_CURL = r"""
set -x
brood() { exit 99; }
api() { path=$1 && shift && curl -sS "$@" "$BROOD_ADDR/v1/$path"; }
post() { api "$1?wait" --json "${2:-"{}"}" | tee response.json | jq -r .outcome; }
versions() { api groups/web | jq -r '.members[] | "\(.address):\(.ports.http)"' | xargs curl -sf; }
cp shop/shop.py .
push() { build=$(sha256sum "$1" | cut -c1-64) && api "blobs/$build" --fail --upload-file "$1"; }
manifest() {
    jq -n --arg blob "$build" --arg message "$1" --argjson canary "${2:-0}" '{
        application: "shop", $message, update: {stable_ms: 0, $canary},
        children: [{name: "web", count: 3, artifacts: [{$blob, to: "shop.py"}],
                    command: ["python3", "${BROOD_ARTIFACTS}/shop.py", "${BROOD_PORT_HTTP}"],
                    ports: {http: 0}, ready: {type: "http", port: "http"}, groups: ["web"]}]}'
}

push shop.py
post apply "$(manifest 'First release')"  # prints succeeded
versions  # prints 1.0 1.0 1.0

sed -i 's/"1.0"/"1.1"/' shop.py
push shop.py
api 'apply?dry_run' --json "$(manifest Review)" | jq -r '.plan[].changes[]'  # prints artifacts
post apply "$(manifest 'Faster checkout')"  # prints succeeded
versions  # prints 1.1 1.1 1.1

sed 's/^import/import payments,/' shop.py >shop.broken
push shop.broken
post apply "$(manifest 'Take payments')"  # prints rolled_back
grep "No module named 'payments'" response.json
versions  # prints 1.1 1.1 1.1

api services | jq -r '.items[].state'  # prints ready
api rollouts | jq -r '.items[].outcome'  # prints succeeded rolled_back succeeded succeeded
api applications/web/releases | jq '.items[].number'  # prints 4 3 2 1
api 'logs?about=web' | grep -o '^web-[0-9]' | sort -u  # prints web-0 web-1 web-2

sed 's/"1.1"/"1.2"/' shop.py >shop.next
push shop.next
post apply "$(manifest Canary 1)"  # prints awaits_promotion
versions  # prints 1.2 1.1 1.1
post "rollouts/$(api services/web | jq -r .rollout)/promote"  # prints succeeded
versions  # prints 1.2 1.2 1.2

post applications/shop/rollback  # prints succeeded
versions  # prints 1.1 1.1 1.1
post applications/shop/rollback '{"to": 1, "pace": {"max_parallel": 2}}'  # prints succeeded
versions  # prints 1.0 1.0 1.0
post workloads '{"verb": "restart", "names": ["web"]}'  # prints succeeded
post services/web/scale '{"count": 2}'  # prints succeeded
versions  # prints 1.0 1.0

post children/migrate/runs '{"restart": "temporary", "command": ["true"]}'  # prints succeeded
post apply "$(manifest Pipeline)"  # prints succeeded
versions  # prints 1.2 1.2 1.2
post applications/shop/rollback  # prints succeeded
versions  # prints 1.0 1.0 1.0
"""


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1)
def test_the_rollout_tutorial_works_with_curl_instead_of_brood(cluster):
    create_program = tutorial_blocks()[0]
    shell(cluster, cluster.directory, create_program + checked(TUTORIAL_WITH_CURL))


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1)
def test_the_commands_of_the_rollout_tutorial_work(cluster):
    said = shell(cluster, cluster.directory, hurried(checked("".join(tutorial_blocks()))))
    assert (
        "  | ModuleNotFoundError: No module named 'payments'" in said and "your migration" in said
    ), said


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_the_ci_examples_release_a_good_build_and_fail_with_a_bad_one(cluster):
    import yaml  # only this scenario needs it

    folder = shutil.copytree(ROOT / "examples/ci", pathlib.Path(cluster.directory, "project"))
    for file in (folder / "deploy/shop.yaml", folder / "release-with-curl.sh"):
        file.write_text(hurried(file.read_text()).replace("www-data", getpass.getuser()))
    token = cluster.run(
        "token", "create", "ci", "--deploy", "application:shop", "--user", getpass.getuser()
    ).stdout.strip()
    github, gitlab = (
        yaml.safe_load((folder / name).read_text())
        for name in ("github-actions.yml", "gitlab-ci.yml")
    )
    before_script = gitlab.pop("default")["before_script"]
    archive = archive_variables(cluster)
    said = shell(
        cluster,
        folder,
        "sh install-brood.sh wrong",
        1,
        **{**archive, "BROOD_ARCHIVE_SHA256": "0" * 64},
    )
    assert "does not match" in said and not (folder / "wrong").exists(), said
    scripts = {
        "a"
        * 40: [
            GITHUB_STEP + step["run"]
            for job in github["jobs"].values()
            for step in job["steps"]
            if "run" in step
        ],
        "b" * 40: ["\n".join(before_script + job["script"]) for job in gitlab.values()],
        "c" * 40: ['sh package.sh "$COMMIT"; sh release-with-curl.sh "$COMMIT"'],
    }

    def run(commit, code):
        variables = {
            "PATH": os.environ["PATH"],  # without brood
            "TMPDIR": str(folder),
            **archive,
            "BROOD_CA": pathlib.Path(cluster.environment["BROOD_CACERT"]).read_text(),
            "RUNNER_TEMP": str(folder),
            "GITHUB_ENV": str(folder / "github-env"),
            "GITHUB_PATH": str(folder / "github-path"),
            "GITHUB_SHA": commit,
            "GITHUB_ACTOR": "ann",
            "GITHUB_STEP_SUMMARY": "summary.md",
            "MESSAGE": 'A "title"\n\nand a body',
            "CI_COMMIT_SHA": commit,
            "GITLAB_USER_LOGIN": "ann",
            "CI_COMMIT_TITLE": "Fix ${HOME} in Zürich",
            "COMMIT": commit,
            **cluster.environment,
            "BROOD_TOKEN": token,
        }
        for script in scripts[commit][:-1]:
            shell(cluster, folder, script, **variables)
        return shell(cluster, folder, scripts[commit][-1], code, **variables)

    def served():
        return [
            fetch(f"{child['address']}:{child['ports']['http']}", "GET", "/version")
            .body.decode()
            .strip()
            for child in cluster.children("group=web")
        ]

    for commit in scripts:
        run(commit, 0)
        assert served() == [commit] * 3, "what the replicas serve"
        assert (
            f"migrated to {commit}" in cluster.run("logs", "migrate").stdout
        ), "the migration has not run"
    assert "**2 to create" in (folder / "summary.md").read_text(), "the pull request has no plan"
    (folder / "shop.py").write_text(
        (folder / "shop.py").read_text().replace("ThreadingHTTPServer", "Misspelt")
    )
    for commit in scripts:
        said = run(commit, 10)
        assert "has no attribute 'Misspelt'" in said, f"the job's log does not say why: {said}"
        assert served() == ["c" * 40] * 3, "what the replicas serve after a bad build"
    said = shell(
        cluster,
        folder,
        "brood rollback shop",
        4,
        **dict(cluster.environment, BROOD_TOKEN=token),
    )
    assert "already been rolled back" in said, said
