"""Translates normalization layers and activations to ONNX, with their gradients.

PyTorch can decompose these into simpler operators, but the forms here are quicker to export and
make fewer passes over memory. Throughout, `g` is the gradient of the layer's output.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import torch

from ._onnx_arithmetic import where
from ._onnx_graph import Call, Rules, Value, is_static, product

RULES = Rules()
Mask = Sequence[bool]  # Which gradients are wanted.
_TANH_SCALE, _TANH_CUBIC = math.sqrt(2 / math.pi), 0.044715  # Of GELU's approximation.


def _between(x: Value, low: float, high: float) -> Value:
    return x.op("Greater", low).op("And", x.op("Less", high))


def _hard_sigmoid(x: Value) -> Value:
    return x.op("HardSigmoid", alpha=1 / 6, beta=0.5)


@RULES.of("threshold_backward")
def _relu_gradient(c: Call, g: Value, x: Value, threshold: float) -> Value:
    if c.graph.has_poles:  # `g` may be infinite or NaN where it does not count.
        return where(c, x.op("Greater", threshold), g, 0)
    # This steep ramp from 0 to 1 is faster than a comparison and a cast.
    return g * (x - threshold).op("HardSigmoid", alpha=1e38, beta=0.0)


@RULES.of("hardsigmoid_backward")
def _hard_sigmoid_gradient(c: Call, g: Value, x: Value) -> Value:
    inside = _between(x, -3, 3)
    return (where(c, inside, g, 0) if c.graph.has_poles else g * inside) * (1 / 6)


RULES.update(
    hardtanh_backward=lambda c, g, x, low, high: where(c, _between(x, low, high), g, 0),
    hardsigmoid=lambda c, x: _hard_sigmoid(x),
    hardswish=lambda c, x: x * _hard_sigmoid(x),
    hardswish_backward=lambda c, g, x: g * (_hard_sigmoid(x) + x * _between(x, -3, 3) * (1 / 6)),
    silu=lambda c, x: x * x.op("Sigmoid"),
    silu_backward=lambda c, g, x: g * x.op("Sigmoid") * (x - x * x.op("Sigmoid") + 1),
    sigmoid_backward=lambda c, g, y: g * (1 - y) * y,
    tanh_backward=lambda c, g, y: g * (1 - y * y),
    native_dropout_backward=lambda c, g, kept, scale: g * (c.value(kept) * scale),
    _softmax_backward_data=lambda c, g, y, dim, _: y * (g - (g * y).sum(dim, keep=True)),
    _log_softmax_backward_data=lambda c, g, y, dim, _: g - y.op("Exp") * g.sum(dim, keep=True))


def _gelu_gate(x: Value, approximate: str) -> Value:
    if approximate == "tanh":  # (1 + tanh(u)) / 2 is sigmoid(2u).
        return (x * (x * x * (2 * _TANH_SCALE * _TANH_CUBIC) + 2 * _TANH_SCALE)).op("Sigmoid")
    return (x * math.sqrt(0.5)).op("Erf").op("HardSigmoid", alpha=0.5, beta=0.5)


@RULES.of("gelu")
def _gelu(c: Call, x: Value, approximate: str) -> Value:
    return x * _gelu_gate(x, approximate)


@RULES.of("gelu_backward")
def _gelu_gradient(c: Call, g: Value, x: Value, approximate: str) -> Value:
    gate = _gelu_gate(x, approximate)
    if approximate == "tanh":
        slope = (gate - gate * gate) * (x * x * (6 * _TANH_SCALE * _TANH_CUBIC) + 2 * _TANH_SCALE)
    else:
        slope = (x * x * -0.5 - math.log(2 * math.pi) / 2).op("Exp")
    return g * (gate + x * slope)


@RULES.of("_safe_softmax")
def _attention_softmax(c: Call, x: Value, dim: int, _: Any) -> Value:
    """Gives zeros where a mask hides a whole row, and an ordinary softmax would give NaN."""
    if (x.source("Reshape") or x).source("MatMul"):  # No mask was added.
        return x.op("Softmax", axis=dim)
    visible = x.op("ReduceMax", [dim]).op("Greater", -math.inf)
    return x.op("Clip", torch.finfo(x.dtype).min).op("Softmax", axis=dim) * visible


def _channels(x: Value) -> Value:
    return x.reshape(*x.shape[:2], product(x.shape[2:]))


def _per_channel(x: Value, scale: Value, shift: Value) -> Value:
    """Returns x * scale + shift in one pass."""
    zeros, ones = [x.graph.full([x.shape[1]], n, x.dtype) for n in (0, 1)]
    return x.op("BatchNormalization", scale, shift, zeros, ones, epsilon=0.0)


def _channel_dot(a: Value, b: Value) -> Value:
    """Sums a * b for each channel. `b` has a shape."""
    rows, channels, places = b.shape
    if not is_static(places) or places < 1024:
        return (a * b).sum(0, 2)
    a, b = (x.reshape(rows * channels, 1, places) for x in (a, b))
    return (a @ b.permute(0, 2, 1)).reshape(rows, channels).sum(0)


def _centred(x: Value, mean: Value) -> Value:
    return (x - mean.reshape(x.shape[1], 1)).with_shape(x.shape)


@RULES.of("native_batch_norm _native_batch_norm_legit.default")
def _batch_norm(c: Call, x: Value, weight: Value | None, bias: Value | None, running_mean: Any,
                running_variance: Any, training: bool, momentum: float, eps: float) -> list[Value]:
    x = _channels(x)
    mean, variance = running_mean, running_variance
    if training:
        count = x.shape[0] * x.shape[2]
        mean = x.sum(0, 2) / count
        x = _centred(x, mean)
        squares = _channel_dot(x, x)
        variance = squares / count
        if running_mean:
            c.writes[running_mean] = running_mean * (1 - momentum) + mean * momentum
            c.writes[running_variance] = (running_variance * (1 - momentum)
                                          + squares / (count - 1) * momentum)
    inverse = (variance + eps).op("Sqrt").op("Reciprocal")
    scale = inverse * (weight or 1)
    shift = bias or c.graph.full([x.shape[1]], 0, x.dtype)
    y = _per_channel(x, scale, shift if training else shift - mean * scale)
    return [y.reshape(*c.shape), *([mean, inverse] if training else [c.value([])] * 2)]


RULES["_native_batch_norm_legit.no_stats"] = lambda c, x, weight, bias, *rest: _batch_norm(
    c, x, weight, bias, None, None, *rest)
RULES["_native_batch_norm_legit_no_training"] = lambda c, x, weight, bias, mean, variance, *rest: (
    _batch_norm(c, x, weight, bias, mean, variance, False, *rest))


@RULES.of("native_batch_norm_backward")
def _batch_norm_gradient(c: Call, g: Value, x: Value, weight: Value | None, running_mean: Value,
                         running_variance: Value, mean: Value, inverse: Value, training: bool,
                         eps: float, mask: Mask) -> list[Value]:
    shape, g, x = x.shape, _channels(g), _channels(x)
    if not training:
        mean, inverse = running_mean, (running_variance + eps).op("Sqrt").op("Reciprocal")
    x = _centred(x, mean)
    to_bias, to_weight = g.sum(0, 2), _channel_dot(g, x) * inverse
    scale = inverse * (weight or 1)
    to_x = g * scale.reshape(x.shape[1], 1)
    if training:
        share = scale / (x.shape[0] * x.shape[2])
        to_x = to_x - _per_channel(x, to_weight * inverse * share, to_bias * share)
    return [to_x.reshape(*shape), to_weight, to_bias]


def _rows(x: Value, normalized: Sequence[int]) -> Value:
    return x.reshape(product(x.shape[:-len(normalized)]), product(normalized))


@RULES.of("native_layer_norm")
def _layer_norm(c: Call, x: Value, normalized: Sequence[int], weight: Value | None,
                bias: Value | None, eps: float) -> list[Value]:
    x = _rows(x, normalized)
    mean = x.op("ReduceMean", [1]).with_shape([x.shape[0], 1])
    centred = x - mean
    inverse = ((centred * centred).op("ReduceMean", [1]) + eps).op("Sqrt").op("Reciprocal")
    y = centred * inverse.with_shape(mean.shape)
    y = y * weight.reshape(x.shape[1]) if weight else y
    y = y + bias.reshape(x.shape[1]) if bias else y
    return [value.reshape(*shape) for value, shape in zip((y, mean, inverse), c.shapes)]


@RULES.of("native_layer_norm_backward")
def _layer_norm_gradient(c: Call, g: Value, x: Value, normalized: Sequence[int], mean: Value,
                         inverse: Value, weight: Value | None, bias: Any,
                         mask: Mask) -> list[Value]:
    shape, g, x = x.shape, _rows(g, normalized), _rows(x, normalized)
    count, width = x.shape
    inverse = inverse.reshape(count, 1)
    standard = (x - mean.reshape(count, 1)) * inverse
    weight = weight.reshape(width) if weight else c.graph.full([width], 1, x.dtype)
    both = g * standard
    share = (weight / width).reshape(width, 1)  # A product with it is a weighted mean.
    to_x = (g * weight - g @ share - standard * (both @ share)) * inverse
    return [to_x.reshape(*shape), both.sum(0).reshape(*normalized), g.sum(0).reshape(*normalized)]


@RULES.of("native_group_norm")
def _group_norm(c: Call, x: Value, weight: Value | None, bias: Value | None, rows: Any,
                channels: int, places: int, groups: int, eps: float) -> list[Value]:
    x = x.reshape(rows, groups, channels // groups * places)
    mean = x.op("ReduceMean", [2])
    centred = x - mean
    inverse = ((centred * centred).op("ReduceMean", [2]) + eps).op("Sqrt").op("Reciprocal")
    y = _per_channel((centred * inverse).reshape(rows, channels, places),
                     weight or c.graph.full([channels], 1, x.dtype),
                     bias or c.graph.full([channels], 0, x.dtype))
    return [value.reshape(*shape) for value, shape in zip((y, mean, inverse), c.shapes)]


@RULES.of("_weight_norm_interface_backward")
def _weight_norm_gradient(c: Call, g: Value, direction: Value, length: Value, norm: Value,
                          dim: int) -> list[Value]:
    norm = norm.reshape(*length.shape)
    others = [d for d in range(len(direction.shape)) if d != dim]
    to_length = (g * direction).sum(*others, keep=True) / norm
    return [(g - direction * (to_length / norm)) * (length / norm), to_length]
