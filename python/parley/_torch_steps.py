"""The run file's `local` for a PyTorch model. The formulas are those of run.proto."""

from __future__ import annotations

import functools
import inspect
import itertools
import math
from collections.abc import Callable, Iterator
from typing import Any

import torch

from ._job import Task
from ._torch_batches import Batches

MakeOptimizer = Callable[..., torch.optim.Optimizer]

DEFAULT_STEP_SIZE = 0.1


def check_batches(local: Any, batch_size: int | None, epochs: int | None) -> None:
    """Raises ValueError if `local` contradicts the loader or the argument `epochs`."""
    if local.HasField("sgd") and local.sgd.batch_size != batch_size:
        raise ValueError(f"local.sgd.batch_size is {local.sgd.batch_size}, but the loader's "
                         f"batch_size is {batch_size}; they must be equal")
    if epochs is not None and epochs != (local.gd.steps or local.sgd.epochs):
        raise ValueError(f"epochs is {epochs}, but the run file's local section sets a different "
                         "number of epochs or steps; remove the argument epochs")


class Plan:
    """The batches that a client trains on in one round."""

    def __init__(self, batches: Batches, config: Any, epochs: int) -> None:
        self._batches, self._epochs = batches, epochs
        self._joined: list[torch.Tensor] = []
        self.steps: int | None = None  # None: as many as the epochs have
        self.rows: int | None = None  # of one epoch; None if they are not known in advance
        local = config.local
        if local.HasField("gd"):
            self._joined = batches.joined()
            self.rows = len(self._joined[1]) if self._joined else 0
            self.steps = local.gd.steps
        elif local.HasField("sgd"):
            count, self.rows = batches.count()
            self.steps = local.sgd.steps or max(1, math.floor(local.sgd.epochs * count + 0.5))
            self._epochs = math.ceil(self.steps / max(count, 1))
        elif size := batches.size():
            self.rows = size[1]

    def __iter__(self) -> Iterator[Any]:
        if self._joined:
            # A model may change its input in place.
            return ([part.clone() for part in self._joined] for _ in range(self.steps or 0))
        return itertools.islice(self._by_epoch(), self.steps)

    def _by_epoch(self) -> Iterator[Any]:
        for index in range(self._epochs) if self.steps is None else itertools.count():
            empty = True
            for batch in self._batches.epoch(index, self._epochs):
                empty = False
                yield batch
            if empty:
                raise ValueError("the loader has no batch for this client; check that drop_last or "
                                 "the sampler does not drop all rows, and that the loader can be "
                                 "iterated more than once")


class Stepper:
    """Takes the steps of one round, starting from the model's present parameters."""

    def __init__(self, model: torch.nn.Module, make: MakeOptimizer | None, task: Task,
                 steps: int | None) -> None:
        """Raises ValueError if the run file contradicts the optimizer that `make` returns."""
        self._local = task.config.local
        self._optimizer = _optimizer(model, make, task.config)
        if (rate := _step_size(task, steps)) is not None:
            for group in self._optimizer.param_groups:
                group["lr"] = rate
        self._model = model
        self._learned = [p for p in model.parameters() if p.requires_grad]
        self._start = [p.detach().clone() for p in self._learned if self._local.proximal]

    def step(self, loss: torch.Tensor) -> None:
        self._model.zero_grad()
        self._optimizer.zero_grad()
        for now, start in zip(self._learned, self._start):
            loss = loss + self._local.proximal / 2 * (now - start).square().sum()
        loss.backward()
        if self._local.HasField("clip_norm"):
            torch.nn.utils.clip_grad_norm_(self._learned, self._local.clip_norm)
        self._optimizer.step()


def _step_size(task: Task, steps: int | None) -> float | None:
    """Returns None if the run does not set it."""
    if "step_size" in task.values:
        return task.values["step_size"]
    if steps is None:
        return None
    schedule, t = task.config.local.step_size, task.round - 1
    rate: float = schedule.initial
    if schedule.HasField("over_steps"):
        rate /= steps
    elif schedule.HasField("over_rounds"):
        rate /= 1 + t / schedule.over_rounds.scale
    elif schedule.HasField("step_decay"):
        rate *= schedule.step_decay.factor ** sum(at <= t for at in schedule.step_decay.at_rounds)
    if t < schedule.warmup_rounds:
        rate *= (t + 1) / (schedule.warmup_rounds + 1)
    return rate


def _settings(config: Any) -> dict[str, tuple[str, Any]]:
    """Returns what the run sets, by the optimizer's keyword: the field and its value."""
    local = config.local
    settings: dict[str, tuple[str, Any]] = {}
    if local.HasField("step_size"):
        settings["lr"] = ("local.step_size.initial", local.step_size.initial)
    for value in config.round_values:
        if value.name == "step_size":
            settings["lr"] = ("step_size in round_values", value.initial)
    if local.momentum:
        settings["momentum"] = ("local.momentum", local.momentum)
    if local.weight_decay or local.HasField("adam_w"):
        settings["weight_decay"] = ("local.weight_decay", local.weight_decay)
    if local.HasField("adam_w"):
        settings["betas"] = ("local.adam_w", (local.adam_w.beta1, local.adam_w.beta2))
        settings["eps"] = ("local.adam_w.epsilon", local.adam_w.epsilon)
    return settings


def _optimizer(model: torch.nn.Module, make: MakeOptimizer | None,
               config: Any) -> torch.optim.Optimizer:
    settings = _settings(config)
    keywords = {key: value for key, (_, value) in settings.items()}
    kind = torch.optim.AdamW if config.local.HasField("adam_w") else torch.optim.SGD
    if make is None:
        return kind(model.parameters(), **{"lr": DEFAULT_STEP_SIZE, **keywords})
    # A class, or a partial of one, gets the settings that the user has left open.
    bound = functools.partial(make)
    accepted = inspect.signature(bound.func).parameters if inspect.isclass(bound.func) else ()
    optimizer = bound(model.parameters(), **{key: value for key, value in keywords.items()
                                             if key in accepted and key not in bound.keywords})
    for key, (path, value) in settings.items():
        if key != "lr" and not isinstance(optimizer, kind):
            raise ValueError(f"the run file sets {path}, which needs the optimizer "
                             f"{kind.__name__}, but the argument optimizer "
                             f"creates {type(optimizer).__name__}")
        for group in optimizer.param_groups:
            if group.get(key) != value:
                raise ValueError(f"{path} is {value}, but the optimizer's {key} is "
                                 f"{group.get(key)}; set it in only one place")
    return optimizer
