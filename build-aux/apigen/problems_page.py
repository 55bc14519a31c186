"""Generates docs/reference/problems.md from the table of problem codes."""

import re

from model import SchemaError

TABLE = "controlplane/decide/problem_codes.h"
ROW = re.compile(r'^ROW\((\w+),\s*(\w+),\s*(\w+),\s*"([^"]*)",', re.MULTILINE)
SEVERITIES = ["ERROR", "WARNING", "INFO"]
HEAD = f"""# Problem codes

[Problems](monitoring.md#problems) are listed in this order.
This page is generated from `{TABLE}`.

| code | severity | subject | meaning |
|---|---|---|---|
"""


def generate(table):
    rows = sorted(ROW.findall(table), key=lambda row: SEVERITIES.index(row[1]))
    if len(rows) != table.count("\nROW("):
        raise SchemaError(f"{TABLE}: each title must be a single string literal")
    return HEAD + "".join(
        f"| `{code.lower()}` | {severity.lower()} | {subject.lower()} | {title} |\n"
        for code, severity, subject, title in rows
    )
