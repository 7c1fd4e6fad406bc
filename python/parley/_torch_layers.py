"""The gradient of each row from one backward pass, for a plain multilayer perceptron.

Rows share a batch here, so only code that is known to treat each row alone may see it: the layers
and losses listed below, without subclasses or hooks. The user's loss function gets placeholders.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import torch
from torch import nn
from torch.nn import functional
from torch.overrides import TorchFunctionMode

from ._torch_gradients import Gradients, UnitBatch
from ._torch_objective import Loss

_LAYERS = (nn.Linear, nn.Flatten, nn.Identity, nn.Dropout, nn.ReLU, nn.LeakyReLU, nn.ELU, nn.GELU,
           nn.SiLU, nn.Tanh, nn.Sigmoid)
_LOSSES = (functional.cross_entropy, functional.mse_loss, functional.l1_loss,
           functional.binary_cross_entropy, functional.binary_cross_entropy_with_logits)
_HOOKS = ("_forward_hooks", "_forward_pre_hooks", "_backward_hooks", "_backward_pre_hooks")
_FEW_ACTIVATIONS = 1 << 18


class LayerGradients:
    """Computes a row's gradient of a linear layer as the outer product of the gradient of its
    output and its input.

    Attributes:
        few_rows: So many rows need little memory, whatever the loader's batch size.
    """

    def __init__(self, model: nn.Module, loss: Loss | None,
                 parameters: Sequence[torch.Tensor]) -> None:
        """Raises an exception unless the model and the loss are known to keep rows apart."""
        if loss is None or any(getattr(nn.modules.module, "_global" + name) for name in _HOOKS):
            raise ValueError("the model computes its own loss, or all modules have hooks")
        self._layers, self._parameters = list(_layers_of(model)), parameters
        linear = [layer for layer in self._layers if type(layer) is nn.Linear]
        own = [p for layer in linear for p in (layer.weight, layer.bias) if p is not None]
        if any(type(p) is not nn.Parameter or p.is_complex() for p in own) or (
                sorted(id(p) for p in own if p.requires_grad) != sorted(map(id, parameters))):
            raise ValueError("each parameter must be real, and belong to one linear layer")
        if any(one.weight.dim() != 2 or one.bias is not None
               and one.bias.shape != one.weight.shape[:1] for one in linear):
            raise ValueError("a linear layer broadcasts its parameters")
        self._loss = _RowLoss(loss)
        self.few_rows: int = _FEW_ACTIVATIONS // sum(sum(layer.weight.shape) for layer in linear)

    def takes(self, unit: UnitBatch) -> bool:
        """Returns whether the unit is one vector of inputs with its target."""
        if not (type(unit.batch) in (list, tuple) and len(unit.batch) == 2 and all(
                type(one) is torch.Tensor and one.shape[:1] == (1,) for one in unit.batch)):
            return False
        return bool(unit.batch[0].dim() == 2 or type(self._layers[0]) is nn.Flatten)

    def of_stacked(self, stacked: Sequence[torch.Tensor]) -> Gradients:
        """`stacked` has the inputs and the targets of units that this object takes."""
        x, targets = (one.squeeze(1).to(self._parameters[0].device) for one in stacked)
        inputs, outputs, found = [], [], {}
        with torch.enable_grad():
            for layer in self._layers:
                given, x = x, layer.forward(x.clone() if vars(layer).get("inplace") else x)
                if type(layer) is nn.Linear and x.requires_grad:
                    inputs.append((layer, given.detach()))
                    outputs.append(x)
            slopes = torch.autograd.grad(self._loss.total(x, targets), outputs)
        for (layer, given), slope in zip(inputs, slopes):
            found[id(layer.bias)] = slope
            if layer.weight.requires_grad:
                found[id(layer.weight)] = slope.unsqueeze(2) * given.unsqueeze(1)
        return [found[id(p)] for p in self._parameters]


def _layers_of(module: nn.Module) -> Iterator[nn.Module]:
    kind, own = type(module), vars(module)
    if (kind not in (nn.Sequential, *_LAYERS) or any(own[name] for name in _HOOKS)
            or any(map(callable, own.values()))  # a replaced or compiled method
            or kind is nn.Flatten and (module.start_dim, module.end_dim) != (1, -1)):
        raise ValueError(f"this {kind.__name__} is not known to treat each row alone")
    if kind is nn.Sequential:
        for child in module:
            yield from _layers_of(child)
    else:
        yield module


class _RowLoss(TorchFunctionMode):  # type: ignore[misc]
    """A loss that does nothing with tensors but pass its arguments to one of _LOSSES."""

    def __init__(self, loss: Loss) -> None:
        """Raises an exception for any other loss."""
        super().__init__()
        self._calls: list[Any] = []
        output, target, self._result = (torch.empty(0, requires_grad=True) for _ in range(3))
        with torch.enable_grad(), self:
            result = loss(output, target)
        ((self._function, args, options),) = self._calls
        self._mean = options["reduction"] == "mean"
        self._options = {**options, "reduction": "sum"}
        unset = ["size_average", "reduce"] + ["weight"] * self._mean
        if (result is not self._result or list(map(id, args)) != [id(output), id(target)]
                or any(options.get(name) is not None for name in unset)
                or any(type(one) is not torch.Tensor or one.requires_grad or one.dim() > 1
                       for one in options.values() if torch.is_tensor(one))):
            raise ValueError("the loss is not known to treat each row alone")

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        self._calls.append((function, args, kwargs))
        if function not in _LOSSES:
            raise ValueError(f"the loss calls {function}")
        return self._result

    def total(self, outputs: torch.Tensor, targets: torch.Tensor) -> torch.Tensor:
        """Returns the sum of the losses that the rows have as batches of their own."""
        if self._function is functional.cross_entropy:
            return self._function(outputs, targets, **self._options)
        if outputs.shape != targets.shape:
            raise ValueError("broadcasting could pair an output with the target of another row")
        total = self._function(outputs, targets, **self._options)
        return total / outputs.shape[1] if self._mean else total
