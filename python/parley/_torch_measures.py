"""Loss and accuracy over batches, by what a PyTorch loss really computes."""

from __future__ import annotations

from typing import Any

import torch
from torch.nn import functional
from torch.overrides import TorchFunctionMode

from ._torch_objective import Objective, field_of, graph_in, map_tensors, rows_of, scores_in
from ._torch_origins import Origins
from ._wire import Array

_OF_CLASSES = (functional.cross_entropy, functional.nll_loss)
_OF_ELEMENTS = (functional.mse_loss, functional.l1_loss, functional.smooth_l1_loss,
                functional.huber_loss, functional.binary_cross_entropy,
                functional.binary_cross_entropy_with_logits, functional.poisson_nll_loss,
                functional.soft_margin_loss)
_OF_TWO_CLASSES = (functional.binary_cross_entropy, functional.binary_cross_entropy_with_logits)
_OF_REALS = (functional.mse_loss, functional.l1_loss, functional.smooth_l1_loss,
             functional.huber_loss)
# What may lie between the model's output and the scores of a loss, besides nothing.
_LINKS: dict[Any, list[tuple[str, ...]]] = {
    functional.cross_entropy: [("log_softmax",)],
    functional.nll_loss: [("log_softmax",), ("log",), ("softmax", "log")],
    functional.binary_cross_entropy: [("sigmoid",), ("softmax",)]}
_FEW_ROWS = 16  # In fewer, an input may equal the labels by chance.
_MOST_CLASSES = 4096  # that parley-client measures


class Meter:
    """Computes the loss of batch after batch and sums up the results.

    A loss is known if it is the unchanged result of a function of torch.nn.functional, whether
    the model or the loss function called that. The arguments of the call give the class axis,
    the alignment of the targets, the ignore index and the reduction. Any other loss is averaged
    by rows. Only a known loss of the model's own output has an accuracy and predictions.

    Attributes:
        batches, rows: The numbers so far.
        labelled: The rows that have a target. Of graphs, these are the labelled nodes.
        examples: The labelled rows, or for a loss over classes the targets that count.
        has_graphs: Whether a batch was a graph.
        classifies: Whether the loss is any known cross-entropy.
        classes: Those of a known cross-entropy, or 0.
    """

    def __init__(self, objective: Objective, accuracy: bool, predicts: bool = False,
                 only_reals: bool = False, min_rows: int = 1) -> None:
        """With `only_reals`, it judges and predicts only for a regression."""
        self._only_reals, self._min_rows = only_reals, min_rows
        self._objective, self._device = objective, objective.device()
        self._is_plain = (not accuracy and self._device.type == "cpu"
                          and _is_plain_criterion(objective.loss))
        self.batches = self.rows = self.labelled = self.examples = self.classes = 0
        self.has_graphs = self.classifies = False
        self._total = self._weight = 0.0
        # If the loss is a weighted mean: each class's weight, and its number of targets.
        self._class_weights: torch.Tensor | None = None
        self._class_counts = torch.tensor(0)
        self._weighted = 0.0  # The sum of the targets' weights, if each batch's smallest is 1.
        self._judges = accuracy  # False once a batch's scores were not the model's own
        self._right: int | None = 0  # None once a batch had no accuracy
        self._predictions: list[torch.Tensor] | None = [] if predicts else None  # the same
        self._label_copies: set[int] | None = None  # inputs that equal the labels in all batches

    def __call__(self, batch: Any) -> torch.Tensor:
        if self._is_plain and _is_labelled_table(batch):
            return self._call_plainly(*batch)
        if self._judges:
            batch = map_tensors(batch, lambda tensor: tensor.to(self._device))
        origins = Origins(batch) if self._judges else None
        recorder = _Recorder(origins)
        value = self._objective(batch, recorder, origins.note_output if origins else None)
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
        if origins is not None:
            self._judge(origins, function, given, one_each=targets == labelled)
        return value

    def metrics(self) -> dict[str, float]:
        metrics = {"loss": self._total / self._weight} if self._weight else {}
        if self._has_own_scores() and self._right is not None and self.examples:
            metrics["accuracy"] = self._right / self.examples
        return metrics

    def class_weight(self) -> float:
        """Returns the mean class weight by which the loss has divided, if the smallest is 1.

        That division cancels the weights at a site that has a single class. The pooled loss
        counts each site by the sum of its rows' weights instead.
        """
        if self._class_weights is None:
            return 1.0
        counts = self._class_counts.double()
        told = _counts_to_tell(counts, self._min_rows)
        hidden = float((told * counts.sum() / told.sum() - counts) @ self._class_weights)
        return 1 + (self._weighted - float(counts.sum()) + hidden) / self.examples

    def row_weight(self) -> dict[str, float]:
        """Returns the metric by which a site's rules get the rows behind a weight."""
        return {"row_weight": self.class_weight()} if self._class_weights is not None else {}

    def weighting(self) -> dict[str, float]:
        """Returns the metrics from which the coordinator gets the loss of the pooled rows."""
        if self._class_weights is None:
            return {}
        return {"mean_class_weight": self.class_weight(),
                "class_weighted_loss": self.class_weight() * self._total / self._weight}

    def predictions(self) -> Array | None:
        """Returns the rows that bridge.proto describes, or None if the loss does not tell them."""
        if not (self._has_own_scores() and self._predictions):
            return None
        if len({part.shape[1] for part in self._predictions}) > 1:
            return None
        rows: Array = torch.cat(self._predictions).numpy()
        return rows

    def _call_plainly(self, inputs: torch.Tensor, labels: torch.Tensor) -> torch.Tensor:
        """The most common training step. Its call is known, and watching it would add a tenth to
        the time of a small model."""
        criterion: Any = self._objective.loss
        scores = scores_in(self._objective.model(inputs))
        value = criterion(scores, labels)
        self.classes, self.classifies = scores.shape[_class_axis(scores)], True
        rows = labels.shape[0]
        targets = rows - labels.tolist().count(criterion.ignore_index)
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
        self.classifies |= function in _OF_CLASSES or function in _OF_TWO_CLASSES
        examples = rows
        weight: float = rows  # what the loss has divided by, if it is a mean
        if function in _OF_ELEMENTS and given.get("weight") is None:
            weight = targets
            # A sum over several outputs is not the loss of one guess.
            is_of_one = given.get("reduction") != "sum" or targets == rows
            if function in _OF_TWO_CLASSES and given.get("pos_weight") is None and is_of_one:
                self.classes = 2
        elif function in _OF_CLASSES:
            if given["weight"] is None or given["reduction"] == "mean":
                self.classes = given["input"].shape[_class_axis(given["input"])]
            weight = examples = targets
            labels = given["target"]
            if given["weight"] is not None and not labels.is_floating_point():
                counted = labels[labels != given["ignore_index"]]
                weight = float(given["weight"][counted.long()].sum())
                if given["reduction"] == "mean" and weight > 0:
                    self._count_classes(counted, given["weight"])
        if given.get("reduction") == "sum":
            self._total += value
            self._weight += examples
        elif weight:  # the mean of no targets is NaN
            self._total += value * weight
            self._weight += weight
        self.examples += examples

    def _count_classes(self, labels: torch.Tensor, weights: torch.Tensor) -> None:
        weights = weights.detach().cpu().double()
        counts = labels.long().bincount(minlength=len(weights)).cpu()
        self._class_weights = weights / weights[weights > 0].min()
        self._class_counts = self._class_counts + counts
        self._weighted += float(counts.double() @ self._class_weights)

    def _judge(self, origins: Origins, function: Any, given: dict[str, Any],
               one_each: bool) -> None:
        """Adds a batch's hits and predictions. `one_each` says that each row has one target."""
        if function in _OF_REALS and origins.is_from_model(given["target"]):
            # A symmetric loss also works as mse_loss(y, output), but R² does not.
            given = given | {"input": given["target"], "target": given["input"]}
        is_wanted = function in _OF_REALS or not self._only_reals
        if not is_wanted or not _compares_own_output(origins, function, given):
            self._judges = False
            return
        used_labels, copies = origins.labels_behind(given["input"], given["target"])
        self._judges = not used_labels
        self._label_copies = copies if self._label_copies is None else self._label_copies & copies
        right = _hits_in(function, given) if one_each or function in _OF_CLASSES else None
        self._right = None if right is None or self._right is None else self._right + right
        if self._predictions is not None:
            # Tokens and pixels would need too much memory, and are not independent.
            found = _predictions_in(function, given) if one_each else None
            if found is None:
                self._predictions = None
            else:
                self._predictions.append(found)

    def _has_own_scores(self) -> bool:
        return self._judges and not (self._label_copies and self.rows >= _FEW_ROWS)


