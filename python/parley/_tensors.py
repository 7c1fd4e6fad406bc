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


def write_start(path: Path, parameters: Mapping[str, Any]) -> None:
    """An .npz that a run can start from. TypeError names what is no tensor."""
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
    with zipfile.ZipFile(path, "w") as file:
        for name, array in arrays.items():
            with file.open(f"{name}.npy", "w", force_zip64=True) as member:
                np.save(member, array, allow_pickle=False)
