"""Fails a PyTorch classifier's last round if a site can tell that the model is no result."""

from __future__ import annotations

import copy
import itertools
import math
from collections.abc import Iterable
from typing import Any

import torch

from ._job import DivergenceError, Task
from ._torch_measures import Meter
from ._torch_modes import batch_norms
from ._torch_objective import Objective, map_tensors
from ._torch_state import SharedState

_SETTLING_ROUNDS = 20  # Running statistics lag behind until then.
_MOST_BATCHES = 10


def is_judged(task: Task) -> bool:
    """Returns whether this is the last round of a run that guards against accidents."""
    config = task.config
    is_guarded = config.aggregation.leave_out_outliers or config.gossip.leave_out_outliers
    is_last = task.round == config.stop.rounds
    return bool(is_guarded and is_last and not config.privacy.HasField("dp"))


def check_last_loss(meter: Meter) -> None:
    """Fails if a classifier ends far worse than a guess at this site.

    The updates of Adam have the same size on any data, so they do not show a site with other units.
    """
    if meter.classes >= 2 and meter.metrics().get("loss", 0.0) > 10 * math.log(meter.classes):
        raise DivergenceError(
            "training diverged: this site's last loss is over ten times that of a guess; check "
            "the scale and the units of each site's data, or try a smaller step size")


def adapting_norms(model: torch.nn.Module, shared: SharedState, task: Task) -> list[Any]:
    """Returns the layers for check_batch_norms, which has nothing to do without any."""
    if task.round < _SETTLING_ROUNDS:
        return []
    with shared.in_mode(training=True):
        return [layer for layer in batch_norms(model)
                if layer.training and layer.track_running_stats]


def check_batch_norms(layers: list[Any], objective: Objective, shared: SharedState,
                      rows: Iterable[Any]) -> None:
    """Fails if the loaded model is good only with the statistics of this site's own batches.

    Each site's training is centred on its own rows, but predictions use the average statistics. If
    the sites differ much, the training loss hides that the result is poor.
    """
    batches = list(itertools.islice(rows, _MOST_BATCHES))

    def measure() -> Meter:
        meter = Meter(objective, accuracy=False)
        for batch in batches:
            meter(map_tensors(batch, copy.deepcopy))
        return meter

    with shared.in_mode(training=False), torch.no_grad():
        meter = measure()
        try:
            for layer in layers:
                layer.training, layer.track_running_stats = True, False
            own = measure().metrics().get("loss", math.inf)
        finally:
            for layer in layers:
                layer.training, layer.track_running_stats = False, True
    loss = meter.metrics().get("loss", 0.0)
    if meter.classes >= 2 and loss > 2 * own + 0.25 * math.log(meter.classes):
        raise DivergenceError(
            "training diverged: with the shared statistics of BatchNorm, this site's loss is far "
            "higher than with those of its own batches, so the sites differ too much for it; use "
            "LayerNorm or GroupNorm instead")
