"""Runs a cluster from the binary archive: on this machine, and in minimal Debian trees that have no
additional package. Each tree runs tests/system/archive/check, once as root and once as an ordinary
user. That needs debootstrap, overlayfs and a Debian mirror. The trees are kept for the next run.
"""

import os
import pathlib
import re
import shlex
import tempfile

import pytest

from tests.lib.distribution import debootstrap, mirror
from tests.lib.harness import call, free_port, run
from tests.system.fresh.machine import Machine, why_not

HERE = os.path.dirname(os.path.abspath(__file__))
RELEASES = ("bookworm", "trixie")
MACHINES = "/var/tmp/brood-machines/minimal"

# Without --cacert, the command line must trust exactly the host's CA bundle.
HOST_AUTHORITIES = """
mkdir /opt/brood && tar -xzf /archive.tar.gz -C /opt/brood --strip-components=1
PATH=/opt/brood/bin:$PATH
brood cluster tls ca >/dev/null && brood cluster tls cert --server 1 >/dev/null
brood token generate -f admin.token >/dev/null
brood server --id 1 --data-dir data --http localhost:4700 --raft localhost:4701 \
    --tls-ca ca.pem --tls-cert server-1.pem --tls-key server-1.key \
    --admin-token-file admin.token >server.log 2>&1 &
export BROOD_ADDR=https://localhost:4700 BROOD_TOKEN_FILE=admin.token
timeout 120 sh -c 'until brood --cacert ca.pem cluster; do sleep 0.1; done' >/dev/null 2>&1
if brood cluster; then exit 1; fi
install -D ca.pem /etc/ssl/certs/ca-certificates.crt
brood cluster >/dev/null
echo "ok: the host's CA bundle is used"
"""


class MinimalMachine(Machine):
    def install(self, release):
        debootstrap(release, f"{self.base}.unfinished", [])
        os.rename(f"{self.base}.unfinished", self.base)


def check_symbols(archive):
    """Repeats the check of `make archive` with another tool, on the finished file."""
    show = "--to-command=cat >file && { readelf --version-info file 2>/dev/null || true; }"
    with tempfile.TemporaryDirectory() as directory:
        members = ("*/bin/*", "*/libexec/*", "*/lib/*")
        output = call("tar", "-xf", archive, show, "--wildcards", *members, cwd=directory)
    newest = max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", output)))
    assert newest <= 36, f"a file in the archive needs glibc 2.{newest}"
    print(f"ok: the newest glibc symbol that any file needs is of version 2.{newest}", flush=True)


def make_archive(build, *variables):
    run("make", "-s", "-C", build, "archive", *variables)
    return max(pathlib.Path(build).glob("archive/*.tar.gz"))


@pytest.mark.timeout(600)
@pytest.mark.busy
def test_a_cluster_runs_from_the_archive_on_this_machine(options, network):
    # Built for this machine's glibc, so that the test also passes on systems after Debian 12.
    glibc = os.confstr("CS_GNU_LIBC_VERSION").split()[1]
    archive = make_archive(options.build, f"OLDEST_GLIBC={glibc}")
    (pages,) = archive.parent.glob("*/share/doc/brood")
    run("tests/lint/check_references", pages)
    run(f"{HERE}/check", archive, str(free_port()))


@pytest.mark.release
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("release", RELEASES)
def test_a_cluster_runs_from_the_archive_on_a_minimal_debian(options, release):
    if reason := why_not(MACHINES):
        pytest.skip(reason)
    archive = make_archive(options.build)
    check_symbols(archive)
    machine = MinimalMachine(MACHINES, release, mirror())
    try:
        for source, target in (archive, "/archive.tar.gz"), (f"{HERE}/check", "/check"):
            with open(source, "rb") as file:
                machine.run("root", f"cat >{target}", stdin=file).check_returncode()
        # A user and a host name that only this machine's own databases contain.
        prepare = "useradd -m ann && echo 127.0.0.1 localhost fresh cluster.test >/etc/hosts"
        machine.run("root", prepare).check_returncode()
        for user, command in (
            ("root", "bash /check /archive.tar.gz 4700 cluster.test ann"),
            ("ann", "bash /check /archive.tar.gz 4710 cluster.test"),
            ("root", f"bash -ec {shlex.quote(HOST_AUTHORITIES)}"),
        ):
            print(f"--- {release}, as {user}", flush=True)
            machine.run(user, command).check_returncode()
    finally:
        machine.close()
