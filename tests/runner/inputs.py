"""Groups of release tests that the gate also runs when their inputs have changed.

A fresh clone cannot tell what the previous run has tested, so tests/last-passed records the commit
at which each group has last passed. A test joins a group with `release("NAME")`."""

import subprocess

FILE = "tests/last-passed"
HEAD = "# The commit at which each group of tests/runner/inputs.py has last passed.\n"
BUILD = ["configure.ac", "Makefile.am", "autogen.sh", "build-aux/libraft", "build-aux/needs"]
# Pathspecs of git. Most of these tests depend on the whole product too, but are rarely the only
# ones to notice a fault there.
INPUTS = {
    "analyzer": ["*.[ch]", ".clang-tidy", ":!tests", ":!examples"],
    "distcheck": [*BUILD, "docs/local.mk", "packaging/local.mk", "tests/system/test_install.py"],
    "floods": ["tests/system/overload", "http/routes.c"],
    "fresh_debian": [*BUILD, "quickstart", "build-aux/packages.sh", "tests/system/fresh"],
    "recipes": [
        "examples/recipes",
        "tests/system/examples/test_applications.py",
        *(
            f"tests/system/partitions/test_{name}.py"
            for name in ("containers", "etcd", "web_stack")
        ),
    ],
    "spin": ["tests/models"],
}


def git(root, *arguments):
    """The lines of its output, or None if it fails, as in a tarball or a shallow clone."""
    if not (root / ".git").exists():
        return None
    done = subprocess.run(["git", "-C", root, *arguments], capture_output=True, text=True)
    return done.stdout.splitlines() if done.returncode == 0 else None


def last_passed(root):
    lines = (root / FILE).read_text().splitlines()
    return dict(line.split() for line in lines if not line.startswith("#"))


def changes(root, group, since=None):
    """The group's inputs that differ from the commit at which it has last passed. None if that
    cannot be known."""
    commit = since or last_passed(root).get(group)
    return commit and git(root, "diff", "--name-only", commit, "--", *INPUTS[group])


def testable_commit(root, group):
    """HEAD, if the group's inputs are as they were committed; otherwise None."""
    return git(root, "rev-parse", "HEAD")[0] if changes(root, group, "HEAD") == [] else None


def record(root, group, commit):
    commits = sorted((last_passed(root) | {group: commit}).items())
    (root / FILE).write_text(HEAD + "".join(f"{name} {commit}\n" for name, commit in commits))
