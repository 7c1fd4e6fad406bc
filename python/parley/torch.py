"""Use a PyTorch model as a client."""

from __future__ import annotations

import contextlib
import functools
import logging
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

import torch
from torch.utils.data import DataLoader

from ._adapter import Adapter, check_epochs, refuse_unsupported, require_measures, seed_of
from ._client import Client
from ._job import Evaluation, Task, Update, protects_rows
from ._loop.site import Site as Site, part as part, save as save  # noqa: F401
from ._seeds import Secret, adds_noise, derive, seeded, streams_in
from ._torch_batches import Batches, batch_size_of, divide
from ._torch_cursor import Cursor
from ._torch_measures import Meter
from ._torch_objective import Loss, Objective, map_tensors
from ._torch_optimizer_state import continuing
from ._torch_private import PrivateRows
from ._torch_reach import check_loss_parameters
from ._torch_state import SharedState, Tensors, listed, to_array
from ._torch_steps import (MakeOptimizer, Plan, Stepper, check_batches, check_fed_nova,
                           check_opacus, check_optimizer, check_scaffold, restoring)
from ._torch_units import Units
from ._wire import Parameters

_UNSUPPORTED = ("local.exact_prox", "local.step_size.loss_normalised", "local.class_weight",
                "local.class_weights")


