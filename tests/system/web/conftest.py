"""Fixtures for the tests in Chromium."""

import os

import pytest

from tests.lib.harness import CPUS


def pytest_itemcollected(item):
    """A browser can keep two processors busy, but starts only after its cluster. The pool sees that
    load too late, and would run all of these tests at once."""
    item.add_marker(pytest.mark.busy(group="browser", most=max(1, len(CPUS) // 2)))


@pytest.fixture
def network():
    """The host's network: with only a loopback interface, Chromium considers itself offline."""


@pytest.fixture(scope="session")
def screenshots(pytestconfig):
    """The directory for screenshots, or None."""
    if directory := pytestconfig.option.screenshots:
        os.makedirs(directory, exist_ok=True)
    return directory
