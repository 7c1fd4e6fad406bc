"""Computes depthwise convolutions of narrow feature maps as a matrix product for each channel.

Along the width, a kernel's row is a band matrix. Multiplying by its zeros is several times faster
than ONNX Runtime's convolution of each channel of each picture. Every function takes `meets`:
for the height and the width, [kernel, inputs, outputs] is true where that weight connects them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from ._onnx_graph import Value

WIDEST = 32  # Of the output.


def _stacked_rows(x: Value, meets: Any) -> Value:
    """Returns [channels, rows × output height, kernel height × width]."""
    rows, channels, height, width = x.shape
    index = np.where(meets.any(1), meets.argmax(1), height).T
    return x.permute(1, 0, 2, 3).pad([0] * 4, [0, 0, 1, 0]).take(2, index).reshape(
        channels, rows * len(index), len(meets) * width)


def convolve(x: Value, w: Value, meets: Sequence[Any]) -> Value:
    rows, channels, _, width = x.shape
    down, across = meets
    bands = w.reshape(channels * len(down), len(across)) @ w.like(across.reshape(len(across), -1))
    y = _stacked_rows(x, down) @ bands.reshape(channels, len(down) * width, across.shape[2])
    return y.reshape(channels, rows, down.shape[2], across.shape[2]).permute(1, 0, 2, 3)


def kernel_gradient(g: Value, x: Value, meets: Sequence[Any]) -> Value:
    rows, channels, height, width = g.shape
    down, across = meets
    bands = _stacked_rows(x, down).permute(0, 2, 1) @ g.permute(1, 0, 2, 3).reshape(
        channels, rows * height, width)
    taps = bands.reshape(channels * len(down), across[0].size) @ x.like(
        across.reshape(len(across), -1).T)
    return taps.reshape(channels, 1, len(down), len(across))
