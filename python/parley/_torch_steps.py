"""The run file's `local` for a PyTorch model. The formulas are those of run.proto."""

from __future__ import annotations

import contextlib
import copy
import functools
import inspect
import itertools
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Any, Union

import torch

from . import _proto
from ._job import Shift, Task
from ._moments import without_moments
from ._torch_batches import Batches, batch_size_of, is_stream, length_of, no_batch
from ._torch_cursor import Cursor
from ._torch_measures import Meter
from ._torch_moments import has_moments
from ._torch_objective import map_tensors, rows_of
from ._torch_precision import FullPrecision
from ._torch_schedule import check_unscheduled
from ._torch_sgd import Sgd
from ._torch_state import Tensors, tensor_like
from ._wire import Parameters

MakeOptimizer = Union[Callable[..., torch.optim.Optimizer], torch.optim.Optimizer, None]

DEFAULT_STEP_SIZE = 0.1
_GUESSED_BATCHES = 100


def check_batches(local: Any, batch_size: int | None, epochs: int | None) -> None:
    """Raises ValueError if `local` contradicts the loader or the argument `epochs`."""
    if local.HasField("sgd") and local.sgd.batch_size != batch_size:
        raise ValueError(f"local.sgd.batch_size is {local.sgd.batch_size}, but the loader's "
                         f"batch_size is {batch_size}; they must be equal" + (
                             "" if batch_size else ". A custom loader or batch_sampler can state "
                             "it in an attribute batch_size"))
    if epochs is not None and epochs != (local.gd.steps or local.sgd.epochs):
        raise ValueError(f"epochs is {epochs}, but the run file's local section sets a different "
                         "number of epochs or steps; remove the argument epochs")


def check_optimizer(model: torch.nn.Module, make: MakeOptimizer) -> None:
    """Raises TypeError or ValueError if the argument `optimizer` cannot train the model."""
    if isinstance(make, torch.optim.Optimizer):
        own = set(model.parameters())
        if any(p not in own for group in make.param_groups for p in group["params"]):
            raise ValueError("the optimizer has parameters that are not the model's, so they "
                             "would not be averaged; create it from this model's parameters")
    elif make is not None and not callable(make):
        raise TypeError("optimizer must be an optimizer, or a class or function that creates "
                        f"one, not {type(make).__name__}")


def class_of(model: torch.nn.Module, make: MakeOptimizer) -> Any:
    """Returns the class of the argument `optimizer`, if possible without creating one."""
    function = make.func if isinstance(make, functools.partial) else make
    if inspect.isclass(function):
        return function
    return _kind_of(_optimizer(model, make, _proto.RunConfig()))


def check_scaffold(model: torch.nn.Module, make: MakeOptimizer, config: Any) -> None:
    """Raises ValueError unless the optimizer takes the plain steps that SCAFFOLD assumes."""
    optimizer = _optimizer(model, make, config)
    groups = optimizer.param_groups
    if _kind_of(optimizer) is not torch.optim.SGD:
        fault = f"is {type(optimizer).__name__}"
    elif setting := next((key for key in ("momentum", "maximize")
                          if any(group.get(key) for group in groups)), None):
        fault = f"sets {setting}"
    elif len({float(group["lr"]) for group in groups}) > 1:
        fault = "has groups with different step sizes"
    else:
        return
    raise ValueError("aggregation.scaffold needs plain SGD with one step size, but the "
                     f"optimizer {fault}")


def check_fed_nova(model: torch.nn.Module, make: MakeOptimizer, config: Any) -> None:
    """Raises ValueError unless the optimizer takes the steps that the coordinator assumes."""
    optimizer = _optimizer(model, make, config)
    if _kind_of(optimizer) is not torch.optim.SGD or any(
            group["momentum"] != config.local.momentum or group.get("nesterov")
            or group.get("dampening") for group in optimizer.param_groups):
        raise ValueError("aggregation.fed_nova needs SGD with the momentum that local.momentum "
                         "states, without Nesterov's step or dampening; remove the argument "
                         "optimizer")


