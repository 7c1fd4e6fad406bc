"""Establishes how a loss treats a model's output and its targets.

Accuracy and the other measures need to know which output predicts which target,
and which targets do not count. This module finds out by calling the loss on
random outputs and targets and reading its gradient: a loss pulls hardest on the
score of the target class, and not at all on a position that it ignores. A loss
that passes none of the tests gets no measure. modules/onnx/model/loss_facts.h reads the
result from the file's metadata.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import torch
from torch import Tensor
from torch.utils._python_dispatch import TorchDispatchMode

aten: Any = torch.ops.aten
_TRIALS = 100  # The number of random targets that a hypothesis must get right.
_USUAL_IGNORED = (-100, -1, 255)
_COMPARISONS = (aten.eq, aten.ne, aten.lt, aten.le, aten.gt, aten.ge)


@dataclass
class LossFacts:
    """What is known about a loss. The fields are described in loss_facts.h."""

    kind: str = "reals"  # Or "classes"; or "logit" or "probability" of a binary target.
    measures: str = "none"  # Or "accuracy", or "all".
    axis: int = -1  # The output's class dimension.
    is_probability: bool = False  # The class scores need no softmax.
    skipped: int = 0
    first_class: int = 0
    ignored: list[float] = field(default_factory=list)
    other_targets: list[float] = field(default_factory=list)
    mean_over_targets: bool = False
    class_weights: list[float] = field(default_factory=list)

    def notes(self) -> dict[str, str]:
        """Returns the file's metadata entries."""
        return {"parley.targets": "reals" if self.kind == "reals" else "classes",
                "parley.measures": self.measures,
                "parley.skipped_targets": str(self.skipped),
                "parley.first_class": str(self.first_class),
                "parley.ignored_targets": " ".join(map(str, self.ignored)),
                "parley.other_targets": " ".join(map(str, self.other_targets)),
                "parley.mean_over": "targets" if self.mean_over_targets else "rows",
                "parley.class_weights": " ".join(map(str, self.class_weights))}

    def predictions(self, output: Tensor) -> Tensor:
        """Returns [rows, numbers], or the probabilities [rows, targets, classes]."""
        if self.kind == "reals":
            return output.reshape(output.shape[0], -1)
        if self.kind != "classes":
            # ONNX Runtime's own sigmoid would give all confident predictions the same probability.
            p = 1 / (1 + torch.exp(-output)) if self.kind == "logit" else output
            p = p.reshape(p.shape[0], -1)
            return torch.stack([1 - p, p], -1)
        scores = _by_target(output, self.axis)
        if self.skipped:  # Position t predicts target t + 1. The first one is a placeholder.
            scores = torch.cat([scores[:, :1], scores[:, :-1]], 1)
        return scores if self.is_probability else torch.softmax(scores, -1)


def _by_target(output: Tensor, axis: int) -> Tensor:
    return output.movedim(axis, -1).reshape(output.shape[0], -1, output.shape[axis])


