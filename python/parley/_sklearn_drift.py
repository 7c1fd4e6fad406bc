"""Applies the correction of a site's drift between the steps of a scikit-learn estimator."""

from __future__ import annotations

import math
import warnings
from typing import Any

import numpy as np

from ._job import Task
from ._moments import without_moments

_PIECES = 8  # partial_fit has no hook between its steps, and each call checks its arguments.


def can_correct(model: Any) -> bool:
    """The perceptron's loss is lowest for weights of 0, where the correction would hold it."""
    return getattr(model, "loss", None) != "perceptron"


class Passes:
    """Takes one round's steps. TrainTask::shift in client/sdk/trainer.h describes the shift."""

    def __init__(self, model: Any, task: Task) -> None:
        self._model, self._task = model, task
        self._shift = task._rounds.shift if can_correct(model) else None
        self._added = 0.0
        self.step_size = 0.0

    def take(self, x: Any, y: Any, passes: list[Any], step_size: float, batch: int = 1) -> None:
        """Each pass is an array of row numbers. The model has the shift until remove_shift."""
        if self._shift is None:
            for rows in passes:
                self._task.check()
                self._model.partial_fit(x[rows], y[rows])
            return
        self.step_size, total = step_size, sum(map(len, passes))
        share = self._shift.share(step_size)
        size = batch * math.ceil(total / batch / _PIECES)
        with warnings.catch_warnings():
            warnings.filterwarnings("ignore", "Got `batch_size`")  # A last piece may be short.
            for rows in map(self._model.random_state.permutation, passes):
                for piece in np.split(rows, range(size, len(rows), size)):
                    self._task.check()
                    # With half on either side, the steps are centred on the corrected path.
                    self._add(share * len(piece) / total / 2)
                    self._model.partial_fit(x[piece], y[piece])
                    self._add(share * len(piece) / total / 2)
        self._task._rounds.took_shift = True

    def remove_shift(self) -> None:
        self._add(-self._added)

    def _add(self, share: float) -> None:
        if self._shift is None:
            return
        self._added += share
        for name, values in without_moments(self._shift.tensors).items():
            attribute, _, layer = name.partition(".")
            own = getattr(self._model, attribute)
            (own[int(layer)] if layer else own)[...] += share * values
