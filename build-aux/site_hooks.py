"""Hooks for MkDocs (mkdocs.yml), which let the same pages be read on a forge and as a website.

The site has the shape of the source tree, so that the pages' relative links need no changes: it
contains README.md, docs/, and every file to which they link. A warning fails the build.
"""

import html.parser
import json
import logging
import os
import pathlib
import re
import urllib.parse

from mkdocs.structure.files import File, Files

ROOT = pathlib.Path(__file__).resolve().parent.parent
INDEX = "docs/README.md"
LINK = re.compile(r"\]\((?!\w+:)([^)#]+)")
LIST_ITEM = re.compile(r"( *)(-|\d+\.) ")
# Factors for the scores of the search, by a page's directory. Whoever searches mostly wants to do
# something, and only rarely asks for the reasons of the design. Other pages have the factor 1.
BOOSTS = {
    "docs/guides": 3,
    "docs/design": 0.1,
    "docs/internals": 0.1,
    "tests": 0.1,
}
# The search of Material before 8.3, which Debian 12 has, does not pass `boost` on to lunr.
USE_BOOST = """
{
  const add = lunr.Builder.prototype.add;
  lunr.Builder.prototype.add = function (doc) { add.call(this, doc, {boost: doc.boost}); };
}
"""
log = logging.getLogger("mkdocs.brood")


def links(page, text):
    """The files to which `text`, a part of `page`, links. All paths are relative to ROOT."""
    directory = os.path.dirname(page)
    return [os.path.normpath(os.path.join(directory, link)) for link in LINK.findall(text)]


def navigation(text, level):
    """The pages of a part of the index, followed by its sections, whose headings have `level`."""
    own, *sections = text.split(f"\n{'#' * level} ")
    entries = [path for path in links(INDEX, own) if path.endswith(".md")]
    for section in sections:
        title, _, body = section.partition("\n")
        entries.append({title: navigation(body, level + 1)})
    return entries


def on_config(config):
    """Each section of the index becomes a section of the navigation."""
    sections = navigation((ROOT / INDEX).read_text("utf-8"), 2)
    config["nav"] = [{"Home": "README.md"}, {"Contents": INDEX}, *sections]


def site_file(path, config):
    file = File(path, str(ROOT), config["site_dir"], config["use_directory_urls"])
    if not path.startswith("docs/") and not path.endswith(".md"):
        # A browser shows a text file, whereas it would download an example.
        file.url += ".txt"
        file.abs_dest_path += ".txt"
    return file


def on_files(files, config):
    of_theme = [file for file in files if not file.abs_src_path.startswith(config["docs_dir"])]
    paths = ["README.md", *(f"docs/{file.src_uri}" for file in files if file not in of_theme)]
    paths.remove("docs/local.mk")
    indexed = [INDEX, *links(INDEX, (ROOT / INDEX).read_text("utf-8"))]
    for path in paths:  # grows in the loop
        if not path.endswith(".md"):
            continue
        if path.startswith("docs/") and path not in indexed:
            log.warning("%s is not listed in %s", path, INDEX)
        for target in links(path, (ROOT / path).read_text("utf-8")):
            if target not in paths and (ROOT / target).is_file():
                paths.append(target)
    return Files(of_theme + [site_file(path, config) for path in paths])


def on_page_markdown(markdown, **_):
    """Converts GitHub's Markdown to Python-Markdown, which indents each level of a list by four
    spaces, needs a blank line before a list, and allows only a language after an opening fence."""
    lines, levels = [], []  # the indentation of the text in each enclosing list item
    in_code = False
    for line in re.sub(r"^( *```\w+) .*", r"\1", markdown, flags=re.M).split("\n"):
        indent = len(line) - len(line.lstrip())
        while line and levels and indent < levels[-1]:
            levels.pop()
        converted = "    " * len(levels) + line[levels[-1] :] if line and levels else line
        if line.lstrip().startswith("```"):
            in_code = not in_code
        elif not in_code and (item := LIST_ITEM.match(line)):
            if indent < (levels[-1] if levels else 0) + 4:  # otherwise it is indented code
                levels.append(item.end())
                lines.append("")
        lines.append(converted)
    return "\n".join(lines)


def on_page_content(content, **_):
    # MkDocs does not resolve a link to a file without a suffix.
    content = re.sub(r'(href="[./]*NEWS)"', r'\1.txt"', content)
    # The theme would break the names of fields in narrow columns.
    return content + "<style>.md-typeset td code { word-break: normal }</style>"


class Page(html.parser.HTMLParser):
    """The ids and the links of an HTML file."""

    def __init__(self, path):
        super().__init__()
        self.ids, self.links = {""}, set()
        self.feed(path.read_text("utf-8"))

    def handle_starttag(self, tag, attrs):
        self.ids.update(value for name, value in attrs if name == "id")
        self.links.update(value for name, value in attrs if name in ("href", "src") and value)


def rank_search_results(site):
    path = site / "search/search_index.json"
    index = json.loads(path.read_text("utf-8"))
    for section in index["docs"]:
        section["boost"] = BOOSTS.get(os.path.dirname(section["location"]), 1)
    path.write_text(json.dumps(index), "utf-8")
    for worker in site.glob("assets/javascripts/workers/search.*.js"):
        worker.write_text(worker.read_text("utf-8") + USE_BOOST, "utf-8")


def check_links(site):
    """MkDocs 1.4 checks neither the anchors of links, nor links to directories."""
    pages = {path: Page(path) for path in site.rglob("*.html") if path.name != "404.html"}
    for path, page in pages.items():
        for link in map(urllib.parse.urlsplit, page.links):
            if link.scheme:
                continue
            target = pathlib.Path(os.path.normpath(path.parent / link.path)) if link.path else path
            if not target.exists() or (target in pages and link.fragment not in pages[target].ids):
                log.warning("%s has a dead link: %s", path.relative_to(site), link.geturl())


def on_post_build(config):
    site = pathlib.Path(config["site_dir"]).resolve()
    rank_search_results(site)
    check_links(site)
