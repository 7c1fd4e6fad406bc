"""The client's default optimizer."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import torch


class Sgd:
    """Takes the same steps as torch.optim.SGD. Creating the first of those imports PyTorch's
    compiler, which takes seconds, and their hooks cost more than a small model's update."""

    def __init__(self, parameters: Iterable[torch.Tensor], lr: float, momentum: float = 0,
                 weight_decay: float = 0) -> None:
        self.param_groups: list[dict[str, Any]] = [
            {"params": list(parameters), "lr": lr, "momentum": momentum,
             "weight_decay": weight_decay}]
        self.state: dict[torch.Tensor, dict[str, torch.Tensor]] = {}

    def step(self) -> None:
        group, = self.param_groups
        parameters = [one for one in group["params"] if one.grad is not None]
        if not parameters:
            return
        changes = [one.grad for one in parameters]
        with torch.no_grad():
            if group["weight_decay"]:
                changes = torch._foreach_add(changes, parameters, alpha=group["weight_decay"])
            if group["momentum"]:
                changes = [self._accelerate(*pair) for pair in zip(parameters, changes)]
            torch._foreach_add_(parameters, changes, alpha=-group["lr"])

    def _accelerate(self, parameter: torch.Tensor, change: torch.Tensor) -> torch.Tensor:
        if parameter in self.state:
            self.state[parameter]["velocity"].mul_(self.param_groups[0]["momentum"]).add_(change)
        else:
            self.state[parameter] = {"velocity": change.clone()}
        return self.state[parameter]["velocity"]
