"""Tracks the ONNX value of each fake tensor through views and in-place changes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor

from ._onnx_graph import Graph, Size, Value, is_static, product
from ._onnx_indexing import inverse, scatter


def size_of(x: Any) -> Any:
    """Unwraps PyTorch's symbolic numbers, whose comparison would constrain the batch size."""
    if not isinstance(x, (torch.SymInt, torch.SymFloat, torch.SymBool)):
        return x
    size = x.node.expr
    if is_static(size):
        return x.node.pytype(size)
    return size


def shape_of(tensor: Tensor) -> tuple[Size, ...]:
    return tuple(size_of(n) for n in tensor.shape)


def example_size(size: Size, rows: int = 6) -> int:
    """Returns the size for some batch."""
    return int(size if is_static(size) else size.xreplace(dict.fromkeys(size.free_symbols, rows)))


@dataclass
class _Layout:
    shape: tuple[Size, ...]
    strides: tuple[Size, ...]
    offset: Size

    @classmethod
    def of(cls, tensor: Tensor) -> _Layout:
        return cls(shape_of(tensor), tuple(size_of(n) for n in tensor.stride()),
                   size_of(tensor.storage_offset()))

    def order(self) -> list[int]:
        """Returns the dimensions from the outermost in memory to the innermost."""
        return sorted(range(len(self.shape)), key=lambda d: -example_size(self.strides[d]))

    def covers(self, count: Size) -> bool:
        """Returns whether the tensor has each of a storage's `count` elements once."""
        step = 1
        for dim in reversed(self.order()):
            if self.shape[dim] != 1 and self.strides[dim] != step:
                return False
            step *= self.shape[dim]
        return bool(self.offset == 0 and step == count)

    def flatten(self, value: Value) -> Value:
        return value.permute(*self.order()).reshape(product(self.shape))

    def unflatten(self, flat: Value) -> Value:
        order = self.order()
        return flat.reshape(*[self.shape[d] for d in order]).permute(*inverse(order))

    def addresses(self, graph: Graph) -> Value:
        result = graph.value(self.offset, torch.int64)
        for dim, (size, stride) in enumerate(zip(self.shape, self.strides)):
            result = result + (graph.range(size) * stride).reshape(
                size, *[1] * (len(self.shape) - dim - 1))
        return result.with_shape(self.shape)


@dataclass
class _Storage:
    layout: _Layout  # Of the tensor that `value` stands for, which covers the storage.
    value: Value
    views: dict[int, Value]  # By the tensors' ids. A write makes them stale.


class Memory:
    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        self._storages: dict[int, _Storage] = {}
        self._kept: list[Tensor] = []  # So that no id is used again.

    def has(self, tensor: Tensor) -> bool:
        return key_of(tensor) in self._storages

    def define(self, tensor: Tensor, value: Value) -> None:
        """Sets the value of a new tensor or view."""
        self._kept.append(tensor)
        if not self.has(tensor):
            self._storages[key_of(tensor)] = _Storage(_Layout.of(tensor), value, {})
        self._storages[key_of(tensor)].views[id(tensor)] = value

    def forget_view(self, tensor: Tensor) -> None:
        self._storages[key_of(tensor)].views.pop(id(tensor), None)

    def read(self, tensor: Tensor) -> Value:
        storage = self._storages[key_of(tensor)]
        if id(tensor) not in storage.views:
            layout, value = _Layout.of(tensor), storage.value
            if layout != storage.layout:
                flat = storage.layout.flatten(value)
                value = (layout.unflatten(flat) if layout.covers(flat.shape[0])
                         else flat.take(0, layout.addresses(self._graph)))
            self.define(tensor, value)
        return storage.views[id(tensor)].with_shape(shape_of(tensor))

    def write(self, tensor: Tensor, value: Value) -> None:
        """Overwrites a tensor, and with it all that share its memory."""
        if self.has(tensor):
            storage, layout = self._storages[key_of(tensor)], _Layout.of(tensor)
            count = product(storage.layout.shape)
            if layout == storage.layout or layout.covers(count):
                storage.layout, storage.value = layout, value
            else:
                changed = product(layout.shape)
                storage.value = storage.layout.unflatten(scatter(
                    storage.layout.flatten(storage.value), 0,
                    layout.addresses(self._graph).reshape(changed), value.reshape(changed), "none"))
            storage.views.clear()
        self.define(tensor, value)


def key_of(tensor: Tensor) -> int:
    """Returns a number that the tensors with the same memory share."""
    return int(tensor.untyped_storage()._cdata)
