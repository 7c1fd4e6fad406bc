"""The schema of a run file: the fields, types, defaults and comments of run.proto.

This module imports nothing from the package, because setup.py loads it before the
package is built. The top of run.proto describes the form of its comments and options.
"""

from __future__ import annotations

import keyword
import math
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from google.protobuf import descriptor_pool, message_factory

ROOT = "RunConfig"
PACKAGE = "parley.v1"
Path = tuple[int, ...]

_SCALARS = {"DOUBLE": "float", "FLOAT": "float", "BOOL": "bool", "STRING": "str",
            "BYTES": "bytes", "INT32": "int", "INT64": "int", "UINT32": "int", "UINT64": "int",
            "FIXED64": "int"}


class Comment(NamedTuple):
    """The comments of a declaration."""

    above: str  # the description
    after: str  # of a field: what is said of it if it is not set; of a oneof: "required"


@dataclass(frozen=True)
class Field:
    name: str
    type: str  # a Python type, or the name of a message or an enum
    kind: str  # "scalar", "message", "enum" or "map"
    repeated: bool
    default: Any  # None if there is none, or if it depends on other settings
    description: str  # its own or, failing that, its message's
    bounds: str  # such as "1..1e9", or empty if it is no number
    unset: str  # such as "default 32", "the default" or "required", or empty

    @property
    def spec(self) -> str:
        return ", ".join(part for part in (self.bounds, self.unset) if part)

    @property
    def attribute(self) -> str:
        """The name in Python, where `lambda` is `lambda_`."""
        return f"{self.name}_" if keyword.iskeyword(self.name) else self.name

    @property
    def doc(self) -> str:
        return f"{self.spec}\n{self.description}".strip()


@dataclass(frozen=True)
class Oneof:
    fields: tuple[str, ...]
    required: bool


@dataclass(frozen=True)
class Message:
    name: str  # "Sgd", "Topology.Ring"
    doc: str
    fields: tuple[Field, ...]
    oneofs: tuple[Oneof, ...]


@dataclass(frozen=True)
class Enum:
    name: str
    values: dict[str, int]  # without the UNSPECIFIED value
    docs: dict[str, str]  # by value


class Schema:
    """The messages and enums that a run file can contain, by name."""

    def __init__(self, files: Any) -> None:
        """Reads `files`, a FileDescriptorSet with source info."""
        self._protos: dict[str, tuple[Any, Path, dict[Path, Comment]]] = {}
        self.enums: dict[str, Enum] = {}
        self._options, self._setting = _option_types(files)

        def walk(holder: Any, prefix: str, path: Path, comments: dict[Path, Comment]) -> None:
            # A path consists of field numbers of descriptor.proto and indices.
            nested, enums = (3, 4) if path else (4, 5)
            for i, proto in enumerate(holder.nested_type if path else holder.message_type):
                name, here = prefix + proto.name, (*path, nested, i)
                self._protos[name] = proto, here, comments
                walk(proto, f"{name}.", here, comments)
            for i, enum in enumerate(holder.enum_type):
                values = {value.name: value.number for value in enum.value if value.number}
                docs = {value.name: "".join(comments[(*path, enums, i, 2, k)])
                        for k, value in enumerate(enum.value) if value.number}
                self.enums[prefix + enum.name] = Enum(prefix + enum.name, values, docs)

        for file in files.file:
            if file.package == PACKAGE:
                walk(file, "", (), defaultdict(lambda: Comment("", ""), {
                    tuple(place.path): Comment(_text(place.leading_comments),
                                               _text(place.trailing_comments))
                    for place in file.source_code_info.location}))
        self.messages: dict[str, Message] = {}
        open_ = [ROOT]
        while open_:
            name = open_.pop()
            if name not in self.messages:
                message = self.messages[name] = self._message(name)
                open_ += [field.type for field in message.fields if field.kind == "message"]

    def _comment(self, message: str, *within: int) -> Comment:
        _, path, comments = self._protos[message]
        return comments[(*path, *within)]

    def _message(self, name: str) -> Message:
        proto = self._protos[name][0]
        fields = (self._field(field, self._comment(name, 2, i))
                  for i, field in enumerate(proto.field))
        oneofs = (Oneof(tuple(field.name for field in proto.field
                              if field.HasField("oneof_index") and field.oneof_index == i),
                        self._comment(name, 8, i).after == "required")
                  for i in range(len(proto.oneof_decl)))
        # An `optional` field is a oneof of its own.
        return Message(name, self._comment(name).above, tuple(fields),
                       tuple(oneof for oneof in oneofs if len(oneof.fields) > 1))

    def _field(self, field: Any, comment: Comment) -> Field:
        kind = field.Type.Name(field.type)[len("TYPE_"):]
        repeated = field.label == field.LABEL_REPEATED
        type_ = field.type_name[len(PACKAGE) + 2:]  # ".parley.v1.Sgd"
        options = self._options.FromString(field.options.SerializeToString())
        setting = options.Extensions[self._setting]
        unset = _unset(setting) or comment.after
        if kind == "MESSAGE":
            if self._protos[type_][0].options.map_entry:
                return Field(field.name, "str", "map", False, None, comment.above, "", unset)
            return Field(field.name, type_, "message", repeated, None,
                         comment.above or self._comment(type_).above, "", unset)
        if kind == "ENUM":
            return Field(field.name, type_, "enum", repeated, setting.default or None,
                         comment.above, "", unset)
        type_ = _SCALARS[kind]
        default = _value(type_, setting.default) if setting.default else None
        if default is None and not (repeated or field.HasField("oneof_index")):
            default = {"int": 0, "float": 0.0, "bool": False}.get(type_)
        has_range = type_ in ("int", "float") and options.HasExtension(self._setting)
        return Field(field.name, type_, "scalar", repeated, default, comment.above,
                     _bounds(setting) if has_range else "", unset)

    def arms(self, name: str) -> Iterator[tuple[str, str]]:
        """Yields (type, field name) for each message type that only one field of the
        message `name` has, such as ("Sgd", "sgd") for LocalAlgorithm."""
        types = [field.type for field in self.messages[name].fields if field.kind == "message"]
        for field in self.messages[name].fields:
            if field.kind == "message" and not field.repeated and types.count(field.type) == 1:
                yield field.type, field.name


