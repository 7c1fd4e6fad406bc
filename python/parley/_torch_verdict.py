"""Fails a PyTorch classifier's last round if a site can tell that the model is no result."""

from __future__ import annotations

import contextlib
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
    """Fails if the loaded model is poor because this site's batches have their own statistics.

    Each site's training is centred on its own rows, but predictions use the average statistics. So
    the model is either good only with the former, or has never seen what tells the sites apart.
    """
    batches = list(itertools.islice(rows, _MOST_BATCHES))

    def measure() -> Meter:
        meter = Meter(objective, accuracy=False)
        for batch in batches:
            meter(map_tensors(batch, copy.deepcopy))
        return meter

    shifts: dict[Any, list[torch.Tensor]] = {}  # Of each batch's means, in shared deviations.

    def note_shift(layer: Any, inputs: Any) -> None:
        means = inputs[0].transpose(0, 1).flatten(1).mean(1)
        shift = (means - layer.running_mean) / (layer.running_var + layer.eps).sqrt()
        shifts.setdefault(layer, []).append(shift)

    with shared.in_mode(training=False), torch.no_grad():
        with contextlib.ExitStack() as hooks:
            for layer in layers:
                hooks.enter_context(layer.register_forward_pre_hook(note_shift))
            meter = measure()
        try:
            for layer in layers:
                layer.training, layer.track_running_stats = True, False
            own_loss = measure().metrics().get("loss", math.inf)
        finally:
            for layer in layers:
                layer.training, layer.track_running_stats = False, True
    if meter.classes < 2:
        return
    loss, guess = meter.metrics().get("loss", 0.0), math.log(meter.classes)
    is_far = any(torch.stack(own).mean(0).square().mean() > 1 for own in shifts.values())
    if loss > 2 * own_loss + guess / 4 or (is_far and loss > guess / 2):
        raise DivergenceError(
            "training diverged: the model is poor at this site, whose batches have other "
            "statistics than the shared ones. The sites differ too much for BatchNorm; use "
            "LayerNorm or GroupNorm instead")
