"""Build a run file in Python, with one class for each of its sections.

    from parley import config
    run = config.RunConfig(
        model=config.Softmax(), data=config.Data(train=config.Csv(path="a.csv", target="y")),
        local=config.LocalAlgorithm(sgd=config.Sgd(batch_size=32), step_size={"initial": 0.1}),
        aggregation=config.Adam(step_size=0.01), stop={"rounds": 20})
    parley.run(run=run)

Arguments, defaults and documentation come from run.proto. A section may be given as a dict.
If only one field of a section accepts a class, the section itself may be omitted: Adam(...)
is short for Aggregation(adam=Adam(...)). An unset field reads as its default, or as None if
the default depends on other fields. str(run) returns the text of the run file.
"""

from __future__ import annotations

import difflib
import inspect
import json
import operator
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np
from google.protobuf import text_format

from . import _proto
from ._schema import Field, Schema

_schema = Schema(_proto.files())


class Message:
    """Base class of all run-file sections."""

    __slots__ = ("_proto",)
    _proto: Any
    _name = ""

    def __init__(self, **fields: Any) -> None:
        object.__setattr__(self, "_proto", getattr(_proto, self._name)())
        for name, value in fields.items():
            _set(self, name, value)

    def __setattr__(self, name: str, value: Any) -> None:
        _set(self, name, value)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Message) and bool(self._proto == other._proto)

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        given = (f"{field.attribute}={getattr(self, field.attribute)!r}"
                 for field in _fields(self).values() if _is_given(self._proto, field.name))
        return f"{self._name}({', '.join(given)})"

    def __str__(self) -> str:
        return text_of(self)


def _fields(message: Message) -> dict[str, Field]:
    return {field.name: field for field in _schema.messages[message._name].fields}


def _is_given(proto: Any, name: str) -> bool:
    return any(field.name == name for field, _ in proto.ListFields())


def _get(field: Field, message: Message) -> Any:
    value = getattr(message._proto, field.name)
    if field.kind == "message":
        if field.repeated:
            return [_wrap(field.type, element) for element in value]
        return _wrap(field.type, value)  # to set what is in it, too
    if field.kind == "map":
        return dict(value)
    if field.repeated:
        return list(value)
    if not _is_given(message._proto, field.name):
        return field.default
    if field.kind == "enum":
        names = {number: name for name, number in _schema.enums[field.type].values.items()}
        return names[value]
    return value


def _put(field: Field, message: Message, value: Any) -> None:
    _set(message, field.name, value)


def _wrap(name: str, proto: Any) -> Message:
    message = _classes[name].__new__(_classes[name])
    object.__setattr__(message, "_proto", proto)
    return message


def _set(message: Message, name: str, value: Any) -> None:
    fields, owner = _fields(message), message._name
    name = next((field.name for field in fields.values() if field.attribute == name), name)
    if name not in fields:
        near = difflib.get_close_matches(name, fields, 1)
        hint = f"; did you mean {near[0]}?" if near else ""
        raise TypeError(f"{owner} has no field {name}{hint} "
                        f"(valid fields: {', '.join(fields) or 'none'})")
    field, proto = fields[name], message._proto
    if value is None:
        proto.ClearField(name)
        return
    where = f"{owner}.{name}"
    if field.kind == "map":
        proto.ClearField(name)
        getattr(proto, name).update({str(key): str(x) for key, x in value.items()})
    elif field.repeated:
        many = (value if isinstance(value, Iterable) and not isinstance(
            value, (str, bytes, Mapping)) else [value])
        made = [_made(field, element, where) for element in many]
        if not made and where == "Cohort.clients":
            raise ValueError(f"{where} is an empty list, so nothing would be admitted; add an "
                             "entry, or pass None for no restriction")
        proto.ClearField(name)
        getattr(proto, name).extend(made)
    elif field.kind == "message":
        getattr(proto, name).CopyFrom(_made(field, value, where))
        getattr(proto, name).SetInParent()  # though it may be empty
    else:
        setattr(proto, name, _made(field, value, where))


def _made(field: Field, value: Any, where: str) -> Any:
    """As protobuf wants it. TypeError and ValueError name the argument."""
    if field.kind == "message":
        return _part(field.type, value, where)._proto
    if field.kind == "enum":
        names = _schema.enums[field.type].values
        if value not in names:
            raise ValueError(f"{where} is {value!r}; it must be {' or '.join(names)}")
        return names[value]
    try:
        if field.type == "int":
            return operator.index(value)
        if field.type == "float":
            if isinstance(value, str):
                raise TypeError
            return float(value)
        if field.type == "bool" and value in (True, False):
            return bool(value)
        if field.type == "str" and (isinstance(value, str) or hasattr(value, "__fspath__")):
            return str(value)
        if field.type == "bytes":
            return value.encode() if isinstance(value, str) else bytes(value)
    except (TypeError, ValueError):
        pass
    raise TypeError(f"{where} is {value!r}, of type {type(value).__name__}; "
                    f"it must be {field.type}")


def _part(name: str, value: Any, where: str) -> Message:
    if isinstance(value, Mapping):
        return _classes[name](**value)
    if isinstance(value, Message):
        if value._name == name:
            return value
        arms = dict(_schema.arms(name))
        if value._name in arms:
            return _classes[name](**{arms[value._name]: value})
    raise TypeError(f"{where} is {value!r}, of type {type(value).__name__}; it must be "
                    f"{name} or a dict of its fields")


def text_of(run: Any) -> str:
    """Return the run-file text of a Message or of a protobuf message."""
    return str(text_format.MessageToString(run._proto if isinstance(run, Message) else run))


def as_sets(sets: Mapping[str, object] | None) -> list[str]:
    """Convert overrides to --set arguments: {"stop.rounds": 5} becomes ["stop.rounds=5"]."""
    return [f"{field}={value if isinstance(value, str) else _word(value)}"
            for field, value in (sets or {}).items()]


def _word(value: object) -> str:
    if isinstance(value, Message):
        return f"{{ {text_format.MessageToString(value._proto, as_one_line=True)} }}"
    if isinstance(value, str):
        return json.dumps(value)
    if isinstance(value, (Sequence, np.ndarray)):
        return f"[{', '.join(map(_word, value))}]"
    return str(value).lower() if str(value) in ("True", "False") else str(value)


def _make(name: str) -> type[Message]:
    described = _schema.messages[name]
    body: dict[str, Any] = {"__slots__": (), "_name": name, "__module__": __name__,
                            "__qualname__": name}
    lines = [described.doc, ""]
    for field in described.fields:
        body[field.attribute] = property(
            partial(_get, field), partial(_put, field), doc=field.doc)
        lines.append(f"{field.attribute}: {field.doc}".replace("\n", "\n    "))
    body["__doc__"] = "\n".join(lines).strip()
    body["__signature__"] = inspect.Signature([
        inspect.Parameter(field.attribute, inspect.Parameter.KEYWORD_ONLY, default=field.default,
                          annotation=field.type) for field in described.fields])
    return type(name.rpartition(".")[2], (Message,), body)


_classes = {name: _make(name) for name in sorted(_schema.messages)}
for _name, _class in _classes.items():
    _holder, _, _short = _name.rpartition(".")
    if _holder:
        setattr(_classes[_holder], _short, _class)
    else:
        globals()[_name] = _class
if TYPE_CHECKING:  # setup.py writes what type checkers and editors read of an installation
    def __getattr__(name: str) -> Any: ...
__all__ = ["Message", *(name for name in _classes if "." not in name)]
