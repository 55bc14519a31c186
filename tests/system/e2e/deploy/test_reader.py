"""The command line and the API read a manifest alike, and report all of its errors at once."""

import json
import pathlib

import pytest


SAMPLES = pathlib.Path(__file__).parents[3] / "fuzz/corpus/manifest"
YAML = {"Content-Type": "application/yaml"}

# What new users wrote. Each error: its line, a part of its text, and the edit that it suggests.
ATTEMPTS = [
    [(3, "'permanent'", "always", "permanent")],
    [
        (2, "'count'", "replicas", "count"),
        (4, "'env'", "environment", "env"),
        (4, "{NAME: VALUE}", "[A=1]", "{A: 1}"),
        (5, "'cwd'", "working_dir", "cwd"),
    ],
    [(5, "remove it", "interval: 10s, ", ""), (6, "'shutdown'", "stop_timeout", "shutdown")],
    [
        (3, "'limits'", "resources: {memory: 512M, cpu: 0.5}", ""),
        (3, "'cpu_millis'", "1G", "1G, cpu_millis: 500"),
    ],
    [(4, "'time_limit'", "timeout", "time_limit")],
    [
        (2, "'command'", "comand", "command"),
        (3, "'ports'", "prots", "ports"),
        (4, "'http'", "htpp", "http"),
    ],
    [
        (1, "'vars'", "name:", "vars: {STAGE: a}\nname:"),
        (2, "{NAME: DEFAULT}", ":-2", ""),
        (4, "'vars'", "STAGE: a", "STAGE: a, REPLICAS: 2, GIT_SHA: 1e10"),
    ],
    [
        (6, "after: {NAME: ready}", "depends_on: [db]", "after: {db: ready}"),
        (7, "env_files: [/PATH]", "env_file: .env", "env_files: [/srv/.env]"),
    ],
    [
        (
            3,
            "children: [{name:",
            "services:\n  a: {<<: *common, count: 2}\n  b: {<<: *common}",
            "children: [{name: a, <<: *common, count: 2}, {name: b, <<: *common}]",
        )
    ],
    [
        (5, "'stable'", "min_healthy_time", "stable"),
        (5, "on_failure: rollback", "auto_revert: true", "on_failure: rollback"),
    ],
]

# Exactly the marked lines are errors. Several others would be, if those were merely left out.
MIXED = """\
application: shop
max_restarts: many # wrong
max_seconds: 5
children:
- name: Web # wrong
  command: [serve, "${BROOD_PORT_HTTP}"]
  ports: {http: 70000} # wrong
  ready: {type: http, port: http}
  cwd: relative # wrong
  shutdown: 30 # wrong
  stop_delay_ms: 1
  stop_delay: 1s # wrong
  health:
    type: carrier-pigeon # wrong
    command: [true]
    interval: 1ms # wrong
    failures: 0 # wrong
- name: job # wrong
  restart: sometimes # wrong
  time_limit: 1h
  after: {Web: ready}
  secrets: {KEY: true} # wrong
- just text # wrong
- name: job # wrong
  command: [true]
  schedule: 61 * * * * # wrong
  memory: 1G # wrong
"""


def errors_of(cluster, text):
    """The (line, detail) of each error, on which the command line and the server must agree."""
    done = cluster.run("apply", "--check", "-o", "json", "-f", "-", stdin=text)
    status = 400 if done.returncode else 200
    problem = cluster.api("POST", "/v1/apply?dry_run", text, status, headers=YAML)
    local, remote = (
        [(error["line"], error["detail"]) for error in each.get("errors", [])]
        for each in (json.loads(done.stdout), problem)
    )
    assert local == remote, "the errors of the command line and of the server"
    assert bool(local) == (status == 400), "whether errors are listed"
    return local


