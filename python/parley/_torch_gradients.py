"""The sum of clipped gradients of a PyTorch model (Abadi et al. 2016, algorithm 1).

The model sees each unit as a batch of its own, so no layer or loss can mix two units.
"""

from __future__ import annotations

import contextlib
import functools
import math
import warnings
from collections.abc import Hashable, Iterator, Mapping, Sequence
from typing import Any

import torch
from torch.overrides import TorchFunctionMode

from ._torch_objective import Objective, map_tensors

Gradients = Sequence[torch.Tensor]  # one for each parameter, with the units on the first axis

_MOST_UNITS = 256  # in a sum of floats; kClippedFraction in clipped_sum.h depends on it
_CPU_BYTES, _GPU_BYTES = 24 << 20, 1 << 30  # for the gradients that exist at one time
_LONGEST_FLOAT_NORM = 1 << 14  # A longer sum of squares in float32 could come out too small.


class UnitBatch:
    """The batch of one unit.

    Attributes:
        tensors: The batch's tensors, in the order of map_tensors.
        likeness: Equal for two batches only if they differ in nothing but their tensors' values.
    """

    def __init__(self, batch: Any) -> None:
        self.batch = batch
        self.tensors: list[torch.Tensor] = []
        self.likeness = self._describe(batch)

    def _describe(self, part: Any) -> Hashable:
        if type(part) is torch.Tensor and part.layout == torch.strided and not part.is_nested:
            self.tensors.append(part)
            # Models branch on whether a mask has padding.
            full = part.dim() > 1 and not part.is_floating_point() and bool(part.all())
            return part.shape, part.dtype, part.device, full
        if isinstance(part, (list, tuple)) and not hasattr(part, "to"):
            return type(part), *map(self._describe, part)
        if isinstance(part, Mapping):
            return type(part), *((key, self._describe(one)) for key, one in part.items())
        return (type(part), part) if isinstance(part, (str, int, type(None))) else object()


def stack(units: Sequence[UnitBatch]) -> list[torch.Tensor]:
    """Returns copies of the tensors of alike units, with the units on a new first axis."""
    return [torch.stack(column) for column in zip(*(unit.tensors for unit in units))]


class _Host(torch.nn.Module):  # type: ignore[misc]
    """Lets functional_call replace the model's parameters while the objective calls it."""

    def __init__(self, model: torch.nn.Module, objective: Objective) -> None:
        super().__init__()
        self.model, self._objective = model, objective

    def forward(self, batch: Any) -> torch.Tensor:
        return self._objective(batch, contextlib.nullcontext()).reshape(())


class _SharedBranches(TorchFunctionMode):  # type: ignore[misc]
    """Lets vmap pass a test such as `if mask.all()`, which Hugging Face models make, if all units
    take the same branch. The test may depend only on the inputs: repeating a random one after a
    disagreement would let the units affect each other."""

    _PLAIN = {"to", "bool", "long", "all", "any", "sum", "eq", "ne", "__eq__", "__ne__",
              "__getitem__", "view", "reshape", "contiguous"}

    def __init__(self, inputs: Sequence[torch.Tensor]) -> None:
        super().__init__()
        self._plain = {id(one): one for one in inputs if not one.is_floating_point()}

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        if not (args and id(args[0]) in self._plain):
            return function(*args, **kwargs or {})
        name = getattr(function, "__name__", "")
        if name == "__bool__" and args[0].numel() == 1:
            (branch,) = set(torch.func.debug_unwrap(args[0]).bool().flatten().tolist())
            return branch
        result = function(*args, **kwargs or {})
        if name in self._PLAIN:
            others: list[torch.Tensor] = []
            map_tensors([args[1:], kwargs], others.append)
            if all(id(one) in self._plain for one in others):
                self._plain[id(result)] = result
        elif result is None or result is args[0]:  # It may have changed in place.
            self._plain.clear()
        return result


