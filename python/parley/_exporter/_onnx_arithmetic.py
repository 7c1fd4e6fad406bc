"""Translates PyTorch's elementwise operators, reductions and matrix products to ONNX."""

from __future__ import annotations

import functools
import math
from collections.abc import Sequence
from typing import Any

import torch

from ._onnx_graph import Call, Rules, Value, product

RULES = Rules()
_PROMOTION = [torch.bool, torch.uint8, torch.int8, torch.int16, torch.int32, torch.int64,
              torch.float16, torch.float32, torch.float64]


def _direct(op: str, c: Call, *args: Any) -> Value:
    return c.value(args[0]).op(op, *args[1:])


def _rounding(op: str, c: Call, x: Value) -> Value:
    return x.op(op) if x.dtype.is_floating_point else x


def _comparison(op: str, c: Call, a: Any, b: Any) -> Value:
    types = [x.dtype if isinstance(x, Value) else
             torch.float32 if isinstance(x, float) or not getattr(x, "is_integer", True) else
             torch.int64 for x in (a, b)]
    dtype = max(*types, torch.int32, key=_PROMOTION.index)
    return c.graph.value(a, dtype).op(op, b)


def _bitwise(op: str, c: Call, *args: Any) -> Value:
    return _direct(op if c.dtype == torch.bool else f"Bitwise{op}", c, *args)


def _extreme(op: str, c: Call, a: Any, b: Any) -> Value:
    return _as_number(c.value(a)).op(op, b)


def _as_number(x: Value) -> Value:
    """ONNX does no arithmetic on Booleans."""
    return x.cast(torch.int32) if x.dtype == torch.bool else x


for _op in ("Abs Neg Sign Exp Log Pow Sqrt Reciprocal Relu Erf Sin Cos Tan Asin Acos Atan "
            "Sinh Cosh Asinh Acosh Atanh").split():
    RULES[_op.lower()] = functools.partial(_direct, _op)
for _name, _op in {"floor": "Floor", "ceil": "Ceil", "round.default": "Round"}.items():
    RULES[_name] = functools.partial(_rounding, _op)
for _name, _op in {"eq": "Equal", "lt": "Less", "le": "LessOrEqual", "gt": "Greater",
                   "ge": "GreaterOrEqual"}.items():
    RULES[_name] = functools.partial(_comparison, _op)
for _op in "And Or Xor Not".split():
    RULES[f"logical_{_op.lower()}"] = RULES[f"bitwise_{_op.lower()}"] = functools.partial(
        _bitwise, _op)
RULES.update(
    maximum=functools.partial(_extreme, "Max"), minimum=functools.partial(_extreme, "Min"),
    clamp_min=functools.partial(_extreme, "Max"), clamp_max=functools.partial(_extreme, "Min"),
    sgn=RULES["sign"],
    ne=lambda c, a, b: _comparison("Equal", c, a, b).op("Not"),
    isnan=lambda c, x: x.cast(torch.float32).op("IsNaN"),
    isinf=lambda c, x: x.cast(torch.float32).op("IsInf"),
    isneginf=lambda c, x: x.cast(torch.float32).op("IsInf", detect_positive=0),
    rsqrt=lambda c, x: c.value(x).op("Sqrt").op("Reciprocal"),
    log2=lambda c, x: c.value(x).op("Log") / math.log(2),
    log10=lambda c, x: c.value(x).op("Log") / math.log(10),
    fmod=lambda c, a, b: c.value(a).op("Mod", b, fmod=1),
    add=lambda c, a, b, alpha: _as_number(c.value(a)) + _scaled(c, b, alpha),
    sub=lambda c, a, b, alpha: c.value(a) - _scaled(c, b, alpha),
    rsub=lambda c, a, b, alpha: c.value(b) - _scaled(c, a, alpha),
    mul=lambda c, a, b: _as_number(c.value(a)) * b,
    bmm=lambda c, a, b: a @ b,
    _softmax=lambda c, x, dim, _: x.op("Softmax", axis=dim),
    _log_softmax=lambda c, x, dim, _: x.op("LogSoftmax", axis=dim),
    cumsum=lambda c, x, dim, _: c.graph.node(
        "CumSum", [c.value(x), c.graph.value(dim, torch.int64)], {})[0])


def _scaled(c: Call, x: Any, alpha: Any) -> Any:
    return x if alpha == 1 else c.value(x) * alpha


@RULES.of("log1p")
def _log1p(c: Call, x: Value) -> Value:
    x = c.value(x)
    return where(c, x.op("Abs").op("Less", 0.01), x * (1 - x * (0.5 - x / 3)), (x + 1).op("Log"))


@RULES.of("expm1")
def _expm1(c: Call, x: Value) -> Value:
    x = c.value(x)
    if not c.graph.has_poles:
        return x.op("Exp") - 1
    return where(c, x.op("Abs").op("Less", 0.01), x * (x * (x / 6 + 0.5) + 1), x.op("Exp") - 1)


# ONNX Runtime's Sigmoid and Tanh are off by up to 3e-7. They reach their limits too early, and
# can exceed them.
@RULES.of("sigmoid")
def _sigmoid(c: Call, x: Value) -> Value:
    x = c.value(x)
    return (x.op("Neg").op("Exp") + 1).op("Reciprocal") if c.graph.has_poles else x.op("Sigmoid")


@RULES.of("tanh")
def _tanh(c: Call, x: Value) -> Value:
    x = c.value(x)
    if not c.graph.has_poles:
        return x.op("Tanh")
    tail = 1 - ((x.op("Abs") * 2).op("Exp") + 1).op("Reciprocal") * 2
    return where(c, x.op("Abs").op("Less", 1), x.op("Tanh"), x.op("Sign") * tail)


