"""Bounds what a user has to learn. To add something, remove something else."""

import re

import pytest
import yaml

from tests.lint import tree
from tests.lint.test_commands import commands_of_brood


def routes():
    paths = yaml.load(tree.read("docs/openapi.yaml"), yaml.CSafeLoader)["paths"].values()
    return sum(len(path.keys() & {"get", "put", "post", "patch", "delete"}) for path in paths)


def commands():
    return len(commands_of_brood())


def spec_fields():
    schemas = yaml.load(tree.read("docs/openapi.yaml"), yaml.CSafeLoader)["components"]["schemas"]
    return len(schemas["ChildSpec"]["properties"])


def glossary_terms():
    return len(re.findall(r"^\| (?!term )", tree.read("docs/reference/glossary.md"), re.M))


def lines_in_readme():
    return len(tree.read("README.md").splitlines())


LIMITS = {
    routes: 161,
    commands: 129,
    spec_fields: 53,
    glossary_terms: 48,
    lines_in_readme: 170,
}


@pytest.mark.parametrize("count", LIMITS)
def test_the_size_is_within_its_limit(count):
    assert 0 < count() <= LIMITS[count]
