"""The messages of lib/model/schema/ with their options and comments, read from protoc's descriptor
set. lib/model/schema/options.proto defines the options and the JSON form of a field."""

import json
import math
import re
import types

from google.protobuf import descriptor_pb2, message_factory

Proto = descriptor_pb2.FieldDescriptorProto
JSON_TYPES = {
    Proto.TYPE_BOOL: "boolean",
    Proto.TYPE_DOUBLE: "number",
    Proto.TYPE_FLOAT: "number",
    Proto.TYPE_STRING: "string",
    Proto.TYPE_ENUM: "string",
    Proto.TYPE_MESSAGE: "object",
    Proto.TYPE_BYTES: None,
}
# By the last word of a field's name, largest first.
UNITS = {
    "ms": {"days": 86400000, "day": 86400000, "s": 1000, "ms": 1},
    "bytes": {
        "PiB": 2**50,
        "TiB": 2**40,
        "GiB": 2**30,
        "MiB": 2**20,
        "KiB": 2**10,
        "bytes": 1,
    },
}
# The same as a manifest spells them.
SUFFIXES = {
    "ms": {"d": 86400000, "h": 3600000, "m": 60000, "s": 1000, "ms": 1},
    "bytes": {"G": 2**30, "M": 2**20, "K": 2**10, "B": 1},
}


class SchemaError(Exception):
    """A mistake in the generator's input."""


def format_amount(number, units):
    """The number in the largest of `units` that divides it, such as "30 days"."""
    for unit, size in units.items():
        if number > 0 and number % size == 0 and (unit != "days" or number > size):
            return f"{number // size:,} {unit}"
    return f"{number:,}"


def without_links(text):
    return re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", text)


def read_options(options):
    """The custom options as attributes. One that is unset and has no default is None."""
    descriptor = options.DESCRIPTOR
    values = {
        extension.name: extension.default_value if extension.has_default_value else None
        for extension in descriptor.file.pool.FindAllExtensions(descriptor)
    }
    values.update((field.name, value) for field, value in options.ListFields())
    return types.SimpleNamespace(**values)


class Enum:
    def __init__(self, proto, text):
        self.name, self.text, self.options = proto.name, text, read_options(proto.options)
        self.values = [value.name.lower() for value in proto.value]


class Message:
    def __init__(self, proto, full_name, text, file):
        self.name = "".join(full_name.split(".")[2:])  # with those of the enclosing messages
        self.text, self.options = text, read_options(proto.options)
        self.file = file.rpartition("/")[2]
        self.declared = []

    @property
    def fields(self):
        """The fields of the JSON form, in the order of their declaration."""
        for field in self.declared:
            if field.options.flatten:
                yield from (inner for inner in field.message.fields if inner.name != "name")
            elif field.type is not None:
                yield field


