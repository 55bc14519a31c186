"""The examples of docs/guides/workers.md, and the packages of the libraries."""

import http.client
import os
import re
import shutil
import signal
import subprocess

import pytest

from tests.lib.harness import DEADLINE_S, ROOT, call, process_alive, wait_until
from tests.system.e2e.libraries.languages import LIBRARY_PATHS, install_runtimes

EXAMPLES = ROOT / "examples"
SCRIPTS = pytest.mark.parametrize(
    "runtime, extension",
    [("/usr/bin/python3", "py"), pytest.param("node", "js", marks=pytest.mark.needs("node"))],
    ids=["python", "node"],
)


def test_the_pages_show_the_examples_as_they_are():
    examples = [path.read_text() for path in EXAMPLES.iterdir() if path.suffix in (".py", ".js")]
    page = (ROOT / "docs/guides/workers.md").read_text()
    blocks = re.findall(r"```(?:python|js)\n(.*?)```", page, re.S)
    assert blocks and all(any(block in text for text in examples) for block in blocks)
    assert len((EXAMPLES / "counter.py").read_text().splitlines()) <= 10


@SCRIPTS
def test_the_bank_is_tested_without_a_cluster(runtime, extension):
    tests = ["-B", "-m", "unittest", "test_bank"] if extension == "py" else ["bank.test.js"]
    environment = os.environ | LIBRARY_PATHS
    subprocess.run([runtime, *tests], cwd=EXAMPLES, env=environment, check=True, timeout=DEADLINE_S)


def deploy(cluster, name, runtime, extension, **fields):
    """The agent provides the library."""
    spec = {"count": "on_demand", "channel": True, **fields}
    spec["command"] = [runtime, str(EXAMPLES / f"{name}.{extension}")]
    cluster.api("PUT", f"/v1/services/{name}", spec)


def call_key(cluster, name, body, status=200):
    service, key = name.split("/")
    path = f"/v1/services/{service}/keys/{key}/call?timeout_ms=30000"
    return cluster.api("POST", path, body, status, timeout=60)


@SCRIPTS
@pytest.mark.cluster(servers=1, agents=1, proxy=True)
@pytest.mark.timeout(120)
def test_the_examples_of_the_guide_work(cluster, runtime, extension):
    deploy(cluster, "counter", runtime, extension)
    assert [call_key(cluster, "counter/a", 2) for _ in range(2)] == [2, 4]

    deploy(cluster, "bank", runtime, extension, may_call=["bank"])
    cluster.api("PUT", "/v1/services/bank/keys/alice/state", b"100")
    assert call_key(cluster, "bank/alice", {"to": "bob", "amount": 30}) == 70
    wait_until("bob has it", lambda: call_key(cluster, "bank/bob", {}) == 30)
    refused = call_key(cluster, "bank/alice", {"to": "bob", "amount": 71}, 422)
    assert refused["error"]["code"] == "insufficient_funds"
    assert call_key(cluster, "bank/alice", {"to": "not a/key", "amount": 70}) == 0
    wait_until("it is refunded", lambda: call_key(cluster, "bank/alice", {}) == 70)

    def visit(method, body=None):
        connection = http.client.HTTPConnection(cluster.proxy_address, timeout=DEADLINE_S)
        connection.request(method, "/", body, {"Host": "alice--notes.localhost"})
        return connection.getresponse().read().decode()

    deploy(cluster, "notes", runtime, extension, expose=True)
    assert [visit("POST", note) for note in ("milk", "tea")] == ["milk", "milk\ntea"]
    pid = wait_until("it is reported", lambda: cluster.child("notes/alice")["pid"])
    os.kill(pid, signal.SIGKILL)
    wait_until("it has exited", lambda: not process_alive(pid))
    wait_until("the notes are back", lambda: visit("GET") == "milk\ntea")


@pytest.mark.timeout(300)
def test_pip_installs_the_python_library_and_its_types_are_sound(directory):
    for module in ("pip", "flit_core", "mypy"):
        if subprocess.run(["/usr/bin/python3", "-c", f"import {module}"], check=False).returncode:
            pytest.skip(f"{module} is not installed")
    pip = ["/usr/bin/python3", "-m", "pip", "install", "--no-index", "--no-build-isolation"]
    call(*pip, "--target", f"{directory}/site", ROOT / "lib/python", timeout=120)
    assert os.path.exists(f"{directory}/site/brood/py.typed")
    mypy = ["/usr/bin/python3", "-m", "mypy", "--strict", f"--cache-dir={directory}/cache"]
    call(*mypy, f"{directory}/site/brood", timeout=240)


