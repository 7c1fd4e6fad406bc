"""Loss and accuracy over batches, by what a PyTorch loss really computes."""

from __future__ import annotations

from typing import Any

import torch
from torch.nn import functional
from torch.overrides import TorchFunctionMode

from ._torch_objective import Objective, field_of, graph_in, map_tensors, rows_of, scores_in
from ._wire import Array

_OF_CLASSES = (functional.cross_entropy, functional.nll_loss)
_OF_ELEMENTS = (functional.mse_loss, functional.l1_loss, functional.smooth_l1_loss,
                functional.huber_loss, functional.binary_cross_entropy,
                functional.binary_cross_entropy_with_logits, functional.poisson_nll_loss,
                functional.soft_margin_loss)
_OF_TWO_CLASSES = (functional.binary_cross_entropy, functional.binary_cross_entropy_with_logits)
_OF_REALS = (functional.mse_loss, functional.l1_loss, functional.smooth_l1_loss,
             functional.huber_loss)
_MOST_CLASSES = 4096  # that parley-client measures


class Meter:
    """Computes the loss of batch after batch and sums up the results.

    A loss is known if it is the unchanged result of a function of torch.nn.functional, whether
    the model or the loss function called that. The arguments of the call give the class axis,
    the alignment of the targets, the ignore index and the reduction. Any other loss is averaged
    by rows and has no accuracy.

    Attributes:
        batches, rows: The numbers so far.
        labelled: The rows that have a target. Of graphs, these are the labelled nodes.
        examples: The labelled rows, or for a loss over classes the targets that count.
        has_graphs: Whether a batch was a graph.
    """

    def __init__(self, objective: Objective, accuracy: bool, predicts: bool = False) -> None:
        self._objective, self._device = objective, objective.device()
        plain = not accuracy and self._device.type == "cpu" and _is_plain_criterion(objective.loss)
        self._criterion: Any = objective.loss if plain else None
        self.batches = self.rows = self.labelled = self.examples = 0
        self.has_graphs = False
        self._total = self._weight = 0.0
        self._right: int | None = 0 if accuracy else None  # None once a batch had none
        self._predictions: list[torch.Tensor] | None = [] if predicts else None  # the same

    def __call__(self, batch: Any) -> torch.Tensor:
        if self._criterion is not None and _is_labelled_table(batch):
            return self._call_plainly(*batch)
        recorder = _Recorder()
        value = self._objective(batch, recorder, self._device)
        if not isinstance(value, torch.Tensor) or value.numel() != 1:
            got = (f"a tensor of shape {list(value.shape)}" if isinstance(value, torch.Tensor)
                   else f"a {type(value).__name__}")
            raise ValueError(f"the loss must return a tensor with one number, but returned {got}")
        function, given = recorder.call_of(value)
        rows, targets = rows_of(batch), _targets_in(function, given)
        if (graph := graph_in(batch)) is not None:
            self.has_graphs = True
            labelled = _labelled_in(graph, recorder, rows)
        else:
            labelled = rows if targets is None else min(rows, targets)
        self.batches += 1
        self.rows += rows
        self.labelled += labelled
        self._add(value.item(), labelled, targets or 0, function, given)
        if self._predictions is not None:
            # Tokens and pixels would need too much memory, and are not independent.
            if function in _OF_REALS and _has_targets_first(given, batch):
                given = given | {"input": given["target"], "target": given["input"]}
            found = _predictions_in(function, given) if targets == labelled else None
            if found is None:
                self._predictions = None
            else:
                self._predictions.append(found)
        return value

    def metrics(self) -> dict[str, float]:
        metrics = {"loss": self._total / self._weight} if self._weight else {}
        if self._right is not None and self.examples:
            metrics["accuracy"] = self._right / self.examples
        return metrics

    def predictions(self) -> Array | None:
        """Returns the rows that bridge.proto describes, or None if the loss does not tell them."""
        if not self._predictions or len({part.shape[1] for part in self._predictions}) > 1:
            return None
        rows: Array = torch.cat(self._predictions).numpy()
        return rows

    def _call_plainly(self, inputs: torch.Tensor, labels: torch.Tensor) -> torch.Tensor:
        """The most common training step. Its call is known, and watching it would add a tenth to
        the time of a small model."""
        value = self._criterion(scores_in(self._objective.model(inputs)), labels)
        rows = labels.shape[0]
        targets = rows - labels.tolist().count(self._criterion.ignore_index)
        self.batches += 1
        self.rows += rows
        self.labelled += targets
        self.examples += targets
        if targets:
            self._total += value.item() * targets
            self._weight += targets
        return value

    def _add(self, value: float, rows: int, targets: int, function: Any,
             given: dict[str, Any]) -> None:
        examples, right = rows, None
        weight: float = rows  # what the loss has divided by, if it is a mean
        if self._right is not None and targets == rows and _is_binary(function, given):
            right = int(((_risks(function, given) > 0.5) == given["target"].flatten()).sum())
        if function in _OF_ELEMENTS and given.get("weight") is None:
            weight = targets
        elif function in _OF_CLASSES:
            weight = examples = targets
            scores, labels = given["input"], given["target"]
            if not labels.is_floating_point():  # not probabilities
                if self._right is not None:
                    hits = scores.argmax(_class_axis(scores)) == labels
                    right = int((hits & (labels != given["ignore_index"])).sum())
                if given["weight"] is not None:
                    counted = labels[labels != given["ignore_index"]]
                    weight = float(given["weight"][counted.long()].sum())
        if given.get("reduction") == "sum":
            self._total += value
            self._weight += examples
        elif weight:  # the mean of no targets is NaN
            self._total += value * weight
            self._weight += weight
        self.examples += examples
        self._right = None if right is None or self._right is None else self._right + right


