"""A reply as an outline, which is sent in the clear, and numbers, which are only summed."""

from __future__ import annotations

import dataclasses
import hashlib
import io
import json
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
from flwr import common

from .._wire import Array
from .digits import PLACES

_RECORDS = {"arrays": common.ArrayRecord, "metrics": common.MetricRecord,
            "config": common.ConfigRecord}
MAX_EXACT = 500  # numbers that a secure sum adds exactly, each with a count of invalid ones

_UNSUMMED = ("empty", "status", "str", "bytes")


class Field(NamedTuple):
    """One entry of a record.

    Attributes:
        kind: The record's class, as a key of _RECORDS.
        type: A NumPy type for numbers. Otherwise "str" or "bytes", whose values are not sent,
            "status" for the status OK of Flower's older interface, or "empty" for no entry.
        shape: That of an array or a list.
    """

    record: str
    kind: str
    key: str
    type: str
    shape: tuple[int, ...]

    @property
    def name(self) -> str:
        return f"{self.record}[{self.key}]"

    @property
    def place(self) -> tuple[Any, ...]:
        """What the nodes of a sum must agree on."""
        return self.record, self.kind, self.key, self.type in _UNSUMMED, self.shape

    @property
    def size(self) -> int:
        return math.prod(self.shape)

    @property
    def is_array(self) -> bool:
        return self.kind == "arrays" and self.type != "empty"

    @property
    def is_integer(self) -> bool:
        return self.type.startswith(("int", "uint", "bool"))

    @property
    def is_scalar(self) -> bool:
        return not self.is_array and not self.shape


Values = dict[str, Array]  # by Field.name
Places = Mapping[str, Sequence[int]]  # likewise; see digits.py


def split(content: Any) -> tuple[list[Field], Values]:
    """Returns a RecordDict's outline and its numbers."""
    fields, values = [], {}
    for name, record in content.items():
        kind = next(kind for kind, type_ in _RECORDS.items() if isinstance(record, type_))
        if kind == "config" and name.endswith("res.status"):
            fields.append(Field(name, kind, "", "status", ()))
            continue
        entries = {key: value for key, value in record.items() if key != "_empty"}
        if not entries:
            fields.append(Field(name, kind, "", "empty", ()))
        for key, value in entries.items():
            if kind == "arrays":
                is_numpy = value.data.startswith(np.lib.format.MAGIC_PREFIX)
                value = np.load(io.BytesIO(value.data)) if is_numpy else b""
            array = np.asarray(value)
            if array.dtype.kind in "biuf":
                fields.append(Field(name, kind, key, array.dtype.name, array.shape))
                values[fields[-1].name] = array
            else:
                fields.append(Field(name, kind, key, "str" if array.dtype.kind == "U" else "bytes",
                                    ()))
    return fields, values


def join(fields: Iterable[Field], values: Values, text: Callable[[Field], str]) -> Any:
    """Returns a RecordDict. `text` gives the stand-in for a value that is not sent."""
    records: dict[str, Any] = {}
    for field in fields:
        record = records.setdefault(field.record, _RECORDS[field.kind]())
        if field.type == "status":
            record.update(code=common.Code.OK.value, message="Success")
        elif field.is_array:
            record[field.key] = common.Array(values[field.name])
        elif field.type == "str":
            record[field.key] = text(field)
        elif field.type not in _UNSUMMED:
            record[field.key] = values[field.name].tolist()
    return common.RecordDict(records)


def summed(fields: Iterable[Field]) -> list[Field]:
    """Returns the fields that have numbers, in the order in which they are summed."""
    return sorted(field for field in fields if field.type not in _UNSUMMED)


def summed_exactly(fields: Iterable[Field]) -> list[Field]:
    """Returns the scalars, and the lists for which there is room. The others share one scale."""
    room, exact = MAX_EXACT, []
    for field in sorted(summed(fields), key=lambda field: (field.size, len(field.shape))):
        if field.is_scalar or not field.is_array and field.size <= room:
            room -= field.size
            exact.append(field)
    return summed(exact)


def digest(*parts: bytes | str) -> str:
    total = hashlib.sha256()
    for part in parts:
        total.update(hashlib.sha256(part.encode() if isinstance(part, str) else part).digest())
    return total.hexdigest()


@dataclasses.dataclass(frozen=True)
class Outline:
    """What a site says about its reply.

    Attributes:
        model: The digest of the message's type and arrays.
        message: The digest of its type and whole content.
        places: Those that its arrays need.
    """

    model: str
    message: str
    fields: Sequence[Field]
    places: Places

    def to_content(self) -> Any:
        text = json.dumps([self.model, self.message, self.fields])
        return common.RecordDict({"outline": common.ConfigRecord(
            {"json": text, "places": json.dumps(self.places)})})

    @staticmethod
    def from_content(content: Any) -> Outline:
        """Raises ValueError if it is not what to_content returns."""
        try:
            model, message, rows = json.loads(content["outline"]["json"])
            fields = [Field(str(record), kind, str(key), type_, tuple(map(int, shape)))
                      for record, kind, key, type_, shape in rows]
            places = _checked(json.loads(content["outline"]["places"]))
            if len(bytes.fromhex(model)) == 32 and all(
                    field.kind in _RECORDS and min(field.shape, default=0) >= 0
                    and (field.type in _UNSUMMED or np.dtype(field.type).kind in "biuf")
                    for field in fields):
                return Outline(model, str(message), fields, places)
        except (KeyError, TypeError, ValueError):
            pass
        raise ValueError("the node's outline of its reply is invalid")


@dataclasses.dataclass(frozen=True)
class Weighting:
    """How replies are averaged.

    Attributes:
        by: The name of the field that has each node's weight, or "" if they count alike.
        plain_arrays: Whether the nodes count alike in the arrays nevertheless.
        plain: The other fields in which they do.
        rounds: Whether the mean of integer arrays is rounded to their type.
    """

    by: str
    plain_arrays: bool = False
    plain: Sequence[str] = ()
    rounds: bool = False

    def weight_of(self, field: Field) -> str:
        plain = self.plain_arrays if field.is_array else field.name in (self.by, *self.plain)
        return "" if plain else self.by


@dataclasses.dataclass(frozen=True)
class Question:
    """Asks the sites for their terms of a sum.

    Attributes:
        model, message: As in the sites' outlines.
        layout: The result of layout_of for the fields to be summed.
        without: The names of other fields, which not all sites have.
        number: Tells apart the sums of equal messages.
        places: Those on which all sites agree.
    """

    model: str
    message: str
    layout: str
    without: Sequence[str]
    number: int
    weighting: Weighting
    places: Places

    def encode(self) -> bytes:
        model, *rest = dataclasses.astuple(self)
        return bytes.fromhex(model) + json.dumps(rest).encode()

    @staticmethod
    def decode(data: bytes) -> Question:
        message, layout, without, number, weighting, places = json.loads(data[32:])
        return Question(data[:32].hex(), message, layout, without, number, Weighting(*weighting),
                        _checked(places))


def _checked(places: Any) -> Places:
    if isinstance(places, dict) and all(
            own == [place for place in PLACES if place in own] for own in places.values()):
        return places
    raise ValueError("the places of the arrays' digits are invalid")


def layout_of(fields: Iterable[Field]) -> str:
    return digest(json.dumps([field.place for field in summed(fields)]))
