"""Several files as one release."""

import json

import pytest

from tests.system.e2e.cli.test_commands import check

DONE, CONFLICT, ROLLED_BACK = 0, 4, 10


@pytest.mark.cluster(servers=1, agents=1)
def test_files_with_different_policies_are_released_and_rolled_back_together(cluster, tmp_path):
    def release(code, *options, **seconds):
        files = []
        for name, value in seconds.items():
            entry = {"name": name, "command": ["sleep", value]}
            if name == "web":
                entry["update"] = {"stable_ms": 100}
            path = tmp_path / f"{name}.json"
            path.write_text(json.dumps({"application": name, "children": [entry] if value else []}))
            files += ["-f", str(path)]
        arguments = ("apply", "-o", "json", "--prune", *files, *options)
        return json.loads(check(cluster, code, *arguments))

    def versions():
        children = cluster.api("GET", "/v1/children?specs")["items"]
        return [child["spec"]["command"][1] for child in children]

    release(DONE, web="1001", worker="1001")
    release(ROLLED_BACK, web="1002", worker="broken")
    assert versions() == ["1001", "1001"], "after a failure in the second file"
    release(CONFLICT, web="1003", worker=None)
    pruned = release(DONE, "--allow-empty", web="1003", worker=None)
    assert versions() == ["1003"], "after a confirmed prune"
    check(cluster, DONE, "rollback", pruned["result"]["id"], "--stable", "0")
    assert release(DONE, web="1001", worker="1001")["changed"] is False, "after the rollback"
