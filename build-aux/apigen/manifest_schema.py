"""Generates docs/manifest.schema.json, the JSON Schema of the files that `brood apply` reads."""

import json

from model import SUFFIXES, without_links
from openapi import collection, plain_value, present

VARIABLE = r"\$\{"  # in a value that `brood apply` fills in
DEFINITIONS = {"Manifest": "manifest", "ManifestEntry": "spec", "Hook": "hook"}
TEXT = ["string", "number", "boolean"]  # any scalar is read as text where text is expected
SECRET_SOURCES = {"value": ["string", "number"], "from_env": "string", "from_file": "string"}
NUMBER = r"\d+(\.\d*)?"
DURATION = "".join(f"({NUMBER}{unit})?" for unit in SUFFIXES["ms"])
# The grammar of lib/model/human.c. Only 0 is a duration without a unit.
AMOUNTS = {
    "duration": {
        "anyOf": [
            {"type": "string", "minLength": 1, "pattern": f"^(0|{DURATION})$|{VARIABLE}"},
            {"enum": [0, None]},
        ]
    },
    "size": {
        "type": ["string", "number", "null"],
        "pattern": f"^{NUMBER}(B|[KMG](i?B)?)?$|{VARIABLE}",
    },
}


def reference(name):
    return {"$ref": f"#/definitions/{name}"}


def object_with(key, schema):
    return {"type": "object", "required": [key], "properties": {key: schema}}


def or_null(schema):
    if "anyOf" in schema:
        return schema | {"anyOf": [*schema["anyOf"], {"type": "null"}]}
    types = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
    return schema | {"type": [*types, "null"]}


def convert(schema):
    """Converts an OpenAPI schema, and allows a string with a variable in place of any scalar."""
    if "x-one-of" in schema:
        return {"anyOf": [convert(form) for form in schema["x-one-of"]]}
    if "enum" in schema:
        return {"anyOf": [{"enum": schema["enum"]}, {"type": "string", "pattern": VARIABLE}]}
    made = {
        key: convert(inner) if isinstance(inner, dict) else inner
        for key, inner in schema.items()
        if key not in ("format", "nullable")
    }
    if "pattern" in schema:
        made["pattern"] += f"|{VARIABLE}"
    if schema["type"] == "string":
        made["type"] = TEXT
    if schema["type"] in ("integer", "number", "boolean"):
        made.update(type=[schema["type"], "string"], pattern=VARIABLE)
    return or_null(made) if schema.get("nullable") else made


def value_schema(field):
    if not field.message:
        return convert(plain_value(field))
    if field.message.name in DEFINITIONS:
        return reference(DEFINITIONS[field.message.name])
    schema = object_schema(field.message.fields)
    if field.message.name == "Schedule":
        return schema | {"type": ["object", "string"]}
    if field.message.name == "Expose":
        return schema | {"type": ["object", "string", "boolean"]}
    if field.message.name == "Isolation":
        return schema | {"type": ["object", "boolean"]}
    if field.message.name == "Image":
        schema["properties"]["args"] = {
            "description": "Replaces the image's command, but not its entry point.",
            "type": ["array", "null"],
            "items": {"type": TEXT},
        }
        del schema["required"]
        return schema | {"type": ["object", "string"]}
    if field.message.name == "Artifact":
        schema["properties"]["from_file"] = {
            "description": "A local file to include as `text`, relative to the manifest.",
            "type": "string",
        }
    if field.message.name != "Secret":
        return schema
    del schema["properties"]["withheld"]
    sources = [
        {
            "type": "object",
            "required": [key],
            "additionalProperties": False,
            "properties": {key: {"type": kind}, "name": {"type": "string"}},
        }
        for key, kind in SECRET_SOURCES.items()
    ]
    return {"anyOf": [{"type": ["string", "number", "null"]}, schema, *sources]}


def readable_schema(field):
    """The schema of `X: 30s` or `X: 512M`, for the field X_ms or X_bytes."""
    return present(
        {
            "description": without_links(field.text),
            "default": field.default and field.readable(field.default),
            "allOf": [reference("duration" if "ms" in field.units else "size")],
        }
    )


def object_schema(fields, also_required=()):
    required, properties = list(also_required), {}
    for field in fields:
        if field.is_mandatory:
            required.append(field.name)
        schema = present({"description": without_links(field.text), "default": field.default})
        schema |= collection(field, value_schema(field))
        if field.name == "secrets":
            schema |= {"type": ["object", "array"], "items": {"type": "string"}}
        if field.name == "command":
            schema |= {"type": ["array", "string"]}
        properties[field.name] = schema if field.name in required else or_null(schema)
        if field.units:
            properties[field.readable_name] = readable_schema(field)
    return present(
        {
            "type": "object",
            "required": required,
            "additionalProperties": False,
            "patternProperties": {"^x-": {}},
            "properties": properties,
        }
    )


def generate(schema):
    entry = [*schema["ChildSpec"].fields, *schema["ManifestEntry"].fields]
    responses = [object_with("spec", reference("spec")), object_with("items", reference("list"))]
    document = {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "$comment": "Generated by `make update-api-docs`. Do not edit.",
        "title": "brood manifest",
        "anyOf": [*map(reference, ("manifest", "spec", "list")), *responses, {"type": "null"}],
        "definitions": {
            "manifest": object_schema(schema["Manifest"].fields),
            "spec": object_schema(entry, also_required=["name"]),
            "hook": object_schema(schema["Hook"].fields),
            "list": {"type": "array", "items": {"$ref": "#"}},
            **AMOUNTS,
        },
    }
    document["definitions"]["spec"]["properties"]["source"] = {
        "description": "A local directory to upload and run in, relative to the manifest.",
        "type": ["string", "number", "null"],
    }
    document["definitions"]["spec"]["required"].remove("command")
    document["definitions"]["spec"]["anyOf"] = [{"required": ["command"]}, {"required": ["image"]}]
    return json.dumps(document, indent=2) + "\n"
