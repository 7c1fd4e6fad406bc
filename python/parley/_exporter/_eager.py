"""Plain PyTorch steps of the user's own model and loss, which an export must reproduce.

They change the model. Parts.restart undoes that.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import Any

import torch
from torch import Tensor

from .._torch_reach import check_loss_parameters
from ._training_step import Batch, Draws, Loss, Parts, portable, step_outputs

Tensors = Mapping[str, Tensor]


def step(parts: Parts, loss: Loss, batch: Batch, draw: Callable[[str, Any], Tensor]) -> Tensors:
    """Calls backward() on the loss, and returns the outputs of the training step."""
    for parameter in parts.learned.values():
        parameter.grad = None
    with portable(), Draws(draw), torch.enable_grad():
        error = loss(batch.call(parts.in_mode(training=True)), batch.targets.clone())
        check_loss_parameters(parts.model, loss, error)
        error.backward()
    return step_outputs(error, parts.learned, {k: p.grad for k, p in parts.learned.items()},
                        buffers(parts))


def buffers(parts: Parts) -> dict[str, Tensor]:
    """Returns copies of the model's present buffers, which a step may have replaced."""
    return {name: parts.model.get_buffer(name).detach().clone() for name in parts.buffers}


def descend(outputs: Tensors, *models: Tensors) -> None:
    """Takes a step of SGD on each set of parameters, clipped so that no model diverges."""
    gradients = {name: outputs[f"gradient:{name}"] for name in models[0]}
    length = math.hypot(*[float(gradient.norm()) for gradient in gradients.values()])
    for parameters in models if math.isfinite(length) else ():
        for name, parameter in parameters.items():
            parameter.data.sub_(gradients[name], alpha=0.1 / max(1, length))


def norm(x: Tensor) -> float:
    """Leaves out the elements that are not finite."""
    length = float(x.float().norm())
    return length if math.isfinite(length) else float(x.float().nan_to_num(0, 0, 0).norm())


def has_nan(x: Tensor) -> bool:
    return math.isnan(x.float().norm())


def distance(a: Tensor, b: Tensor) -> float:
    if a.shape != b.shape:
        return math.inf
    apart = 0.0 if a is b else float(torch.dist(a.float(), b.float()))
    if math.isnan(apart):  # Equal infinities do not differ.
        return float(torch.where(a == b, 0, a.float() - b.float()).norm())
    return apart


def largest_gradient(outputs: Tensors) -> float:
    """Returns the scale of rounding errors. Some gradients, such as that of a bias before
    BatchNorm, consist of nothing else."""
    return max([0.01, *[norm(t) for name, t in outputs.items() if name.startswith("gradient:")]])
