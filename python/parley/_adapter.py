"""What the clients of parley.torch, parley.sklearn and parley.flower have in common."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import numbers
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

import numpy as np
import xxhash

from ._client import Client
from ._dial import Mismatch
from ._job import Evaluate, Task, Train
from ._moments import with_moments
from ._private import PrivateWork
from ._run_scope import advance_generation, run_scope
from ._scales import Sample
from ._wire import Parameters

FURTHER = "measures other than loss and accuracy"
# What parley-client computes from a client's predictions.
CLASS_MEASURES = ("balanced_accuracy", "f1", "auc", "average_precision", "ece",
                  "calibration_error", "brier", FURTHER)
REAL_MEASURES = ("rmse", "mae", "r2", FURTHER)


class Adapter(Client):
    """A client that parley.torch, parley.sklearn or parley.flower created.

    No user code sees the run file, so this client applies or refuses each setting itself.
    """

    def __init__(self, train: Train, evaluate: Evaluate | None, options: Mapping[str, Any], *,
                 sgd: Mapping[str, int] | None = None, layout: Mapping[str, Any] | None = None,
                 select: Callable[[Collection[str]], Mapping[str, Any]] | None = None,
                 start: Callable[[bool], Mapping[str, Any]] | None = None,
                 complete: Callable[[Parameters, Collection[str]], Parameters] | None = None,
                 model_params: Callable[[], Mapping[str, str]] = dict, adds_noise: bool = False,
                 private: PrivateWork | None = None, preload: Callable[[], object] | None = None,
                 frozen: Callable[[bool], tuple[set[int], str]] | None = None,
                 device: str | None = None, portable_model: object = None,
                 exclusive: object = None, seeds_itself: bool = False,
                 adaptive: Callable[[bool], Sequence[str]] = lambda _: (),
                 chooses_steps: bool = False, sample: Callable[[bool], Sample] = lambda _: {},
                 has_final_loss: bool = False, corrects_drift: bool = False,
                 **own: Any) -> None:
        """
        options, own: the user's and the adapter's arguments for Client.
        sgd: the values that parley.run uses for fields that `local.sgd` leaves out.
        layout: what the parameters mean, such as the classes. Clients that differ in an entry
            stop the run.
        select: returns the initial parameters for a run that has tensors of these names.
        start: returns the parameters that a run starts from by default. Its argument is true if
            the clients' `model_params` differ, so that nothing can stay at the sites.
        complete: adds the tensors that did not travel to the result of a run with these tensors.
        model_params: returns what parley.run and parley.serve add to model.custom.params.
        adds_noise: the client is known to add noise for privacy, so parley.run seeds it secretly.
        private: does the client's part of a run that protects rows.
        preload: imports what the client will need, so that forked workers share it.
        frozen: returns the numbers of elements that a run of this model may have, and the
            fingerprint of what then stays at the sites. It is told whether that will be compared.
        device: where the client computes, such as "cpu" or "cuda", if that is known.
        portable_model: the client's model, if it costs little to do each task in another process.
        exclusive: an object with the client's data and state, which no other client may have.
        seeds_itself: `train` and `evaluate` seed the global generators for each task.
        adaptive: returns the names of the tensors whose optimizer has moments to share, given
            whether the run file has local.adam_w.
        has_final_loss: as in Workbench.
        corrects_drift: `train` applies the run's correct_drift.
        chooses_steps: `train` ignores the run's equal_steps.
        sample: returns some of the rows' real numbers, given whether that may take a while.
        """
        for name in ("data", "target", "features", "check"):
            if name in options:
                raise TypeError(f"the argument {name} is supported only by parley.Client, not by "
                                "the clients of parley.torch, parley.sklearn and parley.flower")
        super().__init__(train, evaluate, **own, **options)
        self.sgd = sgd or {}
        self.layout = layout or {}
        self.start, self.complete = start, complete
        self._model_params, self.adds_noise = model_params, adds_noise
        self.private, self.preload, self._frozen = private, preload, frozen
        self.device, self.portable_model = device, portable_model
        self.exclusive, self.seeds_itself = exclusive, seeds_itself
        self.adaptive, self.chooses_steps, self.sample = adaptive, chooses_steps, sample
        self.corrects_drift = corrects_drift
        self._bench = dataclasses.replace(
            self._bench, select=select, private=private, has_final_loss=has_final_loss,
            check=functools.partial(_check_layout, self.layout, self._bench.check))

    @property
    def parameters(self) -> Mapping[str, Any] | None:
        """What a run starts from: a copy of the model's present weights, and for an optimizer
        such as Adam its moments, whose names begin with "parley.moments/"."""
        if self.start is None:
            return self._bench.initial
        advance_generation()
        return with_moments(self.start(False), self.adaptive(False))

    @property
    def model_params(self) -> Mapping[str, str]:
        return self._model_params()

    def _announce(self, compared: bool) -> list[str]:
        advance_generation()
        same = {what: _digest(values) for what, values in self.layout.items()}
        sizes = {sum(map(np.size, (self._bench.initial or {}).values()))} if same else set()
        if self._frozen is None:
            sizes |= {3 * size for size in sizes}  # A run may have two moments for each weight.
        else:
            sizes, frozen = self._frozen(compared)
            same |= {"frozen weights": frozen} if frozen else {}
        return [f"same:{size}:{what}={digest}" for size in sorted(sizes)
                for what, digest in same.items() if compared]

    def _running(self) -> contextlib.AbstractContextManager[None]:
        return run_scope(local=False)


def layout_params(layout: Mapping[str, Any]) -> dict[str, str]:
    """Returns the entries of model.custom.params with which a run requires this layout."""
    return {f"{what}_fingerprint": _digest(values) for what, values in layout.items()}


def _check_layout(layout: Mapping[str, Any], check: Callable[[Any], None] | None,
                  config: Any) -> None:
    for what, (key, own) in zip(layout, layout_params(layout).items()):
        if config.model.custom.params.get(key, own) != own:
            raise Mismatch(f"this client's {what} differ from those of the client that the run "
                           "was started from; use the same ones, in the same order")
    if check is not None:
        check(config)


def _digest(names: Sequence[Any]) -> str:
    """Labels that are equal in Python, such as 1, 1.0 and True, give the same digest."""
    plain = [float(name) if isinstance(name, numbers.Real) else str(name) for name in names]
    return str(xxhash.xxh3_64_hexdigest(repr(plain).encode()))


def default_start(clients: Sequence[Client]) -> Mapping[str, Any] | None:
    """Returns the first client's parameters, for a run of these clients."""
    first = clients[0]
    if not isinstance(first, Adapter) or first.start is None:
        return first.parameters
    own = first.model_params
    return first.start(any(getattr(other, "model_params", {}) != own for other in clients))


