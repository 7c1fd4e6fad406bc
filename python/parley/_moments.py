"""The moments of an optimizer such as Adam, which travel and are averaged with the weights.

Such an optimizer divides each gradient by its usual size. If each site used its own sizes, all
changes would be equally long, and the sites with the most rows would outvote the others however
little they had left to learn. python/README.md specifies the tensors.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple, TypeVar

import numpy as np

from . import _proto
from ._wire import Array, Parameters

_PREFIX = "parley.moments/"
# The coordinator only averages tensors with these endings, and applies no optimizer to them.
_MEAN, _ROOT = "/running_mean", "/root_running_var"
# Adam's own mean stays below this multiple of its root, but rounding on the way may not.
_MOST_ROOTS = 10

_Value = TypeVar("_Value")


class Moments(NamedTuple):
    """The mean of a tensor's recent gradients and their root mean square, without the bias of
    starting at 0. Unlike the square, the root keeps its digits in a secure sum."""

    mean: Array
    root: Array


def is_moment(name: str) -> bool:
    return name.startswith(_PREFIX)


def weight_of(name: str) -> str:
    """Returns the name of the tensor that a moment belongs to."""
    return name.removeprefix(_PREFIX).rpartition("/")[0]


def without_moments(tensors: Mapping[str, _Value]) -> dict[str, _Value]:
    return {name: values for name, values in tensors.items() if not is_moment(name)}


def with_moments(weights: Mapping[str, Any], learned: Iterable[str]) -> dict[str, Any]:
    """Adds moments of 0 for the tensors that are named in `learned`."""
    tensors = dict(weights)
    for name in learned:
        if name in weights:
            weight = np.asarray(weights[name])
            zeros = np.zeros(weight.shape, np.promote_types(weight.dtype, np.float32))
            tensors |= {_PREFIX + name + _MEAN: zeros, _PREFIX + name + _ROOT: zeros.copy()}
    return tensors


def can_share(config: Any) -> bool:
    """Returns whether a run would average the moments faithfully, and says nothing else about
    the optimizer's state. Its defaults need not be filled in."""
    local, aggregation, gossip = config.local, config.aggregation, config.gossip
    if local.keep_optimizer_state:
        return False
    if local.adam_w.HasField("share_moments") and not local.adam_w.share_moments:
        return False
    if config.model.WhichOneof("kind") not in (None, "custom"):
        return bool(local.adam_w.share_moments)
    # The moments of a tensor that stays at its site must not leave it either.
    rules = [*(merge.rule for merge in config.model.custom.merge),
             *(tensor.merge for tensor in config.model.custom.spec.tensors)]
    if _proto.LOCAL in rules:
        return False
    if config.privacy.HasField("dp") or config.wire.HasField("compress") or config.wire.overlap:
        return False
    if config.HasField("gossip"):
        algorithm = gossip.WhichOneof("algorithm")
        return algorithm in (None, "d_sgd", "push_sum", "exact_average") and not (
            gossip.d_sgd.momentum or gossip.HasField("outer"))
    strategy = aggregation.WhichOneof("strategy")
    return strategy in (None, "pooled", "fed_avg", "uniform") and not aggregation.max_update_norm


class SharedMoments:
    """The moments in one training task.

    Attributes:
        tensors: What the update must have besides the weights.
    """

    def __init__(self, parameters: Parameters, config: Any) -> None:
        self.tensors = {name: values for name, values in parameters.items() if is_moment(name)}
        self._config = config
        self._is_used = bool(self.tensors) and can_share(config)

    def __contains__(self, name: str) -> bool:
        return self._is_used and _PREFIX + name + _ROOT in self.tensors

    def get(self, name: str) -> Moments | None:
        """Returns None if the run has no moments of this tensor, or none yet."""
        if name not in self or not self.tensors[_PREFIX + name + _ROOT].any():
            return None
        mean, root = (self.tensors[_PREFIX + name + kind] for kind in (_MEAN, _ROOT))
        return Moments(mean, np.maximum(root, np.abs(mean) / _MOST_ROOTS))

    def set(self, name: str, moments: Moments) -> None:
        if name in self:
            for kind, values in zip((_MEAN, _ROOT), moments):
                self.tensors[_PREFIX + name + kind][...] = values

    def warn_if_missing(self, optimizer: str, round_: int) -> None:
        """The start file of a run that somebody else began may have only the weights."""
        described = self._config.model.custom.spec.tensors
        if round_ == 1 and described and not self.tensors and can_share(self._config):
            logging.getLogger("parley").warning(
                "the run's start lacks the moments of %s, so they start anew in each round, and "
                "the model may never learn what only a small site has; start the run from "
                "client.parameters of a client that was given this optimizer", optimizer)