@pytest.mark.cluster(servers=1, agents=0)
def test_one_report_is_enough_to_correct_a_manifest(cluster):
    for number, corrections in enumerate(ATTEMPTS, 1):
        text = (SAMPLES / f"attempt-{number}.yaml").read_text()
        errors = errors_of(cluster, text)
        assert [e[0] for e in errors] == [c[0] for c in corrections], f"lines of {errors}"
        for (_, detail), (_, advice, old, new) in zip(errors, corrections):
            assert advice in detail, f"{advice} is not in: {detail}"
            text = text.replace(old, new)
        assert errors_of(cluster, text) == [], text

    errors = errors_of(cluster, MIXED)
    marked = [n for n, line in enumerate(MIXED.splitlines(), 1) if line.endswith("# wrong")]
    assert [line for line, _ in errors] == marked, f"lines of {errors}"
    many = "name: a\n" + "".join(f"unknown{n}: 1\n" for n in range(60))
    assert len(errors_of(cluster, many)) == 50, "the number of errors"

    for text in ("secrets: {A: '${word}'}", "secret: {A: '${word}'}", "secrets: A=${word}"):
        assert "word" not in str(errors_of(cluster, f"name: a\n{text}")), f"{text} is disclosed"
    for text, advice in (
        (f"vars: {{a: ''}}\ncommand: [x, '{'${a}' * 100001}']", "100000 references"),
        (f"command: [&a x{', *a' * 50001}]", "50000 aliases"),
    ):
        problem = cluster.api("POST", "/v1/apply", f"name: a\n{text}", 400, headers=YAML)
        assert advice in problem["detail"], problem["detail"]
    cluster.api("POST", "/v1/apply", "#" * (2**20 + 1), 413, headers=YAML)

    folder = pathlib.Path(cluster.directory, "manifests")
    folder.mkdir()
    (folder / "a.yaml").write_text("name: a\napplication: s\ncommand: [x]\nshutdown: 40d\n")
    (folder / "b.json").write_text('{"application": "s", "children": [],\n"prune": 1}')
    first, second = cluster.run("apply", "-f", folder).stderr.splitlines()
    assert "a.yaml:4: child 'a'" in first and first.endswith("field /shutdown)"), first
    assert "b.json:2: " in second and second.endswith("field /prune)"), second


@pytest.mark.cluster(servers=1, agents=0)
def test_the_readable_form_means_the_same_everywhere(cluster):
    file = SAMPLES / "readable.yaml"
    cluster.api("POST", "/v1/apply", file.read_text(), headers=YAML)
    done = cluster.run("diff", "-f", file)
    assert done.returncode == 0, f"the exit code of {done}"
    spec = cluster.api("GET", "/v1/children/web")["spec"]
    env = {"A": "1.10", "B": "022", "C": "False", "D": "1.10", "x-kept": "12345678901234567890"}
    for found, wanted in [
        (spec["command"], ["sleep", "1000", "${HOME}", "${BROOD_NAME}"]),
        (spec["env"], env),
        ((spec["umask"], spec["stop_signal"], spec["shutdown_ms"]), ("0027", "SIGINT", 90000)),
        ((spec["limits"]["memory_bytes"], spec["logs"]["max_bytes"]), (512 << 20, 3 << 19)),
        ((spec["backoff"]["max_ms"], spec["restart_limit"]["max"]), (2000, 2)),
        (spec["hooks"]["stop"][0]["timeout_ms"], 500),
        (cluster.api("GET", "/v1/children/nightly")["spec"]["schedule"]["cron"], "0 3 * * *"),
    ]:
        assert found == wanted, "a stored value"

    cluster.api("PUT", "/v1/applications/other", "max_children: 1", 201, headers=YAML)
    for path in ("/v1/children/one", "/v1/services/two"):
        text = "command: [x]\ncwd: x\nsecrets: {A: {from_env: PATH}}"
        errors = cluster.api("PUT", path, text, 400, headers=YAML)["errors"]
        assert [error["field"] for error in errors] == ["/cwd", "/secrets/A"], path
        cluster.api("PUT", path, '{"command": ["${X}", 1.10], "shutdown": "2s"}', (200, 201))
        spec = cluster.api("GET", path)["spec"]
        assert (spec["command"], spec["shutdown_ms"]) == (["${X}", "1.10"], 2000), path
