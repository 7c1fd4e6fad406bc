"""Makes torch.nn.functional.interpolate a matrix product along each dimension while tracing.

PyTorch would trace it as indexing, whose gradient is many times slower in ONNX Runtime.
"""

from __future__ import annotations

import inspect
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional
from torch.overrides import TorchFunctionMode
from torch.utils._python_dispatch import _disable_current_modes

_LONGEST = 1024  # Beyond this, the matrices would be too large.


class Resizing(TorchFunctionMode):  # type: ignore[misc]
    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        if function is functional.interpolate:
            options = inspect.signature(function).bind(*args, **(kwargs or {})).arguments
            x = options.pop("input")
            if x.is_floating_point() and all(isinstance(n, int) and n <= _LONGEST
                                             for n in x.shape[2:]):
                for dim in range(2, x.dim()):
                    x = (x.movedim(dim, -1) @ _matrix(x, dim - 2, options)).movedim(-1, dim)
                return x
        return function(*args, **(kwargs or {}))


def _matrix(x: Tensor, dim: int, options: dict[str, Any]) -> Tensor:
    """Resizes the unit vectors of one spatial dimension. Every mode is linear and separable."""
    rank, size, options = x.dim() - 2, x.shape[dim + 2], dict(options)

    def along(value: Any) -> list[Any]:
        value = value[dim] if isinstance(value, (list, tuple)) else value
        return [value if d == dim else type(value)(1) for d in range(rank)]
    for key in ("size", "scale_factor"):
        if options.get(key) is not None:
            options[key] = along(options[key])
    with _disable_current_modes():
        units = torch.eye(size, dtype=x.dtype).reshape(size, 1, *along(size))
        return functional.interpolate(units, **options).reshape(size, -1)
