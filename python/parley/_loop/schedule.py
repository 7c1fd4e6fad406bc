"""Moves a learning-rate scheduler to the run's position."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from typing import Any

from torch.optim import lr_scheduler


def counts_steps(scheduler: Any) -> bool:
    """Returns whether the scheduler's rate follows from the number of its steps."""
    inner = getattr(scheduler, "scheduler", scheduler)
    return (isinstance(inner, lr_scheduler.LRScheduler)
            and not isinstance(inner, lr_scheduler.ReduceLROnPlateau))


class Schedule:
    """A scheduler that takes one step for every `period` steps of the optimizer."""

    def __init__(self, scheduler: Any, period: int = 1, ranks: int = 1) -> None:
        if not counts_steps(scheduler):
            raise ValueError(f"{type(scheduler).__name__} is not a PyTorch scheduler that counts "
                             "steps; leave it out, and give it site.step yourself if it needs it")
        self.scheduler = getattr(scheduler, "scheduler", scheduler)
        self.period = period
        # Accelerate's wrapper steps once for each rank.
        self._factor = ranks if getattr(scheduler, "step_with_optimizer", False) \
            and not scheduler.split_batches else 1

    @property
    def position(self) -> int:
        counter = self.scheduler
        while isinstance(counter, lr_scheduler.ChainedScheduler):
            counter = counter._schedulers[0]
        return int(counter.last_epoch)

    def position_at(self, step: int) -> int:
        return step // self.period * self._factor

    def hold(self) -> None:
        """Lets the loop go on after the run, although OneCycleLR refuses steps past its end."""
        if isinstance(self.scheduler, lr_scheduler.OneCycleLR):
            self.scheduler.last_epoch = self.scheduler.total_steps - 1 - self._factor


def seek(schedules: Sequence[Schedule], step: int) -> None:
    """Sets the rates for the step that follows so many of the optimizer."""
    if all(one.position == one.position_at(step) for one in schedules):
        return
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # The optimizer has not stepped in between.
        if len(schedules) == 1 and isinstance(schedules[0].scheduler, lr_scheduler.LambdaLR):
            schedules[0].scheduler.last_epoch = schedules[0].position_at(step) - 1
        elif not all(0 < one.position <= one.position_at(step) for one in schedules):
            # Most compute each rate from the last, which may be from a checkpoint.
            for action in (_reset_rates, _rewind):
                for one in schedules:
                    action(one.scheduler)
        missing = [one.position_at(step) - one.position for one in schedules]
        for taken in range(max(missing)):
            for one, count in zip(schedules, missing):
                if taken < count:
                    one.scheduler.step()


def _reset_rates(scheduler: Any) -> None:
    for group in scheduler.optimizer.param_groups:
        initial = group.setdefault("initial_lr", float(group["lr"]))  # It may have been added.
        group["lr"] *= 0  # It may be a tensor.
        group["lr"] += initial


def _rewind(scheduler: Any) -> None:
    """Repeats what the scheduler's constructor does."""
    parts = getattr(scheduler, "_schedulers", [])
    for part in parts:
        _rewind(part)
    if isinstance(scheduler, lr_scheduler.SequentialLR):
        _reset_rates(scheduler)
        _rewind(parts[0])
        scheduler.last_epoch = 0
    if parts:
        scheduler._last_lr = [group["lr"] for group in scheduler.optimizer.param_groups]
        return
    if isinstance(scheduler, lr_scheduler.CosineAnnealingWarmRestarts):
        scheduler.T_cur, scheduler.T_i = -1, scheduler.T_0
    scheduler.last_epoch = -1
    scheduler._initial_step()