def _option_types(files: Any) -> tuple[Any, Any]:
    """Returns a class of FieldOptions that knows the option `setting`, and that option."""
    names = ["google/protobuf/descriptor.proto", "parley/v1/setting.proto"]
    pool = descriptor_pool.DescriptorPool()
    for file in files.file:
        if file.name in names:
            pool.AddSerializedFile(file.SerializeToString())
    if hasattr(message_factory, "GetMessageClassesForFiles"):
        classes = message_factory.GetMessageClassesForFiles(names, pool)
    else:  # protobuf < 4.22
        classes = message_factory.MessageFactory(pool).GetMessages(names)
    return classes["google.protobuf.FieldOptions"], pool.FindExtensionByName(f"{PACKAGE}.setting")


def _unset(setting: Any) -> str:
    if setting.default:
        return f"default {setting.default}"
    if setting.default_choice:
        return "the default"
    return "required" if setting.required else ""


def _bounds(setting: Any) -> str:
    low, high = setting.WhichOneof("low"), setting.WhichOneof("high")
    signs = {"min": ">=", "above": ">", "max": "<=", "below": "<"}
    if not low or not high:
        end = low or high
        return f"{signs[end]} {_number(getattr(setting, end))}" if end else "any number"
    first, last = _number(getattr(setting, low)), _number(getattr(setting, high))
    if (low, high) == ("min", "max"):
        return f"{first}..{last}"
    return f"{first} {signs[low].replace('>', '<')} x {signs[high]} {last}"


def _number(x: float) -> str:
    """Writes a bound as "0.5", "1e9", "2^20" or "2^31-1"."""
    for power, suffix in ((x, ""), (x + 1, "-1")):
        if power >= 2 ** 20 and math.log2(power).is_integer():
            return f"2^{math.log2(power):.0f}{suffix}"
    text = f"{x:g}" if float(f"{x:g}") == x else f"{x:.17g}"
    return re.sub(r"e\+?(-?)0*", r"e\1", text)


def _text(comment: str) -> str:
    return re.sub(r"^ ", "", comment, flags=re.M).strip()


def _value(type_: str, word: str) -> Any:
    if type_ == "bool":
        return word == "true"
    if type_ in ("int", "float"):
        return float(word) if type_ == "float" else int(float(word))
    return None
