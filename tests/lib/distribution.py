"""Debian for the tests that need a machine: the mirror, a minimal tree, and brood's package."""

import os
import pathlib
import re
import shutil

from tests.lib.harness import call


def mirror():
    """The first address in this machine's own apt sources that has Debian itself."""
    addresses = re.findall(
        r"^'(\S+/debian)/dists/", call("apt-get", "--print-uris", "update"), re.MULTILINE
    )
    assert addresses, "this machine's apt sources name no Debian mirror"
    return addresses[0]


def debootstrap(release, tree, packages):
    """Replaces the directory `tree` with a minimal Debian that also has these packages."""
    shutil.rmtree(tree, ignore_errors=True)
    script = f"/usr/share/debootstrap/scripts/{release}"
    if not os.path.exists(script):  # the release is newer than this machine's debootstrap
        script = "/usr/share/debootstrap/scripts/sid"
    include = ["--include=" + ",".join(packages)] if packages else []
    call("debootstrap", "--variant=minbase", *include, release, str(tree), mirror(), script)


def newer_package(package, directory):
    """Builds a copy of the package with a higher version and changed default settings in
    `directory`, and returns its path."""
    unpacked, newer = os.path.join(directory, "newer"), os.path.join(directory, "newer.deb")
    call("dpkg-deb", "-R", package, unpacked)
    control = pathlib.Path(unpacked, "DEBIAN", "control")
    text = re.sub(r"^(Version: .*)", r"\1+newer", control.read_text("utf-8"), flags=re.MULTILINE)
    control.write_text(text, "utf-8")
    for name in ("server.conf", "agent.conf"):
        (settings,) = pathlib.Path(unpacked).glob(f"**/brood/{name}")
        settings.write_text(settings.read_text("utf-8") + "#new-option = 1\n", "utf-8")
    call("dpkg-deb", "--root-owner-group", "-Zgzip", "-b", unpacked, newer)
    return newer