def _counts_to_tell(counts: torch.Tensor, min_rows: int) -> torch.Tensor:
    """Hides counts below `min_rows`, as SharesToTell in client/sdk/local_method.cc does."""
    told = counts.masked_fill(counts < min_rows, min_rows // 2)
    largest = counts.argmax()
    told[largest] += counts.sum() - told.sum()
    return told if told[largest] >= min_rows else torch.ones_like(told)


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


def _compares_own_output(origins: Origins, function: Any, given: dict[str, Any]) -> bool:
    """Returns whether a known loss compares the model's output with targets that all count."""
    if function not in (*_OF_CLASSES, *_OF_ELEMENTS) or origins.is_from_model(given["target"]):
        return False
    if given.get("weight") is not None and not given["weight"].all():  # It is a mask.
        return False
    links = origins.links_from_output(given["input"])
    return links == () or links in _LINKS.get(function, [])


def _hits_in(function: Any, given: dict[str, Any]) -> int | None:
    """Returns the number of targets that were predicted, or None if they are not classes."""
    scores, labels = given["input"], given["target"]
    if _is_binary(function, given):
        return int(((_risks(function, given) > 0.5) == labels.flatten()).sum())
    if function not in _OF_CLASSES or labels.is_floating_point():
        return None
    hits = scores.argmax(_class_axis(scores)) == labels
    return int((hits & (labels != given["ignore_index"])).sum())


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
    """Remembers the last call of a loss function of torch.nn.functional, and tells `origins` of
    all calls."""

    def __init__(self, origins: Origins | None = None) -> None:
        super().__init__()
        self._origins = origins
        self._result: Any = None
        self._call: tuple[Any, dict[str, Any]] = (None, {})

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        result = function(*args, **kwargs)
        if self._origins is not None and not torch.compiler.is_compiling():
            self._origins.note_call(getattr(function, "__name__", ""), args, kwargs, result)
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
