"""Writes and reads a strategy's state without pickle, so that reading it runs no code.

The format is one line of JSON, followed by the arrays in NumPy's .npy format. In the JSON, a
number, string, boolean or null stands for itself, and [KIND, CONTENT] for anything else.
"""

from __future__ import annotations

import json
from typing import IO, Any

import numpy as np

_VERSION = 1
_PLAIN = (type(None), bool, int, float, str)
_SEQUENCES = {"list": list, "tuple": tuple}


def write_state(file: IO[bytes], state: dict[str, Any]) -> None:
    """Raises TypeError, naming the entry, if a value could not be restored as it is."""
    arrays: list[Any] = []

    def describe(value: Any, path: str) -> Any:
        kind = type(value)
        if kind in _PLAIN:
            return value
        if kind in _SEQUENCES.values():
            return [kind.__name__, [describe(one, f"{path}[{i}]") for i, one in enumerate(value)]]
        if kind is dict:
            return ["dict", [[describe(key, f"a key of {path}"), describe(one, f"{path}[{key!r}]")]
                             for key, one in value.items()]]
        if (kind is np.ndarray or isinstance(value, np.generic)) and not value.dtype.hasobject:
            arrays.append(np.asarray(value))
            return ["array" if kind is np.ndarray else "scalar", len(arrays) - 1]
        name = "array of objects" if kind is np.ndarray else kind.__name__
        raise TypeError(f"{path} is of type {name}; the state can hold only NumPy arrays, "
                        "numbers, strings and None, in plain dicts, lists and tuples")

    described = describe(state, "round.state")
    header = {"version": _VERSION, "arrays": len(arrays), "state": described}
    file.write(json.dumps(header).encode() + b"\n")
    for array in arrays:
        np.save(file, array, allow_pickle=False)


def read_state(file: IO[bytes]) -> dict[str, Any]:
    """Returns the state that write_state wrote, or an empty one if the file has only zeros."""
    line = file.readline().strip(b"\0")
    if not line:
        return {}
    header = json.loads(line)
    if header["version"] != _VERSION:
        raise ValueError(f"the checkpoint has round.state in format version {header['version']}, "
                         f"but this package reads version {_VERSION}; upgrade it")
    arrays = [np.load(file, allow_pickle=False) for _ in range(header["arrays"])]

    def restore(described: Any) -> Any:
        if not isinstance(described, list):
            return described
        kind, content = described
        if kind == "dict":
            return {restore(key): restore(one) for key, one in content}
        if kind in _SEQUENCES:
            return _SEQUENCES[kind](map(restore, content))
        return arrays[content] if kind == "array" else arrays[content][()]

    state: dict[str, Any] = restore(header["state"])
    return state
