"""A PyTorch client's part of a run that protects rows or persons. python/TORCH.md specifies it."""

from __future__ import annotations

import contextlib
import functools
import itertools
import logging
import math
import pickle
import random
import secrets
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import torch

from . import _proto
from ._adapter import _is_set, require_measures
from ._bridge import describe
from ._job import Task
from ._private import UnitTask
from ._seeds import Secret, Stream, seeded
from ._torch_gradients import ClippedSum, ScratchBuffers, UnitBatch, UnitGradients, stack
from ._torch_layers import LayerGradients
from ._torch_measures import Meter, cancels_class_weights
from ._torch_mixing import check_behaviour, check_layers
from ._torch_objective import Loss, Objective
from ._torch_reach import check_loss_parameters
from ._torch_state import SharedState, Tensors, listed, run_name, tensor_like, to_array
from ._torch_steps import MakeOptimizer, local_settings_of
from ._torch_trial import can_use_layers, can_vectorize, check_hooks, check_reach, fill_zeros
from ._torch_units import Units
from ._wire import Parameters

_TRIED_UNITS = 32  # A run is refused if none of so many units works.
_REACHING_UNITS = 256  # A run is refused if a parameter gets a gradient from none of so many.
_MOST_GROUPS = 64  # of units that wait in memory for others like them

_GroupSize = Callable[[UnitBatch, int], int]  # for units like this one, with so many rows each

_log = logging.getLogger("parley")


class _Group(NamedTuple):
    """Units that have the likeness of `like`."""

    like: UnitBatch
    size: int
    stacked: Callable[[], Sequence[torch.Tensor]]  # returns copies, which the model may change
    units: Iterable[UnitBatch]

    @staticmethod
    def of(units: Sequence[UnitBatch]) -> _Group:
        return _Group(units[0], len(units), functools.partial(stack, units), units)


