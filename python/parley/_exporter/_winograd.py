"""Computes 3×3 convolutions of stride 1 with a quarter of the multiplications.

This is Winograd's algorithm F(4×4, 3×3): each 6×6 tile of the input and each kernel are
transformed so that the tile's 4×4 outputs follow from 36 products instead of 144. Summed over the
channels, these are 36 matrix products. Rounding errors are a few times those of the direct sum.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from ._onnx_arithmetic import gemm
from ._onnx_graph import Size, Value

_TILE = 4


def _powers(count: int) -> Any:
    """Evaluates a polynomial of `count` coefficients at five points and at infinity."""
    return np.vstack([np.vander([0, 1, -1, 0.5, -2], count, increasing=True), np.eye(count)[-1]])


_INPUT, _KERNEL, _OUTPUT = (np.kron(m, m) for m in (
    np.linalg.inv(_powers(_TILE + 2)).T, _powers(3), _powers(_TILE)))


def _tile_counts(sizes: Sequence[int]) -> list[int]:
    return [-(-n // _TILE) for n in sizes]


def is_faster(inputs: int, outputs: int, sizes: Sequence[int]) -> bool:
    """Returns whether the savings outweigh the transforms, for these channels and output sizes."""
    return min(inputs, outputs) >= 16 and min(sizes) >= 7


def _transformed(x: Value, matrix: Any, padding: Sequence[int], sizes: Sequence[int]) -> Value:
    """Returns [36, tiles × rows, channels] for the tiles that make an output of `sizes`."""
    rows, channels, height, width = x.shape
    down, across = _tile_counts(sizes)
    side = np.arange(round(matrix.shape[1] ** 0.5))
    i = (side[:, None] + np.arange(down) * _TILE - padding[0])[:, None, :, None]
    j = (side[:, None] + np.arange(across) * _TILE - padding[1])[None, :, None, :]
    inside = (i >= 0) & (i < height) & (j >= 0) & (j < width)
    planes = x.reshape(rows * channels, height * width).permute(1, 0)
    if not inside.all():
        planes = planes.pad([0, 0], [1, 0])
    tiles = planes.take(0, np.where(inside, i * width + j, height * width))
    return (x.like(matrix) @ tiles.reshape(matrix.shape[1], down * across * rows * channels)
            ).reshape(len(matrix), down * across * rows, channels)


def convolve(x: Value, w: Value, padding: Sequence[int], shape: Sequence[Size],
             backward: bool = False) -> Value:
    """With `backward`, the kernel is flipped and its two channel dimensions change places."""
    rows, channels, height, width = shape
    down, across = _tile_counts(shape[2:])
    kernel = gemm(w.like(_KERNEL), w.reshape(w.shape[0] * w.shape[1], 9).permute(1, 0)).reshape(
        36, *w.shape[:2])
    # Flipping each tile before and after has the same effect, and reuses the kernel's transform.
    step = -1 if backward else 1
    products = _transformed(x, _INPUT[:, ::step], padding, shape[2:]) @ (
        kernel if backward else kernel.permute(0, 2, 1))
    tiles = x.like(_OUTPUT.T[::step]) @ products.reshape(36, down * across * rows * channels)
    i, j = np.arange(height)[:, None], np.arange(width)
    index = np.ravel_multi_index((i % _TILE, j % _TILE, i // _TILE, j // _TILE),
                                 (_TILE, _TILE, down, across))
    planes = tiles.reshape(_TILE * _TILE * down * across, rows * channels).take(0, index.ravel())
    return planes.permute(1, 0).reshape(*shape)


def kernel_gradient(g: Value, x: Value, padding: Sequence[int]) -> Value:
    """`g` is the gradient of the output. The input's tiles are those of the forward pass."""
    products = (_transformed(g, _OUTPUT, (0, 0), g.shape[2:]).permute(0, 2, 1)
                @ _transformed(x, _INPUT, padding, g.shape[2:]))
    channels = g.shape[1], x.shape[1]
    taps = x.like(_KERNEL.T) @ products.reshape(36, channels[0] * channels[1])
    return taps.permute(1, 0).reshape(*channels, 3, 3)
