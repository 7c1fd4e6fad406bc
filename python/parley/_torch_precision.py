"""Float32 copies of 16-bit parameters, because 16 bits round small steps away."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator

import torch

from ._torch_state import Tensors, run_name
from ._wire import Parameters

_HALF = (torch.bfloat16, torch.float16)


class FullPrecision:
    """The float32 values of a model's trainable 16-bit parameters during one round."""

    def __init__(self, model: torch.nn.Module, learned: Iterable[torch.Tensor],
                 parameters: Parameters) -> None:
        """Starts from the run's values, which the model holds only in rounded form."""
        self._copies: dict[torch.Tensor, torch.Tensor] = {}
        if not any(own.dtype in _HALF for own in learned):
            return
        tensors = Tensors(model)
        for key in tensors.trainable():
            own = tensors.dense[key]
            if own.dtype in _HALF and run_name(key) in parameters:
                self._copies[own] = torch.tensor(parameters[run_name(key)], dtype=torch.float32,
                                                 device=own.device)

    def swapped_in(self,
                   optimizer: torch.optim.Optimizer) -> contextlib.AbstractContextManager[None]:
        """Gives the parameters their float32 values until the block ends, and then rounds them."""
        return self._swap(optimizer) if self._copies else contextlib.nullcontext()

    @contextlib.contextmanager
    def _swap(self, optimizer: torch.optim.Optimizer) -> Iterator[None]:
        rounded = {own: own.data for own in self._copies}
        for own, copy in self._copies.items():
            gradient, own.grad = own.grad, None
            own.data = copy
            own.grad = None if gradient is None else gradient.float()
            # Loading an optimizer's state casts it to the parameter's type.
            state = optimizer.state.get(own, {})
            state.update({name: value.float() for name, value in state.items()
                          if isinstance(value, torch.Tensor) and value.dtype in _HALF})
        try:
            yield
        finally:
            for own, half in rounded.items():
                own.grad = None
                own.data = half.copy_(own.data)