class Field:
    """For a list or a map, `type`, `message` and `enum` describe one of its values."""

    def __init__(self, proto, text, parent, schema):
        self.name, self.number, self.text, self.parent = proto.name, proto.number, text, parent
        self.options = read_options(proto.options)
        self.is_optional = proto.label == Proto.LABEL_OPTIONAL
        self.is_repeated = proto.label == Proto.LABEL_REPEATED
        self.is_mandatory = proto.label == Proto.LABEL_REQUIRED or bool(self.options.mandatory)

        value = schema.map_values.get(proto.type_name, proto)
        self.is_map = value is not proto
        self.is_json = value.type_name == ".brood.JsonValue" or bool(self.options.json_schema)
        self.is_time = value.type == Proto.TYPE_UINT64 and self.name.split("_")[-1] == "at"
        self.type = JSON_TYPES.get(value.type, "integer")
        self.message = None if self.is_json else schema.messages.get(value.type_name)
        self.enum = schema.enums.get(value.type_name)

        self.default = None
        # The default of a nullable field only stands for null.
        if proto.HasField("default_value") and not self.options.nullable:
            default = proto.default_value.lower() if self.enum else proto.default_value
            self.default = default if self.type == "string" else json.loads(default)

        self.units = UNITS.get(self.name.split("_")[-1], {})
        # In a manifest, `shutdown_ms: 30000` can be written as `shutdown: 30s`.
        self.readable_name = self.name.rpartition("_")[0] if self.units else self.name
        self.min = self.bound(self.options.minimum, self.units, schema.limits)
        self.max = self.bound(self.options.maximum, self.units, schema.limits)
        self.max_bytes = self.bound(self.options.max_bytes, UNITS["bytes"], schema.limits)
        self.max_items = self.bound(self.options.max_items, {}, schema.limits)

    def __str__(self):
        return f"{self.parent.file}: {self.parent.name}.{self.name}"

    def bound(self, text, units, limits):
        if text is None or text in limits:
            return limits.get(text)
        number, _, unit = text.partition(" ")
        try:
            return int(number) * (units[unit] if unit else 1)
        except (KeyError, ValueError):
            raise SchemaError(
                f"{self}: '{text}' is neither an integer in a unit of this field nor a constant "
                "of limits.h"
            ) from None

    def readable(self, number):
        """A value of a field with a unit as a manifest spells it, such as "30s"."""
        return re.sub("[ ,]", "", format_amount(number, SUFFIXES[self.name.split("_")[-1]]))

    @property
    def nested(self):
        """The message of an object or of a list of objects, or None."""
        return None if self.is_map else self.message

    def effect(self, name):
        """The name of an enum value in the option `effects`."""
        effects = self.options.effects
        values = effects.DESCRIPTOR.fields_by_name[name].enum_type.values_by_number
        return values[getattr(effects, name)].name


class Schema:
    """`schema["ChildSpec"]` is a Message. `messages` and `enums` are keyed by full names."""

    def __init__(self, descriptor_set, limits_header):
        # The constants that are numbers or products of numbers.
        self.limits = {
            name: math.prod(map(int, re.findall(r"\d+", value)))
            for name, value in re.findall(
                r"^#define (\w+) (\d+|\([\du *]+\)) *(?:/\*|$)", limits_header, re.M
            )
        }
        self.messages, self.enums, self.map_values = {}, {}, {}
        # The set defines its own options, so it is parsed again with classes that know them.
        files = descriptor_pb2.FileDescriptorSet.FromString(descriptor_set).file
        parser = message_factory.GetMessages(list(files))["google.protobuf.FileDescriptorSet"]
        files = parser.FromString(descriptor_set).file
        fields = [field for file in files if file.package == "brood" for field in self.add(file)]
        for proto, text, message in fields:
            message.declared.append(Field(proto, text, message, self))

    def __getitem__(self, name):
        return self.messages[f".brood.{name}"]

    def add(self, file):
        """Registers the file's types. Yields (descriptor, comment, Message) for each field."""
        comments = {
            tuple(location.path): " ".join(location.leading_comments.split())
            for location in file.source_code_info.location
            if location.leading_comments
        }

        def members(proto, path, kind):
            for index, member in enumerate(getattr(proto, kind)):
                inner = (*path, proto.DESCRIPTOR.fields_by_name[kind].number, index)
                yield member, inner, comments.get(inner, "")

        def add_scope(scope, path, prefix, kind):
            for proto, _, text in members(scope, path, "enum_type"):
                self.enums[f"{prefix}.{proto.name}"] = Enum(proto, text)
            for proto, inner, text in members(scope, path, kind):
                name = f"{prefix}.{proto.name}"
                self.messages[name] = Message(proto, name, text, file.name)
                if name.endswith("Entry") and proto.field[0].name == "key":
                    self.map_values[name] = proto.field[1]
                for field, _, comment in members(proto, inner, "field"):
                    yield field, comment, self.messages[name]
                yield from add_scope(proto, inner, name, "nested_type")

        return add_scope(file, (), ".brood", "message_type")