class PrivateRows:
    """Implements PrivateWork. Once it has accepted a run, no unit's data makes it fail."""

    def __init__(self, model: torch.nn.Module, loss: Loss | None, optimizer: MakeOptimizer,
                 train: Units, test: Units, *, shared: SharedState, epochs: int | None,
                 streams: Sequence[Stream], move: Callable[[], None]) -> None:
        """`streams` are the user's generators, and `move` puts the model on its device."""
        self._model, self._loss, self._optimizer = model, loss, optimizer
        self._train, self._test = train, test
        self._shared, self._epochs, self._streams, self._move = shared, epochs, streams, move
        self._objective = Objective(model, loss)
        self._tried: list[str] = []  # the trainable parameters at the last successful trial
        self._vectorized = self._by_layers = False
        self._warned = False

    def __call__(self, parameters: Parameters, task: Task) -> Mapping[str, Any]:
        assert isinstance(task, UnitTask)
        self._move()
        # A coordinator that knew the dropout masks could tell where a row is in its batch.
        with seeded(Secret(secrets.randbits(256)), self._streams, cpu_only=_has_only_cpu()), \
                self._shared.in_mode(training=task.kind != "evaluate_units"):
            if task.kind == "count_units":
                return self._count(task)
            trainable = self._load(parameters)
            if task.kind == "evaluate_units":
                return self._evaluate(task)
            return dict(zip(trainable, self._sum(list(trainable.values()), task)))

    def complete_run(self, config: Any, start: Mapping[str, Any] | None
                     ) -> tuple[dict[str, object], Mapping[str, Any] | None]:
        sets: dict[str, object] = {
            **local_settings_of(self._model, self._optimizer, _proto.RunConfig())}
        if config.local.WhichOneof("kind") in (None, "sgd"):
            sets["local.sgd.batch_size"] = self._train.batch_size()
            if self._epochs and not config.local.sgd.steps:
                sets["local.sgd.epochs"] = self._epochs
        if self._train.has_persons:
            sets["privacy.dp.unit_column"] = '"person"'
        if start is not None:
            tensors, trainable = Tensors(self._model), self._trainable()
            start = {name: values for name, values in start.items()
                     if name in trainable or name not in tensors.keys
                     or not np.array_equal(values, to_array(tensors.dense[tensors.keys[name]]))}
        return {path: value for path, value in sets.items() if not _is_set(config, path)}, start

    def _trainable(self) -> dict[str, torch.Tensor]:
        tensors = Tensors(self._model)
        return {run_name(key): tensors.dense[key] for key in sorted(tensors.trainable())}

    def _load(self, parameters: Parameters) -> dict[str, torch.Tensor]:
        """Sets the trainable parameters, and returns them."""
        trainable = self._trainable()
        _check_tensors(list(parameters), trainable)
        self._shared.borrow(trainable)
        with torch.no_grad():
            for name, own in trainable.items():
                own.copy_(tensor_like(own, parameters[name]))
        return trainable

    def _count(self, task: Task) -> Mapping[str, Any]:
        check_layers(self._model)
        check_hooks(self._model)
        self._check_run(task.config)
        counts = {"training_units": self._train.count(task), "held_out_units": 0}
        if self._tried != list(self._trainable()) and counts["training_units"]:
            self._try_training(task, counts["training_units"])
            self._tried = list(self._trainable())
        if task.config.evaluation.held_out:
            counts["held_out_units"] = self._test.count(task)
        if counts["held_out_units"]:
            self._load_initial()
            self._model.eval()
            buffers = ScratchBuffers(self._model)
            _, metrics = _first_that_works(
                "evaluate", counts["held_out_units"],
                lambda unit: self._measure(buffers, self._test.rows_of(unit, task)))
            require_measures(task.config, metrics)
        return counts

    def _check_run(self, config: Any) -> None:
        tensors = config.model.custom.spec.tensors
        if tensors:
            _check_tensors([tensor.name for tensor in tensors], self._trainable())
        if kept := [one.name for one in tensors if one.merge in (_proto.LOCAL, _proto.COPY)]:
            raise ValueError("privacy.dp protects rows only if all tensors are averaged, but "
                             f"these have the merge rule LOCAL or COPY: {listed(kept)}")
        if self._optimizer is None:
            return
        settings = local_settings_of(self._model, self._optimizer, config)
        settings.pop("local.step_size.initial", None)  # That has been compared.
        for path, value in settings.items():
            if functools.reduce(getattr, path.split("."), config) != value:
                raise ValueError("with privacy.dp, parley-client takes the steps that the run "
                                 f"file describes, but the optimizer needs {path}: {value}; set "
                                 "that, or remove the argument optimizer")

    def _load_initial(self) -> dict[str, torch.Tensor]:
        """Whether a trial succeeds is no secret, so it must not use a coordinator's weights."""
        return self._load(self._shared.own_weights(self._trainable()))

    def _try_training(self, task: Task, units: int) -> None:
        """Raises ValueError for a mistake that would otherwise leave only noise to send."""
        trainable = list(self._load_initial().values())
        gradients = UnitGradients(self._model, self._objective, trainable)
        quiet = contextlib.nullcontext()
        # The objective's first batch tells it whether a list holds rows or several inputs.
        with contextlib.suppress(Exception), gradients.buffers.fresh(), torch.no_grad():
            self._objective(self._train.batch(self._train.rows_of(0, task)[:1] * 4), quiet)

        def differentiate(unit: int) -> Any:
            batch = self._train.batch(self._train.rows_of(unit, task))
            total = ClippedSum(trainable, 1)
            total.add(gradients.of_one(batch))
            if not any(one.any() for one in total.totals):
                raise ValueError("the gradient is 0 or not finite; a loss that compares the rows "
                                 "of a batch, as contrastive and Cox losses do, cannot be used")
            return batch

        unit, batch = _first_that_works("train on", units, differentiate)
        row = self._train.rows_of(unit, task)[:1]
        check_behaviour(self._model, lambda copies: self._objective(
            self._train.batch(row * copies) if copies > 1 else batch, quiet))
        with gradients.buffers.fresh(), torch.enable_grad():
            check_loss_parameters(self._model, self._loss, self._objective(batch, quiet))
            if cancels_class_weights(self._objective, batch):
                raise ValueError("privacy.dp computes the loss of each row alone, where a mean "
                                 "cancels the class weights; give the loss reduction=\"sum\"")
        check_hooks(self._model)  # The model may have registered them as it ran.
        try:
            fill_zeros(self._trainable())
            check_reach(gradients, self._trainable(),
                        itertools.chain([batch], self._spread_batches(task, units)))
            # vmap would share the random numbers of Python and NumPy among units.
            self._vectorized, self._by_layers, before = False, False, self._random_states()
            with contextlib.suppress(Exception):
                gradients.of_alike([UnitBatch(batch)] * 2)
                self._vectorized = (self._random_states() == before
                                    and can_vectorize(self._model, gradients, batch))
                self._by_layers = self._vectorized and can_use_layers(
                    self._model, gradients,
                    lambda: LayerGradients(self._model, self._loss, trainable), UnitBatch(batch))
        finally:
            self._load_initial()

    def _spread_batches(self, task: Task, units: int) -> Iterator[Any]:
        """Yields the batches of units from all over the data set, which may be sorted."""
        for unit in np.linspace(0, units - 1, min(units, _REACHING_UNITS), dtype=int).tolist():
            try:
                batch = self._train.batch(self._train.rows_of(unit, task))
            except Exception:
                continue
            yield batch

    def _random_states(self) -> bytes:
        states = [stream.get_state() for stream in self._streams]
        return pickle.dumps([random.getstate(), np.random.get_state(),
                             *(state for state in states if not torch.is_tensor(state))])

    def _sum(self, trainable: Sequence[torch.Tensor], task: UnitTask) -> list[Any]:
        gradients = UnitGradients(self._model, self._objective, trainable)
        total = ClippedSum(trainable, task.clip_norm)
        at_once, batch_size = gradients.at_once(), self._train.batch_size()
        layers = None
        if self._by_layers:
            with contextlib.suppress(Exception):  # The model may have changed since the trial.
                layers = LayerGradients(self._model, self._loss, trainable)

        def most(like: UnitBatch, rows: int) -> int:
            few = layers.few_rows if layers and layers.takes(like) else 1
            return min(at_once, max(few, batch_size // rows)) if self._vectorized else 1

        table = self._vectorized and self._train.is_table()
        for group in self._table_groups(task, most) if table else self._groups(task, most):
            task.check()
            left_out = None
            if group.size > 1:
                with contextlib.suppress(Exception):  # The loop below finds the unit at fault.
                    left_out = total.add(
                        layers.of_stacked(group.stacked()) if layers and layers.takes(group.like)
                        else gradients.of_stacked(group.like, group.stacked()))
            for unit in group.units if left_out is None else ():
                try:
                    left_out = total.add(gradients.of_one(unit.batch)) or left_out
                except Exception as error:
                    self._skip(describe(error))
            if left_out:
                self._skip("its gradient is not finite")
        return [one.cpu().numpy() for one in total.totals]

    def _table_groups(self, task: UnitTask, most: _GroupSize) -> Iterator[_Group]:
        """Yields groups whose units are read together, unless they are needed one by one."""
        for like, _ in itertools.islice(self._read(task.units, task), 1):
            size = most(like, 1)
            for start in range(0, len(task.units), size):
                units = task.units[start:start + size]
                yield _Group(like, len(units), functools.partial(self._train.stacked, units, task),
                             (unit for unit, _ in self._read(units, task)))

    def _groups(self, task: UnitTask, most: _GroupSize) -> Iterator[_Group]:
        """Reads each unit alone, and yields groups of alike ones."""
        waiting: dict[Hashable, list[UnitBatch]] = {}
        for unit, rows in self._read(task.units, task):
            group = waiting.setdefault(unit.likeness, [])
            group.append(unit)
            if len(group) >= most(unit, rows):
                yield _Group.of(waiting.pop(unit.likeness))
            elif len(waiting) > _MOST_GROUPS:
                yield _Group.of(waiting.pop(next(iter(waiting))))
        yield from map(_Group.of, waiting.values())

    def _read(self, units: Sequence[int], task: Task) -> Iterator[tuple[UnitBatch, int]]:
        """Yields each unit that can be read, with its number of rows."""
        for index in units:
            rows = self._train.rows_of(index, task)
            try:
                yield UnitBatch(self._train.batch(rows)), len(rows)
            except Exception as error:
                self._skip(describe(error))

    def _evaluate(self, task: UnitTask) -> Mapping[str, Any]:
        buffers, results = ScratchBuffers(self._model), []
        for unit in task.units:
            task.check()
            try:
                results.append(self._measure(buffers, self._test.rows_of(unit, task)))
            except Exception as error:
                results.append({})
                self._skip(describe(error))
        return {"unit_losses": [one.get("loss", math.inf) for one in results],
                "unit_accuracies": [one.get("accuracy", 0) for one in results]}

    def _measure(self, buffers: ScratchBuffers, rows: Sequence[int]) -> dict[str, float]:
        meter = Meter(self._objective, accuracy=True)
        with buffers.fresh(), torch.no_grad():
            meter(self._test.batch(rows))
        return meter.metrics()

    def _skip(self, why: str) -> None:
        """A failure would tell the coordinator that a certain unit was drawn."""
        if not self._warned:
            self._warned = True
            _log.warning("skipping a row or person, and from now on all others that fail: %s", why)


def _has_only_cpu() -> bool:
    return hasattr(torch, "accelerator") and not torch.accelerator.is_available()


def _check_tensors(names: Sequence[str], trainable: Mapping[str, Any]) -> None:
    if missing := sorted(set(trainable) - set(names)):
        raise ValueError(f"the run lacks trainable tensors: {listed(missing)}")
    if others := [name for name in names if name not in trainable]:
        raise ValueError(
            "with privacy.dp for rows, only trainable parameters travel, and tied ones once, but "
            f"the run also has {listed(others)}; leave these out of the run's start")


def _first_that_works(verb: str, units: int, attempt: Callable[[int], Any]) -> tuple[int, Any]:
    """Returns a unit and its result, or raises ValueError with the first unit's error."""
    errors = []
    for unit in range(min(units, _TRIED_UNITS)):
        try:
            return unit, attempt(unit)
        except Exception as error:
            errors.append(error)
    _log.error("cannot %s a single row or person", verb, exc_info=errors[0])
    raise ValueError("privacy.dp passes each row or person to the model as a batch of its own, "
                     f"but this client cannot {verb} any of its first {len(errors)}: "
                     f"{describe(errors[0])}")
