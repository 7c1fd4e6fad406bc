"""Translates PyTorch's operators that create, rearrange and index tensors to ONNX."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Sequence
from typing import Any

import numpy as np
import torch

from ._onnx_arithmetic import where
from ._onnx_graph import END, Call, Rules, Size, Value, is_static, product

RULES = Rules()


@RULES.of("alias detach clone _to_copy lift_fresh lift_fresh_copy view_of convert_element_type")
def _same(c: Call, x: Value, *_: Any) -> Value:
    return x


@RULES.of("view.default _unsafe_view _reshape_alias squeeze unsqueeze")
def _reshape(c: Call, x: Value, *_: Any) -> Value:
    return x.reshape(*c.shape)


@RULES.of("zeros zeros_like new_zeros zero empty empty_like new_empty empty_strided "
          "new_empty_strided empty_permuted _efficientzerotensor")
def _zeros(c: Call, *_: Any) -> Value:
    return c.value(0).expand(*c.shape)


@RULES.of("ones ones_like new_ones")
def _ones(c: Call, *_: Any) -> Value:
    return c.value(1).expand(*c.shape)


@RULES.of("full full_like fill copy")
def _fill(c: Call, _: Any, source: Any, *__: Any) -> Value:
    return c.value(source).expand(*c.shape)


RULES.update(
    scalar_tensor=lambda c, number, *_: c.value(number),
    new_full=lambda c, x, size, number, *_: _fill(c, x, number),
    expand=lambda c, x, *_: x.expand(*c.shape),
    permute=lambda c, x, order: x.permute(*[d % len(order) for d in order]),
    t=lambda c, x: x.permute(*reversed(range(len(x.shape)))),
    index_select=lambda c, x, dim, index: x.take(dim, index).reshape(*c.shape),
    embedding=lambda c, table, index, *_: table.take(0, index),
    gather=lambda c, x, dim, index, _: c.graph.node(
        "GatherElements", [x, index], {"axis": dim})[0],
    nonzero=lambda c, x: x.cast(torch.bool).op("NonZero").permute(1, 0))
RULES["select.int"] = lambda c, x, dim, index: x.take(dim, index)
RULES["arange.default"] = lambda c, *_: c.graph.range(c.shape[0])
RULES["arange.start"] = lambda c, start, *_: c.value(c.graph.range(c.shape[0])) + start
RULES["arange.start_step"] = lambda c, start, end, step, *_: (
    c.value(c.graph.range(c.shape[0])) * step + start)


@RULES.of("transpose.int")
def _transpose(c: Call, x: Value, a: int, b: int) -> Value:
    order = list(range(len(x.shape)))
    if order:
        order[a], order[b] = order[b], order[a]
    return x.permute(*order)


@RULES.of("slice.Tensor")
def _slice(c: Call, x: Value, dim: int, start: Size, end: Size, step: int) -> Value:
    if c.shape == x.shape:
        return x
    return x.slice(dim, start or 0, END if end is None else end, step)


@RULES.of("split.Tensor split_with_sizes unsafe_split unsafe_split_with_sizes")
def _split(c: Call, x: Value, _: Any, dim: int) -> list[Value]:
    ends = [0, *itertools.accumulate(shape[dim] for shape in c.shapes)]
    return [x.slice(dim, start, end) for start, end in zip(ends, ends[1:])]


@RULES.of("unbind.int")
def _unbind(c: Call, x: Value, dim: int) -> list[Value]:
    return [x.take(dim, i) for i in range(len(c.shapes))]


@RULES.of("cat")
def _concatenate(c: Call, parts: Sequence[Value], dim: int) -> Value:
    return c.graph.concat([c.value(x) for x in parts if 0 not in x.shape] or parts[:1], dim)


@RULES.of("stack")
def _stack(c: Call, parts: Sequence[Value], dim: int) -> Value:
    shape = list(c.shape)
    shape[dim] = 1
    return c.graph.concat([c.value(x).reshape(*shape) for x in parts], dim)


@RULES.of("repeat")
def _repeat(c: Call, x: Value, counts: Sequence[Size]) -> Value:
    return x.reshape(*[1] * (len(counts) - len(x.shape)), *x.shape).op("Tile", counts)


@RULES.of("flip")
def _flip(c: Call, x: Value, dims: Sequence[int]) -> Value:
    for dim in dims:
        x = x.slice(dim, -1, -END, -1)
    return x


@RULES.of("constant_pad_nd")
def _pad(c: Call, x: Value, amounts: Sequence[Size], number: Any) -> Value:
    amounts = [*amounts, *[0] * (2 * len(x.shape) - len(amounts))]
    return x.pad(amounts[-2::-2], amounts[::-2], number)


def _triangle(c: Call, x: Value, diagonal: Size, comparison: str) -> Value:
    rows, columns = x.shape[-2:]
    offsets = c.graph.range(columns) - c.graph.range(rows).reshape(rows, 1)
    return where(c, offsets.op(comparison, diagonal), x, 0)


RULES.update(tril=lambda c, x, diagonal: _triangle(c, x, diagonal, "LessOrEqual"),
             triu=lambda c, x, diagonal: _triangle(c, x, diagonal, "GreaterOrEqual"))


@RULES.of("slice_backward")
def _slice_gradient(c: Call, g: Value, shape: Sequence[Size], dim: int, start: Size, end: Size,
                    step: int) -> Value:
    if step != 1 or not is_static(start) or not is_static(shape[dim]):
        return _slice_scatter(c, _zeros(c), g, dim, start, end, step)
    before, after = [0] * len(shape), [0] * len(shape)
    before[dim] = slice(start, None).indices(shape[dim])[0]
    after[dim] = shape[dim] - before[dim] - g.shape[dim]
    return g.pad(before, after)


@RULES.of("select_backward")
def _select_gradient(c: Call, g: Value, shape: Sequence[Size], dim: int, index: Size) -> Any:
    part = list(shape)
    part[dim] = 1
    return _slice_gradient(c, g.reshape(*part), shape, dim, index,
                           END if index == -1 else index + 1, 1)


@RULES.of("slice_scatter")
def _slice_scatter(c: Call, x: Value, source: Value, dim: int, start: Size, end: Size,
                   step: int) -> Value:
    index = c.graph.range(x.shape[dim]).slice(0, start or 0, END if end is None else end, step)
    return _scatter_along(x, dim, index, source, "none")


def scatter(x: Value, dim: int, index: Value, source: Value, reduction: str) -> Value:
    """Unlike ScatterND, ScatterElements adds repeated indices in order on any number of threads."""
    return x.graph.node("ScatterElements", [x, index.cast(torch.int64), source.cast(x.dtype)],
                        {"axis": dim, "reduction": reduction})[0]


def _scatter_along(x: Value, dim: int, index: Value, source: Value, reduction: str) -> Value:
    shape = [1] * len(source.shape)
    shape[dim] = source.shape[dim]
    return scatter(x, dim, index.reshape(*shape).expand(*source.shape), source, reduction)


@RULES.of("scatter.src scatter.value")
def _scatter(c: Call, x: Value, dim: int, index: Value, source: Any,
             reduction: str = "none") -> Value:
    if not isinstance(source, Value):
        source = c.graph.full(index.shape, source, c.dtype)
    elif source.shape != index.shape:
        source = source.op("Slice", [0] * len(index.shape), index.shape)
    return scatter(x, dim, index, source, reduction)


RULES["scatter_add"] = lambda c, x, dim, index, source: _scatter(c, x, dim, index, source, "add")
RULES["index_add"] = lambda c, x, dim, index, source, alpha: _scatter_along(
    x, dim, index, (source * alpha).with_shape(source.shape), "add")


def _copy_margins(c: Call, x: Value, amounts: Sequence[int], mode: Any,
                  g: Value | None = None) -> Value:
    """Pads with copies of the input. Given the output's gradient `g`, returns the input's."""
    result = g or x
    for dim, before, after in zip(itertools.count(-1, -1), amounts[::2], amounts[1::2]):
        index = np.pad(np.arange(x.shape[dim]), (max(before, 0), max(after, 0)), mode)
        index = index[max(-before, 0):len(index) + min(after, 0)]
        shape = list(result.shape)
        shape[dim] = x.shape[dim] if g else len(index)
        result = (_scatter_along(c.value(0).expand(*shape), dim, c.graph.value(index, torch.int64),
                                 result, "add") if g else result.take(dim, index)).with_shape(shape)
    return result


for _name, _mode in (("reflection", "reflect"), ("replication", "edge")):
    for _rank in (1, 2, 3):
        RULES[f"{_name}_pad{_rank}d"] = functools.partial(_copy_margins, mode=_mode)
        RULES[f"{_name}_pad{_rank}d_backward"] = (
            lambda c, g, x, amounts, mode=_mode: _copy_margins(c, x, amounts, mode, g))


@RULES.of("diagonal_backward")
def _diagonal_gradient(c: Call, g: Value, shape: Sequence[Size], offset: int, first: int,
                       second: int) -> Value:
    rank, length = len(shape), g.shape[-1]
    dims = [first % rank, second % rank]
    order = [*[d for d in range(rank) if d not in dims], *dims]
    rows, columns = shape[first], shape[second]
    index = c.graph.range(length) * (columns + 1) + (offset if offset >= 0 else -offset * columns)
    flat = _scatter_along(c.value(0).expand(*g.shape[:-1], rows * columns), -1, index, g, "add")
    return flat.reshape(*g.shape[:-1], rows, columns).permute(*inverse(order))


@RULES.of("embedding_dense_backward")
def _embedding_gradient(c: Call, g: Value, index: Value, entries: int, padding: int,
                        by_frequency: bool) -> Any:
    if by_frequency:
        return NotImplemented
    count = product(index.shape)
    index, g = index.reshape(count, 1), g.reshape(count, c.shape[1])
    if padding >= 0:
        g = (g * index.op("Equal", padding).op("Not")).with_shape(g.shape)
    return _scatter_along(_zeros(c), 0, index, g, "add")


class _Selection:
    """Turns x[indices] into the selection of rows from a matrix."""

    def __init__(self, x: Value, indices: Sequence[Value | None]) -> None:
        dims = [d for d, index in enumerate(indices) if index]
        given = [index for index in indices if index]
        self.order = [*dims, *[d for d in range(len(x.shape)) if d not in dims]]
        self.moved = x.permute(*self.order)
        self.rest = self.moved.shape[len(dims):]
        self.matrix = self.moved.reshape(product(self.moved.shape[:len(dims)]), product(self.rest))
        rank = max(len(index.shape) for index in given)
        padded = [(1,) * (rank - len(index.shape)) + index.shape for index in given]
        self.shape = [next((n for n in sizes if n != 1), 1) for sizes in zip(*padded)]
        self.rows = x.graph.value(0, torch.int64)
        for index, size in zip(given, self.moved.shape):
            index = index.cast(torch.int64)
            if len(given) > 1:  # Wraps a negative index around, and fails if it is out of range.
                index = x.graph.range(size).take(0, index + x.graph.value(0, torch.int64))
            self.rows = self.rows * size + index
        # The indices' dimensions take the place of adjacent indexed ones, or else come first.
        place = dims[0] if dims[-1] - dims[0] + 1 == len(dims) else 0
        others = list(range(rank, rank + len(self.rest)))
        self.result_order = [*others[:place], *range(rank), *others[place:]]


def _has_mask(indices: Sequence[Value | None]) -> bool:
    return any(index and index.dtype in (torch.bool, torch.uint8) for index in indices)


@RULES.of("index.Tensor _unsafe_index")
def _index(c: Call, x: Value, indices: Sequence[Value | None]) -> Any:
    if _has_mask(indices):
        return _masked(c, x, indices)
    s = _Selection(x, indices)
    return s.matrix.take(0, s.rows).reshape(*s.shape, *s.rest).permute(*s.result_order)


def _masked(c: Call, x: Value, indices: Sequence[Value | None]) -> Any:
    *before, mask = indices
    if any(before) or mask is None:
        return NotImplemented
    dim = len(before)
    x = x.reshape(*x.shape[:dim], product(mask.shape), *x.shape[dim + len(mask.shape):])
    return c.graph.node(
        "Compress", [x, mask.cast(torch.bool).reshape(product(mask.shape))], {"axis": dim})[0]


@RULES.of("index_put _unsafe_index_put _index_put_impl")
def _index_put(c: Call, x: Value, indices: Sequence[Value | None], source: Value, adds: bool,
               *_: Any) -> Any:
    if _has_mask(indices):
        return _put_masked(c, x, indices, source, adds)
    s = _Selection(x, indices)
    shape = [*s.shape, *s.rest]
    source = source.expand(*[shape[d] for d in s.result_order])
    source = source.permute(*inverse(s.result_order)).reshape(product(s.shape), product(s.rest))
    changed = _scatter_along(s.matrix, 0, s.rows, source, "add" if adds else "none")
    return changed.reshape(*s.moved.shape).permute(*inverse(s.order))


def _put_masked(c: Call, x: Value, indices: Sequence[Value | None], source: Value,
                adds: bool) -> Any:
    *before, mask = indices
    if any(before) or mask is None:
        return NotImplemented
    dim, count = len(before), product(mask.shape)
    rest = x.shape[dim + len(mask.shape):]
    if len(source.shape) <= len(rest) or source.shape[-len(rest) - 1] == 1 and not dim:
        return where(c, mask.reshape(*mask.shape, *[1] * len(rest)),
                     x + source if adds else source, x)
    chosen = source.shape[-len(rest) - 1]
    if is_static(chosen):
        return NotImplemented
    changed = _scatter_along(x.reshape(*x.shape[:dim], count, *rest), dim,
                             mask.cast(torch.bool).reshape(count).op("NonZero"),
                             source.expand(*x.shape[:dim], chosen, *rest),
                             "add" if adds else "none")
    return changed.reshape(*x.shape)


def inverse(order: Sequence[int]) -> list[int]:
    return [int(d) for d in np.argsort(order)]
