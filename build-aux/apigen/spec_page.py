"""Generates the parts of docs/reference/spec.md that stand between `<!-- generated: NAME -->` and
`<!-- end -->`: a table for each section, and the list of the fields that restart a child."""

import collections
import json
import re
import textwrap

from model import UNITS, SchemaError, format_amount
from openapi import plain_value

PART = re.compile(r"(<!-- generated: (.*?) -->\n).*?(<!-- end -->)", re.S)
HEADER = "| field | values | default | meaning |\n|---|---|---|---|\n"
UNIT = re.compile(r"_(ms|bytes)\b(?!:)")
CHECK_FIELDS = ("port", "path", "host", "command")  # the same in `ready` and `health`
# The options come from the tables that define the options of `brood run` and `apply`.
OPTION_TABLES = {
    "ChildSpec": "cli/options/spec_options.c",
    "Manifest": "cli/manifest/manifest_set.c",
}
OPTION = re.compile(
    r'{"([\w-]+)",[^,]+,\s+'
    r'(?:(?:SPEC\(|OPTION_FIELD\(&options.of_(?:manifest|release), )\w+, "([\w.]+)")?'
)
INDIRECT_OPTIONS = {"var": "vars", "stable": "update.stable"}  # their rows name no field


def code(text):
    return f"`{text}`" if text else ""


def describe_type(schema):
    if "x-one-of" in schema:
        return " or ".join(map(describe_type, schema["x-one-of"]))
    if "enum" in schema:
        return ", ".join(map(code, schema["enum"]))
    return {"array": "list", "object": "map"}.get(schema["type"], schema["type"])


def describe_values(field):
    each = "each " if field.is_repeated else ""
    if field.is_repeated:
        parts = ["map" if field.is_map else "list"]
        if field.max_items:
            parts.append(f"at most {field.max_items:,}")
    elif field.type == "integer" and field.max is not None:
        parts = []
    else:
        parts = ["object" if field.message else describe_type(plain_value(field))]
    if field.max is not None:
        spell = field.readable if field.units else "{:,}".format
        low = max(field.min, 0) if field.units else field.min
        parts.append(f"{each}{spell(low)} to {spell(field.max)}")
    if field.max_bytes:
        parts.append(f"{each}up to {format_amount(field.max_bytes, UNITS['bytes'])}")
    return ", ".join(parts)


def needs_row(path, field):
    """An object whose description is only a title is represented by the rows of its fields."""
    if path.startswith("children[].update"):
        return path == "children[].update"
    is_title = field.nested and not field.is_repeated and ". " not in field.text
    return not is_title and not field.options.read_only


def row(path, field, option):
    default = field.default
    if default is not None and field.type != "string":
        default = field.readable(default) if field.units else json.dumps(default)
    name = f"`{path}` (`{option}`)" if option else code(path)
    cells = [name, describe_values(field), code(default), UNIT.sub("", field.text)]
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells) + "\n"


def paths(message, prefix=""):
    """Yields (path, field). A field that all hooks or all checks have gets one path."""
    for field in message.fields:
        is_shared = message.name in ("Ready", "Health") and field.name in CHECK_FIELDS
        path = ("CHECK." if is_shared else prefix) + field.readable_name
        yield path, field
        if field.nested:
            inner = path + ("[]." if field.is_repeated else ".")
            yield from paths(field.nested, "HOOK." if field.nested.name == "Hook" else inner)


def tables(message, source):
    """Maps each section to its table. `source` is the C file that defines the options."""
    options = {
        UNIT.sub("", path) or INDIRECT_OPTIONS[name]: f"--{name}"
        for name, path in OPTION.findall(source)
        if path or name in INDIRECT_OPTIONS
    }
    sections, section = collections.defaultdict(dict), None
    for path, field in paths(message):
        section = field.options.section or section
        option = options.pop(path, None)
        if option or needs_row(path, field):
            sections[section][path] = row(path, field, option)
    for path, option in options.items():
        raise SchemaError(f"the option {option} sets {path}, which is not a field")
    return {
        name: HEADER + "".join(sorted(rows.values(), key=lambda line: line[3].isupper()))
        for name, rows in sections.items()
    }


def restarting(message):
    """Yields the paths of the fields that restart a child. An object stands for all its fields."""
    for field in message.fields:
        if field.options.effects is None:
            inner = list(restarting(field.nested))
            whole = inner == [each.name for each in field.nested.fields]
            yield from [field.name] if whole else (f"{field.name}.{path}" for path in inner)
        elif field.effect("change") == "RESTART" and not field.options.read_only:
            yield field.name


def generate(schema, page, read):
    """`page` with its generated parts replaced. `read` returns the text of a source file."""
    *others, last = map(code, restarting(schema["ChildSpec"]))
    text = f"A change to any of these fields restarts the child: {', '.join(others)} and {last}."
    parts = {"fields that restart": textwrap.fill(text, 120) + "\n"}
    for name, path in OPTION_TABLES.items():
        parts |= tables(schema[name], read(path))
    for name in parts.keys() ^ {match[2] for match in PART.finditer(page)}:
        raise SchemaError(f"the section '{name}' must be in both the schema and spec.md")
    return PART.sub(lambda match: f"{match[1]}\n{parts[match[2]]}\n{match[3]}", page)
