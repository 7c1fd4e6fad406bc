"""Records the state of a user's model and loss, to find what changes and to undo it."""

from __future__ import annotations

import contextlib
import itertools
import numbers
import pickle
import random
import types
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from .._seeds import Stream, stream_of
from .._torch_reach import Variables, contents, entry_name, hook_tables, reachable

_LARGEST = 2 ** 22  # A larger tensor outside the model is taken for constant data.
_GENERATORS = (random.Random, np.random.RandomState, np.random.Generator)


class Change(NamedTuple):
    """An entry of a container that is new or replaced, or a tensor that was changed in place."""

    name: str
    holder: Any
    key: Any = None


class _SavedTensor:
    def __init__(self, name: str, tensor: Tensor, with_values: bool) -> None:
        self.name, self.tensor = name, tensor
        self._memory, self._version = tensor.data, _version(tensor)
        self._values = tensor.detach().clone() if with_values else None
        self._gradient = tensor.grad if tensor.is_leaf else None
        self._requires_grad, self._hooks = tensor.requires_grad, hook_tables(tensor)

    def differs(self) -> bool:
        return self._values is not None and not same(self.tensor, self._values)

    def was_written(self) -> bool:
        return self._values is not None and _version(self.tensor) != self._version or self.differs()

    def restore(self) -> None:
        tensor, memory = self.tensor, self._memory
        if (tensor.data_ptr(), tensor.shape) != (memory.data_ptr(), memory.shape):
            tensor.data = memory
        if self.differs():
            memory.copy_(self._values)
        if not (tensor.is_leaf or self._requires_grad):  # A step has added a result to it.
            tensor.detach_()
        if tensor.is_leaf and not tensor.is_inference():
            tensor.requires_grad_(self._requires_grad).grad = self._gradient
        for hooks, before in zip(hook_tables(tensor), self._hooks):
            if hooks and before is None:
                hooks.clear()


class Snapshot:
    """The attributes, variables, tensors and generators that a model and its loss can reach.

    `copies` selects the tensors whose values are recorded too.
    """

    def __init__(self, model: torch.nn.Module, loss: Any,
                 copies: Callable[[Tensor], bool] = lambda tensor: True) -> None:
        self._containers: list[tuple[str, Any, dict[Any, Any]]] = []
        self._tensors: list[_SavedTensor] = []
        self._generators: list[tuple[str, Stream, Any]] = []
        self._counters: list[tuple[str, Any, str]] = []
        own = {f"model.{name}": tensor for name, tensor
               in itertools.chain(model.named_parameters(), model.named_buffers())}
        for name, value in reachable({**own, "model": model, "loss": loss,
                                      "random": getattr(random.seed, "__self__"),
                                      "numpy.random": getattr(np.random.rand, "__self__")}):
            if isinstance(value, np.ndarray) and value.flags.writeable:
                with contextlib.suppress(TypeError, ValueError):  # No tensor can share its memory.
                    value = torch.from_numpy(value)
            if (entries := contents(value)) is not None:
                self._containers.append((name, value, entries))
            elif _has_memory(value):
                copied = (name in own or value.numel() <= _LARGEST) and copies(value)
                self._tensors.append(_SavedTensor(name, value, copied))
            elif isinstance(value, _GENERATORS) and (stream := stream_of(value)):
                self._generators.append((name, stream, stream.get_state()))
            elif isinstance(value, itertools.count):
                self._counters.append((name, value, repr(value)))

    def restore(self) -> None:
        for _, holder, entries in self._containers:
            now = contents(holder)
            if now is None or list(now) != list(entries) or any(
                    now[key] is not value for key, value in entries.items()):
                fill(holder, entries)
        for saved in self._tensors:
            saved.restore()
        for _, stream, state in self._generators:
            stream.set_state(state)

    def drop_gradients(self) -> None:
        for saved in self._tensors:
            if saved.tensor.is_leaf and saved.tensor.grad is not None:
                saved.tensor.grad = None

    def changes(self) -> Iterator[Change]:
        """Yields what differs now. A tensor also counts if it was overwritten with equal values."""
        for name, holder, entries in self._containers:
            for key, value in (contents(holder) or {}).items():
                if key not in entries or not _equal(value, entries[key]):
                    yield Change(entry_name(name, holder, key), holder, key)
        yield from (Change(one.name, one.tensor) for one in self._tensors if one.was_written())

    def differing(self) -> set[int]:
        """Returns the ids of the tensors that have other values now."""
        return {id(saved.tensor) for saved in self._tensors if saved.differs()}

    def drawn(self) -> list[str]:
        """Returns the names of the generators of Python and NumPy that have been used since."""
        return [name for name, stream, state in self._generators
                if pickle.dumps(stream.get_state()) != pickle.dumps(state)]

    def counted(self) -> list[str]:
        """Returns the names of the itertools.count objects that have been used since."""
        return [name for name, counter, text in self._counters if repr(counter) != text]


def same(a: Tensor, b: Tensor) -> bool:
    """Like torch.equal, but NaN equals NaN."""
    return bool(torch.equal(a, b) or a.shape == b.shape and a.is_floating_point()
                and a.sum().isnan() and ((a == b) | (a.isnan() & b.isnan())).all())


def fill(holder: Any, entries: dict[Any, Any]) -> None:
    """Makes contents(holder) equal to `entries`."""
    now = contents(holder) or {}
    if isinstance(holder, types.CellType):
        if entries:
            holder.cell_contents = entries[None]
    elif isinstance(holder, type):
        for key in now.keys() - entries.keys():
            delattr(holder, key)
        for key, value in entries.items():
            if key not in now or now[key] is not value:
                setattr(holder, key, value)
    elif isinstance(holder, Variables):
        for key in now.keys() - entries.keys():
            del holder.table[key]
        holder.table.update(entries)
    else:
        holder.clear()
        if isinstance(holder, dict):
            for key, value in entries.items():
                holder[key] = value
        else:
            (holder.update if isinstance(holder, set) else holder.extend)(entries.values())


def _equal(a: Any, b: Any) -> bool:
    return bool(a is b or isinstance(a, numbers.Number) and isinstance(b, numbers.Number)
                and a == b)


def _has_memory(value: Any) -> bool:
    if type(value) is not Tensor and not isinstance(value, torch.nn.Parameter):
        return False
    return value.layout == torch.strided and not (
        value.is_meta or value.is_nested or torch.nn.parameter.is_lazy(value))


def _version(tensor: Tensor) -> int:
    return 0 if tensor.is_inference() else int(tensor._version)