class _Calls(TorchDispatchMode):  # type: ignore[misc]
    """Records the operators that run, with their arguments and results."""

    def __init__(self) -> None:
        super().__init__()
        self.calls: list[tuple[Any, Any, Any]] = []

    def __torch_dispatch__(self, op: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        result = op(*args, **(kwargs or {}))
        self.calls.append((op.overloadpacket, args, result))
        return result

    def of(self, *operators: Any) -> list[tuple[Any, Any]]:
        return [(args, result) for op, args, result in self.calls if op in operators]

    def compared_numbers(self) -> list[float]:
        return [args[1] for args, _ in self.of(*_COMPARISONS)
                if isinstance(args[1], (int, float)) and math.isfinite(args[1])]


class _Probe:
    """Calls the loss with other numbers in place of the output and the targets."""

    def __init__(self, loss: Callable[[Tensor], Tensor], output: Tensor, targets: Tensor) -> None:
        self._loss, self._place = loss, output
        self.output, self.targets = output.detach().clone(), targets
        self.rows, self.places = len(targets), targets[0].numel()
        self.trials = math.ceil(_TRIALS / targets.numel())
        self._random = torch.Generator().manual_seed(0)

    def uniform(self, like: Tensor, low: float, high: float) -> Tensor:
        return low + (high - low) * torch.rand(like.shape, generator=self._random)

    def integers(self, end: int) -> Tensor:
        """Returns [rows, targets] of numbers from 0 to end - 1."""
        return torch.randint(end, (self.rows, self.places), generator=self._random)

    def _call(self, output: Tensor, targets: Tensor) -> Tensor:
        self._place.data = output.reshape(self.output.shape).to(self.output.dtype).clone()
        return self._loss(targets.reshape(self.targets.shape).to(self.targets.dtype).clone())

    def calls(self, output: Tensor, targets: Tensor) -> _Calls:
        calls = _Calls()
        with torch.no_grad(), calls:
            try:
                self._call(output, targets)
            except (RuntimeError, IndexError, ValueError, AssertionError):
                calls.calls.clear()
        return calls

    def value(self, output: Tensor, targets: Tensor) -> float | None:
        """Returns None if the loss rejects the arguments."""
        try:
            with torch.no_grad():
                return float(self._call(output, targets))
        except (RuntimeError, IndexError, ValueError, AssertionError):
            return None

    def gradient(self, output: Tensor, targets: Tensor) -> Tensor | None:
        """Returns None if the loss rejects the arguments or does not use the output."""
        try:
            with torch.enable_grad():
                self._place.requires_grad_(True)
                return torch.autograd.grad(self._call(output, targets), self._place)[0]
        except (RuntimeError, IndexError, ValueError, AssertionError):
            return None


def establish(loss: Callable[[Tensor], Tensor], output: Tensor, targets: Tensor) -> LossFacts:
    """Returns the facts of `loss`, a function of the targets that reads the tensor `output`.

    `output` is the model's for an example batch, computed without gradients. It is overwritten.
    Raises ValueError if integer targets fit the output in no way.
    """
    probe = _Probe(loss, output, targets)
    if not output.is_floating_point():
        raise ValueError(f"the model's output is {output.dtype}; it must be float32")
    if output.numel() == targets.numel():
        return _binary(probe) or LossFacts(measures="all" if _is_regression(probe) else "none")
    if targets.is_floating_point():
        return LossFacts()
    axes = [axis for axis in reversed(range(1, output.dim()))
            if len(output) == probe.rows and output.numel() == targets.numel() * output.shape[axis]]
    if not axes:
        raise ValueError(f"the model's output has shape {list(output.shape)}, but the class "
                         f"targets have shape {list(targets.shape)}; the output must have the "
                         "targets' shape plus a class dimension")
    for axis in axes:
        for skipped in range(min(2, probe.places)):
            if all(_pulls_on_targets(probe, axis, skipped) for _ in range(probe.trials)):
                return _classification(probe, axis, skipped)
    return _unknown_classification(probe, axes[0])


def _same(a: Tensor, b: Tensor) -> bool:
    return bool(a.numel() == b.numel()
                and torch.allclose(a.flatten().float(), b.flatten().float()))


def _outside(targets: Tensor, low: float, high: float) -> list[float]:
    values: list[float] = targets[(targets < low) | (targets > high)].unique().tolist()
    return values[:100]


def _binary(probe: _Probe) -> LossFacts | None:
    """Returns the facts if the output and the targets go into a binary cross-entropy."""
    kinds = set()
    for _ in range(probe.trials):
        z, y = probe.uniform(probe.output, 0.1, 0.9), probe.integers(2)
        calls, gradient = probe.calls(z, y), probe.gradient(z, y)
        found = [("logit", args[0], z, args[1])
                 for args, _ in calls.of(aten.binary_cross_entropy_with_logits)]
        for args, _ in calls.of(aten.binary_cross_entropy):
            found += [("probability", args[0], z, args[1]),
                      ("logit", args[0], z.sigmoid(), args[1])]
        kinds |= {kind for kind, given, ours, t in found
                  if _same(given, ours) and _same(t, y)} or {""}
        if gradient is None or not _same(gradient.sign(), 1 - 2 * y):  # Every target counts.
            return None
    if len(kinds) != 1 or "" in kinds:
        return None
    return LossFacts(kinds.pop(), "all", other_targets=_outside(probe.targets.float(), 0, 1))


def _is_regression(probe: _Probe) -> bool:
    """Returns whether the loss pulls every output towards its own target."""
    special = [0, *probe.calls(probe.output, probe.targets).compared_numbers()]
    samples = [probe.targets, *[torch.full(probe.targets.shape, float(v)) for v in special],
               *[probe.uniform(probe.targets, -5, 5) for _ in range(probe.trials)]]
    for sample in samples:
        y = sample.to(probe.targets.dtype).float().reshape(probe.output.shape)
        step = 0.01 * (1 + y.abs()) * (2 * probe.integers(2) - 1).reshape(y.shape)
        for residual in (step, -step):
            gradient = probe.gradient(y + residual, y)
            if gradient is None or not _same(gradient.sign(), residual.sign()):
                return False
    return True


def _scores(probe: _Probe) -> Tensor:
    """Returns an output that is valid as logits and as probabilities."""
    return probe.uniform(probe.output, 0.4, 0.6)


def _pulls_on_targets(probe: _Probe, axis: int, skipped: int,
                      ignored: float | None = None) -> bool:
    """Tests on random targets that position t predicts target t + skipped along `axis`.

    With `ignored`, a third of the targets get that value, and must have no gradient.
    """
    y = probe.integers(probe.output.shape[axis])
    if ignored is not None:
        y.view(-1)[1::3] = int(ignored)
    gradient = probe.gradient(_scores(probe), y)
    if gradient is None:
        return False
    gradient, y = _by_target(gradient, axis), y[:, skipped:]
    gradient, unused = gradient[:, :y.shape[1]], gradient[:, y.shape[1]:]
    pull, best = gradient.min(-1)
    idle = ~gradient.any(-1)
    right = (best == y) & (pull < 0)
    if ignored is not None:
        return bool((y == ignored).any() and idle[y == ignored].all() and (right | idle).all())
    # The ignore index may be one of the classes. Then it has no gradient anywhere.
    passed_over = y[idle].unique()
    if len(passed_over) > 1 or unused.any() or not (right | idle).all():
        return False
    return not len(passed_over) or _pulls_on_targets(probe, axis, skipped, int(passed_over))


def _classification(probe: _Probe, axis: int, skipped: int) -> LossFacts:
    classes = probe.output.shape[axis]
    z = _scores(probe)
    calls = probe.calls(z, probe.integers(classes))
    nll = [args for args, _ in calls.of(aten.nll_loss_forward, aten.nll_loss2d_forward)]
    seen = _outside(probe.targets.long(), 0, classes - 1)
    candidates = {*_USUAL_IGNORED, *seen, *[args[4] for args in nll], *calls.compared_numbers()}
    facts = LossFacts("classes", "accuracy", axis, skipped=skipped)
    if probe.targets.dtype != torch.bool:
        facts.ignored = sorted(v for v in set(map(int, candidates))
                               if _pulls_on_targets(probe, axis, skipped, v))
    facts.other_targets = [v for v in seen if v not in facts.ignored]

    given = _by_target(probe.output, axis)
    one = torch.ones(given.shape[:-1])
    facts.is_probability = bool((given >= 0).all()) and torch.allclose(given.sum(-1), one)
    ours = z.softmax(axis).flatten().sort().values if probe.places == 1 else None
    theirs = [*[result.exp() for _, result in calls.of(aten._log_softmax)],
              *[result for _, result in calls.of(aten._softmax)]]
    if (facts.is_probability or torch.allclose(given.exp().sum(-1), one)
            or ours is not None and any(_same(p.flatten().sort().values, ours) for p in theirs)):
        facts.measures = "all"

    if facts.ignored:
        for weights in [args[2] for args in nll if args[2] is not None] + [None]:
            if _is_mean_over_targets(probe, facts, weights):
                facts.mean_over_targets = True
                facts.class_weights = [] if weights is None else weights.tolist()
                break
    return facts


def _is_mean_over_targets(probe: _Probe, facts: LossFacts, weights: Tensor | None) -> bool:
    """Tests that the losses of two disjoint sets of targets combine as weighted means do."""
    classes = probe.output.shape[facts.axis]
    counted = torch.tensor([c for c in range(classes) if c not in facts.ignored])
    if not len(counted) or weights is not None and weights.numel() != classes:
        return False
    for _ in range(3):
        z, y = probe.uniform(probe.output, 0.01, 4), counted[probe.integers(len(counted))]
        weight = torch.ones(y.shape) if weights is None else weights[y]
        weight[:, :facts.skipped] = 0
        first = torch.zeros(y.shape, dtype=torch.bool)  # Parts of rows, and unequal in size.
        first[0], first[1:3, -1] = True, True
        sums = []
        for part in (first, ~first, torch.ones_like(first)):
            value = probe.value(z, y.masked_fill(~part, facts.ignored[0]))
            sums.append(math.nan if value is None else value * float(weight[part].sum()))
        if not math.isclose(sums[0] + sums[1], sums[2], rel_tol=1e-4):
            return False
    return True


def _unknown_classification(probe: _Probe, axis: int) -> LossFacts:
    """Finds only which targets the loss accepts, since ONNX wraps a negative index around."""
    classes, z = probe.output.shape[axis], _scores(probe)

    def accepts(value: float) -> bool:
        return probe.value(z, torch.full(probe.targets.shape, value)) is not None
    if probe.targets.dtype == torch.bool:
        return LossFacts("classes", axis=axis)
    if accepts(2 * classes + 1000) and probe.gradient(z, probe.targets) is not None:
        return LossFacts()  # The targets are counts, or other integers that are not classes.
    first = int(not accepts(0) and accepts(classes))
    nll = probe.calls(z, probe.targets).of(aten.nll_loss_forward, aten.nll_loss2d_forward)
    others = {*_outside(probe.targets, first, first + classes - 1),
              *[v for v in (-100, *[args[4] for args, _ in nll]) if accepts(v)]}
    return LossFacts("classes", axis=axis, first_class=first, other_targets=sorted(others))
