"""Builds an ONNX graph from expressions on its values.

A size is an integer, or a sympy expression of the number of rows. Equal nodes and constants are
created once, so a gradient can repeat an expression of the forward pass at no cost, and nodes
that no output needs are dropped.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

import numpy as np
import onnx
import torch
from onnx import helper, numpy_helper

Size = Any
Rule = TypeVar("Rule", bound=Callable[..., Any])
END = 2 ** 63 - 1  # As the end of a slice.
TYPES = {torch.float32: 1, torch.uint8: 2, torch.int8: 3, torch.int16: 5, torch.int32: 6,
         torch.int64: 7, torch.bool: 9, torch.float16: 10, torch.float64: 11}
_RESULT_TYPES = {**dict.fromkeys("Equal Greater GreaterOrEqual Less LessOrEqual IsNaN IsInf"
                                 .split(), torch.bool),
                 **dict.fromkeys("ArgMax ArgMin NonZero Shape".split(), torch.int64)}
# The functions of sympy and PyTorch that occur in sizes.
_SIZE_FUNCTIONS = {"Add": "Add", "Mul": "Mul", "Max": "Max", "Min": "Min", "Pow": "Pow",
                   "PowByNatural": "Pow", "FloatPow": "Pow", "IntTrueDiv": "Div",
                   "FloatTrueDiv": "Div", "FloorDiv": "Div", "CleanDiv": "Div", "Mod": "Mod",
                   "PythonMod": "Mod", "ToFloat": "Identity", "OpaqueUnaryFn_sqrt": "Sqrt",
                   "OpaqueUnaryFn_log": "Log", "TruncToInt": "Identity", "FloorToInt": "Floor",
                   "CeilToInt": "Ceil", "RoundToInt": "Round"}


class Unsupported(NotImplementedError):
    """Its text continues a sentence whose subject is a module: "uses ...", "draws ..."."""


def is_static(size: Size) -> bool:
    return isinstance(size, (int, float)) or not size.free_symbols


@dataclass
class Node:
    op: str
    inputs: Sequence[Value | None]  # None for an optional input that is left out.
    attributes: Mapping[str, Any]
    outputs: Sequence[Value] = ()


class Value:
    """A tensor in a graph. The arguments of an operator have a shape; others may lack it."""

    def __init__(self, graph: Graph, dtype: torch.dtype, node: Node | None = None) -> None:
        self.graph, self.dtype, self.node = graph, dtype, node
        self.name = f"%{graph.next_number()}"
        self.shape: Any = None

    def op(self, op: str, *others: Any, **attributes: Any) -> Value:
        """Applies an operator. Numbers get this value's type, and lists become int64."""
        return self.graph.node(op, [self, *[
            self.graph.sizes(x) if isinstance(x, (list, tuple)) else None if x is None
            else self.like(x) for x in others]], attributes)[0]

    def like(self, other: Any) -> Value:
        return self.graph.value(other, self.dtype)

    def source(self, op: str) -> Value | None:
        """Returns the first input of the node that computes this value, if that node is `op`."""
        return self.node.inputs[0] if self.node and self.node.op == op else None

    def with_shape(self, shape: Sequence[Size] | None) -> Value:
        if shape is not None:
            self.shape = tuple(int(n) if is_static(n) else n for n in shape)
        return self

    def cast(self, dtype: torch.dtype) -> Value:
        if dtype == self.dtype:
            return self
        return self.graph.node("Cast", [self], {"to": TYPES[dtype]}, [dtype])[0].with_shape(
            self.shape)

    def reshape(self, *shape: Size) -> Value:
        whole = self.source("Reshape") or self
        for same in (self, whole):
            if same.shape == shape:
                return same
        if sum(not is_static(n) for n in shape) == 1 and 0 not in shape:
            return whole.op("Reshape", [n if is_static(n) else -1 for n in shape]).with_shape(shape)
        return whole.op("Reshape", shape, allowzero=1).with_shape(shape)

    def permute(self, *order: int) -> Value:
        source = self.source("Transpose")
        if source and self.node:
            return source.permute(*[self.node.attributes["perm"][d] for d in order])
        if list(order) == sorted(order):
            return self
        return self.op("Transpose", perm=order).with_shape(
            self.shape and [self.shape[d] for d in order])

    def expand(self, *shape: Size) -> Value:
        return self if self.shape == shape else self.op("Expand", shape).with_shape(shape)

    def slice(self, dim: int, start: Size, end: Size, step: int = 1) -> Value:
        return self.op("Slice", [start], [end], [dim], [step])

    def take(self, dim: int, indices: Any) -> Value:
        return self.graph.node("Gather", [self, self.graph.value(indices, torch.int64)],
                               {"axis": dim})[0]

    def pad(self, before: Sequence[Size], after: Sequence[Size], number: Any = 0) -> Value:
        if all(n == 0 for n in (*before, *after)):
            return self
        return self.op("Pad", [*before, *after], number)

    def sum(self, *dims: int, keep: bool = False) -> Value:
        return self.op("ReduceSum", dims, keepdims=int(keep)) if dims else self

    def __add__(self, other: Any) -> Value:
        return self if other == 0 else self.op("Add", other)

    def __sub__(self, other: Any) -> Value:
        return self if other == 0 else self.op("Sub", other)

    def __rsub__(self, other: Any) -> Value:
        return self.graph.value(other, self.dtype).op("Sub", self)

    def __mul__(self, other: Any) -> Value:
        return self if other == 1 else self.op("Mul", other)

    def __truediv__(self, other: Any) -> Value:
        return self if other == 1 else self.op("Div", other)

    def __matmul__(self, other: Value) -> Value:
        return self.op("MatMul", other)


