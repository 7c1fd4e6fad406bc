"""Translates pooling to ONNX, with its gradients. `g` is the gradient of the output."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np
import torch

from ._convolution import Window
from ._onnx_graph import Call, Rules, Value, product
from ._onnx_indexing import scatter

RULES = Rules()


def _planes(x: Value, rank: int) -> Value:
    """Pooling also takes an input without a batch dimension."""
    return x if len(x.shape) == rank + 2 else x.reshape(1, *x.shape)


def _pooling_window(rank: int, kernel: Any, stride: Any, padding: Any,
                    dilation: Any = (1,)) -> Window:
    return Window.of(rank, kernel, stride or kernel, padding, dilation)


def _max_pool(x: Value, window: Window, outputs: Sequence[int]) -> Sequence[Value]:
    """Returns the maxima and their indices in the whole flattened input."""
    rank = len(window.kernel)
    rounds_up = min(window.leftover(x.shape[-rank:], outputs[-rank:])) < 0
    return x.graph.node("MaxPool", [_planes(x, rank)],
                        {**window.attributes(), "ceil_mode": int(rounds_up)},
                        [x.dtype, torch.int64])


def _maxima(rank: int, c: Call, x: Value, *fields: Any) -> list[Value]:
    y, index = _max_pool(x, _pooling_window(rank, *fields[:4]), c.shape)
    return [y.reshape(*c.shape), index.op("Mod", product(x.shape[-rank:])).reshape(*c.shape)]


def _maxima_gradient(rank: int, c: Call, g: Value, x: Value, *fields: Any) -> Value:
    window = _pooling_window(rank, *fields[:4])
    if (len(x.shape) == 4 and rank == 2 and window.kernel == window.stride
            and {*window.dilation} == {1} and not any(window.padding)
            and not any(window.leftover(x.shape[2:], g.shape[2:]))):
        return _tiled_maxima_gradient(g, x, window)
    _, index = _max_pool(x, window, g.shape)
    count = product(g.shape)
    return scatter(c.graph.full([product(x.shape)], 0, c.dtype), 0, index.reshape(count),
                   g.reshape(count), "add").reshape(*x.shape)


def _tiled_maxima_gradient(g: Value, x: Value, window: Window) -> Value:
    """For windows that lie side by side. It avoids the indices, which take longer to compute."""
    def enlarged(y: Value) -> Value:
        return y.op("Resize", None, y.graph.value([1, 1, *window.kernel], torch.float32),
                    coordinate_transformation_mode="asymmetric", nearest_mode="floor")

    def is_maximum(y: Value) -> Value:
        return y.op("Equal", enlarged(_max_pool(y, window, g.shape)[0])).cast(x.dtype)
    # Of equal maxima, PyTorch takes the first.
    priority = np.tile(np.arange(math.prod(window.kernel), 0, -1).reshape(window.kernel),
                       g.shape[2:])
    return enlarged(g) * is_maximum((is_maximum(x) * x.like(priority)).with_shape(x.shape))


def _averaging(window: Window, sizes: Sequence[int], outputs: Sequence[int],
               counts_padding: bool, divisor: int | None) -> Any:
    """Returns the factor that turns each window's sum into its average."""
    counts = np.ones(())
    for dim, (size, padding) in enumerate(zip(sizes, window.padding)):
        at = window.positions(dim, outputs[dim]) - padding
        margin = padding if counts_padding else 0
        counts = np.multiply.outer(counts, ((at >= -margin) & (at < size + margin)).sum(0))
    if divisor or counts.min() == counts.max():
        return 1 / (divisor or float(counts.max()))
    return 1 / counts


def _average(rank: int, c: Call, x: Value, kernel: Any, stride: Any, padding: Any, _: bool,
             *options: Any) -> Value:
    window = _pooling_window(rank, kernel, stride, padding)
    sizes, outputs = x.shape[-rank:], c.shape[-rank:]
    after = [p + max(0, -n) for p, n in zip(window.padding, window.leftover(sizes, outputs))]
    mean = _planes(x, rank).op("AveragePool", kernel_shape=window.kernel, strides=window.stride,
                               pads=[*window.padding, *after], count_include_pad=1)
    factor = _averaging(window, sizes, outputs, *options) * math.prod(window.kernel)
    return (mean * c.value(factor)).reshape(*c.shape)


