"""Compares an exported model in ONNX Runtime with the same model in PyTorch."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
import onnx
import onnxruntime
import torch
from torch import Tensor

from . import _onnx_file, _training_step
from ._training_step import Batch, Draws, Loss, Parts

Tensors = Mapping[str, Tensor]
_ATTEMPTS = 3
_NUDGE = 1e-5  # A relative change of the parameters that is of the order of rounding errors.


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
    """Returns the training step's outputs from PyTorch and from ONNX Runtime."""
    draws = session.draws(len(batch.targets))

    def draw(name: str, shape: Any) -> Tensor:
        return draws[name].reshape(shape).clone()
    with _training_step.portable(), Draws(draw):
        want = _training_step.step(parts, loss, batch,
                                   {**_training_step.copied_state(parts), **parameters})
    return want, session.run({**parameters, **parts.buffers, **batch.tensors(), **draws})


def check(exported: onnx.ModelProto, parts: Parts, loss: Loss, batch: Batch,
          predictions: Callable[[Tensor], Tensor]) -> None:
    """Raises Mismatch if an output of the training step or of the evaluation differs."""
    _check_step(Session(exported, 0), parts, loss, batch)
    want = _training_step.evaluate(parts, loss, batch, _training_step.copied_state(parts),
                                   predictions)
    got = Session(exported, 1).run({**parts.learned, **parts.buffers, **batch.tensors()})
    difference = _difference(want, got, want)
    if difference:
        raise Mismatch(f"the evaluation's {difference}")


def _check_step(session: Session, parts: Parts, loss: Loss, batch: Batch) -> None:
    # A rounding error can flip a ReLU, which changes the gradient by much more than itself. After
    # a mismatch, the step is therefore repeated nearby, where it may differ from PyTorch's about as
    # much as that differs from before.
    generator = torch.Generator().manual_seed(0)
    parameters, before = parts.learned, None
    for _ in range(_ATTEMPTS):
        want, got = step_results(session, parts, loss, batch, parameters)
        difference = _difference(want, got, before or want)
        if not difference:
            return
        before = want
        parameters = {k: p.detach() + _NUDGE * torch.randn(p.shape, generator=generator)
                      * torch.where(p == 0, 1, p.detach())
                      for k, p in parts.learned.items()}
    raise Mismatch(f"the training step's {difference}")


def _difference(want: Tensors, got: Tensors, nearby: Tensors) -> str | None:
    """Describes the first output that differs."""
    # Some gradients, such as that of a bias before BatchNorm, consist of rounding errors.
    floor = 1e-4 * max([0.01, *[_norm(t) for k, t in want.items() if k.startswith("gradient:")]])
    for name, here in got.items():
        there = want[name]
        if there.isnan().any():
            raise ValueError(f"PyTorch computes NaN for {name} on the first rows of the example "
                             "batch, so the export cannot be checked; use other rows")
        apart = _distance(here, there) if here.shape == there.shape else np.inf
        if not apart <= 1e-2 * _norm(there) + 2 * _distance(there, nearby[name]) + floor:
            return (f"{name} has the norm {_norm(there):.2g} in PyTorch, and differs by "
                    f"{apart:.2g} in the exported model. Check that the model and the loss keep no "
                    "state outside their buffers, and draw random numbers only from PyTorch")
    return None


def _norm(x: Tensor) -> float:
    return float(x.float().nan_to_num(0, 0, 0).norm())


def _distance(a: Tensor, b: Tensor) -> float:
    return float(torch.where(a == b, 0, a.float() - b.float()).norm())