def seed_of(task: Task, public: bool) -> int:
    """Returns the seed for a task's generators. `public` selects the run's seed instead of a
    Secret, except in parley.run, which makes its own choice."""
    secret = not public if task._secretly is None else task._secretly
    return task.secret_seed if secret else task.seed


def check_epochs(epochs: Any) -> None:
    if not isinstance(epochs, numbers.Integral) or int(epochs) < 1:
        raise ValueError(f"epochs is {epochs!r}; it must be an integer >= 1")


def refuse_unsupported(config: Any, who: str, paths: Collection[str],
                       round_values: Collection[str] = ()) -> None:
    """Raises ValueError if the run sets a field in `paths` or one that no adapter supports,
    or has a round value that is not in `round_values`."""
    for path in (*paths, "data.prepare", "data.held_out_by_column", "data.held_out_by_class",
                 "model.exported", "diagnostics.direction_gap"):
        if _is_set(config, path):
            raise ValueError(f"the run file sets {path}, which {who} does not support")
    for value in config.round_values:
        if value.name not in round_values:
            raise ValueError(f'the run file sets "{value.name}" in round_values, which {who} '
                             'does not support')


def require_measures(config: Any, measured: Collection[str]) -> None:
    """Raises ValueError if the run depends on a measure of the clients' that is not in
    `measured`."""
    if config.evaluation.test_set or not config.evaluation.held_out:
        return
    needed = {f"stop.{field.name}": field.name for field, _ in config.stop.ListFields()
              if field.name not in ("rounds", "wall_seconds")}
    if config.checkpoints.best_by:
        measures = config.checkpoints.DESCRIPTOR.fields_by_name["best_by"].enum_type
        if best := measures.values_by_number.get(config.checkpoints.best_by):
            needed["checkpoints.best_by"] = best.name.lower()
    if name := config.checkpoints.best_by_metric.name:
        needed["checkpoints.best_by_metric"] = name
    if config.evaluation.measures:
        needed["evaluation.measures"] = FURTHER
    for path, name in needed.items():
        if name not in measured:
            reported = [one for one in measured if one != FURTHER]
            raise ValueError(f"the run file's {path} needs {name}, but this client reports only "
                             f"{', '.join(reported) or 'its number of rows'}")


def _is_set(message: Any, path: str) -> bool:
    for name in path.split("."):
        fields = {field.name: value for field, value in message.ListFields()}
        if name not in fields:
            return False
        message = fields[name]
    return True
