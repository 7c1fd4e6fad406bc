"""Lets BatchNorm layers learn from sites whose rows differ.

Such a layer centres each batch, and so removes what tells one site's rows from another's. But
predictions use the shared mean, and keep it. A site that differs therefore restores its own mean
and deviation while it trains, as in batch renormalization (Ioffe 2017). This offset is constant in
a round, because training on frozen statistics diverges at step sizes that suit BatchNorm.

No gradient passes through that offset. Layers after a convolution learn all the same, because a
pattern over the positions survives the centring. Flat layers do not, and so use the shared
statistics, with a damped gradient.
"""

from __future__ import annotations

import contextlib
import copy
import functools
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import torch
from torch.utils import data

from ._job import Task, aims_at_pooled
from ._torch_batches import length_of
from ._torch_measures import Meter
from ._torch_modes import batch_norms
from ._torch_objective import Objective, labels_in, map_tensors
from ._torch_state import SharedState

_FIRST_ROUND = 6  # Until then, the shared statistics are mostly the initial ones.
_MOST_BATCHES = 4
_MOST_ROUNDS_OF_READING = 4
_ROWS_OF_SAMPLE = 1000  # A class that so many random rows lack is in hardly any batch.
_RANDOM_SAMPLERS = (data.RandomSampler, data.SubsetRandomSampler, data.WeightedRandomSampler)
# Of a layer's mean squared offset. Alike sites stay below it, and train as in plain PyTorch.
_LEAST_SQUARE = 0.04
_MOST_OFFSET, _MOST_RATIO = 5, 3  # As in the paper.
_MOST_AMPLIFICATION = 2  # Of the curvature, by a layer that uses the shared statistics.


class Offset(NamedTuple):
    """How a layer's inputs at this site differ from the shared statistics, by channel."""

    mean: torch.Tensor  # The difference of the means, in shared deviations.
    ratio: torch.Tensor  # The ratio of the deviations.
    has_positions: bool = False  # Whether a row has several values in each channel.


Offsets = dict[Any, Offset]


def adapting_norms(model: torch.nn.Module, shared: SharedState) -> list[Any]:
    """Returns the layers that train with a batch's statistics, and predict with shared ones."""
    layers = batch_norms(model)
    if not layers:
        return []
    with shared.in_mode(training=True):
        return [layer for layer in layers if layer.training and layer.track_running_stats]


def _pools(config: Any) -> bool:
    has_others = config.cohort.min > 1 or config.HasField("gossip")
    return bool(aims_at_pooled(config) and has_others)


def corrects_norms(task: Task) -> bool:
    """Returns whether a site makes up for the way in which its rows differ in this round."""
    return task.round >= _FIRST_ROUND and _pools(task.config)


def skips_short_batch(loader: Any, task: Task) -> bool:
    """Returns whether the site leaves out an epoch's last batch if that is very short.

    BatchNorm gives a few rows huge gradients. The pooled rows have one such batch at most, but any
    site may have one, and a small site meets it often. Shuffling gives those rows other turns.
    """
    return _pools(task.config) and _is_shuffled(loader)


def _is_shuffled(loader: Any) -> bool:
    sampler = getattr(getattr(loader, "batch_sampler", None), "sampler", None)
    return isinstance(sampler, _RANDOM_SAMPLERS) or bool(getattr(sampler, "shuffle", False))