def local_settings_of(model: torch.nn.Module, make: MakeOptimizer, config: Any) -> dict[str, float]:
    """Returns, by path, the fields of `local` with which parley-client takes the optimizer's
    steps. Raises ValueError if there are none, or if they contradict the run file."""
    optimizer = _optimizer(model, make, config)
    kind, (group, *others) = _kind_of(optimizer), optimizer.param_groups
    keys = {torch.optim.SGD: ("momentum",), torch.optim.AdamW: ("betas", "eps"),
            torch.optim.Adam: ("betas", "eps")}.get(kind)
    unsupported = ["nesterov", "dampening", "maximize", "amsgrad",
                   *["weight_decay"] * (kind is torch.optim.Adam)]
    stepped = {p for one in optimizer.param_groups for p in one["params"]}
    if keys is None:
        fault = f"is {kind.__name__}; use SGD, Adam or AdamW"
    elif key := next((key for key in unsupported
                      if any(one.get(key) for one in optimizer.param_groups)), None):
        fault = f"sets {key}; remove that" + ", or use AdamW" * (key == "weight_decay")
    elif any(one[key] != group[key] for one in others for key in ("lr", "weight_decay", *keys)):
        fault = "has groups with different settings; use one group"
    elif any(getattr(optimizer, f"_optimizer_step_{at}_hooks", None) for at in ("pre", "post")):
        fault = "has step hooks, which those steps would not call; remove them"
    elif any(p.requires_grad and p not in stepped for p in model.parameters()):
        fault = "lacks some trainable parameters; freeze those with requires_grad_(False)"
    else:
        own = ({"momentum": group["momentum"]} if kind is torch.optim.SGD else
               {"adam_w.beta1": group["betas"][0], "adam_w.beta2": group["betas"][1],
                "adam_w.epsilon": group["eps"]})
        own |= {"step_size.initial": group["lr"], "weight_decay": group["weight_decay"]}
        return {f"local.{name}": float(value) for name, value in own.items()
                if value or name.startswith("adam_w")}
    raise ValueError(f"with privacy.dp, parley-client takes the steps, but the optimizer {fault}")


def check_opacus(model: torch.nn.Module, make: MakeOptimizer, config: Any) -> None:
    """Raises ValueError if Opacus would add no noise, or would not honour a setting."""
    if any(hasattr(p, "grad_sample") for p in model.parameters()) and _kind_of(
            _optimizer(model, make, config)).__module__.startswith("torch.optim."):
        raise ValueError("the model is prepared for Opacus, but the optimizer is a plain one that "
                         "neither clips nor adds noise; pass the optimizer that make_private "
                         "returned as the argument optimizer")
    if config.local.HasField("gd"):
        raise ValueError("local.gd joins all batches into one, but Opacus accounts for the "
                         "loader's batches; remove the section local from the run file")
    if config.local.keep_optimizer_state and config.privacy.HasField("secure_sum"):
        raise ValueError("with local.keep_optimizer_state, the coordinator could repeat a secure "
                         "sum with another state and the same noise from Opacus; remove that "
                         "setting from the run file")
    for name in ("proximal", "clip_norm"):
        if getattr(config.local, name):
            raise ValueError(f"local.{name} would have no effect, because Opacus replaces the "
                             "gradient with its own; remove it from the run file")


