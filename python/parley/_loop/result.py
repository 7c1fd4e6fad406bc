"""Keeps a model at the run's result while the script's loop goes on."""

from __future__ import annotations

from typing import Any

import torch
from torch.optim.optimizer import register_optimizer_step_pre_hook

from .._torch_state import digest_of
from .ranks import local


class ResultGuard:
    """Learns which optimizers train the model. After hold(), their steps change nothing."""

    def __init__(self, model: torch.nn.Module, optimizer: torch.optim.Optimizer) -> None:
        self._model = model
        self._optimizers = {optimizer}
        self._parameters = set(model.parameters())
        self._trained = {p for p in self._parameters if p.requires_grad}
        self._learns = True
        self._buffers: dict[str, torch.Tensor] = {}
        self._digests: dict[str, str] | None = None
        self._hook = register_optimizer_step_pre_hook(self._before_step)

    def hold(self, knows_optimizers: bool) -> None:
        """Call it once the model has the result. An unknown optimizer may train on from there."""
        self._learns = not knows_optimizers
        self._trained |= {p for p in self._parameters if p.requires_grad}
        for optimizer in self._optimizers:
            for parameter, state in optimizer.state.items():
                # The eval() of a schedule-free optimizer moves the parameters away from its z.
                if hasattr(optimizer, "eval") and "z" in state:
                    state["z"].copy_(parameter.detach())
        saved = self._model.state_dict().keys()
        self._buffers = {name: buffer.detach().clone()
                         for name, buffer in self._model.named_buffers()
                         if name in saved and buffer.is_contiguous()}
        self._digests = self._digest()

    def release(self) -> list[str]:
        """Ends the hold, and returns the tensors that have changed in spite of it."""
        self._hook.remove()
        held, self._digests = self._digests, None
        return [] if held is None else [name for name, digest in self._digest().items()
                                        if held.get(name, digest) != digest]

    def _digest(self) -> dict[str, str]:
        return {name: digest_of(local(tensor))
                for name, tensor in (*self._model.named_parameters(), *self._model.named_buffers())
                if tensor in self._trained or name in self._buffers}

    def _before_step(self, optimizer: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        if self._learns and optimizer not in self._optimizers and any(
                p in self._parameters for group in optimizer.param_groups for p in group["params"]):
            self._optimizers.add(optimizer)
        if self._digests is None or optimizer not in self._optimizers:
            return None
        closure = args[1] if len(args) > 1 else kwargs.get("closure")
        loss = closure and closure()
        optimizer.zero_grad(set_to_none=True)  # Optimizers skip parameters without a gradient.
        for name, buffer in self._model.named_buffers():  # BatchNorm's have just changed.
            if name in self._buffers:
                buffer.data.copy_(self._buffers[name])
        return closure and (args[:1], {**kwargs, "closure": lambda: loss})
