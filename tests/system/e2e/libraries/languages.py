"""Runs the test programs with each library."""

import fcntl
import os
import pathlib
import platform
import shutil

import pytest

from tests.lib.harness import ROOT
from tests.system.openapi.test_openapi import install

HERE = pathlib.Path(__file__).parent
LIBRARIES = ["c", "python", pytest.param("node", marks=pytest.mark.needs("node"))]
LIBRARY_PATHS = {"PYTHONPATH": f"{ROOT}/lib/python", "NODE_PATH": f"{ROOT}/lib/javascript"}
# From npm: the current releases of the other runtimes.
RUNTIMES = {
    "bun": ["@oven/bun-linux-x64/bin/bun"],
    "deno": ["@deno/linux-x64-glibc/deno", "run", "--allow-all", "--no-lock"],
}
OTHER_RUNTIMES = [pytest.param(name, marks=pytest.mark.needs("npm")) for name in RUNTIMES]


def install_runtimes(build):
    """Returns their node_modules. Tests that run at the same time take turns."""
    if platform.machine() != "x86_64":
        pytest.skip("the pinned runtimes are for x86-64")
    with open(f"{build}/npm-runtimes.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        before = os.getcwd()
        install(HERE / "runtimes", f"{build}/npm-runtimes")
        os.chdir(before)
    return pathlib.Path(build, "npm-runtimes/node_modules").resolve()


def program(cluster, language, path):
    """The fields of a spec that runs `path` plus the language's extension, as any user."""
    if language == "c":
        built = f"{cluster.build}/{HERE.relative_to(ROOT)}/{path.name}"
        return {"command": [cluster.public_copy(built)]}
    script = pathlib.Path(
        cluster.public_copy(path.with_suffix(".py" if language == "python" else ".js"))
    )
    if language == "python":
        return {"command": ["/usr/bin/python3", str(script)]}
    if language == "node":
        return {"command": [shutil.which("node"), str(script)]}
    shutil.copytree(ROOT / "lib/javascript", script.parent / "node_modules", dirs_exist_ok=True)
    script.with_name("package.json").write_text(
        '{"type": "commonjs", "dependencies": {"brood": "*"}}'
    )
    runtime, *arguments = RUNTIMES[language]
    command = [str(install_runtimes(cluster.build) / runtime), *arguments, str(script)]
    return {"command": command, "env": {"DENO_DIR": "${BROOD_DATA_DIR}"}, "files": "disposable"}