class UnitGradients:
    """Computes the gradients of units' batches at the model's present parameters."""

    def __init__(self, model: torch.nn.Module, objective: Objective,
                 parameters: Sequence[torch.Tensor]) -> None:
        self._host, self._parameters = _Host(model, objective), parameters
        self.buffers = ScratchBuffers(model)

    @functools.cached_property
    def _values(self) -> dict[str, torch.Tensor]:
        names = {p: name for name, p in self._host.named_parameters()}
        return {names[p]: p.detach() for p in self._parameters}

    def at_once(self) -> int:
        """Returns the number of units whose gradients may be in memory together."""
        room = _CPU_BYTES if self._parameters[0].device.type == "cpu" else _GPU_BYTES
        size = sum(p.numel() * max(p.element_size(), 4) for p in self._parameters)
        return int(max(1, min(_MOST_UNITS, room // size)))

    def of_one(self, batch: Any) -> Gradients:
        """Uses autograd, which works for every model."""
        return [(torch.zeros_like(p) if gradient is None else gradient).unsqueeze(0)
                for p, gradient in zip(self._parameters, self.backward(batch))]

    def backward(self, batch: Any) -> list[torch.Tensor | None]:
        """Returns the gradients as plain training gets them, with None for each parameter that
        the loss does not reach. torch.autograd.grad would miss re-entrant checkpoints."""
        try:
            self._clear()
            with self.buffers.fresh(), torch.enable_grad():
                self._host(batch).backward()
            return [None if p.grad is None else p.grad.detach().to_dense()
                    for p in self._parameters]
        finally:
            self._clear()

    def _clear(self) -> None:
        for parameter in self._parameters:
            parameter.grad = None

    def of_alike(self, units: Sequence[UnitBatch]) -> Gradients:
        """Vectorizes over units that have the same likeness. Raises an exception if torch.func
        cannot do that, as for a model whose control flow depends on its input."""
        return self.of_stacked(units[0], stack(units))

    def of_stacked(self, like: UnitBatch, stacked: Sequence[torch.Tensor]) -> Gradients:
        """The same for the stacked tensors of units that have the likeness of `like`."""
        def loss(values: Mapping[str, torch.Tensor], *tensors: torch.Tensor) -> torch.Tensor:
            rest = iter(tensors)
            batch = map_tensors(like.batch, lambda _: next(rest))
            with _SharedBranches(tensors):
                return torch.func.functional_call(self._host, values, (batch,))

        # The fused kernels of attention cannot be vectorized.
        unfused = torch.nn.attention.sdpa_kernel(torch.nn.attention.SDPBackend.MATH)
        with unfused, self.buffers.fresh(), torch.no_grad(), warnings.catch_warnings():
            warnings.filterwarnings("ignore", "There is a performance drop")
            found = torch.func.vmap(torch.func.grad(loss), (None, *[0] * len(stacked)),
                                    randomness="different")(self._values, *stacked)
        return list(found.values())


class ScratchBuffers:
    """Keeps a unit from reaching the next one through the model's buffers."""

    def __init__(self, model: torch.nn.Module) -> None:
        self._own = [(module._buffers, name, buffer) for module in model.modules()
                     for name, buffer in module._buffers.items()]

    @contextlib.contextmanager
    def fresh(self) -> Iterator[None]:
        """Gives the model copies of its buffers until the block ends."""
        try:
            for table, name, buffer in self._own:
                table[name] = None if buffer is None else buffer.clone()
            yield
        finally:
            for table, name, buffer in self._own:
                table[name] = buffer


class ClippedSum:
    """Adds up gradients, each scaled down to a norm. One whose norm is not finite adds nothing."""

    def __init__(self, parameters: Sequence[torch.Tensor], clip_norm: float) -> None:
        self._clip_norm = clip_norm
        self.totals = [torch.zeros(_as_floats(p.detach()).shape, dtype=torch.float64,
                                   device="cpu" if p.device.type == "mps" else p.device)
                       for p in parameters]

    def add(self, gradients: Gradients) -> int:
        """Returns the number of units that it has left out. It changes nothing if it raises."""
        gradients = [_as_floats(gradient) for gradient in gradients]
        flats = [_flatten(gradient) for gradient in gradients]
        parts = torch.stack([norm.cpu() for flat, _ in flats for norm in _part_norms(flat)], 1)
        norms = torch.linalg.vector_norm(parts.double(), dim=1)
        if left_out := sum(not math.isfinite(norm) for norm in norms.tolist()):
            finite = norms.isfinite()
            norms, flats = norms[finite], [(flat[finite], strides) for flat, strides in flats]
        factors = (self._clip_norm / norms).clamp(max=1)
        sums = [(factors.to(flat) @ flat).as_strided(gradient.shape[1:], strides)
                for gradient, (flat, strides) in zip(gradients, flats)]
        for total, one in zip(self.totals, sums):
            total += one.to(total.device)
        return left_out


def _as_floats(tensor: torch.Tensor) -> torch.Tensor:
    if tensor.is_complex():
        tensor = torch.view_as_real(tensor.resolve_conj())
    return tensor if tensor.dtype == torch.float64 else tensor.float()


def _flatten(gradients: torch.Tensor) -> tuple[torch.Tensor, Sequence[int]]:
    """Returns a row for each unit, in the order of memory so as to copy nothing, and the strides
    that give a row the parameter's shape."""
    order = sorted(range(1, gradients.dim()), key=gradients.stride, reverse=True)
    strides, size = [0] * len(order), 1
    for axis in reversed(order):
        strides[axis - 1], size = size, size * gradients.shape[axis]
    return gradients.permute(0, *order).reshape(len(gradients), size), strides


def _part_norms(flat: torch.Tensor) -> list[torch.Tensor]:
    """Returns, for each part of the gradient, its norm for each unit."""
    parts = flat.split(_LONGEST_FLOAT_NORM, 1) if flat.shape[1] > _LONGEST_FLOAT_NORM else [flat]
    return [torch.linalg.vector_norm(part, dim=1) for part in parts]
