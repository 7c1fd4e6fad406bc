"""Moves a run's shared moments into and out of the state of a PyTorch optimizer."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
import torch

from ._job import Task
from ._moments import Moments, SharedMoments
from ._torch_state import tensor_like, to_array

# The keys of the mean and of the gradients' size in each optimizer's state.
_KEYS = {
    torch.optim.Adam: ("exp_avg", "exp_avg_sq"),
    torch.optim.AdamW: ("exp_avg", "exp_avg_sq"),
    torch.optim.NAdam: ("exp_avg", "exp_avg_sq"),
    torch.optim.RAdam: ("exp_avg", "exp_avg_sq"),
    torch.optim.Adamax: ("exp_avg", "exp_inf"),
    torch.optim.RMSprop: ("grad_avg", "square_avg"),
    torch.optim.Adagrad: ("", "sum"),
}


def has_moments(kind: Any) -> bool:
    """Returns whether the moments of this class of optimizer can be shared."""
    return kind in _KEYS


@contextlib.contextmanager
def sharing(optimizer: torch.optim.Optimizer, names: Mapping[torch.Tensor, str],
            shared: SharedMoments, task: Task, steps: int) -> Iterator[None]:
    """Starts the optimizer from the run's moments, and stores its own in `shared` afterwards.
    `names` are those of the parameters in the run, and `steps` those of one round."""
    shared.warn_if_missing(type(optimizer).__name__, task.round)
    own = [(parameter, group) for group in optimizer.param_groups for parameter in group["params"]
           if names.get(parameter, "") in shared]
    for parameter, group in own:
        if task.round > 1 and (moments := shared.get(names[parameter])) is not None:
            optimizer.state[parameter] = _state_of(optimizer, group, parameter, moments,
                                                   (task.round - 1) * steps)
    yield
    for parameter, _ in own:
        state = optimizer.state.get(parameter, {})
        if state.get("step", 0) > 0:
            shared.set(names[parameter], _moments_of(optimizer, state))


def _state_of(optimizer: torch.optim.Optimizer, group: Mapping[str, Any], parameter: torch.Tensor,
              moments: Moments, steps: int) -> dict[str, torch.Tensor]:
    mean_key, size_key = _KEYS[type(optimizer)]
    mean_bias, size_bias, power = _form(optimizer, steps)
    dtype = torch.promote_types(parameter.dtype, torch.float32)  # as for the steps themselves

    def like_parameter(values: Any) -> torch.Tensor:
        # A fused step needs the parameter's memory layout too.
        return torch.empty_like(parameter, dtype=dtype).copy_(tensor_like(parameter, values))

    counts_on_device = group.get("capturable") or group.get("fused")
    device = parameter.device if counts_on_device else "cpu"
    state = {"step": torch.tensor(steps, dtype=torch.float32, device=device),
             size_key: like_parameter(moments.root ** power * size_bias)}
    if mean_key:
        state[mean_key] = like_parameter(moments.mean * mean_bias)
    if group.get("amsgrad"):
        state["max_exp_avg_sq"] = state[size_key].clone()
    if group.get("momentum"):
        state["momentum_buffer"] = torch.zeros_like(state[size_key])
    if type(optimizer) is torch.optim.NAdam:
        # This product of its momenta halves in each step, so it soon has no effect.
        state["mu_product"] = torch.zeros_like(state["step"])
    return state


def _moments_of(optimizer: torch.optim.Optimizer, state: Mapping[str, torch.Tensor]) -> Moments:
    mean_key, size_key = _KEYS[type(optimizer)]
    mean_bias, size_bias, power = _form(optimizer, int(state["step"]))

    def array(tensor: torch.Tensor) -> Any:
        return to_array(torch.view_as_real(tensor) if tensor.is_complex() else tensor)

    root = (array(state[size_key]) / size_bias) ** (1 / power)
    mean = array(state[mean_key]) / mean_bias if mean_key in state else np.zeros_like(root)
    return Moments(mean, root)


def _form(optimizer: torch.optim.Optimizer, steps: int) -> tuple[float, float, int]:
    """Returns the factors by which the state's mean and size fall short after so many steps, and
    the power of the root that the size is."""
    if "betas" not in optimizer.defaults:
        return 1, 1, 2
    first, second = (1 - float(beta) ** steps for beta in optimizer.defaults["betas"])
    return (first, 1, 1) if type(optimizer) is torch.optim.Adamax else (first, second, 2)
