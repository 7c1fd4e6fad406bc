"""The steps of a linear scikit-learn estimator in one round at one site."""

from __future__ import annotations

from typing import Any

import numpy as np
from sklearn import linear_model, utils

from ._job import Task
from ._sklearn_drift import Passes, can_correct
from ._sklearn_measures import measure

_SGD_ESTIMATORS = (linear_model.SGDClassifier, linear_model.SGDRegressor, linear_model.Perceptron)
_SCHEDULES = ("optimal", "invscaling", "constant", "adaptive")
# The sum of the last round's step sizes. On standardized columns, it takes a site about a tenth of
# the way to its own optimum.
_LAST_REACH = 0.1
_LAST_CORRECTED_REACH = 0.5  # A site that corrects its drift stays near the shared model anyway.
# The first round finds the sites' steps, and leans towards small sites. Fewer could not undo that.
_FEWEST_ROUNDS = 5
_SETTLING_ROUNDS = 10  # Until then, the mean of long steps may be worse than the start.


def has_step_size(model: Any) -> bool:
    """Returns whether this is a linear estimator whose steps follow a schedule."""
    return isinstance(model, _SGD_ESTIMATORS) and model.learning_rate in _SCHEDULES


def prepare_round(model: Any, x: Any, task: Task, epochs: int) -> int:
    """Returns the local steps that a linear estimator reports, or 0 to be weighted by its rows.

    Such an estimator takes a step for each row. The mean of the sites' changes leads to the pooled
    model only if they all get equally far, and if none gets near its own optimum. So the sites'
    step sizes have the same sum, their reach, which shrinks in the second half of the run.
    """
    config, rows = task.config, epochs * x.shape[0]
    sites = max(1, config.data.partition.parts, config.cohort.min)
    has_others = sites > 1 or "local_steps" in task.values
    is_long = config.stop.rounds >= _FEWEST_ROUNDS
    pools = config.equal_steps and has_step_size(model) and rows > 0 and is_long
    if not pools or not has_others or task.round == 1:
        _advance(model, x, task.round, rows, sites)
        return int(rows) if pools else 0

    steps = int(task.values.get("local_steps", rows))
    _advance(model, x, task.round, steps, sites)
    reach = steps * _step_size(model, model.t_ + steps / 2)
    last = _LAST_CORRECTED_REACH if config.correct_drift and can_correct(model) else _LAST_REACH
    if reach > last:
        done = max(0, 2 * task.round / config.stop.rounds - 1)
        reach *= (last / reach) ** done
    # A small site's steps are longer than the others', but not so long that they diverge.
    longest = max(reach / steps, 0.5 / _squared_norm(x))
    model.learning_rate, model.eta0 = "constant", min(reach / rows, longest)
    return steps


def train_linear(model: Any, x: Any, y: Any, task: Task, epochs: int,
                 passes: Passes) -> dict[str, float]:
    """Makes the passes, and returns the metrics that show best whether the run diverges.

    These are the shared model's. The loss after a pass is that of the site's own optimum, and
    rises as the steps get shorter. But long first steps overshoot without harm, so a short run
    reports that loss, and the first round, with which others are compared, the worse of the two.
    """
    is_short, is_first = task.config.stop.rounds < _SETTLING_ROUNDS, task.round == 1
    if getattr(model, "loss", None) == "perceptron" and task.config.stop.rounds > 1:
        # Its loss is 0 at the start, and nearly so after a pass over one class. Neither is a
        # level to compare with, and the coordinator passes over a first loss of exactly 0.
        is_short = is_first = False
    measured = [measure(model, x, y)] if is_first or not is_short else []
    step_size = _step_size(model, model.t_) if has_step_size(model) else 1
    passes.take(x, y, [np.arange(len(y))] * epochs, step_size)
    if is_first or is_short:
        measured.append(measure(model, x, y))
    if task.config.stop.rounds <= 1:
        return measured[-1]
    return max(measured, key=lambda metrics: metrics.get("loss", 0))


def _step_size(model: Any, step: float) -> float:
    """Follows the formulas in section 1.5.8 of scikit-learn's user guide."""
    if model.learning_rate == "optimal":
        return float(1 / (model.alpha * (model.alpha ** -0.75 + step - 1)))
    if model.learning_rate == "invscaling":
        return float(model.eta0 / step ** model.power_t)
    return float(model.eta0)


def _squared_norm(x: Any) -> float:
    """Returns the mean over the rows, with the intercept's feature."""
    return float(utils.extmath.row_norms(x.astype(float), squared=True).mean() + 1)


def _advance(model: Any, x: Any, round_: int, rows: int, sites: int) -> None:
    """Moves the schedule on by the earlier rounds, each of which had so many rows."""
    if getattr(model, "learning_rate", None) == "optimal" and rows > 0:
        # This step size is about 1 / (alpha * rows so far). A site takes fewer steps than the
        # pooled rows would, and gets as far by counting only its own rows. But its steps may be
        # longer than theirs only if that is stable, for the logistic loss up to 4 / |row|^2.
        own = model.t_ / sites + (round_ - 1) * rows
        pooled = sites * own + (sites - 1) * rows / 2
        model.t_ = max(1, own, min(pooled, _squared_norm(x) / (4 * model.alpha)))
    elif hasattr(model, "t_"):
        model.t_ += (round_ - 1) * rows
    if hasattr(model, "_optimizer"):  # an MLP keeps its step size there
        model._optimizer.iteration_ends(model.t_)
