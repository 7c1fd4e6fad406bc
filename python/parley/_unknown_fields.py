"""Finds what a newer coordinator has sent that this version of the protocol lacks."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

# The sections of a run file that ask nothing of clients.
COORDINATOR_ONLY = ("name", "tags", "aggregation", "cohort", "checkpoints", "limits")


def refusal(what: str, message: Any, skip: Collection[str] = ()) -> str:
    """Returns the reason to refuse `message`, or "" if all of its fields and enum values
    are known. The top-level fields in `skip` are not examined."""
    unknown = next(_unknown(message, "", skip), None)
    if unknown is None:
        return ""
    return (f"{what} has {unknown}, which this client does not know and must not ignore; "
            "upgrade the Python package to the coordinator's version")


def config_refusal(config: Any) -> str:
    """Returns the reason to refuse a RunConfig, or ""."""
    return refusal("the run file", config, COORDINATOR_ONLY)


def _unknown(message: Any, path: str, skip: Collection[str]) -> Iterator[str]:
    # The interfaces for unknown fields differ between versions of protobuf, but all of them
    # serialize such fields.
    rest = type(message)()
    rest.CopyFrom(message)
    for field, _ in message.ListFields():
        rest.ClearField(field.name)
    if data := rest.SerializeToString():
        yield f"field number {_first_field_number(data)}" + (f" in {path}" if path else "")
    for field, value in message.ListFields():
        if field.name in skip:
            continue
        name = f"{path}.{field.name}" if path else field.name
        if field.message_type is not None and field.message_type.GetOptions().map_entry:
            field, values = field.message_type.fields_by_name["value"], value.values()
        else:
            values = value if hasattr(value, "extend") else [value]
        for one in values:
            if field.message_type is not None:
                yield from _unknown(one, name, ())
            elif field.enum_type is not None and one not in field.enum_type.values_by_number:
                yield f"the value {one} for {name}"


def _first_field_number(data: bytes) -> int:
    """A field starts with a varint: its number, followed by three bits for its type."""
    tag = 0
    for i, byte in enumerate(data):
        tag |= (byte & 0x7F) << (7 * i)
        if byte < 0x80:
            break
    return tag >> 3
