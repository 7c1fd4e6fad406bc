"""The gradient of each row from one backward pass, for a plain multilayer perceptron.

Rows share a batch here, so only the functions listed below may see it, which are known to treat
each row alone. The user's model and loss get placeholders, which show the calls that they make.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import torch
from torch import nn
from torch.nn import functional
from torch.overrides import TorchFunctionMode

from ._torch_gradients import Gradients, ScratchBuffers, UnitBatch
from ._torch_objective import Loss

_FLATTENS = (torch.flatten, torch.Tensor.flatten)
_ELEMENTWISE = (functional.dropout, functional.relu, functional.leaky_relu, functional.elu,
                functional.gelu, functional.silu, torch.relu, torch.tanh, torch.sigmoid,
                torch.Tensor.relu, torch.Tensor.tanh, torch.Tensor.sigmoid)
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
        self._layers, self._parameters = _Chain(model).layers, parameters
        linear = [layer.args for layer in self._layers if layer.function is functional.linear]
        own = [p for pair in linear for p in pair if p is not None]
        if any(type(p) is not nn.Parameter or p.is_complex() for p in own) or (
                sorted(id(p) for p in own if p.requires_grad) != sorted(map(id, parameters))):
            raise ValueError("each parameter must be real, and belong to one linear layer")
        if any(weight.dim() != 2 or bias is not None and bias.shape != weight.shape[:1]
               for weight, bias in linear):
            raise ValueError("a linear layer broadcasts its parameters")
        self._loss = _RowLoss(loss)
        self.few_rows: int = _FEW_ACTIVATIONS // sum(sum(weight.shape) for weight, _ in linear)

    def takes(self, unit: UnitBatch) -> bool:
        """Returns whether the unit is one vector of inputs with its target."""
        if not (type(unit.batch) in (list, tuple) and len(unit.batch) == 2 and all(
                type(one) is torch.Tensor and one.shape[:1] == (1,) for one in unit.batch)):
            return False
        return bool(unit.batch[0].dim() == 2 or self._layers[0].function in _FLATTENS)

    def of_stacked(self, stacked: Sequence[torch.Tensor]) -> Gradients:
        """`stacked` has the inputs and the targets of units that this object takes."""
        x, targets = (one.squeeze(1).to(self._parameters[0].device) for one in stacked)
        inputs, outputs, found = [], [], {}
        with torch.enable_grad():
            for function, args, options in self._layers:
                given, x = x, function(x.clone() if options.get("inplace") else x, *args, **options)
                if function is functional.linear and x.requires_grad:
                    inputs.append((given.detach(), *args))
                    outputs.append(x)
            slopes = torch.autograd.grad(self._loss.total(x, targets), outputs)
        for (given, weight, bias), slope in zip(inputs, slopes):
            found[id(bias)] = slope
            if weight.requires_grad:
                found[id(weight)] = slope.unsqueeze(2) * given.unsqueeze(1)
        return [found[id(p)] for p in self._parameters]


class _Layer(NamedTuple):
    """A call without its first argument."""

    function: Any
    args: tuple[Any, ...]
    options: Mapping[str, Any]

    def keeps_rows_apart(self) -> bool:
        if self.function is functional.linear:
            return len(self.args) == 2 and not self.options
        if any(type(one) not in (bool, int, float, str)
               for one in (*self.args, *self.options.values())):
            return False
        if self.function in _FLATTENS:
            axes = dict(zip(("start_dim", "end_dim"), self.args))
            return {"end_dim": -1, **axes, **self.options} == {"start_dim": 1, "end_dim": -1}
        return self.function in _ELEMENTWISE


class _Chain(TorchFunctionMode):  # type: ignore[misc]
    """A model that does nothing with tensors but pass its input through known functions."""

    def __init__(self, model: nn.Module) -> None:
        """Raises an exception for any other model."""
        super().__init__()
        if any(vars(module).get(name) for module in model.modules()
               for name in (*_HOOKS, "forward", "_compiled_call_impl")):
            raise ValueError("a module has hooks, or is compiled")
        self.layers: list[_Layer] = []
        self._latest = torch.empty(0, requires_grad=True)
        self._is_known = True  # The model may catch the exception that says otherwise.
        with ScratchBuffers(model).fresh(), torch.enable_grad(), self:
            output = model(self._latest)
        if output is not self._latest or not self._is_known:
            raise ValueError("the model is not known to treat each row alone")

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        layer = _Layer(function, tuple(args[1:]), kwargs or {})
        # Gradients are disabled within an autograd.Function, which has its own derivative.
        if not (args and args[0] is self._latest and layer.keeps_rows_apart()
                and torch.is_grad_enabled() and not torch._C._is_any_autocast_enabled()):
            self._is_known = False
            raise ValueError(f"the model calls {function}")
        self.layers.append(layer)
        self._latest = torch.empty(0, requires_grad=True)
        return self._latest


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
