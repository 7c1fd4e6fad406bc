"""Use a PyTorch model as a client."""

from __future__ import annotations

import contextlib
import functools
import itertools
import logging
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Literal

import numpy as np
import torch
from torch.utils.data import DataLoader

from ._adapter import (CLASS_MEASURES, REAL_MEASURES, Adapter, check_epochs, refuse_unsupported,
                       require_measures, seed_of)
from ._client import Client
from ._job import (CLASS_CORRELATION, FINAL_LOSS, Evaluation, Task, Update, aims_at_pooled,
                   class_correlation, protects_rows, regression_means)
from ._loop.site import Site as Site, part as part, save as save  # noqa: F401
from ._missing_codes import find_codes, refuse_codes
from ._moments import SharedMoments, without_moments
from ._seeds import Secret, adds_noise, derive, seeded, streams_in
from ._torch_attributes import Attributes
from ._torch_batches import (Batches, batch_size_of, classes_of, divide, is_stream, length_of,
                             read as read_batches)
from ._torch_cursor import Cursor
from ._torch_measures import Meter
from ._torch_modes import batch_norms
from ._torch_moments import has_moments, sharing
from ._torch_norms import (adapting_norms, batches_for_offsets, corrects_norms, has_one_class,
                           keeping_offsets, measure_offsets, skips_short_batch)
from ._torch_objective import Loss, Objective, map_tensors
from ._torch_optimizer_state import continuing
from ._torch_private import PrivateRows
from ._torch_reach import check_loss_parameters
from ._torch_sample import columns_of, sample_of
from ._torch_schedule import Schedule, check_schedulable, check_scheduler
from ._torch_state import SharedState, Tensors, listed, to_array
from ._torch_steps import (MakeOptimizer, Plan, Stepper, check_batches, check_fed_nova,
                           check_opacus, check_optimizer, check_scaffold, class_of, restoring)
from ._torch_units import Units
from ._torch_verdict import (SETTLING_ROUNDS, DeadNetworkCheck, binary_predictions,
                             check_batch_norms, check_last_loss, is_judged)
from ._wire import Parameters

_UNSUPPORTED = ("local.exact_prox", "local.step_size.loss_normalised", "local.class_weight",
                "local.class_weights")
_FEATURES = ("local.clip_norm", "local.adam_w", "aggregation.scaffold", "aggregation.q_fed_avg",
             "local.keep_optimizer_state")


