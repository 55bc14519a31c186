"""Fixtures for the tests in Chromium."""

import os

import pytest


@pytest.fixture
def network():
    """The host's network: with only a loopback interface, Chromium considers itself offline."""


@pytest.fixture(scope="session")
def screenshots(pytestconfig):
    """The directory for screenshots, or None."""
    if directory := pytestconfig.option.screenshots:
        os.makedirs(directory, exist_ok=True)
    return directory
