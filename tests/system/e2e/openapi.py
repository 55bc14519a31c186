"""Checks a server against its own OpenAPI description. Requests are built from the examples, and
each response is validated against the description."""

import collections
import json
import urllib.parse

import jsonschema

from tests.lib.programs import connect, send_request

JSON = "application/json"
Request = collections.namedtuple("Request", "method target body headers")


def resolve(item, document, resolved):
    """A copy of `item` without $ref and allOf. `resolved` caches the components by reference."""
    if isinstance(item, list):
        return [resolve(inner, document, resolved) for inner in item]
    if not isinstance(item, dict):
        return item
    if "$ref" in item:
        _, _, kind, name = item["$ref"].split("/")
        if (kind, name) not in resolved:
            resolved[kind, name] = resolve(document["components"][kind][name], document, resolved)
        return resolved[kind, name]
    item = {key: resolve(inner, document, resolved) for key, inner in item.items()}
    for part in reversed(item.pop("allOf", [])):  # a later part overrides an earlier one
        both = {
            "properties": part.get("properties", {}) | item.get("properties", {}),
            "required": part.get("required", []) + item.get("required", []),
        }
        if "type" in part and not part.get("nullable"):  # null must satisfy every part
            item["nullable"] = False
        item = part | item | {key: value for key, value in both.items() if value}
    return item


def strict(schema):
    """OpenAPI's schema as a JSON Schema, in which a field that is not described is an error."""
    made = dict(schema)
    if schema.get("nullable"):
        made["type"] = [schema["type"], "null"]
    if schema.get("format") == "date-time":
        made["pattern"] = r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$"
    if "properties" in schema:
        made.update(
            properties={name: strict(inner) for name, inner in schema["properties"].items()},
            additionalProperties=False,
        )
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            made[key] = strict(schema[key])
    if "x-one-of" in schema:
        made["oneOf"] = [strict(inner) for inner in schema["x-one-of"]]
    return made


def mismatches(media, value):
    """Where `value` breaks the schema of a Media Type Object, and how."""
    if "validator" not in media:
        media["validator"] = jsonschema.Draft4Validator(strict(media["schema"]))
    for error in media["validator"].iter_errors(value):
        error = max(error.context or [error], key=lambda inner: len(inner.absolute_path))
        yield f"{error.json_path}: {error.message[-200:]}"


def selector(media, request):
    """The query parameter, if any, that selects another schema by `x-schema-with`."""
    query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(request.target).query))
    names = media.get("x-schema-with", {})
    return next((name for name in names if query.get(name, "false") != "false"), None)


def selected(media, request):
    """The Media Type Object that applies to the request."""
    name = selector(media, request)
    return {"schema": media["x-schema-with"][name]} if name else media


class Operation:
    def __init__(self, method, path, described):
        self.id = described["operationId"]
        self.method = method.upper()
        self.path = path
        self.responses = described["responses"]
        self.arguments, self.query, self.headers = (
            {
                parameter["name"]: parameter
                for parameter in described.get("parameters", [])
                if parameter["in"] == place
            }
            for place in ("path", "query", "header")
        )
        self.type, self.media = next(
            iter(described.get("requestBody", {}).get("content", {None: {}}).items())
        )
        self.takes_yaml = "yaml" in described.get("requestBody", {}).get("description", "")
        self.public = described.get("security") == []
        self.usual_headers = {"Content-Type": self.type}
        self.example = self.media.get("example")
        self.usual = {
            name: parameter["example"]
            for name, parameter in (self.arguments | self.query).items()
            if "example" in parameter
        }
        self.usual.update(urllib.parse.parse_qsl(described.get("x-try-query", "")))

    def request(self, body=None, headers=None, **parameters):
        """The example, but for what is given. A parameter that is None is left out."""
        texts = {
            name: urllib.parse.quote(
                value if isinstance(value, (str, bytes)) else json.dumps(value), safe=""
            )
            for name, value in (self.usual | parameters).items()
            if value is not None
        }
        query = "&".join(
            f"{name}={text}" for name, text in texts.items() if name not in self.arguments
        )
        return Request(
            self.method,
            self.path.format(**texts) + (query and "?" + query),
            self.example if body is None else body,
            self.usual_headers | (headers or {}),
        )

    def faults_of(self, request, answer):
        """`default` covers only the statuses that its description names."""
        status, other = str(answer.status), self.responses["default"]
        response = self.responses.get(status, other if status in other["description"] else None)
        kind = answer.headers.get_content_type()
        if response is None:
            yield "the status is not described"
        elif "content" not in response:
            yield from ["a body is not described"] * bool(answer.body)
        elif kind not in response["content"]:
            yield f"{kind} is not described"
        elif kind.endswith("json"):
            media = selected(response["content"][kind], request)
            for text in answer.body.splitlines() if kind.endswith("ndjson") else [answer.body]:
                yield from mismatches(media, json.loads(text))
        if kind == "application/problem+json" and answer.json["status"] != answer.status:
            yield "the problem has another status"


class Api:
    """Collects faults until the end of its `with`, so that one run shows all of them. `seen` has
    each (operationId, status) that was answered, and `exchanges` each (operation, request,
    answer)."""

    def __init__(self, cluster, server):
        self.document = document = cluster.api("GET", "/openapi.json")
        self.operations = {
            described["operationId"]: Operation(method, path, described)
            for path, methods in resolve(document["paths"], document, {}).items()
            for method, described in methods.items()
        }
        self.connection = connect(cluster.address(server), 30 * cluster.slow)
        self.seen, self.faults, self.exchanges = set(), {}, []

    def come_from(self, address):
        """Many 401s and 403s to one address would be slowed down."""
        self.connection.close()
        self.connection.source_address = (address, 0)

    def fault(self, operation, what, evidence=""):
        self.faults.setdefault(f"{operation.id}: {what}", evidence)

    def send(self, operation, request, statuses):
        answer = send_request(self.connection, *request)
        self.seen.add((operation.id, answer.status))
        self.exchanges.append((operation, request, answer))
        for what in operation.faults_of(request, answer):
            self.fault(operation, f"{answer.status}: {what}", request.target[:100])
        if answer.status not in statuses:
            self.fault(
                operation,
                f"{answer.status} instead of {statuses}",
                f"{request.target[:150]} {str(request.body)[-150:]}: {answer}",
            )
        return answer

    def __call__(self, operation_id, status, body=None, headers=None, **parameters):
        operation = self.operations[operation_id]
        return self.send(
            operation,
            operation.request(body, headers, **parameters),
            [status] if isinstance(status, int) else status,
        )

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for what, evidence in self.faults.items():
            print(what, evidence, sep="  ")
        assert kind or not self.faults, (
            f"{len(self.faults)} differences from openapi.yaml, "
            f"such as {next(iter(self.faults), '')}"
        )
