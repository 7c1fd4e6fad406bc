"""One round's training of scikit-learn's MLPClassifier or MLPRegressor."""

from __future__ import annotations

import math
from typing import Any

import numpy as np

from ._job import Task
from ._moments import Moments, SharedMoments
from ._sklearn_drift import Passes


def is_network(model: Any) -> bool:
    return hasattr(model, "coefs_")


def uses_adam(model: Any) -> bool:
    return is_network(model) and model.solver == "adam"


def forget_steps(network: Any) -> None:
    """Otherwise each round would begin with the moments of the template's one row."""
    optimizer = network._optimizer
    for name in ("ms", "vs", "velocities"):
        for values in getattr(optimizer, name, ()):
            values.fill(0)
    if hasattr(optimizer, "t"):
        optimizer.t = 0
    network.best_loss_ = np.inf


def train_network(network: Any, x: Any, y: Any, task: Task, epochs: int | None,
                  moments: SharedMoments, passes: Passes) -> int:
    """Returns the number of steps. Without `epochs`, it follows the run's equal_steps."""
    size = min(200 if network.batch_size == "auto" else network.batch_size, len(y))
    batches = math.ceil(len(y) / size) if size else 1  # partial_fit reports the lack of rows.
    equal = int(task.values.get("local_steps", 0)) if task.config.equal_steps else 0
    steps: int = equal if equal and epochs is None else batches * (epochs or 1)
    if uses_adam(network):
        moments.warn_if_missing("Adam", task.round)
        _load_moments(network, moments, (task.round - 1) * steps)
    whole, further = divmod(steps, batches)
    rows = [np.arange(len(y))] * whole
    if further:
        rows.append(network.random_state.permutation(len(y))[:further * size])
    has_schedule = network.solver == "sgd" and network.learning_rate != "constant"
    step_size = network._optimizer.learning_rate if has_schedule else network.learning_rate_init
    passes.take(x, y, rows, step_size, size)
    if uses_adam(network):
        _store_moments(network, moments)
    return steps


def _names(network: Any) -> list[str]:
    """Returns the names of the tensors in the order of the optimizer's state."""
    return [f"{kind}.{i}" for kind in ("coefs_", "intercepts_") for i in range(len(network.coefs_))]


def _load_moments(network: Any, shared: SharedMoments, steps: int) -> None:
    adam = network._optimizer
    for name, mean, square in zip(_names(network), adam.ms, adam.vs):
        if (moments := shared.get(name)) is not None:
            adam.t = steps
            mean[...] = moments.mean * (1 - adam.beta_1 ** steps)
            square[...] = moments.root ** 2 * (1 - adam.beta_2 ** steps)


def _store_moments(network: Any, shared: SharedMoments) -> None:
    adam = network._optimizer
    for name, mean, square in zip(_names(network), adam.ms, adam.vs):
        shared.set(name, Moments(mean / (1 - adam.beta_1 ** adam.t),
                                 np.sqrt(square / (1 - adam.beta_2 ** adam.t))))
