"""Compares an exported model in ONNX Runtime with plain PyTorch steps of the user's model."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

import onnx
import onnxruntime
import torch
from torch import Tensor

from . import _eager, _onnx_file, _training_step
from ._eager import Tensors, distance, has_nan, norm
from ._training_step import Batch, Loss, Parts

_ATTEMPTS = 3
_NUDGE = 1e-5  # A relative change of the parameters that is of the order of rounding errors.
_ADVICE = ("Check that the model and the loss keep no state outside the model's buffers, and draw "
           "random numbers only from PyTorch")


class Mismatch(RuntimeError):
    """The exported model does not compute what PyTorch does."""


class Session:
    """A step of an exported file in ONNX Runtime: 0 for training, 1 for the evaluation."""

    def __init__(self, exported: onnx.ModelProto, step: int) -> None:
        onnxruntime.disable_telemetry_events()  # In case the caller imported it before parley.
        options = onnxruntime.SessionOptions()
        options.log_severity_level = 4
        options.intra_op_num_threads = torch.get_num_threads()
        try:
            self._session = onnxruntime.InferenceSession(
                _onnx_file.runnable(exported, step).SerializeToString(), options,
                providers=["CPUExecutionProvider"])
        except Exception as error:  # Its exceptions have no other common base.
            raise NotImplementedError(f"ONNX Runtime cannot load the model: {error}") from None

    def draws(self, rows: int) -> dict[str, Tensor]:
        """Returns random numbers for the inputs that take them."""
        generator, draws = torch.Generator().manual_seed(0), {}
        for value in self._session.get_inputs():
            kind, _, number = value.name.partition(":")
            if kind in ("uniform", "normal") and number.isdigit():
                draws[value.name] = (torch.rand if kind == "uniform" else torch.randn)(
                    rows, value.shape[1], generator=generator)
        return draws

    def run(self, inputs: Tensors) -> dict[str, Tensor]:
        try:
            arrays = self._session.run(None, {k: v.detach().numpy() for k, v in inputs.items()})
        except Exception as error:
            raise Mismatch(f"ONNX Runtime cannot run the exported model: {error}") from None
        return {value.name: torch.from_numpy(array)
                for value, array in zip(self._session.get_outputs(), arrays)}


def step_results(session: Session, parts: Parts, loss: Loss, batch: Batch,
                 parameters: Tensors) -> tuple[Tensors, Tensors]:
    """Returns the outputs of a plain step in PyTorch, which changes the model's buffers, and
    those of the exported step at `parameters`."""
    draws = session.draws(len(batch.targets))

    def draw(name: str, shape: Any) -> Tensor:
        if name not in draws or draws[name].numel() != math.prod(shape):
            raise Mismatch("PyTorch draws other random numbers than the exported model. " + _ADVICE)
        return draws[name].reshape(shape).clone()
    buffers = _eager.buffers(parts)
    want = _eager.step(parts, loss, batch, draw)
    return want, session.run({**parameters, **buffers, **batch.tensors(), **draws})


def check(exported: onnx.ModelProto, parts: Parts, loss: Loss, batch: Batch,
          predictions: Callable[[Tensor], Tensor], steps: int = 1) -> None:
    """Raises Mismatch if an output differs in one of the first training steps, or in an
    evaluation at the parameters of the last one. The model is left changed."""
    _check_steps(Session(exported, 0), parts, loss, batch, steps)
    buffers = _eager.buffers(parts)
    want = _training_step.evaluate(parts, loss, batch, predictions)
    got = Session(exported, 1).run({**parts.learned, **buffers, **batch.tensors()})
    difference = _difference(want, got, want)
    if difference:
        raise Mismatch(f"the evaluation's {difference}")


def _check_steps(session: Session, parts: Parts, loss: Loss, batch: Batch, steps: int) -> None:
    # A rounding error can flip a ReLU, which changes the gradient by much more than itself. After
    # a mismatch, the steps are therefore repeated nearby, where one may differ from PyTorch's about
    # as much as that differs from before. For the same reason, both sides take each step from
    # PyTorch's parameters and buffers.
    generator = torch.Generator().manual_seed(0)
    failed: dict[int, tuple[Tensors, str]] = {}
    for attempt in range(_ATTEMPTS):
        parts.restart()
        for p in parts.learned.values() if attempt else ():
            p.data += (_NUDGE * torch.randn(p.shape, generator=generator)
                       * torch.where(p == 0, 1, p.data))
        for step in range(steps):
            want, got = step_results(session, parts, loss, batch, parts.learned)
            if step and any(map(has_nan, want.values())):
                # The steps have left the model's domain, so only the start can be compared.
                return _check_steps(session, parts, loss, batch, 1)
            if not attempt or step in failed:
                before, _ = failed.pop(step, (want, ""))
                if difference := _difference(want, got, before):
                    failed[step] = want, difference
            if step + 1 < steps:
                _eager.descend(want, parts.learned)
        if not failed:
            return
    raise Mismatch(f"in training step {min(failed) + 1}, the {failed[min(failed)][1]}")


def _difference(want: Tensors, got: Tensors, nearby: Tensors) -> str | None:
    """Describes the first output that differs."""
    floor = 1e-4 * _eager.largest_gradient(want)
    for name, here in got.items():
        there = want[name]
        if has_nan(there):
            raise ValueError(f"PyTorch computes NaN for {name} on the first rows of the example "
                             "batch, so the export cannot be checked; use other rows")
        apart = distance(here, there)
        if not apart <= 1e-2 * norm(there) + 2 * distance(there, nearby[name]) + floor:
            return (f"{name} has the norm {norm(there):.2g} in PyTorch, and differs by "
                    f"{apart:.2g} in the exported model. {_ADVICE}")
    return None
