"""Translates convolutions to ONNX, with their gradients.

ONNX has no operator for the gradient of a kernel, and ONNX Runtime convolves one row of a batch
at a time, which is slow for small feature maps. Both cases are therefore computed as one matrix
product for the whole batch. Its operand holds the input's patches with the batch as the last
dimension, so the weights need no rearranging. Throughout, `g` is the gradient of the output.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt

from . import _depthwise, _winograd
from ._onnx_arithmetic import gemm
from ._onnx_graph import END, Call, Rules, Size, Unsupported, Value, is_static, product

RULES = Rules()
_SMALL_MAP = 64  # Up to this many output positions, one product for the batch is faster.


@dataclass
class Window:
    """How a kernel slides over an input. Each field has an entry per spatial dimension."""

    kernel: Sequence[int]
    stride: Sequence[int]
    padding: Sequence[int]
    dilation: Sequence[int]

    @classmethod
    def of(cls, rank: int, *fields: Sequence[int]) -> Window:
        return cls(*[list(x) * (rank if len(x) == 1 else 1) for x in fields])

    def attributes(self) -> dict[str, Any]:
        return {"kernel_shape": self.kernel, "strides": self.stride, "pads": [*self.padding] * 2,
                "dilations": self.dilation}

    def positions(self, dim: int, outputs: int) -> npt.NDArray[np.int64]:
        """Returns [kernel, outputs]: the position in the padded input that each weight meets."""
        return (np.arange(self.kernel[dim])[:, None] * self.dilation[dim]
                + np.arange(outputs) * self.stride[dim])

    def meets(self, inputs: Sequence[int], outputs: Sequence[int]) -> list[Any]:
        """Returns [kernel, inputs, outputs] for each dimension: whether a weight connects them."""
        return [self.positions(dim, outputs[dim])[:, None]
                == np.arange(size)[:, None] + self.padding[dim] for dim, size in enumerate(inputs)]

    def leftover(self, inputs: Sequence[int], outputs: Sequence[int]) -> list[int]:
        """Returns how much of the padded input lies behind the last window."""
        return [n + 2 * p - (m - 1) * s - d * (k - 1) - 1 for n, m, k, s, p, d in zip(
            inputs, outputs, self.kernel, self.stride, self.padding, self.dilation)]


def _batch_last(x: Value) -> Value:
    return x.reshape(x.shape[0], product(x.shape[1:])).permute(1, 0).reshape(
        *x.shape[1:], x.shape[0])


def _batch_first(x: Value, shape: Sequence[Size]) -> Value:
    return x.reshape(product(shape[1:]), shape[0]).permute(1, 0).reshape(*shape)


def _patches(x: Value, window: Window, outputs: Sequence[int]) -> Value:
    """Returns [channels × kernel, outputs × rows]."""
    rows, channels, *sizes = x.shape
    margins = [0, *window.padding, 0]
    x = _batch_last(x).pad(margins, margins)
    taps = block = 1
    for dim in reversed(range(len(sizes))):  # Each step copies longer runs than the last.
        size = sizes[dim] + 2 * window.padding[dim]
        if window.kernel[dim] * taps > 1 or outputs[dim] != size:
            index = window.positions(dim, outputs[dim])[:, None] * taps + np.arange(taps)[:, None]
            before = channels * math.prod(n + 2 * p for n, p in zip(sizes[:dim], window.padding))
            x = x.reshape(before, size * taps, block * rows).take(1, index)
        taps, block = taps * window.kernel[dim], block * outputs[dim]
    return x.reshape(channels * taps, block * rows)


def _multiply(a: Value, b: Value, groups: int, transpose_a: bool = False,
              transpose_b: bool = False) -> Value:
    """Multiplies matrices, each of which stacks those of the groups along its first dimension."""
    a, b = [x.reshape(groups, x.shape[0] // groups, x.shape[1]) if groups > 1 else x
            for x in (a, b)]
    order = (0, 2, 1) if groups > 1 else (1, 0)
    a, b = a.permute(*order) if transpose_a else a, b.permute(*order) if transpose_b else b
    return a @ b if groups > 1 else gemm(a, b)


def _matrix(x: Value) -> Value:
    return x.reshape(x.shape[0], product(x.shape[1:]))


def _suits_winograd(w: Value, window: Window, groups: int, outputs: Sequence[int]) -> bool:
    return (list(window.kernel) == [3, 3] and {*window.stride, *window.dilation, groups} == {1}
            and _winograd.is_faster(w.shape[1], w.shape[0], outputs))


def _suits_depthwise(w: Value, groups: int, outputs: Sequence[int]) -> bool:
    return w.shape[:2] == (groups, 1) and len(outputs) == 2 and max(outputs) <= _depthwise.WIDEST


def _biased(y: Value, bias: Value | None) -> Value:
    return y + bias.reshape(y.shape[1], *[1] * (len(y.shape) - 2)) if bias else y


def _convolve(x: Value, w: Value, bias: Value | None, window: Window, groups: int,
              shape: Sequence[Size]) -> Value:
    if _suits_winograd(w, window, groups, shape[2:]):
        return _biased(_winograd.convolve(x, w, window.padding, shape), bias)
    if _suits_depthwise(w, groups, shape[2:]):
        return _biased(_depthwise.convolve(x, w, window.meets(x.shape[2:], shape[2:])), bias)
    if product(shape[2:]) > _SMALL_MAP:
        return x.op("Conv", w, *([bias] if bias else []), group=groups, **window.attributes())
    y = _multiply(_matrix(w), _patches(x, window, shape[2:]), groups)
    return _biased(_batch_first(y, shape), bias)


def _spread(g: Value, w: Value, window: Window, groups: int, shape: Sequence[Size]) -> Value:
    """Computes the transposed convolution, which is the gradient of a convolution's input."""
    sizes, outputs = shape[2:], g.shape[2:]
    margins = [d * (k - 1) - p for k, p, d in zip(window.kernel, window.padding, window.dilation)]
    if _suits_winograd(w, window, groups, outputs):
        return _winograd.convolve(g, w, margins, shape, backward=True)
    if _suits_depthwise(w, groups, outputs):
        return _depthwise.convolve(g, w, [m.swapaxes(1, 2) for m in window.meets(sizes, outputs)])
    count, taps = w.shape[0] // groups, math.prod(window.kernel)
    # Adding up the patches must cost less than computing them.
    if product(outputs) <= _SMALL_MAP and product(sizes) <= count:
        patches = _multiply(_matrix(w), _matrix(_batch_last(g)), groups, transpose_a=True)
        return _batch_first(_add_patches(patches, window, shape, outputs), shape)
    if set(window.stride) == {1} and min(margins) >= 0:  # Conv is faster than ConvTranspose.
        flipped = w.reshape(groups, count, w.shape[1], taps).permute(0, 2, 1, 3).slice(
            3, -1, -END, -1).reshape(shape[1], count, *window.kernel)
        back = Window(window.kernel, window.stride, margins, window.dilation)
        return _convolve(g, flipped, None, back, groups, shape)
    return g.op("ConvTranspose", w, group=groups, output_padding=window.leftover(sizes, outputs),
                **window.attributes())


