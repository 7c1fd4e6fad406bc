"""Files of tensors that coordinators write and read."""

from __future__ import annotations

import json
import math
import mmap
import zipfile
from collections.abc import Iterable, Mapping
from typing import Any, BinaryIO

import numpy as np
import numpy.typing as npt

from ._dial import Path
from ._types import cast
from ._wire import Array, Parameters

_DTYPES = {"F32": "<f4", "F64": "<f8"}


def read_safetensors(data: bytes, types: Mapping[str, npt.DTypeLike]) -> Parameters:
    """By tensor, those in `types` as that. ValueError: the file is damaged."""
    return {name: cast(values, np.dtype(types[name])) if name in types else values.copy()
            for name, values in _views(memoryview(data)).items()}


def map_safetensors(path: Path) -> Parameters:
    """Returns arrays that read the file only when they are used."""
    with open(path, "rb") as file:
        return _views(memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)))


def _views(data: memoryview) -> Parameters:
    begin = 8 + int.from_bytes(data[:8], "little")
    try:
        header = json.loads(bytes(data[8:begin]))
        header.pop("__metadata__", None)
        parameters = {}
        for name, entry in header.items():
            first, last = entry["data_offsets"]
            numbers = np.frombuffer(data[begin + first:begin + last], _DTYPES[entry["dtype"]])
            parameters[name] = numbers.reshape(entry["shape"])
        return parameters
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"is damaged: {error}") from None


def read_notes(path: Path) -> dict[str, str]:
    """Returns the metadata of a valid .safetensors file."""
    with open(path, "rb") as file:
        return notes_in(file)


def notes_in(file: BinaryIO) -> dict[str, str]:
    header = json.loads(file.read(int.from_bytes(file.read(8), "little")))
    return dict(header.get("__metadata__") or {})


def read_privacy_notes(path: Path) -> dict[str, str]:
    """Returns what a valid .safetensors file states about privacy.dp."""
    return {key: text for key, text in read_notes(path).items() if key.startswith("dp_")}


def write_safetensors(path: Path, layout: Mapping[str, tuple[np.dtype[Any], tuple[int, ...]]],
                      arrays: Iterable[Array], notes: Mapping[str, str]) -> None:
    """Writes one array at a time. `layout` has the name, dtype and shape of each."""
    header: dict[str, Any] = {"__metadata__": dict(notes)}
    end = 0
    for name, (dtype, shape) in layout.items():
        kind, size = dtype.kind.upper(), dtype.itemsize * math.prod(shape)
        header[name] = {"dtype": "BOOL" if kind == "B" else f"{kind}{8 * dtype.itemsize}",
                        "shape": shape, "data_offsets": [end, end + size]}
        end += size
    text = json.dumps(header).encode()
    with open(path, "wb") as file:
        file.write(len(text).to_bytes(8, "little") + text)
        file.writelines(array.tobytes() for array in arrays)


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
        write_safetensors(path, {name: (one.dtype, one.shape) for name, one in arrays.items()},
                          arrays.values(), notes)
        return
    with zipfile.ZipFile(path, "w") as file:
        for name, array in arrays.items():
            with file.open(f"{name}.npy", "w", force_zip64=True) as member:
                np.save(member, array, allow_pickle=False)
