"""Files of tensors that coordinators write and read."""

from __future__ import annotations

import json
import zipfile
from collections.abc import Mapping
from typing import Any

import numpy as np
import numpy.typing as npt

from ._dial import Path
from ._types import cast
from ._wire import Parameters

_DTYPES = {"F32": "<f4", "F64": "<f8"}


def read_safetensors(data: bytes, types: Mapping[str, npt.DTypeLike]) -> Parameters:
    """By tensor, those in `types` as that. ValueError: the file is damaged."""
    begin = 8 + int.from_bytes(data[:8], "little")
    try:
        header = json.loads(data[8:begin])
        header.pop("__metadata__", None)
        parameters = {}
        for name, entry in header.items():
            first, last = entry["data_offsets"]
            numbers = np.frombuffer(data[begin + first:begin + last], _DTYPES[entry["dtype"]])
            shaped = numbers.reshape(entry["shape"])
            parameters[name] = (cast(shaped, np.dtype(types[name])) if name in types
                                else shaped.copy())
        return parameters
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"is damaged: {error}") from None


def read_privacy_notes(path: Path) -> dict[str, str]:
    """Returns what a valid .safetensors file states about privacy.dp."""
    with open(path, "rb") as file:
        header = json.loads(file.read(int.from_bytes(file.read(8), "little")))
    return {key: text for key, text in header.get("__metadata__", {}).items()
            if key.startswith("dp_")}


def _write_safetensors(path: Path, arrays: Parameters, notes: Mapping[str, str]) -> None:
    header: dict[str, Any] = {"__metadata__": dict(notes)}
    end = 0
    for name, array in arrays.items():
        kind = array.dtype.kind.upper()
        header[name] = {"dtype": "BOOL" if kind == "B" else f"{kind}{8 * array.itemsize}",
                        "shape": array.shape, "data_offsets": [end, end + array.nbytes]}
        end += array.nbytes
    text = json.dumps(header).encode()
    with open(path, "wb") as file:
        file.write(len(text).to_bytes(8, "little") + text)
        file.writelines(array.tobytes() for array in arrays.values())


def write_start(path: Path, parameters: Mapping[str, Any],
                notes: Mapping[str, str] | None = None) -> None:
    """Writes a file that a run can start from: a .safetensors file if there are notes, and
    otherwise an .npz. TypeError names what is no tensor."""
    if not isinstance(parameters, Mapping):
        raise TypeError("start must be a dict of arrays by name, such as {'w': w, 'b': b}, not "
                        f"{type(parameters).__name__}")
    arrays = {}
    for name, values in parameters.items():
        array = np.asarray(values)
        if array.dtype.kind not in "fiub" or array.dtype.itemsize > 8:
            raise TypeError(f"start: {name} is of type {array.dtype}; expected an array of "
                            "floats, integers or booleans of at most 64 bits")
        arrays[name] = array.astype(array.dtype.newbyteorder("<"))
    if notes:
        _write_safetensors(path, arrays, notes)
        return
    with zipfile.ZipFile(path, "w") as file:
        for name, array in arrays.items():
            with file.open(f"{name}.npy", "w", force_zip64=True) as member:
                np.save(member, array, allow_pickle=False)
