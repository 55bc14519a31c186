"""Tests build-aux/apigen, and the documents that it generates from lib/model/schema/."""

import copy
import json
import pathlib
import re
import shutil
import subprocess
import sys

import jsonschema
import pytest
import yaml

from tests.lib.harness import ROOT, run
from tests.lint import tree

# The other fields that a valid file needs in order to have a field with this prefix.
CONTEXT = {
    "saves.": {"files": "saved"},
    "health.": {"health": {"port": 80}},
    "ready.status": {"ready": {"port": 80}},
    "on_demand.busy": {"count": "on_demand", "on_demand": {"busy": {"port": 80}}},
    "on_demand.": {"count": "on_demand", "channel": True},
    "schedule.every": {},
    "schedule.": {"schedule": {"every_ms": 1000}},
    "time_limit": {"restart": "temporary"},
    "hooks.": {"hooks": {"stop": [{"command": ["/bin/true"]}]}},
    "limits.disk": {"isolation": True},
    "max_": {"application": "s", "max_restarts": 1},
}
SPEC = {"name": "a", "command": ["/bin/true"]}
# Files in YAML's flow style, where SPEC stands for the required fields; and whether they are valid.
SAMPLES = {
    "{SPEC}": True,
    "[{SPEC}, {application: s, children: []}]": True,
    "{spec: {SPEC}, state: running}": True,
    "{items: [{spec: {SPEC}}]}": True,
    "{SPEC, user: null, health: null, restart: null, env: null}": True,
    "{SPEC, umask: 0022, user: 0, stop_signal: TERM, schedule: '0 3 * * *'}": True,
    "{name: 1.10, command: [sleep, 9, true], vars: {v: 1.10}, secrets: {PIN: 0123}}": True,
    "{x-all: &all {SPEC}, children: [{<<: *all, x-a: 1, backoff: {x-b: []}}]}": True,
    "{SPEC, shutdown: 1d2h3m4.5s6ms, stop_delay: 0, retain: null, update: {stable: '0'}}": True,
    "{SPEC, limits: {memory: 1.5GiB}, logs: {max: 4096}}": True,
    "{SPEC, vars: {n: 5}, shutdown: '${n}s', limits: {memory: '${n}MB'}}": True,
    "{SPEC, ready: {command: [x]}, health: {type: command, command: [x]}}": True,
    "{SPEC, shutdown: 1s1m}": False,
    "{SPEC, shutdown: ''}": False,
    "{SPEC, shutdown: 5M}": False,
    "{SPEC, limits: {memory: 5s}}": False,
    "{SPEC, ports: {x-a: b}}": False,
    "{SPEC, secrets: {A: true}}": False,
    "{SPEC, secrets: [A, B]}": True,
    "{SPEC, secrets: [{A: x}]}": False,
    "{SPEC, secrets: {A: {name: X}, B: {name: Y, value: 1}, C: {name: Z, from_env: Z}}}": True,
    "{SPEC, secrets: {A: {value: x, from_env: X}}}": False,
    "{SPEC, env: {A: [1]}}": False,
    "{SPEC, count: per_node, ready: {type: tcp, port: 80}}": True,
    "{SPEC, secrets: {A: x, B: null, C: {from_env: X}, D: {from_file: x}, E: {set: true}}}": True,
    "{SPEC, vars: {n: 2, r: transient}, count: '${n}', restart: '${r}', ports: {p: '${n}'}}": True,
    "{vars: {n: a, b: true}, children: [{name: '${n}', command: [x], channel: '${b}'}]}": True,
    "{SPEC, vars: {b: true}, count: 1, keep_count: '${b}'}": True,
    "{SPEC, count: 2, env: {A: '${BROOD_SERVICE} ${BROOD_REPLICA}'}}": True,
    "{SPEC, vars: {k: a}, env: {'${k}': b}, ports: {'${k}': 0}}": True,
    "{SPEC, artifacts: [{from_file: /etc/passwd}]}": True,
    "{SPEC, artifacts: [{from_file: [a]}]}": False,
    "{name: a, command: sleep 1, ready: {command: test -e a}}": True,
    "{SPEC, source: [a]}": False,
    "{name: a}": False,
    "{command: [x]}": False,
    "{name: A, command: [x]}": False,
    "{name: a, command: 7}": False,
    "{SPEC, comand: [x]}": False,
    "{SPEC, backoff: {initial: 1}}": False,
    "{SPEC, hooks: {stop: [{command: [x], timeout: 1}]}}": False,
    "{SPEC, secrets: {A: {from_vault: x}}}": False,
    "{SPEC, shutdown_ms: 5s}": False,
    "{SPEC, restart: always}": False,
    "{SPEC, env: {A: 1}}": True,
    "{SPEC, count: all}": False,
    "{updates: {}, children: [{SPEC}]}": False,
    "{children: [{SPEC, replicas: 2}]}": False,
}


