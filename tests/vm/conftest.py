"""Here a cluster runs from the Debian package, in a Debian 13 virtual machine (tests/README.md).
The package's programs must also run on this machine, which is the second node of some tests."""

import contextlib
import fcntl
import os
import tempfile

import pytest

from tests.lib.harness import call, isolate, isolate_mounts, run
from tests.vm.guest import Guest
from tests.vm.guest_cluster import SingleMachine
from tests.vm.image import Image

IMAGE = "/var/tmp/brood-vm"


@pytest.fixture(scope="session")
def prepared(pytestconfig, package):
    """A stopped guest whose disk has a snapshot of the running system with the package."""
    run("sh", "-c", ". build-aux/packages.sh && packages_install $packages_vm")
    assert isolate_mounts(), "cannot create a mount namespace"
    del os.environ["TMPDIR"]  # it does not exist in a chroot
    os.makedirs(IMAGE, exist_ok=True)
    # Another run must not rebuild the image while a guest reads it.
    fcntl.flock(os.open(IMAGE, os.O_RDONLY), fcntl.LOCK_EX)
    image, scratch = Image(IMAGE), tempfile.mkdtemp()
    image.update(package)
    call("dpkg-deb", "--extract", package, f"{scratch}/package")
    assert isolate(), "cannot create a network namespace"
    with contextlib.closing(Guest(image, scratch, pytestconfig.option.slow)) as guest:
        guest.prepare(package)
    return guest


@pytest.fixture
def cluster(options, package, prepared, directory, cluster_settings):
    assert isolate() and isolate_mounts(), "cannot create namespaces"
    options.package, options.build = package, f"{prepared.directory}/package/usr/bin"
    kind = cluster_settings.pop("kind", SingleMachine)
    with contextlib.closing(Guest(prepared.image, directory, options.slow)) as guest:
        guest.resume(prepared.disk)
        with kind(options, directory, guest, **cluster_settings).started_and_checked() as cluster:
            yield cluster
