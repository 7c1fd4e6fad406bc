"""Loss and accuracy over batches, by what a PyTorch loss really computes."""

from __future__ import annotations

import inspect
from typing import Any

import torch
from torch.nn import functional
from torch.overrides import TorchFunctionMode

from ._torch_objective import Objective, rows_of

_OF_CLASSES = (functional.cross_entropy, functional.nll_loss)
_OF_ELEMENTS = (functional.mse_loss, functional.l1_loss, functional.smooth_l1_loss,
                functional.huber_loss, functional.binary_cross_entropy,
                functional.binary_cross_entropy_with_logits, functional.poisson_nll_loss,
                functional.soft_margin_loss)


class Meter:
    """Computes the loss of batch after batch and sums up the results.

    A loss is known if it is the unchanged result of a function of torch.nn.functional, whether
    the model or the loss function called that. The arguments of the call give the class axis,
    the alignment of the targets, the ignore index and the reduction. Any other loss is averaged
    by rows and has no accuracy.
    """

    def __init__(self, objective: Objective, accuracy: bool) -> None:
        self._objective = objective
        self.batches = 0
        self.rows = 0
        self.examples = 0  # the rows, or for a loss over classes the targets that count
        self._total = self._weight = 0.0
        self._right: int | None = 0 if accuracy else None  # None once a batch had none

    def __call__(self, batch: Any) -> torch.Tensor:
        recorder = _Recorder()
        value = self._objective(batch, recorder)
        if not isinstance(value, torch.Tensor) or value.numel() != 1:
            got = (f"a tensor of shape {list(value.shape)}" if isinstance(value, torch.Tensor)
                   else f"a {type(value).__name__}")
            raise ValueError(f"the loss must return a tensor with one number, but returned {got}")
        with torch.no_grad():
            self._add(value.item(), rows_of(batch), *recorder.call_of(value))
        return value

    def metrics(self) -> dict[str, float]:
        metrics = {"loss": self._total / self._weight} if self._weight else {}
        if self._right is not None and self.examples:
            metrics["accuracy"] = self._right / self.examples
        return metrics

    def _add(self, value: float, rows: int, function: Any, given: dict[str, Any]) -> None:
        examples, right = rows, None
        weight: float = rows  # what the loss has divided by, if it is a mean
        if function in _OF_ELEMENTS and given.get("weight") is None:
            weight = torch.broadcast_tensors(given["input"], given["target"])[0].numel()
        elif function in _OF_CLASSES:
            scores, labels = given["input"], given["target"]
            axis = 1 if scores.dim() > 1 else 0
            if labels.is_floating_point():  # probabilities
                weight = examples = scores.numel() // scores.shape[axis]
            else:
                counts = labels != given["ignore_index"]
                weight = examples = int(counts.sum())
                if self._right is not None:
                    right = int(((scores.argmax(axis) == labels) & counts).sum())
                if given["weight"] is not None:
                    weight = float(given["weight"][labels[counts].long()].sum())
        if given.get("reduction") == "sum":
            self._total += value
            self._weight += examples
        elif weight:  # the mean of no targets is NaN
            self._total += value * weight
            self._weight += weight
        self.batches += 1
        self.rows += rows
        self.examples += examples
        self._right = None if right is None or self._right is None else self._right + right


def cancels_class_weights(objective: Objective, batch: Any) -> bool:
    """Returns whether the loss divides the one target of each row by its own class weight."""
    recorder = _Recorder()
    function, given = recorder.call_of(objective(batch, recorder))
    return bool(function in _OF_CLASSES and given["weight"] is not None
                and given["reduction"] == "mean" and not given["target"].is_floating_point()
                and given["target"].numel() == rows_of(batch))


class _Recorder(TorchFunctionMode):  # type: ignore[misc]
    """Remembers the last call of a loss function of torch.nn.functional."""

    def __init__(self) -> None:
        super().__init__()
        self._last: tuple[Any, ...] = ()

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        result = function(*args, **kwargs)
        if "reduction" in kwargs and getattr(function, "__module__", "") == functional.__name__:
            self._last = (result, function, args, kwargs)
        elif self._last and result is self._last[0] and function.__name__.endswith("_"):
            self._last = ()  # changed in place, as by +=
        return result

    def call_of(self, value: torch.Tensor) -> tuple[Any, dict[str, Any]]:
        """Returns the function that computed `value` and its arguments, or (None, {})."""
        if not self._last or self._last[0] is not value:
            return None, {}
        _, function, args, kwargs = self._last
        call = inspect.signature(function).bind(*args, **kwargs)
        call.apply_defaults()
        given = dict(call.arguments)
        if given.get("size_average") is False:  # the deprecated spelling
            given["reduction"] = "sum"
        return function, given