@RULES.of("pow.Tensor_Scalar")
def _power(c: Call, x: Value, exponent: Any) -> Value:
    x = c.value(x)
    if exponent in (1, 2, 3):
        return functools.reduce(Value.__mul__, [x] * int(exponent))
    return x.op("Pow", exponent)


@RULES.of("div")
def _divide(c: Call, a: Any, b: Any, rounding: str | None = None) -> Any:
    a = c.value(a)
    if rounding is None:
        return a / b
    if not c.dtype.is_floating_point:
        return (a - a.op("Mod", b) if rounding == "floor" else a) / b
    return (a / b).op("Floor") if rounding == "floor" else (a / b).cast(torch.int64)


@RULES.of("floor_divide")
def _floor_divide(c: Call, a: Any, b: Any) -> Any:
    return _divide(c, a, b, "floor")


@RULES.of("remainder")
def _remainder(c: Call, a: Any, b: Any) -> Any:
    if c.dtype.is_floating_point:
        return c.value(a) - _divide(c, a, b, "floor") * b
    return c.value(a).op("Mod", b)


@RULES.of("clamp hardtanh")
def _clamp(c: Call, x: Value, low: Any, high: Any) -> Value:
    x = c.value(x)
    if not isinstance(low, Value) and not isinstance(high, Value):
        return x.op("Clip", low, high)
    x = x if low is None else x.op("Max", low)
    return x if high is None else x.op("Min", high)


@RULES.of("where.self")
def where(c: Call, condition: Value, a: Any, b: Any) -> Value:
    return c.graph.node("Where", [condition.cast(torch.bool), _as_number(c.value(a)),
                                  _as_number(c.value(b))], {})[0]


@RULES.of("masked_fill")
def _masked_fill(c: Call, x: Value, mask: Value, number: Any) -> Value:
    return where(c, mask, number, x)


def _dims(x: Value, dims: int | Sequence[int] | None) -> list[int]:
    """No dimensions stand for all."""
    dims = [dims] if isinstance(dims, int) else dims or range(len(x.shape))
    return sorted(d % len(x.shape) for d in dims) if x.shape else []


def _reduce(op: str, c: Call, x: Value, dims: Any = None, keep: bool = False, *_: Any) -> Value:
    dims = _dims(x, None if isinstance(dims, torch.dtype) else dims)
    return _as_number(c.value(x)).op(op, dims, keepdims=int(keep)) if dims else x


def _position(op: str, c: Call, x: Value, dim: int | None, keep: bool) -> Value:
    if dim is None:
        x, dim = x.reshape(product(x.shape)), 0
    x = x if x.dtype.is_floating_point else x.cast(torch.float64)
    return x.op(op, axis=dim, keepdims=0).reshape(*c.shape)


def _extreme_and_position(op: str, c: Call, x: Value, dim: int, keep: bool) -> list[Value]:
    return [_reduce(f"Reduce{op}", c, x, dim, keep), _position(f"Arg{op}", c, x, dim, keep)]


for _name, _op in {"sum": "Sum", "mean": "Mean", "prod": "Prod", "amax": "Max", "amin": "Min",
                   "max.default": "Max", "min.default": "Min", "any": "Max", "all": "Min"}.items():
    RULES[_name] = functools.partial(_reduce, f"Reduce{_op}")
for _op in ("Max", "Min"):
    RULES[f"arg{_op.lower()}"] = functools.partial(_position, f"Arg{_op}")
    RULES[f"{_op.lower()}.dim"] = functools.partial(_extreme_and_position, _op)


@RULES.of("var.correction")
def _variance(c: Call, x: Value, dims: Any, correction: Any, keep: bool) -> Value:
    dims = _dims(x, dims)
    centred = x - x.op("ReduceMean", dims)
    count = product([x.shape[d] for d in dims]) - (1 if correction is None else correction)
    return (centred * centred).sum(*dims, keep=keep) / x.like(count)


RULES["std.correction"] = lambda c, *args: _variance(c, *args).op("Sqrt")
RULES["var_mean.correction"] = lambda c, x, dims, correction, keep: [
    _variance(c, x, dims, correction, keep), _reduce("ReduceMean", c, x, dims, keep)]


@RULES.of("linalg_vector_norm")
def _norm(c: Call, x: Value, order: float, dims: Any, keep: bool, _: Any) -> Any:
    return _reduce(f"ReduceL{order:g}", c, x, dims, keep) if order in (1, 2) else NotImplemented


@RULES.of("topk")
def _top(c: Call, x: Value, count: Any, dim: int, largest: bool, _: bool) -> Sequence[Value]:
    return c.graph.node("TopK", [x, c.graph.sizes([count])],
                        {"axis": dim, "largest": int(largest)}, [x.dtype, torch.int64])


RULES["sort.default"] = lambda c, x, dim, descending: _top(
    c, x, x.shape[dim], dim, descending, True)


def gemm(a: Value, b: Value, *bias: Value) -> Value:
    """Multiplies matrices without carrying out their transposition."""
    first, second = a.source("Transpose"), b.source("Transpose")
    return (first or a).op("Gemm", second or b, *bias, transA=int(bool(first)),
                           transB=int(bool(second)))


@RULES.of("mm")
def _matrix_product(c: Call, a: Value, b: Value) -> Value:
    return gemm(a, b) if c.dtype.is_floating_point else a @ b


@RULES.of("addmm")
def _add_product(c: Call, bias: Value, a: Value, b: Value, beta: Any, alpha: Any) -> Any:
    return gemm(a, b, bias) if beta == alpha == 1 else NotImplemented