class Plan:
    """The batches that a client trains on in one round.

    Attributes:
        steps: Their number, or None if it is that of whole epochs and is not needed in advance.
        start: The number of batches before them, if the round continues an earlier one.
    """

    def __init__(self, loader: Any, batches: Batches, cursor: Callable[[], Cursor], task: Task,
                 epochs: int | None) -> None:
        """Raises ValueError if the run file needs a length that the loader lacks.

        Without `epochs`, the client follows the run's equal_steps.
        """
        self._batches, self._task, self._epochs = batches, task, epochs or 1
        self._loader = loader
        self._cursor: Cursor | None = None
        self._joined: Any = None
        self._ahead: list[Any] | None = None
        self._short_rows = 0
        self.steps: int | None = None
        self.start: int | None = None
        local, size = task.config.local, batches.size()
        self._size, self._rows = size, size[1] if size else None
        self._unbounded = length_of(loader) is None or is_stream(loader) and not size
        # Whether another pass over the loader is finite, and takes no batches from the training.
        self.rereads = not self._unbounded and not is_stream(loader)
        equal = int(task.values.get("local_steps", 0)) if task.config.equal_steps else 0
        if local.HasField("gd"):
            self._joined, self._rows = batches.joined()
            self.steps = local.gd.steps
        elif equal and epochs is None and size and equal != size[0]:
            self.steps = equal
            self._cursor = cursor()
            self.start = self._cursor.seek(task, self.steps)
        elif local.sgd.steps or local.sgd.epochs % 1:
            if not local.sgd.steps and is_stream(loader) and length_of(loader) is None:
                raise ValueError(f"local.sgd.epochs is {local.sgd.epochs}, but a fraction of an "
                                 "epoch is unknown for a stream without a length; set "
                                 "local.sgd.steps, or give the stream a method __len__")
            self.steps = local.sgd.steps or max(
                1, math.floor(local.sgd.epochs * batches.count() + 0.5))
            self._cursor = cursor()
            self.start = self._cursor.seek(task, self.steps)
        elif local.HasField("sgd"):
            self._epochs = int(local.sgd.epochs) or 1
            if size or local.step_size.HasField("over_steps"):
                self.steps = max(1, self._epochs * (size[0] if size else batches.count()))

    def __iter__(self) -> Iterator[Any]:
        if self._joined is not None:
            # A model may change its input in place.
            return (map_tensors(self._joined, copy.deepcopy) for _ in range(self.steps or 0))
        if self._ahead is not None:
            return iter(self._ahead)
        if self._cursor is not None:
            return self._cursor.take(self._task, self.steps or 0)
        return itertools.islice(self._by_epoch(), self.steps)

    def skip_short_batch(self) -> None:
        """Leaves out an epoch's last batch if it has one row, or under a quarter of a batch."""
        size = batch_size_of(self._loader)
        if size and self._size and self._size[0] > 1 and self.expected_steps() > 1:
            rows = self._size[1] % size
            self._short_rows = rows if rows < max(2, size / 4) else 0

    def taken_steps(self) -> int:
        """Returns expected_steps without the batches that are left out."""
        steps = self.expected_steps()
        if not self._short_rows or not self._size:
            return steps
        return steps - ((self.start or 0) % self._size[0] + steps) // self._size[0]

    def skips(self, index: int, batch: Any) -> bool:
        """Returns whether the round's batch with this index is left out."""
        if not self._short_rows or not self._size:
            return False
        is_last = ((self.start or 0) + index + 1) % self._size[0] == 0
        return is_last and rows_of(batch) == self._short_rows

    def read_ahead(self) -> Iterator[Any] | None:
        """Returns copies of the round's batches if the loader may be endless, and else None."""
        if self._cursor is None or not self._unbounded:
            return None
        self._ahead = list(self)
        return (map_tensors(batch, copy.deepcopy) for batch in self._ahead)

    def weight(self, meter: Meter) -> float:
        """Returns the labelled rows of an epoch, after `meter` has seen the round's batches."""
        labelled = max(1, meter.labelled)
        if self._size and self._joined is None:
            return labelled * self._size[0] / meter.batches if meter.has_graphs else self._size[1]
        rows = self._rows or (self._cursor.rows() if self._cursor else meter.rows / self._epochs)
        return rows * (labelled / max(1, meter.rows))

    def expected_steps(self) -> int:
        """Returns the round's steps. For a loader without a length, it is only a guess."""
        if self.steps is None and self._size is None:
            return self._epochs * (length_of(self._loader) or _GUESSED_BATCHES)
        return self.steps or self._epochs * self._batches.count()

    def scheduler_steps(self, interval: str) -> Iterator[int]:
        """Yields, for each batch, the steps that a scheduler has taken since the run began.

        They depend on the round, so a client that was not selected does not fall behind. An epoch
        moves the schedule as far as one over the user's whole loader would, although this client
        may have a part of its rows, or take the run's equal steps.
        """
        local, whole = self._task.config.local, length_of(self._loader)
        if local.HasField("gd") or local.sgd.steps and interval == "batch":
            steps = self.steps or 1
            span = Fraction(steps)
        elif whole is None:
            raise ValueError("the scheduler needs the length of an epoch, but the loader has none; "
                             "give it a method __len__, or set local.sgd.steps and "
                             'scheduler_interval="batch"')
        else:
            own = max(1, self._batches.count())
            steps = self.steps or self._epochs * own
            span = Fraction(steps, own) if local.sgd.steps or local.sgd.epochs % 1 else Fraction(
                self._epochs)
            span *= max(1, whole) if interval == "batch" else 1
        before = (self._task.round - 1) * steps
        return (span * taken // steps for taken in itertools.count(before))

    def _by_epoch(self) -> Iterator[Any]:
        for index in range(self._epochs) if self.steps is None else itertools.count():
            empty = True
            for batch in self._batches.epoch(index, self._epochs):
                empty = False
                yield batch
            if empty:
                raise no_batch(self._task)


@contextlib.contextmanager
def restoring(make: MakeOptimizer) -> Iterator[None]:
    """Restores the state and the settings of a user's optimizer after a round."""
    if not isinstance(make, torch.optim.Optimizer):
        yield
        return
    before = copy.deepcopy(make.state_dict())
    make.load_state_dict(make.state_dict())  # moves its state to the parameters' device
    try:
        yield
    finally:
        make.load_state_dict(before)


class Stepper:
    """Takes the steps of one round, starting from the model's present parameters."""

    def __init__(self, model: torch.nn.Module, make: MakeOptimizer, task: Task,
                 steps: int | None, parameters: Parameters) -> None:
        """Raises ValueError if the run file contradicts the optimizer."""
        local = task.config.local
        self._proximal = local.proximal
        self._clip_norm = local.clip_norm if local.HasField("clip_norm") else None
        self._model, self._parameters = model, list(model.parameters())
        self.optimizer = _optimizer(model, make, task.config)
        if hasattr(self.optimizer, "_step_skip_queue"):
            # Opacus's BatchMemoryManager notes where batches end whenever its loader is read. Notes
            # from a cancelled task or a measurement would let a row count twice in one step.
            vars(self.optimizer).update(_step_skip_queue=[], _is_last_step_skipped=False)
        groups = self.optimizer.param_groups
        self._rate = _step_size(task, steps)
        _, self._initial_rate = _settings(task.config).get("lr", ("", 0))
        self.follow(groups)
        self._learned = [p for p in self._parameters if p.requires_grad]
        self._start = [p.detach().clone() for p in self._learned if self._proximal]
        self._correction = _by_parameter(model, task.correction)
        self._shift: dict[torch.Tensor, torch.Tensor] = {}
        self._share_at, self._steps = Shift({}, 0).share, 1
        self._shifted = 0.0  # The share of the shift that the parameters have got.
        self.step_size = float(groups[0]["lr"]) if self._correction else 0.0  # for SCAFFOLD
        self._needs_closure = type(self.optimizer) is not Sgd and _needs_closure(self.optimizer)
        # These optimizers compute gradients within their step, in the model's own types.
        plain = not self._needs_closure and not hasattr(self.optimizer, "_step_skip_queue")
        self._precise = FullPrecision(model, self._learned, parameters if plain else {})

    def follow(self, settings: Sequence[Mapping[str, Any]]) -> None:
        """Gives each parameter group its settings, such as a scheduler's. The run's own schedule
        scales their step sizes."""
        for group, own in zip(self.optimizer.param_groups, settings):
            group.update(own)
            if self._rate is not None:
                initial = self._initial_rate
                group["lr"] = self._rate * (own["lr"] / initial) if initial else self._rate

    def take_shift(self, task: Task, steps: int) -> None:
        """Spreads the correction of this site's drift over the round's steps, if there is one."""
        kind, shift = _kind_of(self.optimizer), task._rounds.shift
        if shift is not None and steps > 0 and (kind is torch.optim.SGD or has_moments(kind)):
            self._shift = _by_parameter(self._model, shift.tensors)
            self._share_at, self._steps = shift.share, steps
            task._rounds.took_shift = True

    def _add_shift(self) -> None:
        """Also sums up the mean step size."""
        rate = max(float(group["lr"]) for group in self.optimizer.param_groups)
        self.step_size += rate / self._steps
        self._move(self._share_at(rate) / self._steps)

    def remove_shift(self) -> None:
        """Leaves only the optimizer's steps in the parameters. Call it within full_precision."""
        if self._shift:
            self._move(-self._shifted)

    def _move(self, share: float) -> None:
        self._shifted += share
        with torch.no_grad():
            torch._foreach_add_(list(self._shift), list(self._shift.values()), alpha=share)

    def clear_gradients(self) -> None:
        for parameter in self._parameters:
            parameter.grad = None

    def full_precision(self) -> contextlib.AbstractContextManager[None]:
        """Within this block, 16-bit parameters have the float32 values that the steps gave them."""
        return self._precise.swapped_in(self.optimizer)

    def step(self, first: Callable[[], torch.Tensor], again: Callable[[], torch.Tensor]) -> None:
        """Both functions compute the batch's loss. Optimizers such as LBFGS call `again`."""
        if self._needs_closure:
            losses = itertools.chain([first], itertools.repeat(again))
            self.optimizer.step(lambda: self._differentiate(next(losses)()))
        else:
            self._differentiate(first())
            with self.full_precision():
                self.optimizer.step()
                if self._shift:
                    self._add_shift()

    def _differentiate(self, loss: torch.Tensor) -> torch.Tensor:
        if type(self.optimizer) is Sgd:
            self.clear_gradients()
        else:  # Opacus overrides both methods.
            self._model.zero_grad()
            self.optimizer.zero_grad()
        for now, start in zip(self._learned, self._start):
            loss = loss + self._proximal / 2 * (now - start).abs().square().sum()
        loss.backward()
        for now, correction in self._correction.items():
            now.grad = correction.clone() if now.grad is None else correction + now.grad
        if self._clip_norm is not None:
            torch.nn.utils.clip_grad_norm_(self._learned, self._clip_norm)
        return loss


def _needs_closure(optimizer: torch.optim.Optimizer) -> bool:
    closure = inspect.signature(optimizer.step).parameters.get("closure")
    return closure is not None and closure.default is closure.empty


def _kind_of(optimizer: Any) -> Any:
    return torch.optim.SGD if type(optimizer) is Sgd else type(optimizer)


def _by_parameter(model: torch.nn.Module,
                  arrays: Mapping[str, Any] | None) -> dict[torch.Tensor, torch.Tensor]:
    """Returns the array of each trainable parameter, as a tensor like that parameter."""
    if arrays is None:
        return {}
    tensors = Tensors(model)
    own = {name: tensors.dense[tensors.keys[name]] for name in without_moments(arrays)}
    return {p: tensor_like(p, arrays[name]).to(p.device, p.dtype)
            for name, p in own.items() if p.requires_grad}


def _step_size(task: Task, steps: int | None) -> float | None:
    """Returns None if the run does not set it."""
    if "step_size" in task.values:
        return task.values["step_size"]
    if task.config.local.WhichOneof("kind") is None:
        return None
    schedule, t = task.config.local.step_size, task.round - 1
    rate: float = schedule.initial
    if schedule.HasField("over_steps"):
        rate /= steps or 1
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


def _stated(group: Mapping[str, Any], key: str) -> list[Any]:
    """Returns a setting as the user has stated it, before a scheduler changed it."""
    scheduled = [group[name] for name in ("initial_lr", "max_lr") if key == "lr" and name in group]
    return scheduled or [group.get(key)]


def _optimizer(model: torch.nn.Module, make: MakeOptimizer, config: Any) -> torch.optim.Optimizer:
    settings = _settings(config)
    keywords = {key: value for key, (_, value) in settings.items()}
    kind = torch.optim.AdamW if config.local.HasField("adam_w") else torch.optim.SGD
    if make is None:
        # The files of a kept state are those of PyTorch's optimizers.
        default = kind if kind is not torch.optim.SGD or config.local.keep_optimizer_state else Sgd
        return default(model.parameters(), **{"lr": DEFAULT_STEP_SIZE, **keywords})
    if isinstance(make, torch.optim.Optimizer):
        optimizer = make
    else:
        # A class, or a partial of one, gets the settings that the user has left open.
        bound = functools.partial(make)
        accepted = inspect.signature(bound.func).parameters if inspect.isclass(bound.func) else ()
        optimizer = bound(model.parameters(), **{key: value for key, value in keywords.items()
                                                 if key in accepted and key not in bound.keywords})
        check_unscheduled(optimizer)
    for key, (path, value) in settings.items():
        # Without weight decay, Adam and AdamW are the same.
        same = (kind is torch.optim.AdamW and type(optimizer) is torch.optim.Adam
                and not config.local.weight_decay)
        if key != "lr" and not (same or isinstance(optimizer, kind)):
            raise ValueError(f"the run file sets {path}, which needs the optimizer "
                             f"{kind.__name__}, but the argument optimizer "
                             f"gives {type(optimizer).__name__}")
        values = [one for group in optimizer.param_groups for one in _stated(group, key)]
        if value not in values:
            raise ValueError(f"{path} is {value}, but the optimizer's {key} is "
                             f"{' or '.join(map(str, values))}; make them equal, or set it in "
                             "only one place")
    return optimizer