def client(model: torch.nn.Module, loss: Loss | None = None, loader: Iterable[Any] | None = None, *,
           test: Iterable[Any] | None = None, epochs: int | None = None,
           optimizer: MakeOptimizer = None, scheduler: Any = None,
           scheduler_interval: Literal["batch", "epoch"] | None = None,
           device: torch.device | str | int | None = None,
           reproducible: bool = False, persons: Collection[Any] | None = None,
           test_persons: Collection[Any] | None = None, **options: Any) -> Client:
    """Create a client that trains a PyTorch model.

    Only trainable parameters and buffers travel, tied ones once; the result's `parameters`
    has them. Every site must have the same frozen parameters.

    In Client.run, shuffling, dropout and noise come from a seed that only this client knows.
    parley.run uses the run's seed instead, unless the client uses Opacus. A run is refused if it
    contradicts an argument, or has a setting that this client cannot apply.

    If the run file has privacy.dp for rows or persons, this client only sums clipped gradients.
    parley-client draws the batches from the loader's data set, adds the noise and takes the
    steps; see docs/differential-privacy.md.

    Args:
        model: The model to train. A run starts from the weights that it has at that time. Layers
            in evaluation mode stay so, unless the whole model is in that mode.
        loss: Function of the model's output and the targets that returns the loss. Default:
            the model gets the targets too and returns its loss, as Hugging Face models do.
            Its trainable parameters, if any, must also be the model's.
        loader: DataLoader of this client's batches: (inputs, targets), longer tuples, or dicts.
            parley.run(client, clients=4) deals the rows that its sampler selects out to the
            clients at random. A round of local.sgd.steps continues where the last one stopped.
        test: DataLoader of the rows to evaluate on. Default: this client does not evaluate.
        epochs: Number of passes over the rows per round. Default: from the run file's `local`
            section, or else 1.
        optimizer: An optimizer, or a class or function that creates one from
            model.parameters(). The moments of Adam and its relatives are averaged with the
            weights. Other state carries over from round to round only if the run file sets
            local.keep_optimizer_state.
            Default: from `local`, or else SGD with a step size of 0.1.
        scheduler: A learning-rate scheduler, whose optimizer is then the default. The schedule
            continues from round to round.
        scheduler_interval: "batch" or "epoch": how often a plain training loop would call
            scheduler.step(). A scheduler requires it.
        device: Where to train, such as "cuda". The model is moved there for its first task.
            Default: where the model is. Batches are moved to the model's device.
        reproducible: Use the run's seed in Client.run too. The coordinator can then compute
            every random number, so noise protects nothing. This is refused with Opacus.
        persons: For each row of the loader's data set, the ID of its person. privacy.dp then
            protects all rows of a person together. Other runs ignore it.
        test_persons: The same for `test`.
        **options: Further arguments for parley.Client, such as name.

    Returns:
        A parley.Client.

    Raises:
        TypeError, ValueError: If an argument is invalid, or the model has nothing to train.

    Example:
        parley.torch.client(model, nn.CrossEntropyLoss(), loader).run("localhost:7070")
    """
    if loader is None:
        raise TypeError("the argument loader is missing; for a model that computes its own loss, "
                        "call parley.torch.client(model, loader=loader)")
    if epochs is not None:
        check_epochs(epochs)
    if optimizer is None:
        optimizer = getattr(scheduler, "optimizer", None)
    check_optimizer(model, optimizer)
    check_scheduler(scheduler, scheduler_interval, optimizer)
    site = _Trainer(model, loss, loader, test, epochs, optimizer, scheduler, scheduler_interval,
                    None if device is None else torch.device(device), reproducible)
    if site.adds_noise and reproducible:
        raise ValueError("reproducible=True would let the coordinator compute Opacus's noise; "
                         "remove it. To repeat an experiment on this machine, pass it to "
                         "parley.run instead")
    shared, sgd = site.shared, {"batch_size": batch_size_of(loader), "epochs": epochs}
    rows = PrivateRows(model, loss, optimizer, Units(loader, persons, "loader", "persons"),
                       Units(test, test_persons, "test", "test_persons"), shared=shared,
                       epochs=epochs, streams=site.streams, move=site.move)
    classes = classes_of(loader)
    preloads = optimizer is not None and (device is None or torch.device(device).type == "cpu")
    return Adapter(site.train, None if test is None else site.evaluate, options, parameters=shared,
                   features=_FEATURES, check=site.check, select=shared.select, start=shared.start,
                   complete=shared.complete, model_params=shared.model_params,
                   frozen=shared.announce, layout={"classes": classes} if classes else None,
                   adds_noise=site.adds_noise, private=rows, preload=_preload if preloads else None,
                   sgd={name: value for name, value in sgd.items() if value is not None},
                   device="cpu" if device is None else str(torch.device(device)),
                   seeds_itself=True, adaptive=site.adaptive,
                   sample=functools.partial(sample_of, loader),
                   chooses_steps=epochs is not None or site.adds_noise,
                   has_final_loss=site.has_final_loss, corrects_drift=True,
                   # Another worker would have to repeat all earlier steps of a scheduler.
                   portable_model=model if _seeks_quickly(loader) and scheduler is None else None)


def _seeks_quickly(loader: Iterable[Any]) -> bool:
    """Returns whether a round can continue where the last one stopped without an open iterator."""
    return (type(loader) is DataLoader and not loader.num_workers
            and not isinstance(loader.dataset, torch.utils.data.IterableDataset))


