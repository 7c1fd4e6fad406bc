"""Use a PyTorch model as a client."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from typing import Any

import torch
from torch.utils.data import DataLoader

from ._adapter import Adapter, check_epochs, refuse_unsupported, require_measures
from ._client import Client
from ._job import Evaluation, Task, Update
from ._seeds import derive, seeded, streams_in
from ._torch_batches import Batches, batch_size_of, divide
from ._torch_measures import Meter
from ._torch_steps import MakeOptimizer, Plan, Stepper, check_batches
from ._wire import Parameters

_UNSUPPORTED = ("local.exact_prox", "local.step_size.loss_normalised", "local.class_weight",
                "local.class_weights")


def client(model: torch.nn.Module, loss: Callable[..., torch.Tensor], loader: DataLoader[Any], *,
           test: DataLoader[Any] | None = None, epochs: int | None = None,
           optimizer: MakeOptimizer | None = None, **options: Any) -> Client:
    """Create a client that trains a PyTorch model.

    The run's seed determines shuffling and dropout. A run is refused if it contradicts an
    argument, or has a setting that this client cannot apply.

    Args:
        model: The model to train. Its current state is the client's initial parameters.
        loss: Function of the model's output and the targets that returns the loss.
        loader: DataLoader of this client's (inputs, targets). parley.run(client, clients=4)
            divides the rows that its sampler selects among the clients.
        test: DataLoader of the rows to evaluate on. Default: this client does not evaluate.
        epochs: Number of passes over the rows per round. Default: from the run file's `local`
            section, or else 1.
        optimizer: Class or function that creates an optimizer from model.parameters(). It is
            called in every round. Default: from `local`, or else SGD with a step size of 0.1.
        **options: Further arguments for parley.Client, such as name.

    Returns:
        A parley.Client.

    Example:
        parley.torch.client(model, nn.CrossEntropyLoss(), loader).run("localhost:7070")
    """
    if epochs is not None:
        check_epochs(epochs)
    streams = list(streams_in(loader, test, model, loss).values())

    def check(config: Any) -> None:
        refuse_unsupported(config, "parley.torch.client", _UNSUPPORTED, ["step_size"])
        if config.HasField("local"):
            check_batches(config.local, batch_size_of(loader), epochs)
        if config.data.held_out:
            _check_held_out(config, test is not None)
        if test is not None:
            require_measures(config, ["loss", "accuracy"])

    def train(parameters: Parameters, task: Task) -> Update:
        write(model, parameters)
        model.train()
        meter = Meter(loss)
        with seeded(derive(task.seed, "train"), streams):
            plan = Plan(Batches(loader, task, streams), task.config, epochs or 1)
            stepper = Stepper(model, optimizer, task, plan.steps)
            for x, y in plan:
                task.check()
                stepper.step(meter(model(to(model, x)), to(model, y)))
        metrics = {name: value for name, value in meter.metrics().items() if name == "loss"}
        return Update(read(model), examples=plan.rows or meter.rows / (epochs or 1),
                      local_steps=meter.batches, metrics=metrics)

    def evaluate(parameters: Parameters, task: Task) -> Evaluation:
        write(model, parameters)
        model.eval()
        meter = Meter(loss)
        with seeded(derive(task.seed, "evaluate"), streams), torch.no_grad():
            for x, y in Batches(test, task, streams).epoch(0, 1):
                meter(model(to(model, x)), to(model, y))
        if meter.examples:
            require_measures(task.config, meter.metrics())
        return Evaluation(meter.examples, meter.metrics())

    sgd = {"batch_size": batch_size_of(loader), "epochs": epochs}
    return Adapter(train, None if test is None else evaluate, options, parameters=read(model),
                   features=["local.clip_norm", "local.adam_w"], check=check,
                   sgd={name: value for name, value in sgd.items() if value is not None})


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
    """Return a copy of the model's state dict as numpy arrays of the same dtypes."""
    return {name: tensor.detach().cpu().numpy().copy()
            for name, tensor in model.state_dict().items()}


def write(model: torch.nn.Module, parameters: Parameters) -> None:
    """Load parameters, such as run.parameters, into the model."""
    model.load_state_dict({name: torch.as_tensor(x) for name, x in parameters.items()})


def to(model: torch.nn.Module, batch: torch.Tensor) -> torch.Tensor:
    """Return the batch on the model's device."""
    return batch.to(next(model.parameters()).device)


def part_of(loader: DataLoader[Any], task: Task) -> Iterator[Any]:
    """Yield the batches of this client's partition of the loader's rows."""
    yield from divide(loader, task)
