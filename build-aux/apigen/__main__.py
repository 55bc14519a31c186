"""Generates C tables and documents from lib/model/schema/. make runs it.

  c-rules        prints the tables of lib/model/spec/field_rules.h
  openapi-json   prints the description that the servers serve as /openapi.json
  update-docs    rewrites the generated documents in the source tree
  check-docs     fails if update-docs would change anything
"""

import argparse
import json
import pathlib
import sys

import c_rules
import manifest_schema
import openapi
import problems_page
import spec_page
from model import Schema, SchemaError

ROOT = pathlib.Path(__file__).resolve().parents[2]
OPENAPI, SPEC_PAGE = "docs/openapi.yaml", "docs/reference/spec.md"


def read(path):
    return (ROOT / path).read_text("utf-8")


def stale_documents(schema):
    """Maps the path of each document that is out of date to its new text."""
    c_rules.generate(schema)  # for its checks, which the other generators rely on
    documents = {
        OPENAPI: openapi.generate(schema, read(OPENAPI)),
        SPEC_PAGE: spec_page.generate(schema, read(SPEC_PAGE), read),
        "docs/reference/problems.md": problems_page.generate(read(problems_page.TABLE)),
        "docs/manifest.schema.json": manifest_schema.generate(schema),
    }
    return {path: text for path, text in documents.items() if text != read(path)}


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("action", choices=["c-rules", "openapi-json", "update-docs", "check-docs"])
    parser.add_argument("descriptor_set", type=pathlib.Path)
    arguments = parser.parse_args()
    schema = Schema(arguments.descriptor_set.read_bytes(), read("lib/model/limits.h"))
    if arguments.action == "c-rules":
        print(c_rules.generate(schema), end="")
    elif arguments.action == "openapi-json":
        document = openapi.load(openapi.generate(schema, read(OPENAPI)))
        print(json.dumps(document, separators=(",", ":")))
    elif arguments.action == "update-docs":
        for path, text in stale_documents(schema).items():
            (ROOT / path).write_text(text, "utf-8")
    elif stale := stale_documents(schema):
        raise SchemaError(f"out of date: {', '.join(stale)}; run 'make update-api-docs'")


if __name__ == "__main__":
    try:
        main()
    except SchemaError as error:
        sys.exit(f"apigen: error: {error}")
