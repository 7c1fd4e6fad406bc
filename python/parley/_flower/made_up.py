"""Makes up the single replies that could lie behind the means of a secure sum."""

from __future__ import annotations

import dataclasses
import enum
import zlib
from collections.abc import Collection, Mapping, Sequence
from typing import Any

import numpy as np

from .._wire import Array
from .digits import largest_ordinary
from .outline import Field, Values, Weighting, summed

SAMPLE = 10_007  # numbers of a large array that are drawn, and that are compared


class Spread(enum.Enum):
    NEAR = enum.auto()  # The metrics have their real means.
    WIDE = enum.auto()  # Likewise, but they fill their range, and in the opposite order.
    OUTLIER = enum.auto()  # Likewise, but a small node has up to 100 times the mean.
    EXTREME = enum.auto()  # The nodes differ by orders of magnitude.
    ZERO = enum.auto()  # One node has metrics of 0, and sparse arrays.
    NEGATIVE = enum.auto()  # One node has metrics of -1, which often means "undefined".
    NAN = enum.auto()  # One node has each metric whose real mean is not finite.


@dataclasses.dataclass(frozen=True)
class Scene:
    """Attributes:
        equal: The names of the fields in which all nodes agree.
        floats, integers: What is assumed for means that are not known yet.
    """

    spread: Spread = Spread.NEAR
    equal: frozenset[str] = frozenset()
    floats: float = 0.5
    integers: float = 0.5


@dataclasses.dataclass
class Group:
    """Nodes that got the same message and have the same fields, and thus share one sum.

    Attributes:
        instructions: What configure_* has returned for each node.
        sent: The numbers in their message.
        unsent: The bytes, and the entries that only some nodes have, which no stand-in has.
        means: The real ones, once they are known.
    """

    instructions: Mapping[int, Any]
    fields: list[Field]
    sent: Values
    unsent: Sequence[Field] = ()
    means: Values = dataclasses.field(default_factory=dict)


def make_up(group: Group, scene: Scene, weighting: Weighting, seed: int) -> list[Values]:
    """Returns each node's numbers. A node keeps its rank in a metric from round to round."""
    rng, count = np.random.default_rng(seed), len(group.instructions)
    sent = {name.partition("[")[2][:-1]: array for name, array in group.sent.items()}
    sizes = np.geomspace(*((1e-3, 1e3) if scene.spread is Spread.EXTREME else (0.1, 1)), count)
    sizes = sizes[_ranks(group.instructions, "", scene)]
    made: dict[str, Any] = {}
    for field in sorted(summed(group.fields), key=lambda field: field.name != weighting.by):
        given = sent.get(field.key)
        if given is not None and given.shape != field.shape:
            given = None
        mean, is_weight = group.means.get(field.name, given), field.name == weighting.by
        kind, is_equal = np.dtype(field.type).kind, field.name in scene.equal
        if field.is_array:
            rows: Any = [_array(field, mean, size, scene.spread is Spread.ZERO and i == 0, rng)
                         for i, size in enumerate(sizes[:1] if is_equal else sizes)]
            made[field.name] = rows * (count if is_equal else 1)
            continue
        guess = 100 if is_weight else scene.floats if kind == "f" else scene.integers
        mean = np.broadcast_to(guess if mean is None else mean, field.shape).astype(float)
        centre = np.where(np.isfinite(mean) & ~(is_weight & (mean <= 0)), mean, guess)
        # A node may repeat a setting, such as the round.
        if is_equal or given is not None and np.allclose(mean, given, 1e-12, 0):
            rows = np.array([centre] * count)
        else:
            rows = _metric(centre, kind, _ranks(group.instructions, field.name, scene),
                           made.get(weighting.weight_of(field)), scene.spread, is_weight, rng)
        if scene.spread is Spread.NAN and kind == "f":
            rows[0] = np.where(np.isfinite(mean), rows[0], mean)
        made[field.name] = (rows if kind == "f" else np.rint(rows).clip(
            1 if is_weight else -2.0 ** 62, 2.0 ** 62)).astype(field.type)
        if is_weight and kind != "f" and not is_equal and not group.means:
            # With this total, the weighted mean of a flag cannot equal its plain mean by chance.
            made[field.name][0] += (1 - int(made[field.name].sum())) % count
    return [{name: np.asarray(rows[i]) for name, rows in made.items()} for i in range(count)]


def _ranks(nodes: Collection[int], name: str, scene: Scene) -> Array:
    keys = np.array([np.random.default_rng([node, zlib.crc32(name.encode())]).random()
                     for node in nodes])
    return np.argsort(np.argsort(-keys if scene.spread is Spread.WIDE else keys))


def _array(field: Field, mean: Array | None, size: float, is_sparse: bool,
           rng: np.random.Generator) -> Array:
    noise = np.resize(rng.random(min(field.size, SAMPLE), np.float32), field.shape)
    if (kind := np.dtype(field.type).kind) != "f":
        return np.asarray(noise > 0.5 if kind == "b" else 1 + 99 * noise).astype(field.type)
    start = np.zeros(()) if mean is None or not mean.size else mean
    with np.errstate(all="ignore"):
        value = start + (noise - 0.5) * float(size * max(0.1, largest_ordinary(start)))
        if start.min() >= 0 and start.any():  # Variances must stay positive.
            value = np.abs(value)
        return np.asarray(np.where(noise < 0.5, 0, value) if is_sparse else value, field.type)


def _metric(mean: Array, kind: str, ranks: Array, weights: Array | None, spread: Spread,
            is_weight: bool, rng: np.random.Generator) -> Array:
    """Returns a row for each node."""
    count, size = len(ranks), np.abs(mean)
    ranks = ranks.reshape(-1, *[1] * mean.ndim)
    if kind == "b" or kind != "f" and not is_weight and ((0 <= mean) & (mean <= 1)).all():
        # Of integers with the mean 1, some may still be 0.
        ones = np.where((mean == 0) | (mean >= 1) & (kind == "b"), mean * count,
                        np.clip(np.rint(mean * count), 1, count - 1))
        return np.asarray(ranks < ones, float)
    place = (ranks + 0.6 * rng.random((count, *mean.shape))) / (count - 0.4)
    if spread is Spread.EXTREME:
        rows = np.maximum(size * 10 ** (6 * place - 3), kind != "f")
    else:
        offset = place - np.average(place, 0, weights)
        # A share stays below 1, and a percentage below 100.
        top = np.select([size < 1, size < 100], [1, 100], np.inf) if kind == "f" else np.inf
        room = np.minimum(size / np.maximum(-offset.min(0), 1e-9),
                          (top - size) / np.maximum(offset.max(0), 1e-9))
        rows = size + offset * room * (0.99 if spread is Spread.WIDE else 0.5)
    if spread is Spread.OUTLIER and is_weight:
        rows[0] = size / 1000
    elif spread is Spread.OUTLIER:
        share = 1 / count if weights is None else weights[0] / weights.sum()
        rows[0] = size * min(100, 0.9 / share)
        rows[1:] = (size - share * rows[0]) / (1 - share)
    if spread is Spread.ZERO and not is_weight:
        rows[0], rows[-1] = 0, np.where((0 < size) & (size < 1), 1, rows[-1])
    rows = np.copysign(rows, mean)
    if spread is Spread.NEGATIVE and not is_weight:
        rows[0] = -1
    return np.asarray(rows)