class _Trainer:
    """A client's functions. They keep nothing between tasks, so many clients can share them."""

    def __init__(self, model: torch.nn.Module, loss: Loss | None, loader: Iterable[Any],
                 test: Iterable[Any] | None, epochs: int | None, optimizer: MakeOptimizer,
                 scheduler: Any, interval: str | None, device: torch.device | None,
                 reproducible: bool) -> None:
        self._model, self._loss, self._loader, self._test = model, loss, loader, test
        self._epochs, self._optimizer = epochs, optimizer
        self._scheduler, self._interval = scheduler, interval
        self._device, self._reproducible = device, reproducible
        self._objective = Objective(model, loss)
        self.shared = SharedState.of(model)
        self.streams = list(streams_in(loader, test, model, loss).values())
        self._noise_streams = list(streams_in(optimizer).values())
        self.adds_noise = adds_noise(loader, model, loss, optimizer)
        rereads = length_of(loader) is not None and not is_stream(loader)
        self.has_final_loss = rereads and not self.adds_noise

    @functools.cached_property
    def _codes(self) -> str | None:
        # A loss of one's own may leave out the targets that have a code.
        takes_all = type(self._loss).__module__ == torch.nn.MSELoss.__module__
        return find_codes({what: values for what, values in columns_of(self._loader).items()
                           if what == "inputs" or takes_all})

    def check(self, config: Any) -> None:
        refuse_unsupported(config, "parley.torch.client", _UNSUPPORTED, ["step_size"])
        check_scheduler(self._scheduler, self._interval, self._optimizer)
        refuse_codes(config, lambda: self._codes)
        if self._scheduler is not None:
            check_schedulable(self._scheduler, config)
        if protects_rows(config):  # The loader's batch size only bounds the memory.
            check_batches(config.local, config.local.sgd.batch_size, self._epochs)
        elif config.HasField("local"):
            check_batches(config.local, batch_size_of(self._loader), self._epochs)
        if config.data.held_out:
            _check_held_out(config, self._test is not None)
        if self._test is not None:
            further = [*CLASS_MEASURES, *REAL_MEASURES] if not protects_rows(config) else []
            require_measures(config, ["loss", "accuracy", *further])
        if config.aggregation.HasField("scaffold"):
            check_scaffold(self._model, self._optimizer, config)
        if config.aggregation.HasField("fed_nova"):
            check_fed_nova(self._model, self._optimizer, config)
        if self.adds_noise and not protects_rows(config):
            check_opacus(self._model, self._optimizer, config)
        self.shared.check(config)

    def adaptive(self, run_has_adam: bool) -> list[str]:
        if not run_has_adam and not has_moments(class_of(self._model, self._optimizer)):
            return []
        return list(self.shared.trainable().values())

    def move(self) -> None:
        # Moving the model only now lets a forked worker be the first to use the GPU.
        if self._device is not None:
            self._model.to(self._device)
            if isinstance(self._loss, torch.nn.Module):
                self._loss.to(self._device)

    def train(self, parameters: Parameters, task: Task) -> Update:
        self.move()
        moments, parameters = SharedMoments(parameters, task.config), without_moments(parameters)
        if CLASS_CORRELATION in task.values:
            return self._correlate(parameters, task)
        if FINAL_LOSS in task.values:
            return self._score(parameters, task)
        seed, start = seed_of(task, public=self._reproducible), dict[str, float]()
        with contextlib.ExitStack() as stack:
            stack.enter_context(self._own_attributes(task, trains=True))
            stack.enter_context(restoring(self._optimizer))
            batches = stack.enter_context(self._batches(self._loader, task, "train"))
            # Opacus has planned its noise for whole epochs.
            plan = Plan(self._loader, batches,
                        functools.partial(Cursor.of, self._loader, task, seed, self.streams),
                        task, (self._epochs or 1) if self.adds_noise else self._epochs)
            if plan.start is not None and isinstance(seed, Secret):
                # A secure sum may repeat a secret, but other batches must get other noise.
                stack.enter_context(self._seeded(derive(seed, plan.start)))
            if task.config.aggregation.HasField("q_fed_avg") or (
                    task.round == 1 and self.has_final_loss and _needs_start_loss(task.config)):
                start = self._measure(self._loader, parameters, task, plan.read_ahead()).metrics()
            judges = is_judged(task) and not self.adds_noise
            adapts = plan.rereads and not batches.has_lone_row() and not self.adds_noise
            norms, far_loss = adapting_norms(self._model, self.shared) if adapts else [], 0.0
            count = self._batches_for_offsets(task, plan.expected_steps()) if norms else 0
            if norms and judges and task.round >= SETTLING_ROUNDS:
                far_loss = self._check_batch_norms(norms, parameters, task, count > 0)
            if norms and skips_short_batch(self._loader, task):
                plan.skip_short_batch()
            # One row has no variance, so it is normalized by the running statistics.
            frozen = batch_norms(self._model) if batches.has_lone_row() else []
            if count > 0:
                frozen = stack.enter_context(self._keeping_offsets(norms, parameters, task, count))
            stack.enter_context(self.shared.in_mode(True, frozen))
            self.shared.load(parameters, task.config)
            stepper = Stepper(self._model, self._optimizer, task, plan.steps, parameters)
            stack.callback(stepper.clear_gradients)
            if has_moments(type(stepper.optimizer)):
                stack.enter_context(sharing(stepper.optimizer, self.shared.trainable(), moments,
                                            task, plan.expected_steps()))
            with continuing(stepper.optimizer, task):
                meter, first = self._take_steps(plan, stepper, task)
            with stepper.full_precision():
                stepper.remove_shift()
                trained = self.shared.trained(parameters, task.config)
        if judges:
            check_last_loss(meter, far_loss)
        metrics = meter.metrics() | ({"start_loss": start["loss"]} if "loss" in start else {})
        if task.config.correct_drift and "loss" in metrics:
            metrics["first_loss"] = first.get("loss", metrics["loss"])
        weight = plan.weight(meter)
        if aims_at_pooled(task.config):
            weight *= meter.class_weight()
            metrics |= meter.row_weight()
        return Update(trained | moments.tensors, examples=weight, metrics=metrics,
                      local_steps=meter.batches, step_size=stepper.step_size)

    def evaluate(self, parameters: Parameters, task: Task) -> Evaluation:
        self.move()
        predict = task._predict
        with self._own_attributes(task, trains=False):
            meter = self._measure(self._test, parameters, task, judges=True)
        measured = list(meter.metrics())
        if predict is not None and (rows := meter.predictions()) is not None:
            measured += CLASS_MEASURES if rows.shape[1] > 2 else REAL_MEASURES
            if np.isfinite(rows).all():  # Otherwise the loss reports the divergence.
                predict(rows)
        if meter.examples:
            require_measures(task.config, measured)
        return Evaluation(meter.examples, meter.metrics() | meter.weighting())

    def _score(self, parameters: Parameters, task: Task) -> Update:
        """Measures a run's last model on the training rows."""
        check = DeadNetworkCheck()
        with self._own_attributes(task, trains=False), contextlib.ExitStack() as hooks:
            # A script takes no hooks, and a compiled model would be compiled again.
            is_script = isinstance(self._model, torch.jit.ScriptModule)
            if not is_script and not hasattr(self._model, "_orig_mod"):
                hooks.enter_context(self._model.register_forward_hook(check))
            meter = self._measure(self._loader, parameters, task, judges=True, only_reals=True)
        check.verdict(meter)
        metrics = meter.metrics() | meter.row_weight()
        if (rows := meter.predictions()) is not None:
            metrics |= regression_means(*rows.T)
        return Update(parameters, meter.examples * meter.class_weight(), metrics)

    def _correlate(self, parameters: Parameters, task: Task) -> Update:
        # The user has not asked for this pass, so it must leave no trace in the model.
        with self._own_attributes(task, trains=False), Attributes(self._model).unchanged(), \
                self._batches(self._loader, task, "evaluate") as batches:
            self.shared.load(parameters, task.config)
            rows = binary_predictions(self._objective, self.shared, batches.epoch(0, 1))
        if rows is None:
            return Update(parameters, 1)
        return Update(parameters, len(rows), class_correlation(rows[:, 1], rows[:, 2]))

    def _check_batch_norms(self, layers: list[Any], parameters: Parameters, task: Task,
                           keeps_offsets: bool) -> float:
        self.shared.load(parameters, task.config)
        with self._batches(self._loader, task, "evaluate") as batches:
            return check_batch_norms(layers, self._objective, self.shared, batches.epoch(0, 1),
                                     keeps_offsets)

    def _batches_for_offsets(self, task: Task, steps: int) -> int:
        if not corrects_norms(task):
            return 0
        # Any batch of a single class is typical, also if the loader does not shuffle.
        return batches_for_offsets(self._loader, task, steps) or int(self._has_one_class(task))

    def _has_one_class(self, task: Task) -> bool:
        with self._batches(self._loader, task, "evaluate") as batches:
            return has_one_class(self._loader, batches.epoch(0, 1))

    @contextlib.contextmanager
    def _keeping_offsets(self, layers: list[Any], parameters: Parameters, task: Task,
                         count: int) -> Iterator[list[Any]]:
        """Yields the layers that must use the shared statistics instead."""
        self.shared.load(parameters, task.config)
        with self._batches(self._loader, task, "evaluate") as batches:
            some = itertools.islice(batches.epoch(0, 1), count)
            offsets, meter = measure_offsets(layers, self._objective, self.shared, some)
        with keeping_offsets(offsets, meter.rows, lambda: self._has_one_class(task)) as frozen:
            yield frozen

    def _own_attributes(self, task: Task, trains: bool) -> contextlib.AbstractContextManager[None]:
        is_remote = task._secretly is None  # Such a client has the model to itself.
        if is_remote:
            return contextlib.nullcontext()
        return self.shared.attributes().of_client(task, trains)

    def _take_steps(self, plan: Plan, stepper: Stepper,
                    task: Task) -> tuple[Meter, dict[str, float]]:
        """Also returns the metrics of the first batch, which are those of the shared model."""
        meter = Meter(self._objective, accuracy=False, min_rows=task._min_rows)
        first: dict[str, float] = {}
        settings = None if self._interval is None else map(
            Schedule.of(self._scheduler, task).settings, plan.scheduler_steps(self._interval))

        def error_of(batch: Any) -> torch.Tensor:
            error = meter(batch)
            if meter.batches == 1:
                first.update(meter.metrics())
                task._rounds.classifies = meter.classifies
                if self._epochs is None and not self.adds_noise:
                    stepper.take_shift(task, plan.taken_steps())
                if self._objective.may_have_parameters():
                    check_loss_parameters(self._model, self._loss, error)
            return error

        for index, batch in enumerate(plan):
            task.check()
            if settings is not None:
                stepper.follow(next(settings))
            if plan.skips(index, batch):
                continue
            stepper.step(functools.partial(error_of, batch),
                         functools.partial(self._objective, batch, contextlib.nullcontext()))
        return meter, first

    def _measure(self, rows: Iterable[Any] | None, parameters: Parameters, task: Task,
                 only: Iterable[Any] | None = None, judges: bool = False,
                 only_reals: bool = False) -> Meter:
        self.shared.load(parameters, task.config)
        meter = Meter(self._objective, judges, only_reals or task._predict is not None, only_reals,
                      task._min_rows)
        with self.shared.in_mode(training=False), torch.no_grad(), \
                self._batches(rows, task, "evaluate") as batches:
            for batch in only or batches.epoch(0, 1):
                meter(batch)
        return meter

    @contextlib.contextmanager
    def _batches(self, rows: Iterable[Any] | None, task: Task, kind: str) -> Iterator[Batches]:
        """Also seeds the generators until the block ends."""
        seed = seed_of(task, public=self._reproducible)
        with self._seeded(derive(seed, kind)), Batches(rows, task, seed, self.streams) as batches:
            yield batches

    def _seeded(self, seed: int) -> contextlib.AbstractContextManager[None]:
        return seeded(seed, self.streams + self._noise_streams * isinstance(seed, Secret),
                      cpu_only=self._objective.device().type == "cpu")