def _average_gradient(rank: int, c: Call, g: Value, x: Value, kernel: Any, stride: Any,
                      padding: Any, _: bool, *options: Any) -> Value:
    window = _pooling_window(rank, kernel, stride, padding)
    sizes, outputs = x.shape[-rank:], g.shape[-rank:]
    g = (g * c.value(_averaging(window, sizes, outputs, *options))).reshape(
        product(g.shape[:-rank]), 1, *outputs)
    spread = g.op("ConvTranspose", c.value(np.ones([1, 1, *window.kernel])), strides=window.stride)
    after = [n - p for n, p in zip(window.leftover(sizes, outputs), window.padding)]
    return spread.pad([0, 0, *[-p for p in window.padding]], [0, 0, *after]).reshape(*x.shape)


def _cells(size: int, count: int) -> tuple[Any, Any]:
    """Returns the starts and the ends of adaptive pooling's windows, each as a column."""
    cell = np.arange(count)[:, None]
    return cell * size // count, -(-(cell + 1) * size // count)


def _adaptive(rank: int, x: Value, sizes: Sequence[int], outputs: Sequence[int],
              backward: bool) -> Value:
    """Adaptive average pooling multiplies each spatial dimension by a matrix."""
    shape = list(x.shape)
    for dim in range(-rank, 0):
        at, (starts, ends) = np.arange(sizes[dim]), _cells(sizes[dim], outputs[dim])
        inside = (at >= starts) & (at < ends)
        matrix = inside / inside.sum(1, keepdims=True)
        matrix = matrix.T if backward else matrix
        before, after = product(shape[:dim]), product(shape[dim:][1:])
        if after == 1:
            x = x.reshape(before, shape[dim]) @ x.like(matrix.T)
        else:
            x = x.like(matrix) @ x.reshape(before, shape[dim], after)
        shape[dim] = len(matrix)
    return x.reshape(*shape)


def _adaptive_maxima(rank: int, c: Call, x: Value, _: Any) -> list[Value]:
    """Gathers each window. A smaller one repeats its last element."""
    index = np.zeros((1, 1), np.int64)  # [outputs, window]
    for size, count in zip(x.shape[-rank:], c.shape[-rank:]):
        starts, ends = _cells(size, count)
        at = np.minimum(starts + np.arange((ends - starts).max()), ends - 1)
        index = (index[:, None, :, None] * size + at[:, None]).reshape(len(index) * count, -1)
    windows = _flat(x, rank).take(1, index)
    best = windows.op("ArgMax", axis=2, keepdims=0) + c.graph.range(len(index)) * index.shape[1]
    return [windows.op("ReduceMax", [2]).reshape(*c.shape),
            c.graph.value(index.ravel(), torch.int64).take(0, best).reshape(*c.shape)]


def _adaptive_maxima_gradient(rank: int, c: Call, g: Value, x: Value, index: Value) -> Value:
    zeros = c.graph.full(_flat(x, rank).shape, 0, c.dtype)
    return scatter(zeros, 1, _flat(index, rank), _flat(g, rank), "add").reshape(*x.shape)


def _flat(x: Value, rank: int) -> Value:
    return x.reshape(product(x.shape[:-rank]), product(x.shape[-rank:]))


def _add_pooling(rank: int) -> None:
    RULES.update({
        f"max_pool{rank}d_with_indices": lambda *args: _maxima(rank, *args),
        f"max_pool{rank}d_with_indices_backward": lambda *args: _maxima_gradient(rank, *args),
        f"adaptive_max_pool{rank}d": lambda *args: _adaptive_maxima(rank, *args),
        f"adaptive_max_pool{rank}d_backward": lambda *args: _adaptive_maxima_gradient(rank, *args),
        f"avg_pool{rank}d": lambda *args: _average(rank, *args),
        f"avg_pool{rank}d_backward": lambda *args: _average_gradient(rank, *args),
        f"_adaptive_avg_pool{rank}d": lambda c, x, _: _adaptive(rank, x, x.shape, c.shape, False),
        f"_adaptive_avg_pool{rank}d_backward":
            lambda c, g, x: _adaptive(rank, g, x.shape, g.shape, True)})


_add_pooling(2)
_add_pooling(3)
