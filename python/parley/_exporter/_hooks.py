"""Makes the gradient hooks of a parameter a part of the traced training step."""

from __future__ import annotations

import contextlib
import functools
import math
from collections.abc import Callable, Collection
from typing import Any

import torch
from torch import Tensor
from torch.overrides import TorchFunctionMode
from torch.utils._pytree import tree_leaves

from .._torch_reach import hook_tables

Hook = Callable[[Tensor], Any]


class _Uses(TorchFunctionMode):  # type: ignore[misc]
    """Collects the ids of the tensors that are used."""

    def __init__(self) -> None:
        super().__init__()
        self.ids: set[int] = set()

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        self.ids.update(map(id, tree_leaves((args, kwargs))))
        return function(*args, **(kwargs or {}))


class Hooks:
    """The hooks that a parameter has now. Creating this object calls them on real tensors."""

    def __init__(self, parameter: Tensor, buffers: Collection[int]) -> None:
        """`buffers` has the ids of the model's buffers."""
        self._parameter, self._buffers = parameter, buffers
        before, after = (list((table or {}).values()) for table in hook_tables(parameter))
        calls = [functools.partial(call, hook) for call, hooks
                 in ((_call, before), (self._call_after_accumulation, after)) for hook in hooks]
        self._calls = [(call, self._only_observes(call)) for call in calls]

    def apply(self, gradient: Tensor) -> Tensor | None:
        """Returns what backward() would leave in `grad`. Call it under Parts.replaced_by."""
        for call, only_observes in self._calls:
            # A hook that logs the gradient need not be traceable.
            with torch.no_grad(), contextlib.suppress(*[Exception] * only_observes):
                gradient = call(gradient.clone())
        return gradient

    def _call_after_accumulation(self, hook: Hook, gradient: Tensor) -> Tensor | None:
        self._parameter.grad = gradient
        hook(self._parameter)
        return self._parameter.grad

    def _only_observes(self, call: Hook) -> bool:
        """Tests on tiny, ordinary, huge and invalid gradients that the hook changes none. A hook
        that reads a buffer, such as a counter, may begin to change them later."""
        for scale in (1e-15, 1, 1e15, math.nan):
            given = scale * torch.randn_like(self._parameter)
            uses = _Uses()
            with torch.no_grad(), uses, contextlib.suppress(Exception):  # It may check for NaN.
                result = call(given.clone())
                if result is None or not torch.allclose(result, given, 0, 0, equal_nan=True):
                    return False
            if uses.ids.intersection(self._buffers):
                return False
        return True


def _call(hook: Hook, gradient: Tensor) -> Tensor:
    changed = hook(gradient)
    return gradient if changed is None else changed
