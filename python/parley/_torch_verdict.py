"""Fails a PyTorch classifier's last round if a site can tell that the model is no result."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable
from typing import Any

import torch

from ._job import DivergenceError, Task
from ._torch_measures import Meter
from ._torch_norms import layers_to_freeze, measure_offsets
from ._torch_objective import Objective
from ._torch_state import SharedState
from ._wire import Array

SETTLING_ROUNDS = 20  # Running statistics lag behind until then.
_MOST_BATCHES = 10
_FEWEST_ROWS = 16
_ROWS_OF_CORRELATION = 1000
_POOR_BATCH_NORM = (
    "training diverged: the model is poor at this site, whose batches have other statistics than "
    "the shared ones. The sites differ too much for BatchNorm; use LayerNorm or GroupNorm instead")


def is_judged(task: Task) -> bool:
    """Returns whether this is the last round of a run that guards against accidents."""
    config = task.config
    is_guarded = config.aggregation.leave_out_outliers or config.gossip.leave_out_outliers
    is_last = task.round == config.stop.rounds
    return bool(is_guarded and is_last and not config.privacy.HasField("dp"))


def check_last_loss(meter: Meter, far_loss: float) -> None:
    """Fails if a classifier ends far worse than a guess at this site.

    The updates of Adam have the same size on any data, so they do not show a site with other units.
    `far_loss` is the result of check_batch_norms. On a hard task, the training's loss is as high.
    """
    # A user's own loss may be negative, so 0 must not count as twice as much.
    if far_loss > 0 and far_loss > 2 * meter.metrics().get("loss", math.inf):
        raise DivergenceError(_POOR_BATCH_NORM)
    if meter.classes >= 2 and meter.metrics().get("loss", 0.0) > 10 * math.log(meter.classes):
        raise DivergenceError(
            "training diverged: this site's last loss is over ten times that of a guess; check "
            "the scale and the units of each site's data, or try a smaller step size")


class DeadNetworkCheck:
    """A forward hook that recognizes a network whose units have died, as dead_network.h does."""

    def __init__(self) -> None:
        self._first: tuple[torch.Tensor, torch.Tensor] | None = None
        self._inputs_differ, self._is_constant = False, True

    def __call__(self, _: Any, inputs: Any, output: Any) -> None:
        given = inputs[0] if inputs else None
        if not (self._is_constant and torch.is_tensor(given) and torch.is_tensor(output)
                and not given.is_sparse and given.ndim and output.shape[:1] == given.shape[:1]):
            self._is_constant = False
            return
        self._first = self._first or (given[:1].clone(), output[:1].clone())
        first_input, first_output = self._first
        self._is_constant = (given.shape[1:] == first_input.shape[1:]
                             and output.shape[1:] == first_output.shape[1:]
                             and torch.allclose(output, first_output, rtol=1e-6, atol=0))
        self._inputs_differ |= self._is_constant and bool((given != first_input).any())

    def verdict(self, meter: Meter) -> None:
        """A site of one class may rightly get one prediction, but then has a low loss."""
        is_poor = meter.metrics().get("loss", 0.0) > math.log(max(1, meter.classes)) / 2
        if self._is_constant and self._inputs_differ and meter.rows >= _FEWEST_ROWS and is_poor:
            raise DivergenceError(
                "training diverged: the model predicts the same for all rows, because its units "
                "have died; try a smaller step size, and check the scale of each site's data")


def binary_predictions(objective: Objective, shared: SharedState,
                       batches: Iterable[Any]) -> Array | None:
    """Returns Meter.predictions for the first batches, if the loaded model has two classes."""
    meter = Meter(objective, accuracy=True, predicts=True)
    with shared.in_mode(training=False), torch.no_grad():
        for batch in batches:
            meter(batch)
            if meter.batches == 1 and ((rows := meter.predictions()) is None or rows.shape[1] != 3):
                return None
            if meter.rows >= _ROWS_OF_CORRELATION:
                break
    return meter.predictions()


def check_batch_norms(layers: list[Any], objective: Objective, shared: SharedState,
                      rows: Iterable[Any], keeps_offsets: bool) -> float:
    """Fails if the loaded model is good only with the statistics of this site's batches.

    Returns its loss if that is poor and those statistics are far from the shared ones, and else 0.
    The model may then never have learned what tells the sites apart. Unless the run
    `keeps_offsets`, it cannot have, and so fails at once.
    """
    batches = list(itertools.islice(rows, _MOST_BATCHES))
    offsets, meter = measure_offsets(layers, objective, shared, batches)
    trains_as_it_predicts = keeps_offsets and layers_to_freeze(offsets, meter.rows) == list(offsets)
    if meter.classes < 2 or trains_as_it_predicts:
        return 0
    own = Meter(objective, accuracy=False)
    with shared.in_mode(training=False), torch.no_grad():
        try:
            for layer in layers:
                layer.training, layer.track_running_stats = True, False
            for batch in batches:
                own(batch)
        finally:
            for layer in layers:
                layer.training, layer.track_running_stats = False, True
    own_loss = own.metrics().get("loss", math.inf)
    loss, guess = meter.metrics().get("loss", 0.0), math.log(meter.classes)
    if loss > 2 * own_loss + guess / 4:
        raise DivergenceError(_POOR_BATCH_NORM)
    is_far = any(one.mean.square().mean() > 1 for one in offsets.values())
    if not is_far or loss <= guess / 2:
        return 0
    if not keeps_offsets:
        raise DivergenceError(_POOR_BATCH_NORM)
    return loss
