"""One directory of manifests, variables and configuration files describes every stage."""

import json
import pathlib
import random
import re

import pytest

from tests.lint import tree
from tests.system.e2e.cli.test_commands import DONE, FAILED, USAGE, check

pytestmark = pytest.mark.cluster(servers=1, agents=0)


def write(cluster, files):
    root = pathlib.Path(cluster.directory, "deploy")
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root


def refusal(cluster, *arguments):
    done = cluster.run("apply", "--check", *arguments)
    assert done.returncode in (FAILED, USAGE), done
    return done.stderr


def test_the_guide_describes_two_stages_in_one_tree(cluster):
    shop, staging = re.findall(r"```yaml\n(.*?)```", tree.read("docs/guides/stages.md"), re.S)
    files = {
        "shop.yaml": shop,
        "stages/staging.yaml": staging,
        "stages/live.json": '{"stage": "live", "replicas": 2}',
        "config/staging.yaml": "home: ${HOME}\n",
        "config/live.yaml": "debug: false\n",
        "workers/mail/mail.yml": "{name: mail, application: '${stage}', command: [x], "
        "artifacts: [{from_file: a.json}]}",
        "workers/mail/a.json": "",
        ".git/a.yaml": "{",
    }
    root = write(cluster, files)
    (root / "workers/loop").symlink_to("..")
    (root / "z.yaml").symlink_to("shop.yaml")
    for stage, extension in (("staging", "yaml"), ("live", "json")):
        arguments = [f"--file={root}", f"--var-file={root}/stages/{stage}.{extension}"]
        _, web, mail = json.loads(check(cluster, DONE, "apply", "--render", *arguments))["children"]
        assert web["after"] == {f"{stage}-migrate": "completed"}
        assert web["artifacts"] == [{"to": "web.yaml", "text": files[f"config/{stage}.yaml"]}]
        assert mail["artifacts"] == [{"to": "a.json", "text": ""}]
    for broken in ("{name: a, comand: [x]}", "{childrn: [{name: a, command: [x]}]}", "{", ""):
        write(cluster, {"config/broken.yaml": broken})
        assert "broken.yaml" in refusal(cluster, *arguments)


def test_invalid_keys_includes_and_dependencies_are_refused(cluster):
    root = write(
        cluster,
        {
            "nul": "a\0b",
            "big": "a" * 70000,
            "job.yaml": "{name: job, restart: temporary, command: [x]}",
        },
    )
    for fields, message in {
        "env: {'${k}': a, K: b}": "duplicate key 'K'",
        "env: {'${k}K': a, 'K${k}': b}": "duplicate key 'KK'",
        "env: {'${other}': a}": "undefined variable",
        "after: {job: ready}": "write 'completed'",
        "artifacts: [{from_file: none}]": "/artifacts/0/from_file",
        "artifacts: [{from_file: '${other}'}]": "undefined variable",
        "artifacts: [{from_file: nul}]": "not UTF-8",
        "artifacts: [{from_file: big}]": "brood artifact push",
        "artifacts: [{from_file: .}]": "not a regular file",
        "artifacts: [{from_file: big, text: a}]": "cannot be used with",
        "artifacts: [{from_file: job.yaml}]": "looks like a manifest",
    }.items():
        write(cluster, {"a.yaml": "{name: a, command: [x], vars: {k: K}, %s}" % fields})
        (line,) = refusal(cluster, f"--file={root}").splitlines()
        assert message in line


def test_a_plan_shows_changed_lines_and_the_files_that_pruning_ignores(cluster):
    manifest = (
        "{application: s, prune: true, children: [{command: [x], initial_state: stopped, %s}]}"
    )
    lines = [f"line {number}" for number in range(1, 2001)]
    root = write(
        cluster,
        {
            "a.yaml": manifest % "name: a, artifacts: [{from_file: a.conf}]",
            "a.conf": "\n".join(lines),
            "more/b.yaml": manifest % "name: b",
        },
    )
    check(cluster, DONE, "apply", f"--file={root}")
    lines[9] = "changed"
    del lines[1900]
    write(
        cluster,
        {
            "a.conf": "\n".join(lines),
            "a.yaml": manifest % "name: a, artifacts: [{from_file: a.conf}, {to: b, text: b}]",
        },
    )
    (root / "more").rename(root / ".more")
    done = cluster.run("diff", f"--file={root}")
    assert re.findall(r"^([-+@]) {7}(.*)", done.stdout, re.M) == [
        ("@", "line 8"),
        ("-", "line 10"),
        ("+", "changed"),
        ("@", "line 1899"),
        ("-", "line 1901"),
    ]
    assert re.findall(r"without reading (\S+),", done.stderr) == [f"{root}/.more"]


def test_the_lines_of_a_plan_turn_the_old_text_into_the_new(cluster):
    chance = random.Random(1)

    def apply(texts, query):
        env = {f"V{number}": "\n".join(lines) for number, lines in enumerate(texts)}
        return cluster.api(
            "POST", f"/v1/apply{query}", {"children": [{"name": "a", "command": ["x"], "env": env}]}
        )

    old, new = (
        [chance.choices(["a", "b", ""], k=chance.choice([2, 5, 30, 300])) for _ in range(60)]
        for _ in range(2)
    )
    apply(old, "")
    for change in apply(new, "?dry_run=true")["plan"][0]["diff"]:
        text, at = old[int(change["field"].removeprefix("/env/V"))], 0
        for line in change["lines"].split("\n"):
            if line[0] == "@":
                at = int(line.split()[1]) - 1
                continue
            if line[0] != "+":
                assert text.pop(at) == line[1:]
            if line[0] != "-":
                text.insert(at, line[1:])
                at += 1
    assert old == new
