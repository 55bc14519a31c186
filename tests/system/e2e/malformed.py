"""Requests that openapi.yaml forbids: each is an operation's example with one thing wrong."""

import json

from tests.system.e2e.openapi import JSON

OTHER_TYPES = {
    "string": [7, True, ["x"], {}],
    "integer": ["7", 1.5, 1e30, True, []],
    "number": ["7", True, {}],
    "boolean": ["true", 1, []],
    "array": ["x", 7, {"x": 1}],
    "object": ["x", 7, [1]],
}
BAD_TEXTS = {
    "array": [],
    "integer": ["x", "-1", "1.5", "9" * 30],
    "boolean": ["maybe", "2"],
    "string": [],
}
NOT_JSON = [
    b"{",
    b"{} x",
    b"{'a': 1}",
    b'{"a": 1,}',
    b'{"a": NaN}',
    b'{"a": "\xff"}',
]
# Valid JSON that is refused wherever brood interprets the body, but not as a message to a child.
UNSUPPORTED_JSON = [b'{"a": 1, "a": 2}', b'{"a": "\\u0000"}', b"[" * 200 + b"]" * 200]
# A request may not have these at all, so their members are not examined.
RESPONSE_ONLY = {"/copies/0/saves"}


def sample(schema):
    """A small value that fits."""
    for key in ("example", "default", "x-default", "minimum"):
        if key in schema:
            return schema[key]
    if "enum" in schema:
        return schema["enum"][0]
    if schema.get("format") == "date-time":
        return "2026-01-31T12:00:00.000Z"
    if schema.get("type") == "object":
        return {name: sample(schema["properties"][name]) for name in schema.get("required", [])}
    if schema.get("type") == "array":
        return [sample(schema["items"])]
    return {"integer": 1, "number": 1, "boolean": True}.get(schema.get("type"), "x")


def places(schema, value, pointer="", whole=lambda body: body):
    """Yields (JSON Pointer, schema, a fitting value, whole) for each place in a body. `whole(x)` is
    the body with x at that place."""
    yield pointer, schema, value, whole
    if pointer in RESPONSE_ONLY:
        return
    if "items" in schema:
        yield from places(
            schema["items"],
            value[0] if value else sample(schema["items"]),
            pointer + "/0",
            lambda x: whole([x]),
        )
    entries = schema.get("additionalProperties")
    for name, inner in (
        {"key": entries} if isinstance(entries, dict) else schema.get("properties", {})
    ).items():
        yield from places(
            inner,
            value.get(name, sample(inner)),
            f"{pointer}/{name}",
            lambda x, name=name: whole(value | {name: x}),
        )


def out_of_bounds(schema):
    beyond = {
        "minimum": lambda n: n - 1,
        "maximum": lambda n: n + 1,
        "maxLength": lambda n: "x" * (n + 1),
        "minItems": lambda n: [sample(schema["items"])] * (n - 1),
        "maxItems": lambda n: [sample(schema["items"])] * (n + 1),
        "enum": lambda _: "unheard-of",
        "pattern": lambda _: "Not So!",
        "format": lambda name: {"date-time": "yesterday", "int64": 2**64}[name],
    }
    return [make(schema[key]) for key, make in beyond.items() if key in schema]


def bad_bodies(top, example, readable=False):
    """Yields (JSON Pointer of the fault, body). In the readable form, any scalar can be text."""
    # Of fields and enum values that a later release may send.
    tolerant = top.get("additionalProperties") is True
    for pointer, schema, value, whole in places(top, example):
        wrong = OTHER_TYPES.get(schema.get("type"), [])
        if "x-one-of" in schema:
            wrong = [7 if {"type": "boolean"} in schema["x-one-of"] else True, []]
        if readable and schema.get("type") == "string":
            wrong = [["x"], {}]
        if readable and pointer.endswith("/schedule"):  # a string is a cron expression
            wrong = [7, [1]]
        if pointer.endswith("/command") and schema.get("type") == "array":  # or a string
            wrong = [" ", 7, {"x": 1}]
        for bad in wrong + ([] if tolerant and "enum" in schema else out_of_bounds(schema)):
            yield pointer, whole(bad)
        for name in schema.get("required", []):
            yield f"{pointer}/{name}", whole(
                {key: inner for key, inner in value.items() if key != name}
            )
        if "properties" in schema and not tolerant:
            yield pointer + "/unheard_of", whole(value | {"unheard_of": 1})


def requests(operation):
    """Yields (request, the statuses that may refuse it, what the problem's `field` must begin
    with)."""
    example = operation.request()
    yield example._replace(method="PROPFIND"), (404, 405), ""
    yield operation.request(unheard_of=1), (400,), "/unheard_of"
    for name in operation.arguments:
        texts = ("a\nb", "..") if name == "key" else ("Not So!", "../x", '"')
        for bad in (*texts, "x" * 300, b"\xff", b"a\0b"):
            yield operation.request(**{name: bad}), (400, 404), ""
    for name, parameter in operation.query.items():
        for bad in (
            BAD_TEXTS[parameter["schema"]["type"]]
            + out_of_bounds(parameter["schema"])
            + [None] * parameter.get("required", False)
        ):
            yield operation.request(**{name: bad}), (400,), "/" + name
        yield operation.request(**{name: b"a\0b"}), (400,), ""
    for name, parameter in operation.headers.items():
        for bad in out_of_bounds(parameter["schema"]):
            yield operation.request(headers={name: bad}), (400,), ""
    if operation.type == JSON:
        other = "text/plain" if operation.takes_yaml else "application/yaml"
        yield operation.request(headers={"Content-Type": other}), (415,), ""
        for pointer, body in bad_bodies(
            operation.media["schema"], operation.example, operation.takes_yaml
        ):
            yield operation.request(json.dumps(body)), (400,), pointer
    elif operation.type is None and operation.method != "GET":
        yield operation.request({"dry_run": True}), (400,), ""
    if operation.type in (JSON, None) and operation.method != "GET":
        is_verbatim = operation.path.endswith(("/call", "/messages", "/state"))
        for text in NOT_JSON + ([] if is_verbatim else UNSUPPORTED_JSON):
            yield operation.request(text), (400,), ""