def client(model: torch.nn.Module, loss: Loss | None = None, loader: Iterable[Any] | None = None, *,
           test: Iterable[Any] | None = None, epochs: int | None = None,
           optimizer: MakeOptimizer = None, device: torch.device | str | int | None = None,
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
        model: The model to train. Its current state is the client's initial parameters.
        loss: Function of the model's output and the targets that returns the loss. Default:
            the model gets the targets too and returns its loss, as Hugging Face models do.
            Its trainable parameters, if any, must also be the model's.
        loader: DataLoader of this client's batches: (inputs, targets), longer tuples, or dicts.
            parley.run(client, clients=4) divides the rows that its sampler selects among the
            clients. A round of local.sgd.steps continues where the last one stopped.
        test: DataLoader of the rows to evaluate on. Default: this client does not evaluate.
        epochs: Number of passes over the rows per round. Default: from the run file's `local`
            section, or else 1.
        optimizer: An optimizer, or a class or function that creates one from
            model.parameters(). Its state carries over from round to round only if the run file
            sets local.keep_optimizer_state.
            Default: from `local`, or else SGD with a step size of 0.1.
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
    check_optimizer(model, optimizer)
    place = None if device is None else torch.device(device)
    shared, objective = SharedState(model), Objective(model, loss)
    streams = list(streams_in(loader, test, model, loss).values())
    noise_streams = list(streams_in(optimizer).values())
    private = adds_noise(loader, model, loss, optimizer)
    if private and reproducible:
        raise ValueError("reproducible=True would let the coordinator compute Opacus's noise; "
                         "remove it. To repeat an experiment on this machine, pass it to "
                         "parley.run instead")

    def check(config: Any) -> None:
        refuse_unsupported(config, "parley.torch.client", _UNSUPPORTED, ["step_size"])
        if protects_rows(config):  # The loader's batch size only bounds the memory.
            check_batches(config.local, config.local.sgd.batch_size, epochs)
        elif config.HasField("local"):
            check_batches(config.local, batch_size_of(loader), epochs)
        if config.data.held_out:
            _check_held_out(config, test is not None)
        if test is not None:
            require_measures(config, ["loss", "accuracy"])
        if config.aggregation.HasField("scaffold"):
            check_scaffold(model, optimizer, config)
        if config.aggregation.HasField("fed_nova"):
            check_fed_nova(model, optimizer, config)
        if private and not protects_rows(config):
            check_opacus(model, optimizer, config)
        shared.check(config)

    @contextlib.contextmanager
    def batches_of(rows: Iterable[Any] | None, task: Task, kind: str) -> Iterator[Batches]:
        """Also seeds the generators until the block ends."""
        seed = seed_of(task, public=reproducible)
        with seeded(derive(seed, kind), streams + noise_streams * isinstance(seed, Secret)), \
                Batches(rows, task, seed, streams) as batches:
            yield batches

    def move() -> None:
        # Moving the model only now lets a forked client be the first to use the GPU.
        if place is not None:
            model.to(place)
            if isinstance(loss, torch.nn.Module):
                loss.to(place)

    def prepare(parameters: Parameters, training: bool) -> Meter:
        move()
        shared.load(parameters)
        model.train(training)
        return Meter(objective, accuracy=not training)

    def measure(rows: Iterable[Any] | None, parameters: Parameters, task: Task,
                only: Iterable[Any] | None = None) -> Meter:
        meter = prepare(parameters, training=False)
        with torch.no_grad(), batches_of(rows, task, "evaluate") as batches:
            for batch in only or batches.epoch(0, 1):
                meter(batch)
        return meter

    def train(parameters: Parameters, task: Task) -> Update:
        meter, start = prepare(parameters, training=True), dict[str, float]()

        def error_of(batch: Any) -> torch.Tensor:
            error = meter(batch)
            if meter.batches == 1:
                check_loss_parameters(model, loss, error)
            return error

        with restoring(optimizer), batches_of(loader, task, "train") as batches, \
                contextlib.ExitStack() as stack:
            seed = seed_of(task, public=reproducible)
            # Opacus has planned its noise for whole epochs.
            plan = Plan(loader, batches, functools.partial(Cursor.of, loader, task, seed, streams),
                        task, (epochs or 1) if private else epochs)
            if plan.start is not None and isinstance(seed, Secret):
                # A secure sum may repeat a secret, but other batches must get other noise.
                stack.enter_context(seeded(derive(seed, plan.start), streams + noise_streams))
            if task.config.aggregation.HasField("q_fed_avg") or (
                    _lacks_shared_loss(task) and not private and plan.rereads):
                start = measure(loader, parameters, task, plan.read_ahead()).metrics()
                prepare(parameters, training=True)
            stepper = Stepper(model, optimizer, task, plan.steps, parameters)
            stack.enter_context(continuing(stepper.optimizer, task))
            for batch in plan:
                task.check()
                stepper.step(functools.partial(error_of, batch),
                             functools.partial(objective, batch, contextlib.nullcontext()))
        metrics = meter.metrics() | ({"start_loss": start["loss"]} if "loss" in start else {})
        with stepper.full_precision():
            trained = shared.trained(parameters)
        return Update(trained, examples=plan.rows(meter.rows),
                      metrics=metrics, local_steps=meter.batches,
                      step_size=stepper.step_size)

    def evaluate(parameters: Parameters, task: Task) -> Evaluation:
        meter = measure(test, parameters, task)
        if meter.examples:
            require_measures(task.config, meter.metrics())
        return Evaluation(meter.examples, meter.metrics())

    sgd = {"batch_size": batch_size_of(loader), "epochs": epochs}
    rows = PrivateRows(model, loss, optimizer, Units(loader, persons, "loader", "persons"),
                       Units(test, test_persons, "test", "test_persons"), initial=shared.initial,
                       epochs=epochs, streams=streams, move=move)
    return Adapter(train, None if test is None else evaluate, options, parameters=shared.initial,
                   features=["local.clip_norm", "local.adam_w", "aggregation.scaffold",
                             "aggregation.q_fed_avg", "local.keep_optimizer_state"],
                   check=check, select=shared.select, start=shared.start, complete=shared.complete,
                   model_params=shared.model_params(), adds_noise=private, private=rows,
                   preload=_preload if place is None or place.type == "cpu" else None,
                   sgd={name: value for name, value in sgd.items() if value is not None})


def _lacks_shared_loss(task: Task) -> bool:
    """Returns whether this is the last round of a run that never evaluates its shared model."""
    config = task.config
    evaluation = config.evaluation
    if evaluation.held_out or evaluation.test_set or evaluation.custom:
        return False
    if config.HasField("gossip") or config.HasField("personal"):
        return False
    return bool(task.round == config.stop.rounds > 1 and not config.privacy.HasField("dp"))


def _preload() -> None:
    """The first optimizer imports PyTorch's compiler, which takes seconds."""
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
    """Yield the batches of this client's partition of the loader's rows."""
    yield from divide(loader, task)