class Graph:
    def __init__(self, has_poles: bool = False) -> None:
        # A logarithm, a root or a quotient magnifies tiny errors, and has infinite gradients. If
        # the computation has one, rules use slower forms that equal PyTorch's at the extremes too.
        self.has_poles = has_poles
        self.inputs: list[Value] = []
        self.symbols: dict[Any, Value] = {}  # The int64 or float32 scalar of each sympy symbol.
        self._nodes: dict[Any, Node] = {}
        self._constants: dict[Any, Value] = {}
        self._count = 0

    def next_number(self) -> int:
        self._count += 1
        return self._count

    def input(self, name: str, dtype: torch.dtype, shape: Sequence[Size]) -> Value:
        self.inputs.append(self.free(name, dtype).with_shape(shape))
        return self.inputs[-1]

    def free(self, name: str, dtype: torch.dtype) -> Value:
        """Returns a value that is defined outside this graph."""
        value = Value(self, dtype)
        value.name = name
        return value

    def node(self, op: str, inputs: Sequence[Any], attributes: Mapping[str, Any],
             types: Sequence[torch.dtype] = ()) -> Sequence[Value]:
        """Returns the outputs. Without `types`, there is one, usually of the inputs' type."""
        key = op, tuple(inputs), repr(attributes), len(types) or 1
        if key not in self._nodes:
            node = self._nodes[key] = Node(op, inputs, attributes)
            types = types or [_RESULT_TYPES.get(op) or inputs[op == "Where"].dtype]
            node.outputs = [Value(self, dtype, node) for dtype in types]
        return self._nodes[key].outputs

    def value(self, x: Any, dtype: torch.dtype) -> Value:
        """Converts a value, a size, a number or an array of numbers."""
        if isinstance(x, Value):
            return x.cast(dtype)
        if hasattr(x, "free_symbols"):
            if x.free_symbols:
                return self._computed(x).cast(dtype)
            x = int(x) if x.is_integer else float(x)
        array = np.asarray(x).astype(helper.tensor_dtype_to_np_dtype(TYPES[dtype]))
        key = dtype, array.shape, array.tobytes()
        if key not in self._constants:
            self._constants[key] = Value(self, dtype).with_shape(array.shape)
        return self._constants[key]

    def sizes(self, sizes: Sequence[Size]) -> Value:
        if all(map(is_static, sizes)):
            return self.value([int(n) for n in sizes], torch.int64)
        return self.concat([self.value(n, torch.int64).reshape(1) for n in sizes], 0)

    def concat(self, parts: Sequence[Value], dim: int) -> Value:
        return parts[0] if len(parts) == 1 else parts[0].op("Concat", *parts[1:], axis=dim)

    def full(self, shape: Sequence[Size], number: Any, dtype: torch.dtype) -> Value:
        return self.value(number, dtype).expand(*shape)

    def range(self, count: Size) -> Value:
        return self.value(0, torch.int64).op("Range", count, 1).with_shape([count])

    def _computed(self, size: Size) -> Value:
        if size in self.symbols:
            return self.symbols[size]
        op = _SIZE_FUNCTIONS.get(type(size).__name__, "")
        if not op:
            raise Unsupported("computes with the batch size or a tensor's value in a way that "
                              f"cannot be exported ({size})")
        whole = all(x.is_integer for x in (size, *size.args))
        first, *others = [self.value(x, torch.int64 if whole else torch.float32)
                          for x in size.args]
        if whole and type(size).__name__ == "FloorDiv":  # Div rounds towards zero.
            first = first - first.op("Mod", others[0])
        result = functools.reduce(lambda a, b: a.op(op, b), others, first) if others \
            else first.op(op)
        return result.cast(torch.int64) if size.is_integer else result

    def finish(self, outputs: Mapping[str, Value],
               expand: Callable[[Node], Sequence[onnx.NodeProto] | None]) -> onnx.GraphProto:
        """Returns the part that computes `outputs`. `expand` may replace a node with others."""
        graph = onnx.GraphProto(name="graph")
        used, nodes = set(outputs.values()), []
        for node in reversed(self._nodes.values()):
            if used.intersection(node.outputs):
                used.update(x for x in node.inputs if x)
                nodes.append(node)
        for node in reversed(nodes):
            names = [x.name for x in node.outputs]
            if node.op == "MaxPool" and node.outputs[1] not in used:
                names.pop()  # It is several times as fast without the indices.
            graph.node.extend(expand(node) or [helper.make_node(
                node.op, [x.name if x else "" for x in node.inputs], names, **node.attributes)])
        graph.node.extend(helper.make_node("Identity", [value.name], [name])
                          for name, value in outputs.items())
        for number, proto in enumerate(graph.node):  # Some of ONNX Runtime's fusions need names.
            proto.name = str(number)
        for (dtype, shape, data), value in self._constants.items():
            if value in used:
                array = np.frombuffer(data, helper.tensor_dtype_to_np_dtype(TYPES[dtype]))
                graph.initializer.append(numpy_helper.from_array(array.reshape(shape), value.name))
        graph.input.extend(_declaration(value.name, value) for value in self.inputs)
        graph.output.extend(_declaration(name, value) for name, value in outputs.items())
        return graph


def _declaration(name: str, value: Value) -> onnx.ValueInfoProto:
    return helper.make_tensor_value_info(name, TYPES[value.dtype],
                                         [n if is_static(n) else "rows" for n in value.shape])


def product(sizes: Sequence[Size]) -> Size:
    result = math.prod(sizes)
    return int(result) if is_static(result) else result


@dataclass
class Call:
    """The first argument of a rule: what PyTorch says about the operator's results."""

    graph: Graph
    shapes: Sequence[Any]
    dtype: torch.dtype  # Of the first result.
    writes: dict[Value, Value]  # A rule adds the new value of each argument that it overwrites.

    @property
    def shape(self) -> Any:
        return self.shapes[0]

    def value(self, x: Any) -> Value:
        return self.graph.value(x, self.dtype)


class Rules(dict[str, Callable[..., Any]]):
    """Functions that translate PyTorch's operators, by "name" or "name.overload".

    A rule gets a Call and all arguments of the operator's schema in order, with values in place
    of tensors. It returns a value for each result, or NotImplemented.
    """

    def of(self, names: str) -> Callable[[Rule], Rule]:
        def add(rule: Rule) -> Rule:
            self.update(dict.fromkeys(names.split(), rule))
            return rule
        return add
