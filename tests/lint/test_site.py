"""The website that MkDocs builds from docs/."""

import json
import pathlib
import shutil
import subprocess

import pytest

from tests.lib.harness import ROOT

pytestmark = pytest.mark.background


@pytest.mark.needs("mkdocs")
def test_the_site_is_built_with_a_search_index(directory):
    site = pathlib.Path(directory, "site")
    command = ["mkdocs", "build", "--config-file", ROOT / "mkdocs.yml", "--site-dir", site]
    subprocess.run(["env", "PYTHONDONTWRITEBYTECODE=1", *command], check=True)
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
