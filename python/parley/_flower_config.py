"""Applies the run file's values to a Flower client's configuration, keeping their types."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from ._job import Task

_SCALARS = (bool, int, float, str)


def overrides(task: Task, own: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the entries that model.custom.params and round_values set for this task.

    `own` has the client's entries, whose types the run file's values must have. An underscore
    in the run file also matches a dash, which the name of a round value cannot contain.

    Raises:
        ValueError: If a value does not fit the type of the client's entry.
    """
    def key_of(name: str) -> str:
        return name if name in own else next(
            (key for key in own if key.replace("-", "_") == name), name)

    entries = {}
    for name, text in sorted(task.config.model.custom.params.items()):
        if not name.startswith("dtype."):  # the coordinator's notes on the start file
            key = key_of(name)
            value = text if isinstance(own.get(key), str) else _parse(text)
            entries[key] = _like(own.get(key), value, f'model.custom.params["{name}"]')
    for schedule in task.config.round_values:
        key, value = key_of(schedule.name), task.values[schedule.name]
        # Decided by the schedule, so that the type is the same in every round.
        if schedule.initial.is_integer() and schedule.factor.is_integer():
            value = round(value)
        entries[key] = _like(own.get(key), value, f'round_values "{schedule.name}"')
    return entries


def _parse(text: str) -> Any:
    """Returns the JSON value of `text` if a ConfigRecord can hold it, and otherwise `text`."""
    try:
        value = json.loads({"True": "true", "False": "false"}.get(text, text))
    except ValueError:
        return text
    if isinstance(value, list):
        kinds = set(map(type, value))
        if kinds == {int, float}:
            return [float(number) for number in value]
        return value if len(kinds) <= 1 and kinds <= set(_SCALARS) else text
    return value if isinstance(value, _SCALARS) else text


def _like(own: Any, value: Any, where: str) -> Any:
    if isinstance(own, float) and type(value) is int:
        return float(value)
    if own is None or isinstance(own, type(value)) and (
            isinstance(own, bool) == isinstance(value, bool)):
        return value
    raise ValueError(f"{where} is {value!r}, but it replaces the Flower client's value {own!r}, "
                     f"which is of type {type(own).__name__}")