def _add_patches(patches: Value, window: Window, shape: Sequence[Size],
                 outputs: Sequence[int]) -> Value:
    """Adds each entry of the patches to the position of the input that it stands for."""
    rows, channels, *sizes = shape
    meets = functools.reduce(np.kron, window.meets(sizes, outputs))
    matrix = meets.swapaxes(0, 1).reshape(math.prod(sizes), -1)
    if np.array_equal(matrix, np.eye(len(matrix))):
        return patches
    return patches.graph.value(matrix, patches.dtype) @ patches.reshape(
        channels, matrix.shape[1], rows)


def _kernel_gradient(g: Value, x: Value, w: Value, window: Window, groups: int) -> Value:
    if _suits_winograd(w, window, groups, g.shape[2:]):
        return _winograd.kernel_gradient(g, x, window.padding)
    if _suits_depthwise(w, groups, g.shape[2:]):
        return _depthwise.kernel_gradient(g, x, window.meets(x.shape[2:], g.shape[2:]))
    patches, g = _patches(x, window, g.shape[2:]), _matrix(_batch_last(g))
    return _multiply(g, patches, groups, transpose_b=True).reshape(*w.shape)


def _window(x: Value, w: Value, *fields: Sequence[int]) -> Window:
    if not all(map(is_static, (*x.shape[1:], *w.shape))):
        raise Unsupported("has a convolution whose channels or length depend on the batch size")
    return Window.of(len(w.shape) - 2, w.shape[2:], *fields)


@RULES.of("convolution")
def _convolution(c: Call, x: Value, w: Value, bias: Value | None, stride: Any, padding: Any,
                 dilation: Any, transposed: bool, _: Any, groups: int) -> Value:
    window = _window(x, w, stride, padding, dilation)
    if not transposed:
        return _convolve(x, w, bias, window, groups, c.shape)
    return _biased(_spread(x, w, window, groups, c.shape).with_shape(c.shape), bias)


@RULES.of("convolution_backward")
def _convolution_gradient(c: Call, g: Value, x: Value, w: Value, _: Any, stride: Any,
                          padding: Any, dilation: Any, transposed: bool, __: Any, groups: int,
                          mask: Sequence[bool]) -> list[Value]:
    window = _window(x, w, stride, padding, dilation)
    to_bias = g.reshape(*g.shape[:2], product(g.shape[2:])).sum(0, 2)
    if transposed:
        return [_convolve(g, w, None, window, groups, x.shape),
                _kernel_gradient(x, g, w, window, groups), to_bias]
    return [_spread(g, w, window, groups, x.shape), _kernel_gradient(g, x, w, window, groups),
            to_bias]
