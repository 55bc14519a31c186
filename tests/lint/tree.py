"""Reads the source tree for the lint checks. It does not use git, so that the checks also work in a
tarball."""

import os
import re
import subprocess

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
NOT_SOURCE = re.compile(r"\.(?!ci$)|build(?!-aux$)|brood-|autom4te|__pycache__|corpus$")
GENERATED = re.compile(
    r"Makefile\.in$|aclocal\.m4$|configure~?$|config\.h\.in~?$|"
    r"build-aux/(ar-lib|compile|depcomp|install-sh|missing|test-driver)$"
)


def paths(*endings):
    """The hand-written files, relative to the root. `endings` filters them by suffix."""
    for directory, folders, files in os.walk(ROOT):
        folders[:] = sorted(name for name in folders if not NOT_SOURCE.match(name))
        for name in sorted(files):
            path = os.path.relpath(os.path.join(directory, name), ROOT)
            if path.endswith(endings or "") and not GENERATED.match(path):
                yield path


def read(path):
    """The contents of the file, or an empty string if it is not a text file."""
    try:
        with open(os.path.join(ROOT, path), encoding="utf-8") as file:
            return file.read()
    except UnicodeDecodeError:
        return ""


def place(path, match):
    """FILE:LINE of a match in the text of `path`."""
    return "%s:%d" % (path, match.string.count("\n", 0, match.start()) + 1)


def symbols(objects, *options):
    """(object, symbol) of each line that `nm` prints."""
    done = subprocess.run(
        ["nm", "-A", *options, *objects], capture_output=True, text=True, check=True
    )
    for line in done.stdout.splitlines():
        place, _, symbol = line.rpartition(" ")
        yield place.split(":")[0], symbol.partition("@")[0]


def verdict(count, things, faults):
    """Prints the errors and a summary line. Returns the exit code."""
    for fault in faults:
        print("error:", fault)
    print(f"{count} {things}, {len(faults)} faults")
    return 1 if faults or count == 0 else 0
