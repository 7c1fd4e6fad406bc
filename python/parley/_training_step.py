"""A model's training step, and its evaluation, as functions of plain tensors.

parameters..., buffers..., inputs..., targets -> loss, gradients..., new buffers...

That is all that a client needs which has no Python. Random numbers come from
outside, so that the run's seed decides what dropout drops.
"""

from __future__ import annotations

import contextlib
import warnings
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

import torch
from torch import Tensor
from torch.func import functional_call
from torch._dispatch.python import enable_python_dispatcher
from torch._subclasses.fake_tensor import FakeTensorMode
from torch.fx.experimental.proxy_tensor import make_fx
from torch.fx.experimental.symbolic_shapes import (
    DimDynamic, ShapeEnv, StatelessSymbolicContext)
from torch.nn.attention import SDPBackend, sdpa_kernel
from torch.utils._python_dispatch import TorchDispatchMode

from . import _gradients

aten: Any = torch.ops.aten
Loss = Callable[..., Tensor]


class Draws(TorchDispatchMode):  # type: ignore[misc]
    """Gives random operators numbers from outside; without any it counts them."""

    def __init__(self, given: Sequence[Tensor] | None = None) -> None:
        super().__init__()
        self.wanted: list[tuple[str, tuple[int, ...]]] = []  # "uniform" or "normal", of what shape
        self._given = None if given is None else iter(given)

    def _draw(self, kind: str, shape: Sequence[int]) -> Tensor:
        self.wanted.append((kind, tuple(shape)))
        if self._given is None:
            return torch.rand(shape) if kind == "uniform" else torch.randn(shape)
        return next(self._given).reshape(shape)

    def __torch_dispatch__(self, op: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if op is aten.native_dropout.default:
            x, p, train = args
            if train is False:
                return x, torch.ones_like(x, dtype=torch.bool)
            kept = self._draw("uniform", x.shape) < 1 - p
            return x * kept * (1 / (1 - p) if p < 1 else 0), kept
        if op in (aten.bernoulli_.float, aten.bernoulli.p):
            drawn = self._draw("uniform", args[0].shape) < (args[1] if len(args) > 1 else 0.5)
            drawn = drawn.to(args[0].dtype)
            return args[0].copy_(drawn) if op is aten.bernoulli_.float else drawn
        if op is aten.bernoulli.default:
            return (self._draw("uniform", args[0].shape) < args[0]).to(args[0].dtype)
        if op in (aten.rand_like.default, aten.randn_like.default):
            return self._draw("uniform" if op is aten.rand_like.default else "normal",
                              args[0].shape)
        if op in (aten.rand.default, aten.randn.default):
            return self._draw("uniform" if op is aten.rand.default else "normal", args[0])
        if torch.Tag.nondeterministic_seeded in op.tags:
            raise NotImplementedError(f"cannot export the random operator {op}; only dropout, "
                                      "rand, randn and bernoulli are supported")
        return op(*args, **(kwargs or {}))


@dataclass
class Parts:
    """What a model is made of, by PyTorch's names."""

    model: torch.nn.Module
    learned: dict[str, Tensor] = field(default_factory=dict)
    buffers: dict[str, Tensor] = field(default_factory=dict)  # that the state dict has
    constant: dict[str, Tensor] = field(default_factory=dict)  # frozen, or not saved

    @classmethod
    def of(cls, model: torch.nn.Module) -> Parts:
        parts = cls(model)
        for name, parameter in model.named_parameters():
            (parts.learned if parameter.requires_grad else parts.constant)[name] = parameter
        saved = model.state_dict().keys()
        for name, buffer in model.named_buffers():
            (parts.buffers if name in saved else parts.constant)[name] = buffer
        return parts

    def names(self) -> list[str]:
        return [*self.learned, *self.buffers, *self.constant]

    def tensors(self) -> list[Tensor]:
        return [t.detach().clone() for part in (self.learned, self.buffers, self.constant)
                for t in part.values()]


@dataclass
class Batch:
    """An example of what a loader gives, taken apart."""

    inputs: dict[str, Tensor]
    targets: Tensor
    by_name: bool  # the model is called with names

    def tensors(self) -> list[Tensor]:
        return [*self.inputs.values(), self.targets]

    def call(self, model: torch.nn.Module, state: dict[str, Tensor],
             inputs: Sequence[Tensor]) -> Any:
        if self.by_name:
            return functional_call(model, state, (), dict(zip(self.inputs, inputs)))
        return functional_call(model, state, tuple(inputs))


def training_step(parts: Parts, loss: Loss, batch: Batch) -> Callable[..., tuple[Tensor, ...]]:
    """Of the parts' tensors, the batch's, and what `Draws` wants."""
    names, learned, held = parts.names(), len(parts.learned), len(parts.buffers)
    end = len(names) + len(batch.tensors())

    def step(*args: Tensor) -> tuple[Tensor, ...]:
        parameters = [p.detach().requires_grad_() for p in args[:learned]]
        buffers = [b.clone() for b in args[learned:learned + held]]
        state = [*parameters, *buffers, *args[learned + held:len(names)]]
        with Draws(args[end:]):
            output = batch.call(parts.model, dict(zip(names, state)), args[len(names):end - 1])
            error = loss(output, args[end - 1])
            # One that the loss does not depend on stays as it is.
            gradients = torch.autograd.grad(error, parameters, allow_unused=True)
        gradients = tuple(torch.zeros_like(p) if g is None else g
                          for g, p in zip(gradients, parameters))
        return (error.detach(), *gradients, *[b.detach() for b in buffers])
    return step


def evaluation(parts: Parts, loss: Loss, batch: Batch,
               say: Callable[[Any], tuple[Tensor, ...]]) -> Callable[..., tuple[Tensor, ...]]:
    """Of the parts' tensors and the batch's: the loss, and what the model says."""
    names = parts.names()

    def evaluate(*args: Tensor) -> tuple[Tensor, ...]:
        output = batch.call(parts.model, dict(zip(names, args)), args[len(names):-1])
        return loss(output, args[-1]), *say(output)
    return evaluate


class _Flat(torch.nn.Module):  # type: ignore[misc]
    def __init__(self, function: Callable[..., Any]) -> None:
        super().__init__()
        self.function = function

    def forward(self, *args: Tensor) -> Any:
        return self.function(*args)


@contextlib.contextmanager
def portable() -> Iterator[None]:
    """Operators that are not of this machine alone."""
    with warnings.catch_warnings(), sdpa_kernel(SDPBackend.MATH), \
            torch.backends.mkldnn.flags(enabled=False):
        warnings.simplefilter("ignore")
        yield


def trace(function: Callable[..., Any], args: Sequence[Tensor],
          fixed: int) -> torch.export.ExportedProgram:
    """Its graph for any number of rows; the first `fixed` arguments have none."""
    # A first pass through autograd leaves plain operators, which export takes.
    sizes_alone = FakeTensorMode(shape_env=ShapeEnv(), allow_non_fake_inputs=True)
    with enable_python_dispatcher(), sizes_alone:
        graph = make_fx(function, decomposition_table=_gradients.table())(
            *_with_any_rows(sizes_alone, args, fixed))
    rows = torch.export.Dim("rows", min=2, max=1 << 20)
    sizes = ((*[None] * fixed, *[{0: rows}] * (len(args) - fixed)),)
    with torch.no_grad():
        return torch.export.export(_Flat(graph), tuple(args), dynamic_shapes=sizes, strict=False)


def _with_any_rows(mode: FakeTensorMode, args: Sequence[Tensor], fixed: int) -> list[Tensor]:
    """Without numbers, and all sizes as they are but one: that of the batch."""
    fakes = []
    for i, tensor in enumerate(args):
        sizes = [DimDynamic.DYNAMIC if i >= fixed and d == 0 else DimDynamic.STATIC
                 for d in range(tensor.dim())]
        context = StatelessSymbolicContext(dynamic_sizes=sizes)
        fakes.append(mode.from_tensor(tensor, symbolic_context=context))
    return fakes
