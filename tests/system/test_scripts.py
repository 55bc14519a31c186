"""The system tests that are shell scripts. Each script describes what it checks."""

import pytest

from tests.lib.harness import run

pytestmark = [pytest.mark.release, pytest.mark.timeout(3600)]


@pytest.mark.root
@pytest.mark.needs("nginx")
def test_the_documented_reverse_proxy_works(options):
    run("tests/system/proxy/nginx", f"{options.build}/brood")


@pytest.mark.root
@pytest.mark.needs("journalctl", "rsyslogd")
def test_output_reaches_journald_and_rsyslog(options):
    run("tests/system/shipping/run", f"{options.build}/brood")


@pytest.mark.parametrize("architecture", ["i386", "arm64"])
def test_a_cross_build_passes_its_tests(architecture):
    run("tests/system/architectures/run", architecture)
