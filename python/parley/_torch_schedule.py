"""Follows a learning-rate scheduler from round to round."""

from __future__ import annotations

import copy
import gc
import types
import warnings
from typing import Any

import torch

from ._job import Task, protects_rows
from ._loop.schedule import counts_steps

_KEY = "parley.torch.schedule"
_HOW = 'scheduler_interval="batch" or "epoch", as your own loop would call its step()'


def check_scheduler(scheduler: Any, interval: str | None, optimizer: Any) -> None:
    """Raises ValueError unless the arguments describe a schedule that the client can follow."""
    if scheduler is None:
        if interval is not None:
            raise ValueError("the argument scheduler_interval requires the argument scheduler")
        return check_unscheduled(optimizer)
    name = type(scheduler).__name__
    if not counts_steps(scheduler):
        raise ValueError(f"the scheduler {name} is not supported, because its rate does not follow "
                         "from a number of steps; use one that does, such as StepLR or LambdaLR")
    if interval not in ("batch", "epoch"):
        raise ValueError(f"the scheduler {name} needs the argument {_HOW}")
    if scheduler.optimizer.param_groups is not getattr(optimizer, "param_groups", None):
        raise ValueError(f"the scheduler {name} belongs to another optimizer than the argument "
                         "optimizer; leave that argument out")


def check_schedulable(scheduler: Any, config: Any) -> None:
    """Raises ValueError if the run needs all steps of a round to have the same size."""
    strategy = config.aggregation.WhichOneof("strategy")
    if protects_rows(config) or strategy in ("scaffold", "fed_nova"):
        setting = "privacy.dp" if protects_rows(config) else f"aggregation.{strategy}"
        raise ValueError(f"{setting} cannot follow the scheduler {type(scheduler).__name__}; "
                         "remove it, and set a schedule in the run file's local.step_size")


def check_unscheduled(optimizer: Any) -> None:
    """Raises ValueError if a scheduler has set the optimizer's rate, which would then stay at
    that of its first step."""
    if not any("initial_lr" in group for group in getattr(optimizer, "param_groups", ())):
        return
    # An optimizer has no reference to its schedulers.
    names = sorted({type(one).__name__ for one in gc.get_objects()
                    if issubclass(type(one), torch.optim.lr_scheduler.LRScheduler)
                    and vars(one).get("optimizer") is optimizer})
    raise ValueError(
        f"the optimizer has a scheduler{''.join(f' ({name})' for name in names)}, but the client "
        f"was not given it. Pass it as the argument scheduler, with {_HOW}. For a constant rate, "
        "create the optimizer without a scheduler")


class Schedule:
    """A copy of the user's scheduler, which moves neither that scheduler nor its optimizer."""

    @classmethod
    def of(cls, scheduler: Any, task: Task) -> Schedule:
        """The client's copy is kept only to save the steps of earlier rounds."""
        if _KEY not in task._store.transient:
            task._store.transient[_KEY] = cls(scheduler)
        schedule: Schedule = task._store.transient[_KEY]
        return schedule

    def __init__(self, scheduler: Any) -> None:
        self._original = scheduler
        self._first = [{key: copy.deepcopy(value) for key, value in group.items()
                        if key != "params"} for group in scheduler.optimizer.param_groups]
        self._rewind()

    def settings(self, steps: int) -> list[dict[str, Any]]:
        """Returns the settings of each parameter group after so many steps of the scheduler."""
        if steps < self._steps:
            self._rewind()
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # The optimizer has not stepped in between.
            while self._steps < steps:
                self._copy.step()
                self._steps += 1
        return self._groups

    def _rewind(self) -> None:
        optimizer = self._original.optimizer
        self._steps, self._groups = 0, copy.deepcopy(self._first)
        stand_in = types.SimpleNamespace(param_groups=self._groups, defaults=optimizer.defaults,
                                         step=None)
        self._copy = copy.deepcopy(self._original, {id(optimizer): stand_in})
