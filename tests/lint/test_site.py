"""The website that MkDocs builds from docs/."""

import json
import pathlib
import re
import shutil
import subprocess

import pytest

from tests.lib.harness import ROOT

pytestmark = pytest.mark.background


# What a reader types, the guide that answers it, and a word of the answering section's heading.
QUESTIONS = {
    "custom domain": ("proxy", "domain"),
    "environment variable": ("programs", "variable"),
    "memory limit": ("programs", "memory"),
    "503": ("troubleshooting", "503"),
    "idle timeout": ("on-demand", "idle"),
    "upload my code": ("programs", "upload"),
    "delete a key": ("on-demand", "delete"),
    "restore yesterday": ("versions", "yesterday"),
    "copy a file": ("files", "copy"),
    "python print logs": ("output", "python|logs"),
    "troubleshooting": ("troubleshooting", "troubleshooting"),
    "uninstall": ("uninstalling", "uninstall"),
}


def build_site(directory):
    site = pathlib.Path(directory, "site")
    command = ["mkdocs", "build", "--config-file", ROOT / "mkdocs.yml", "--site-dir", site]
    subprocess.run(["env", "PYTHONDONTWRITEBYTECODE=1", *command], check=True)
    return site


def search(site, questions):
    """For each question, the best section of each page that is found, in the order shown."""
    command = ["node", ROOT / "tests/lint/search_site.mjs", site, *questions]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)


@pytest.mark.needs("mkdocs", "node")
def test_the_search_answers_common_questions_with_guides(directory):
    found = search(build_site(directory), [*QUESTIONS, "lease"])
    unanswered = {
        question: found[question][:3]
        for question, (guide, word) in QUESTIONS.items()
        if not any(
            result["page"] == f"docs/guides/{guide}.html" and re.search(word, result["title"], re.I)
            for result in found[question][:3]
        )
    }
    assert unanswered == {}
    # A design page has this word in its title, which would win without the boosts.
    kinds = [result["page"].split("/")[1] for result in found["lease"] if "/" in result["page"]]
    assert kinds.index("guides") < kinds.index("reference") < kinds.index("design")


@pytest.mark.needs("mkdocs")
def test_the_site_is_built_with_a_search_index(directory):
    site = build_site(directory)
    index = json.loads((site / "search/search_index.json").read_text("utf-8"))
    assert "docs/guides/files.html#durable-responses" in {
        page["location"] for page in index["docs"]
    }
    for page in site.rglob("*.html"):
        assert "```" not in page.read_text("utf-8"), f"{page} has a code block that is not rendered"


@pytest.mark.needs("mkdocs")
def test_a_dead_link_or_an_unlisted_page_fails_the_site(directory):
    root = pathlib.Path(directory)
    for path in ("docs", "build-aux"):
        (root / path).mkdir()
    for path in ("mkdocs.yml", "build-aux/site_hooks.py", "docs/local.mk"):
        shutil.copy(ROOT / path, root / path)
    (root / "README.md").write_text("# Home\n")
    (root / "docs/README.md").write_text("# Index\n\n[a](../README.md#missing) [b](gone.md)\n")
    (root / "docs/orphan.md").write_text("# Orphan\n")
    done = subprocess.run(["mkdocs", "build"], cwd=root, capture_output=True, text=True)
    assert done.returncode != 0
    for warning in ("dead link: ../index.html#missing", "gone.md", "orphan.md is not listed"):
        assert warning in done.stderr