@pytest.fixture
def validator():
    return jsonschema.Draft7Validator(json.loads(tree.read("docs/manifest.schema.json")))


def apigen(action, root, directory):
    """Runs the generator on the schema below `root`."""
    protos = sorted(root.glob("lib/model/schema/*.proto"))
    output = f"{directory}/descriptors.pb"
    run(
        "protoc-c", f"-I{root}", "--include_imports", "--include_source_info", "-o", output, *protos
    )
    command = [sys.executable, "-B", ROOT / "build-aux/apigen", action, output]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_the_generated_documents_are_up_to_date(directory):
    done = apigen("check-docs", ROOT, directory)
    assert done.returncode == 0, done.stderr


EFFECTS = "(effects) = {change: LIVE, privileged: NEVER, level: 0}"
NEW_FIELDS = {
    "needs the option (effects)": "// Text.\noptional bool x = 99;",
    "needs a comment": f"optional bool x = 99 [{EFFECTS}];",
    "needs a (minimum)": f"// Text.\noptional int64 x = 99 [{EFFECTS}];",
    "needs the option (max_items)": f"// Text.\nrepeated string x = 99 [{EFFECTS}];",
    "in a unit of this field": 'optional int64 x_ms = 99 [(maximum) = "1 KiB"];',
    "out of date: docs/openapi.yaml, docs/reference/spec.md, docs/manifest.schema.json": (
        f"// Text.\noptional bool x = 99 [{EFFECTS}];"
    ),
}


@pytest.mark.parametrize("error", NEW_FIELDS)
def test_an_unfinished_addition_of_a_spec_field_is_rejected(directory, error):
    root = pathlib.Path(directory)
    spec = shutil.copytree(ROOT / "lib/model/schema", root / "lib/model/schema") / "spec.proto"
    start = "message Backoff {\n"
    spec.write_text(spec.read_text().replace(start, f"{start}{NEW_FIELDS[error]}\n"))
    done = apigen("check-docs", root, directory)
    assert done.returncode == 1 and error in done.stderr, done.stderr


def ranges(schema, prefix=""):
    """Yields (path, minimum, maximum) for the numeric fields of an object's JSON Schema."""
    for name, inner in schema.get("properties", {}).items():
        number = inner.get("anyOf", [inner])[0]
        if "maximum" in number:
            yield prefix + name, number["minimum"], number["maximum"]
        yield from ranges(inner, f"{prefix}{name}.")


def file_with(base, path, value):
    """The text of a file that sets this field, and is otherwise valid."""
    context = next((fields for prefix, fields in CONTEXT.items() if path.startswith(prefix)), {})
    parent = document = copy.deepcopy(base | context)
    *steps, last = path.split(".")
    for step in steps:
        parent = parent[step[:-2]][0] if step.endswith("[]") else parent.setdefault(step, {})
    parent[last] = value
    return json.dumps(document)


def expect_verdict(options, validator, text, valid):
    # The comment makes brood read its standard input as YAML.
    done = subprocess.run(
        [f"{options.build}/brood", "apply", "--check", "-f", "-"],
        input=f"# sample\n{text}",
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == (0 if valid else 1), f"exit code for {text} {done.stderr}"
    assert validator.is_valid(yaml.safe_load(text)) == valid, f"validity of {text}"


def test_brood_and_the_json_schema_accept_the_same_forms_of_files(options, validator):
    for text, valid in SAMPLES.items():
        expect_verdict(options, validator, text.replace("SPEC", json.dumps(SPEC)[1:-1]), valid)


@pytest.mark.parametrize("definition", ["spec", "hook", "manifest"])
def test_brood_enforces_the_ranges_of_the_json_schema(options, validator, definition):
    base = {"children": [SPEC]} if definition == "manifest" else SPEC
    prefix = "hooks.stop[]." if definition == "hook" else ""
    fields = list(ranges(validator.schema["definitions"][definition], prefix))
    assert fields, "the definition has no ranges"
    for path, low, high in fields:
        for value in (low - 1, low, high, high + 1):
            expect_verdict(options, validator, file_with(base, path, value), low <= value <= high)
        name, _, suffix = path.rpartition("_")
        if unit := {"ms": "ms", "bytes": "B"}.get(suffix):
            expect_verdict(options, validator, file_with(base, name, f"{high}{unit}"), True)


def test_the_example_manifests_conform_to_the_json_schema(validator):
    validator.check_schema(validator.schema)
    # The .yml files in examples/ are CI pipelines.
    paths = tree.paths(".yaml", ".json", ".json.in")
    files = {path: tree.read(path) for path in paths if path.startswith("examples/")}
    assert files, "no examples were found"
    page = "docs/reference/spec.md"
    files[page] = re.search(r"```yaml\n(.*?)```", tree.read(page), re.S)[1]
    for path, text in files.items():
        for document in yaml.safe_load_all(text):
            error = jsonschema.exceptions.best_match(validator.iter_errors(document))
            assert error is None, f"{path}: {error}"