def _is_plain_criterion(loss: Any) -> bool:
    """Returns whether the loss is the unweighted mean of a function of _OF_CLASSES."""
    return (type(loss) in (torch.nn.CrossEntropyLoss, torch.nn.NLLLoss) and loss.weight is None
            and loss.reduction == "mean" and not (loss._forward_hooks or loss._forward_pre_hooks))


def _is_labelled_table(batch: Any) -> bool:
    """Returns whether the batch is a tensor and a class for each of its rows, on the CPU."""
    if type(batch) is not list or len(batch) != 2:
        return False
    inputs, labels = batch
    return bool(type(inputs) is type(labels) is torch.Tensor and inputs.is_cpu and labels.is_cpu
                and labels.dtype is torch.int64 and labels.ndim == 1)


def _class_axis(scores: torch.Tensor) -> int:
    return 1 if scores.dim() > 1 else 0


def _targets_in(function: Any, given: dict[str, Any]) -> int | None:
    """Returns the number of targets that count in a call of a known loss, and otherwise None."""
    if function in _OF_CLASSES:
        scores, labels = given["input"], given["target"]
        if labels.is_floating_point():
            return int(scores.numel() // scores.shape[_class_axis(scores)])
        return int((labels != given["ignore_index"]).sum())
    if function in _OF_ELEMENTS:
        return int(torch.broadcast_tensors(given["input"], given["target"])[0].numel())
    return None


def _is_binary(function: Any, given: dict[str, Any]) -> bool:
    """Returns whether the call is of a binary cross-entropy whose targets are classes."""
    return function in _OF_TWO_CLASSES and bool(
        ((given["target"] == 0) | (given["target"] == 1)).all())


def _risks(function: Any, given: dict[str, Any]) -> torch.Tensor:
    """Returns the probabilities of class 1 in a call of a binary cross-entropy."""
    scores = given["input"].flatten()
    return scores if function is functional.binary_cross_entropy else scores.sigmoid()


def _has_targets_first(given: dict[str, Any], batch: Any) -> bool:
    """A symmetric loss also works as mse_loss(y, output), but R² does not."""
    tensors: list[Any] = []

    def collect(one: Any) -> Any:
        tensors.append(one)
        return one

    def is_in_batch(values: torch.Tensor) -> bool:
        return any(torch.is_tensor(one) and one.numel() == values.numel()
                   and torch.equal(one.to(values).flatten(), values.flatten()) for one in tensors)

    map_tensors(batch, collect)
    return not is_in_batch(given["target"]) and is_in_batch(given["input"])


def _predictions_in(function: Any, given: dict[str, Any]) -> torch.Tensor | None:
    """Returns a row for each target of a call, with the prediction and then that target."""
    if function not in (*_OF_CLASSES, *_OF_REALS) and not _is_binary(function, given):
        return None
    scores, labels = given["input"], given["target"].flatten().cpu()
    if function in _OF_CLASSES:
        if (scores.dim() != 2 or labels.is_floating_point()
                or not 2 <= scores.shape[1] <= _MOST_CLASSES):
            return None
        counts = labels != given["ignore_index"]
        values, labels = scores.cpu()[counts].double().softmax(1), labels[counts]
    elif scores.numel() != len(labels):
        return None
    elif function in _OF_REALS:
        values = scores.cpu().double().reshape(-1, 1)
    else:
        risks = _risks(function, {"input": scores.cpu().double()})
        values = torch.stack([1 - risks, risks], 1)
    return torch.cat([values, labels.double()[:, None]], 1)


def _labelled_in(graph: Any, recorder: _Recorder, rows: int) -> int:
    """Returns the number of nodes, edges or whole graphs whose labels the loss has used."""
    function, given = recorder.last_call()  # The loss may have added a penalty to its result.
    if function in _OF_ELEMENTS and given["target"].dim():
        return len(given["target"])
    if (targets := _targets_in(function, given)) is not None:
        return targets
    if torch.is_grad_enabled() and torch.is_tensor(mask := field_of(graph, "train_mask")):
        return int(mask.count_nonzero())
    return rows_of(labels) if (labels := field_of(graph, "y")) is not None else rows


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
        self._result: Any = None
        self._call: tuple[Any, dict[str, Any]] = (None, {})

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        result = function(*args, **kwargs)
        if "reduction" in kwargs and getattr(function, "__module__", "") == functional.__name__:
            # These functions pass on all their other arguments by name, also the defaults.
            given = {**dict(zip(("input", "target"), args)), **kwargs}
            if given.get("size_average") is False:  # the deprecated spelling
                given["reduction"] = "sum"
            self._result, self._call = result, (function, given)
        elif result is self._result and getattr(function, "__name__", "").endswith("_"):
            self._result = None  # changed in place, as by +=
        return result

    def last_call(self) -> tuple[Any, dict[str, Any]]:
        """Returns the function and its arguments, or (None, {})."""
        return self._call

    def call_of(self, value: torch.Tensor) -> tuple[Any, dict[str, Any]]:
        """The same, but only if that call has computed `value`."""
        return self._call if self._result is value else (None, {})
