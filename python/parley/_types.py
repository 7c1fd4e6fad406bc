"""The types of a model's tensors: a run computes in float32 or float64, and clients
get, and readers find, what the run's start had."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np
import numpy.typing as npt

# What the coordinator notes of a start file, in the parameters of a custom model.
_PREFIX = "dtype."
_KNOWN = {"float16", "float32", "float64", "bool", *(
    f"{sign}int{bits}" for sign in ("", "u") for bits in (8, 16, 32, 64))}


def types_of(config: Any) -> dict[str, np.dtype[Any]]:
    """Return the original dtype of each tensor whose dtype differs from the run's precision."""
    return {name[len(_PREFIX):]: np.dtype(value)
            for name, value in config.model.custom.params.items()
            if name.startswith(_PREFIX) and value in _KNOWN}


def cast(values: npt.NDArray[Any], dtype: np.dtype[Any]) -> npt.NDArray[Any]:
    """Convert values to dtype, rounding to the nearest integer if it is an integer type."""
    rounded: npt.NDArray[Any] = np.asarray(np.rint(values)) if dtype.kind in "iu" else values
    return rounded.astype(dtype)


def check_exact(parameters: Mapping[str, Any], dtype: str) -> None:
    """Raises ValueError if an integer would change in the run's floating-point type."""
    for name, given in parameters.items():
        if not str(getattr(given, "dtype", "int")).removeprefix("torch.").startswith(
                ("int", "uint")):
            continue  # without converting it, which a tensor on a GPU would refuse
        values = np.asarray(given)
        if values.dtype.kind not in "iu":
            continue
        with np.errstate(invalid="ignore"):
            changed = values[values.astype(dtype).astype(values.dtype) != values]
        if changed.size:
            advice = "; set precision: FLOAT64" if dtype == "float32" else ""
            raise ValueError(f"tensor {name} contains the integer {changed[0]}, which the run's "
                             f"precision ({dtype}) cannot represent exactly{advice}")
