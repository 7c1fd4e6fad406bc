"""PyTorch's gradient operators in terms of those that ONNX has.

A training step holds operators such as convolution_backward, which no runtime
for ONNX knows. Each is written here as the layers' own mathematics; PyTorch's
decompositions serve for the others.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor

aten: Any = torch.ops.aten
Mask = Sequence[bool]


def convolution(g: Tensor, x: Tensor, w: Tensor, bias: Any, stride: list[int], padding: list[int],
                dilation: list[int], transposed: bool, out_padding: list[int], groups: int,
                mask: Mask) -> tuple[Tensor | None, Tensor | None, Tensor | None]:
    """Of the input, the weights and the bias, as far as `mask` wants them."""
    to_bias = g.sum([0, *range(2, g.dim())]) if mask[2] else None
    to_x = to_w = None
    if transposed:  # the plain convolution's other half, with the two sides exchanged
        if mask[0]:
            to_x = aten.convolution(g, w, None, stride, padding, dilation, False,
                                    [0 for _ in stride], groups)
        if mask[1]:
            to_w = _of_weights(x, g, w, stride, padding, dilation, groups)
        return to_x, to_w, to_bias
    if mask[0]:
        # What the stride left over at the end gets its zeros back.
        left = [x.shape[i + 2] - ((g.shape[i + 2] - 1) * stride[i] - 2 * padding[i]
                                  + dilation[i] * (w.shape[i + 2] - 1) + 1)
                for i in range(x.dim() - 2)]
        to_x = aten.convolution(g, w, None, stride, padding, dilation, True, left, groups)
    if mask[1]:
        to_w = _of_weights(g, x, w, stride, padding, dilation, groups)
    return to_x, to_w, to_bias


def _of_weights(g: Tensor, x: Tensor, w: Tensor, stride: list[int], padding: list[int],
                dilation: list[int], groups: int) -> Tensor:
    """For each place of the kernel the product of what it saw with what came of it.

    A convolution whose kernel is the whole of `g` would do, but takes runtimes twice
    as long.
    """
    places = list(itertools.product(*[range(k) for k in w.shape[2:]]))
    if any(padding):
        x = aten.constant_pad_nd(x, [p for p in reversed(padding) for _ in "12"])
    seen = []
    for place in places:
        part = x
        for d, (at, step, apart) in enumerate(zip(place, stride, dilation)):
            begin = at * apart
            part = aten.slice(part, d + 2, begin, begin + step * (g.shape[d + 2] - 1) + 1, step)
        seen.append(part.flatten(2))
    made = g.flatten(2)
    if groups == 1:
        return _products(made, seen).reshape(w.shape)
    made = made.unflatten(1, (groups, -1))
    return _products(made, [part.unflatten(1, (groups, -1)) for part in seen]).reshape(w.shape)


def _products(made: Tensor, seen: list[Tensor]) -> Tensor:
    """Summed over the rows: [..., of made, of seen, place]."""
    if len(seen) == 1 or seen[0].shape[-2] >= 8:
        return torch.stack([(made @ part.transpose(-1, -2)).sum(0) for part in seen], -1)
    # One large product, not many small ones.
    product = (made @ torch.cat(seen, -2).transpose(-1, -2)).sum(0)
    return product.unflatten(-1, (len(seen), -1)).transpose(-1, -2)


def relu(g: Tensor, y: Tensor, threshold: float) -> Tensor:
    return g * (y > threshold).to(g.dtype)


def average_pool(g: Tensor, x: Tensor, kernel: list[int], stride: list[int], padding: list[int],
                 ceil: bool, counts_padding: bool, divisor: int | None) -> Tensor:
    if ceil or (any(padding) and not counts_padding):
        raise NotImplementedError("cannot export the gradient of average pooling with "
                                  "ceil_mode=True, or with padding and count_include_pad=False")
    stride = stride or kernel
    left = [x.shape[i + 2] - ((g.shape[i + 2] - 1) * stride[i] - 2 * padding[i] + kernel[i])
            for i in range(x.dim() - 2)]
    share = torch.full([x.shape[1], 1, *kernel], 1 / (divisor or math.prod(kernel)), dtype=x.dtype)
    return aten.convolution(g, share, None, stride, padding, [1 for _ in kernel], True, left,
                            x.shape[1])


def max_pool(g: Tensor, x: Tensor, kernel: list[int], stride: list[int], padding: list[int],
             dilation: list[int], ceil: bool, where: Tensor) -> Tensor:
    (a, b), (height, width) = kernel, x.shape[2:]
    beside = (stride or kernel) == kernel and not any(padding) and dilation == [1, 1]
    if not beside or height % a or width % b:
        flat = torch.zeros_like(x).flatten(2)
        return flat.scatter_add(2, where.flatten(2), g.flatten(2)).view(x.shape)
    # Windows side by side: each gradient goes to the first place with the largest number.
    # Runtimes take longer for the places' numbers than for all of this.
    parts = [[x[:, :, i::a, j::b] for j in range(b)] for i in range(a)]
    largest = aten.amax(torch.stack([part for row in parts for part in row]), [0])
    rows = []
    for row in parts:
        columns = []
        for part in row:
            here = (part == largest).to(g.dtype) * g
            columns.append(here)
            g = g - here
        rows.append(torch.stack(columns, -1).flatten(-2))
    return torch.stack(rows, 3).reshape(x.shape)


def _numbers_per_channel(x: Tensor) -> Tensor:
    """A tensor, as a number would be taken for that of the example."""
    first = x[(slice(None), *[0] * (x.dim() - 1))]
    return torch.ones_like(first).sum() * math.prod(x.shape[2:])


def batch_norm(x: Tensor, weight: Tensor | None, bias: Tensor | None, running_mean: Tensor | None,
               running_var: Tensor | None, training: bool, momentum: float,
               eps: float) -> tuple[Tensor, Tensor, Tensor]:
    """With the running statistics changed in place, as PyTorch does."""
    dims, shape = [0, *range(2, x.dim())], [1, -1, *[1] * (x.dim() - 2)]
    if training:
        mean = x.mean(dims, keepdim=True)
        apart = x - mean
        variance = (apart * apart).mean(dims, keepdim=True)
        if running_mean is not None and running_var is not None:
            rows = _numbers_per_channel(x)
            unbiased = variance.flatten() * (rows / (rows - 1))
            running_mean.copy_(momentum * mean.flatten() + (1 - momentum) * running_mean)
            running_var.copy_(momentum * unbiased + (1 - momentum) * running_var)
    else:
        assert running_mean is not None and running_var is not None
        mean, variance = running_mean.reshape(shape), running_var.reshape(shape)
        apart = x - mean
    scale = (variance + eps).rsqrt()
    y = apart * (scale if weight is None else scale * weight.reshape(shape))
    if bias is not None:
        y = y + bias.reshape(shape)
    return (y, mean.flatten(), scale.flatten()) if training else (y, x.new_zeros(0),
                                                                  x.new_zeros(0))


def batch_norm_gradient(
        g: Tensor, x: Tensor, weight: Tensor | None, running_mean: Tensor | None,
        running_var: Tensor | None, saved_mean: Tensor | None, saved_scale: Tensor | None,
        training: bool, eps: float, mask: Mask) -> tuple[Tensor | None, Tensor, Tensor]:
    dims, shape = [0, *range(2, x.dim())], [1, -1, *[1] * (x.dim() - 2)]
    if training:
        assert saved_mean is not None and saved_scale is not None
        mean, scale = saved_mean.reshape(shape), saved_scale.reshape(shape)
    else:
        assert running_mean is not None and running_var is not None
        mean, scale = running_mean.reshape(shape), (running_var.reshape(shape) + eps).rsqrt()
    apart = x - mean
    to_bias = g.sum(dims, keepdim=True)
    to_weight = (g * apart).sum(dims, keepdim=True) * scale
    to_x = None
    if mask[0]:
        by = scale if weight is None else scale * weight.reshape(shape)
        if training:
            rows = _numbers_per_channel(x)
            g = g - (apart * (to_weight * scale / rows) + to_bias / rows)
        to_x = g * by
    return to_x, to_weight.flatten(), to_bias.flatten()


def table() -> dict[Any, Callable[..., Any]]:
    """For make_fx and run_decompositions."""
    import torch._decomp as decomposed
    ours = {
        aten.convolution_backward.default: convolution,
        aten.max_pool2d_with_indices_backward.default: max_pool,
        aten.avg_pool2d_backward.default: average_pool,
        aten.threshold_backward.default: relu,
        aten.native_batch_norm.default: batch_norm,
        aten._native_batch_norm_legit.default: batch_norm,
        aten.native_batch_norm_backward.default: batch_norm_gradient,
    }
    core = {k: v for k, v in decomposed.core_aten_decompositions().items()
            if "backward" in str(k)}
    more = decomposed.get_decompositions([
        aten._native_batch_norm_legit_functional, aten._native_batch_norm_legit,
        aten.native_batch_norm, aten.native_batch_norm_backward, aten.cudnn_batch_norm,
        aten.cudnn_batch_norm_backward, aten._batch_norm_with_update,
        aten._batch_norm_with_update_functional, aten.batch_norm_backward,
        aten.native_layer_norm_backward, aten.native_group_norm_backward,
        aten.embedding_dense_backward, aten.nll_loss_forward,
        aten.nll_loss_backward, aten.nll_loss2d_forward, aten.nll_loss2d_backward,
        aten._log_softmax_backward_data, aten._softmax_backward_data, aten.threshold_backward,
        aten.native_dropout_backward, aten.gelu_backward, aten.sigmoid_backward,
        aten.tanh_backward, aten.detach, aten.addmm, aten.linear_backward])
    return {**core, **more, **ours}