def _needs_start_loss(config: Any) -> bool:
    """Returns whether the run will compare its final loss with it, and is more than a test.

    The first part is NeedsFinalLoss in common/config/goals.cc.
    """
    evaluation = config.evaluation
    if config.stop.rounds < 2 or evaluation.held_out or evaluation.test_set or evaluation.custom:
        return False
    return not config.HasField("personal") and not config.privacy.HasField("dp")


def _preload() -> None:
    """PyTorch's first optimizer imports its compiler, which takes seconds."""
    torch.optim.SGD([torch.zeros(1, device="cpu", requires_grad=True)], lr=1)


def _check_held_out(config: Any, has_test: bool) -> None:
    if not has_test or config.model.HasField("custom"):
        raise ValueError("the run file sets data.held_out, but parley.torch.client does not split "
                         "its loader. Pass a loader of held-out rows as the argument test. If the "
                         "run uses model.custom, also replace data.held_out with "
                         "evaluation.held_out")
    # With a built-in model, data.held_out is the only way to have clients evaluate.
    logging.getLogger("parley").warning(
        "data.held_out is %g, but this client does not split its training data; it evaluates "
        "on its test loader instead",
        config.data.held_out)


def read(model: torch.nn.Module) -> Parameters:
    """Return a copy of the model's whole state dict as numpy arrays of the same dtypes.

    bfloat16 becomes float32. Sparse tensors and entries that are not tensors are left out.
    For only the tensors that travel, use the `parameters` of a client.
    """
    return {key: to_array(tensor).copy() for key, tensor in Tensors(model).dense.items()}


def write(model: torch.nn.Module, parameters: Mapping[str, Any]) -> None:
    """Load parameters, such as run.parameters, into the model.

    Tensors that are missing keep their values. A warning names those that training can change;
    in a run's result, these are the LOCAL tensors.

    Raises:
        RuntimeError: If `parameters` is empty, or has a name or a shape that the model lacks.
    """
    parameters = without_moments(parameters)
    if not parameters:
        raise RuntimeError("there are no parameters to load into the model")
    tensors = Tensors(model)
    tensors.load(parameters)
    covered = tensors.covered_by(parameters)
    if missing := [key for key in tensors.travelling() if key not in covered]:
        logging.getLogger("parley").warning(
            "these tensors keep their values, because the parameters lack them, as is expected "
            "only of LOCAL tensors, or of buffers with privacy.dp: %s", listed(missing))


def to(model: torch.nn.Module, batch: Any) -> Any:
    """Return the batch, which may be a tensor or have tensors in it, on the model's device."""
    device = next(model.parameters()).device
    return map_tensors(batch, lambda tensor: tensor.to(device))


def part_of(loader: DataLoader[Any], task: Task) -> Iterator[Any]:
    """Yield the batches of this client's random share of the loader's rows."""
    yield from read_batches(divide(loader, task))
