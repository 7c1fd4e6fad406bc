"""Finds the layers of a PyTorch model through which one row would affect another."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

import torch

from ._torch_gradients import ScratchBuffers

_PROTECTS = "privacy.dp clips the gradient of each row by itself, but "


def check_layers(model: torch.nn.Module) -> None:
    """Raises ValueError for PyTorch's own such layers. The model must be in training mode."""
    if any(hasattr(p, "grad_sample") for p in model.parameters()):
        raise ValueError("privacy.dp clips and adds noise by itself; pass the model, optimizer and "
                         "loader as they were before Opacus's make_private")
    for name, module in model.named_modules():
        if (isinstance(module, torch.nn.modules.batchnorm._BatchNorm)
                and (module.training or module.running_mean is None)):
            raise ValueError(
                f"{_PROTECTS}{_described(name, module)} mixes the rows of a batch. Replace it with "
                "GroupNorm or LayerNorm, as opacus.validators.ModuleValidator.fix(model) does; or "
                "keep its pretrained statistics by calling eval() on the layer")
        if isinstance(module, (torch.nn.Embedding, torch.nn.EmbeddingBag)) and module.max_norm:
            raise ValueError(f"{_PROTECTS}{_described(name, module)} changes its weights as it "
                             "reads rows; remove max_norm")


def check_behaviour(model: torch.nn.Module, run: Callable[[int], Any]) -> None:
    """Raises ValueError for a layer that is seen to keep or to mix rows. `run` calls the model
    on a batch of that many copies of one row."""
    before = {name: buffer.clone() for name, buffer in model.named_buffers()}
    with ScratchBuffers(model).fresh():
        run(1)
        state = model.state_dict()
        for key, buffer in model.named_buffers():
            if key in state and key in before and not _same(buffer, before[key]):
                name = key.rpartition(".")[0]
                raise ValueError(
                    f"{_PROTECTS}{_described(name, model.get_submodule(name))} updates its buffer "
                    f"{key} in training, which may not leave the site; use a layer without such "
                    "state, as with track_running_stats=False")
    # Another axis, such as a sequence's, can have one of these lengths by chance, but not both.
    suspects = _mixing_layers(model, run, 2)
    for name in _mixing_layers(model, run, 3) if suspects else ():
        if name in suspects:
            raise ValueError(f"{_PROTECTS}{_described(name, model.get_submodule(name))} mixes the "
                             "rows of a batch; replace it with a layer that treats each row alone, "
                             "such as GroupNorm or LayerNorm")


def _mixing_layers(model: torch.nn.Module, run: Callable[[int], Any], rows: int) -> list[str]:
    """Returns, from the inside out, the layers with one input and one output whose first row of
    output depends on another row of input."""
    calls: list[tuple[torch.nn.Module, torch.Tensor]] = []

    def record(module: torch.nn.Module, args: Any, keywords: Any, output: Any) -> None:
        if len(args) == 1 and not keywords and all(
                isinstance(one, torch.Tensor) and one.is_floating_point() and one.dim()
                and len(one) == rows for one in (args[0], output)):
            calls.append((module, args[0].detach()))

    names = {module: name for name, module in model.named_modules()
             if not isinstance(module, torch.jit.ScriptModule)}  # These take no hooks.
    mixing = []
    with ScratchBuffers(model).fresh():
        # Training never joins units, so it does not matter if they cannot be joined.
        with contextlib.ExitStack() as hooks, contextlib.suppress(Exception), torch.no_grad():
            for module in names:
                hooks.enter_context(module.register_forward_hook(record, with_kwargs=True))
            run(rows)
        for module, given in calls:
            with contextlib.suppress(Exception), torch.enable_grad():
                first = module(given.requires_grad_().clone())[0]
                (reach,) = torch.autograd.grad(first, given, torch.randn_like(first))
                if reach[1:].abs().sum() > 0:
                    mixing.append(names[module])
    return mixing


def _same(a: torch.Tensor, b: torch.Tensor) -> bool:
    return a.shape == b.shape and bool(
        torch.isclose(a.to_dense(), b.to_dense(), 0, 0, equal_nan=True).all())


def _described(name: str, module: torch.nn.Module) -> str:
    return f"the {f'layer {name}' if name else 'model'} ({type(module).__name__})"
