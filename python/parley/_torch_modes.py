"""Training and evaluation mode of a PyTorch model during a task."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator

import torch


def resting_layers(module: torch.nn.Module) -> list[torch.nn.Module]:
    """Returns the modules that the user has put in evaluation mode."""
    if module.training:
        own = []
    elif hasattr(module, "from_pretrained") and any(p.requires_grad for p in module.parameters()):
        return []  # Hugging Face loads every model that way, also for fine-tuning.
    else:
        own = [module]
    return own + [layer for child in module.children() for layer in resting_layers(child)]


@contextlib.contextmanager
def in_mode(model: torch.nn.Module, training: bool,
            resting: Iterable[torch.nn.Module] = ()) -> Iterator[None]:
    """Sets the mode of all layers except the `resting` ones, until the block ends."""
    was_training = model.training
    before = [(layer, layer.training) for layer in model.modules()]
    if any(mode != training or type(layer).train is not torch.nn.Module.train
           or "train" in vars(layer) for layer, mode in before):
        model.train(training)
    for layer in resting:
        layer.training = False
    try:
        yield
    finally:
        if model.training != was_training:
            model.train(was_training)
        for layer, mode in before:
            if layer.training != mode:
                layer.training = mode


def batch_norms(model: torch.nn.Module) -> list[torch.nn.Module]:
    return [layer for layer in model.modules()
            if isinstance(layer, torch.nn.modules.batchnorm._BatchNorm)]