@pytest.fixture
def modules(options):
    return install_runtimes(options.build)


@pytest.mark.needs("node", "npm")
@pytest.mark.timeout(420)
def test_npm_installs_the_javascript_library_and_its_types_fit_the_examples(modules, directory):
    os.chdir(directory)
    package = ROOT / "lib/javascript/brood"
    call("npm", "install", "--install-links", "--offline", "--no-audit", "--prefix", ".", package)
    call("node", "--input-type=module", "--eval", "import { run, CallError } from 'brood'")
    for name in ("counter.js", "bank.js"):
        shutil.copy(EXAMPLES / name, name)
    with open("node.d.ts", "w", encoding="ascii") as declarations:  # instead of @types/node
        declarations.write("declare var require: any;")
    check = ["node.d.ts", "--noEmit", "--checkJs", "--strict", "--module", "nodenext"]
    check += ["--skipLibCheck"]
    call("node", modules / "typescript/bin/tsc", *check, "counter.js", "bank.js", timeout=240)


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.timeout(120)
def test_a_forbidden_message_is_refunded(cluster):
    deploy(cluster, "bank", "/usr/bin/python3", "py")
    cluster.api("PUT", "/v1/services/bank/keys/alice/state", b"100")
    assert call_key(cluster, "bank/alice", {"to": "bob", "amount": 30}) == 70
    wait_until("it is refunded", lambda: call_key(cluster, "bank/alice", {}) == 100)


JOB = """
import brood
brood.start().transaction(lambda worker: [worker.send("counter", 1, key="a") for _ in range(50)])
"""


@pytest.mark.cluster(servers=1, agents=1)
def test_the_messages_of_a_job_outlive_it(cluster):
    deploy(cluster, "counter", "/usr/bin/python3", "py")
    job = {"name": "job", "command": ["/usr/bin/python3", "-c", JOB], "restart": "temporary"}
    cluster.put(job | {"channel": True, "may_call": ["counter"]}, wait="completed")
    wait_until("all have arrived", lambda: call_key(cluster, "counter/a", 0) == 50)


# While one call awaits another, a third changes which objects the state shares, and fails.
ALIASING = {
    "py": """
import brood
async def handle(worker, step):
    state, second = worker.state, worker.state["list"][1]
    if step == "fail":
        state["best"] = state["list"].pop(0)
        raise brood.Error("no")
    try:
        await worker.call("aliasing", "fail", key="a")
    except brood.CallError:
        second["n"] += 10
    return state
brood.run(handle, state={"list": [{"n": 1}, {"n": 2}], "best": {"n": 3}})
""",
    "js": """
const brood = require('brood');
brood.run({ state: { list: [{ n: 1 }, { n: 2 }], best: { n: 3 } }, async onCall(worker, step) {
  const state = worker.state, second = state.list[1];
  if (step === 'fail') { state.best = state.list.shift(); throw new brood.BroodError('no'); }
  await worker.call('aliasing', 'fail', { key: 'a' }).catch(() => (second.n += 10));
  return state;
} });
""",
}


@SCRIPTS
@pytest.mark.cluster(servers=1, agents=1)
def test_a_rollback_keeps_the_objects_that_a_waiting_handler_refers_to(cluster, runtime, extension):
    command = [runtime, "-c" if extension == "py" else "-e", ALIASING[extension]]
    spec = {"count": "on_demand", "channel": True, "command": command, "may_call": ["aliasing"]}
    cluster.api("PUT", "/v1/services/aliasing", spec)
    expected = {"list": [{"n": 1}, {"n": 12}], "best": {"n": 3}}
    assert call_key(cluster, "aliasing/a", '"go"') == expected
    assert cluster.api("GET", "/v1/services/aliasing/keys/a/state") == expected


@pytest.mark.cluster(servers=1, agents=1)
def test_python_returns_the_refusal_of_a_call_that_was_never_awaited(cluster):
    code = (
        "import brood\n"
        "def handle(worker, body): worker.call('missing', body)\n"
        "def note(worker, message, error): worker.state = error.code\n"
        "brood.run(handle, on_undelivered=note)"
    )
    spec = {"command": ["/usr/bin/python3", "-c", code], "channel": True, "may_call": ["missing"]}
    cluster.api("PUT", "/v1/services/w", spec | {"count": "on_demand"})
    cluster.api("POST", "/v1/services/w/keys/a/call", 1)
    state = "/v1/services/w/keys/a/state"
    wait_until("it is back", lambda: cluster.get(state).json == "not_found")