def batches_for_offsets(loader: Any, task: Task, steps: int) -> int:
    """Returns how many batches a round of so many steps measures, which may be none."""
    if _is_shuffled(loader):
        return min(_MOST_BATCHES, max(1, steps // 2))
    # The first rows of a file need not be typical of it, so all are measured if that is cheap.
    batches = length_of(loader) or 0
    clients = task.parts  # They share the loader's rows.
    return batches if batches <= _MOST_ROUNDS_OF_READING * steps * clients else 0


def has_one_class(loader: Any, batches: Iterable[Any]) -> bool:
    """Returns whether all rows have the same target. It reads only until it finds another."""
    first, rows = None, 0
    for batch in batches:
        if (labels := labels_in(batch)) is None:
            return False
        first = labels[:1] if first is None else first
        if (labels != first).any():
            return False
        rows += len(labels)
        if rows >= _ROWS_OF_SAMPLE and _is_shuffled(loader):
            break
    return first is not None


def measure_offsets(layers: list[Any], objective: Objective, shared: SharedState,
                    batches: Iterable[Any]) -> tuple[Offsets, Meter]:
    """Evaluates the loaded model on the batches."""
    moments: dict[Any, list[torch.Tensor]] = {}
    has_positions: dict[Any, bool] = {}

    def note(layer: Any, inputs: Any) -> None:
        values = inputs[0].transpose(0, 1).flatten(1).float()
        has_positions[layer] = values.shape[1] > len(inputs[0])
        variance, mean = torch.var_mean(values, 1, correction=0)
        count = torch.full_like(mean, values.shape[1])
        moments.setdefault(layer, []).append(torch.stack([count, mean, variance]))

    meter = Meter(objective, accuracy=False)
    with shared.in_mode(training=False), torch.no_grad(), contextlib.ExitStack() as hooks:
        for layer in layers:
            hooks.enter_context(layer.register_forward_pre_hook(note))
        for batch in batches:
            meter(map_tensors(batch, copy.deepcopy))  # A model may change its input in place.
    offsets = {}
    for layer, own in moments.items():
        counts, means, variances = torch.stack(own, 1)
        mean = (counts * means).sum(0) / counts.sum(0)
        variance = (counts * (variances + (means - mean).square())).sum(0) / counts.sum(0)
        deviation = (layer.running_var + layer.eps).sqrt()
        offsets[layer] = Offset((mean - layer.running_mean) / deviation,
                                (variance + layer.eps).sqrt() / deviation, has_positions[layer])
    return offsets, meter


def _differs(offsets: Offsets, rows: float) -> bool:
    least = _LEAST_SQUARE + 2 / max(1, rows)  # The mean of a few rows is off by chance alone.
    return any(offset.mean.square().mean() > least for offset in offsets.values())


def layers_to_freeze(offsets: Offsets, rows: float) -> list[Any]:
    """Returns the layers of flat features, if so many rows show that this site differs."""
    if not _differs(offsets, rows):
        return []
    return [layer for layer, offset in offsets.items()
            if isinstance(layer, torch.nn.BatchNorm1d) and not offset.has_positions]


@contextlib.contextmanager
def keeping_offsets(offsets: Offsets, rows: float,
                    has_one_class: Callable[[], bool]) -> Iterator[list[Any]]:
    """Adds the offsets to their layers' outputs, if so many rows show that this site differs.

    Yields the layers that must use the shared statistics instead.
    """
    differs, frozen = _differs(offsets, rows), layers_to_freeze(offsets, rows)
    flat = [layer for layer, offset in offsets.items() if not offset.has_positions]
    if len(frozen) < len(flat) and has_one_class():
        frozen = flat
    with contextlib.ExitStack() as hooks:
        for layer, (mean, ratio, _) in offsets.items():
            if layer in frozen:
                hooks.enter_context(layer.register_forward_pre_hook(
                    functools.partial(_damp, _damping_of(layer))))
            # A subclass may apply an activation too, which the offset would have to precede.
            elif differs and type(layer).forward is torch.nn.BatchNorm1d.forward:
                bounded = Offset(mean.clamp(-_MOST_OFFSET, _MOST_OFFSET),
                                 ratio.clamp(1 / _MOST_RATIO, _MOST_RATIO))
                hooks.enter_context(layer.register_forward_hook(
                    functools.partial(_restore, bounded), prepend=True))
        yield frozen


def _damping_of(layer: Any) -> float:
    """Dividing by a small deviation multiplies the step size of all earlier layers."""
    scale = 1 if layer.weight is None else layer.weight.detach().square().clamp(min=1)
    return min(1.0, _MOST_AMPLIFICATION * float((layer.running_var / scale).mean()))


def _damp(factor: float, _: Any, inputs: Any) -> Any:
    """Multiplies the gradient of a layer's input by `factor`, and keeps its values."""
    return (torch.lerp(inputs[0].detach(), inputs[0], factor), *inputs[1:])


def _restore(offset: Offset, layer: Any, _: Any, output: torch.Tensor) -> torch.Tensor:
    """Gives the layer's normalized values this site's mean and deviation."""
    shift = offset.mean if layer.weight is None else offset.mean * layer.weight
    if layer.bias is not None:
        shift = shift + (1 - offset.ratio) * layer.bias
    shape = (-1, *[1] * (output.dim() - 2))
    return output * offset.ratio.to(output.dtype).view(shape) + shift.to(output.dtype).view(shape)
