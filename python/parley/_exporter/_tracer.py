"""Records the operators that PyTorch runs, forward and backward, as an ONNX graph.

The model runs once on fake tensors, which have shapes but no data, with a symbol for the number
of rows. Each operator is translated by a rule of this package if there is one. Otherwise it is
decomposed by PyTorch, or else left to PyTorch's own exporter (_onnx_fallback.py).
"""

from __future__ import annotations

import contextlib
import functools
import itertools
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import onnx
import torch
from torch import Tensor
from torch._decomp import decomposition_table
from torch._dispatch.python import enable_python_dispatcher
from torch._subclasses.fake_tensor import FakeTensor, FakeTensorMode
from torch.fx.experimental.symbolic_shapes import DimDynamic, ShapeEnv, StatelessSymbolicContext
from torch.utils._python_dispatch import TorchDispatchMode, _disable_current_modes
from torch.utils._pytree import tree_leaves, tree_map

from . import _convolution, _gradients, _onnx_arithmetic, _onnx_indexing, _pooling
from ._fake_memory import Memory, example_size, key_of, shape_of, size_of
from ._onnx_fallback import Fallback
from ._onnx_graph import TYPES, Call, Graph, Unsupported, Value, is_static, product
from ._resizing import Resizing

aten: Any = torch.ops.aten
_RULES = {**_onnx_arithmetic.RULES, **_onnx_indexing.RULES, **_gradients.RULES,
          **_convolution.RULES, **_pooling.RULES}
_ROWS = range(2, 129)  # The batch sizes that are checked.
_MORE_ROWS = (256, 512, 1024, 2048, 4096)  # These too, if the step is small enough.
_SMALL_STEP = 2 ** 27  # The number of values that it computes.


class _NoRule(Exception):
    """A decomposition has led to one of PyTorch's primitives that has no rule."""


class Tracer(TorchDispatchMode):  # type: ignore[misc]
    """Builds one graph. Declare the inputs, compute under `tracing`, and call `finish`.

    `place` is called for each operator, and returns the name of the module that is running.
    Graph explains `has_poles`.
    """

    def __init__(self, place: Callable[[], str], has_poles: bool) -> None:
        super().__init__()
        # On a machine without a GPU, FakeTensorMode registers a pretend CUDA device. At its first
        # use, autograd starts a thread for each device, after which no forked process can compute
        # gradients. So that first use has to come before.
        with torch.enable_grad():
            torch.ones((), requires_grad=True).backward()
        self._graph, self._place = Graph(has_poles), place
        self._fake = FakeTensorMode(shape_env=ShapeEnv(), allow_non_fake_inputs=True)
        self._memory = Memory(self._graph)
        self._fallback = Fallback(self._graph)
        self._rows: Any = None
        self._guard_places: list[str] = []  # Where each assumption about the sizes was made.
        self._shapes: list[Any] = []  # Of all results.
        self._changing: dict[int, str] = {}  # The real parameters and buffers, by their memory.

    @contextlib.contextmanager
    def tracing(self) -> Iterator[None]:
        with enable_python_dispatcher(), self._fake, self, Resizing():
            yield
            self.check_rows()

    def state(self, name: str, tensor: Tensor, stored: torch.dtype | None) -> Tensor:
        """Declares a parameter or buffer: an input, or a constant that the file has as `stored`."""
        with self._fake:
            fake = torch.empty(tensor.shape, dtype=tensor.dtype)
        if stored is None:
            value = self._graph.input(name, tensor.dtype, tensor.shape)
            self._changing[key_of(tensor)] = name
        else:
            value = self._graph.free(name, stored).with_shape(tensor.shape).cast(tensor.dtype)
        self._memory.define(fake, value)
        return fake

    def batch(self, tensors: Mapping[str, Tensor]) -> list[Tensor]:
        """Declares the inputs whose first dimension is the number of rows."""
        first = torch.empty(len(next(iter(tensors.values()))))
        self._rows = self._fake.from_tensor(first, symbolic_context=StatelessSymbolicContext(
            dynamic_sizes=[DimDynamic.DYNAMIC])).shape[0]
        fakes = []
        for name, tensor in tensors.items():
            with enable_python_dispatcher(), self._fake:
                fakes.append(torch.empty(self._rows, *tensor.shape[1:], dtype=tensor.dtype))
            value = self._graph.input(name, tensor.dtype, shape_of(fakes[-1]))
            self._memory.define(fakes[-1], value)
            self._graph.symbols.setdefault(size_of(self._rows), value.op("Shape").take(0, 0))
        return fakes

    def random(self, name: str, shape: Sequence[Any]) -> Tensor:
        """Declares an input of random numbers while tracing."""
        self.check_rows()
        if torch._C._current_autograd_node() is not None:
            raise Unsupported("draws random numbers again, which cannot be exported; turn off "
                              "gradient checkpointing")
        sizes, rows = [size_of(n) for n in shape], size_of(self._rows)
        count = product(sizes) / rows
        if not is_static(count):
            raise Unsupported(
                f"draws a random tensor of shape {str(sizes).replace(str(rows), 'rows')}, but "
                "only random tensors whose size is proportional to the batch size are supported")
        fake = torch.empty(shape)
        self._memory.write(fake, self._graph.input(name, torch.float32, [rows, count]).reshape(
            *sizes))
        return fake

    def has_rows(self, tensor: Tensor) -> bool:
        """Returns whether the first dimension is the number of rows, and the others are fixed."""
        shape = shape_of(tensor)
        return shape[:1] == (size_of(self._rows),) and all(map(is_static, shape[1:]))

    def is_input(self, name: str, tensor: Tensor) -> bool:
        """Returns whether the tensor still has the value of the input `name`."""
        return self._read(tensor).name == name

    def finish(self, outputs: Mapping[str, Tensor]) -> onnx.GraphProto:
        return self._graph.finish({name: self._read(tensor) for name, tensor in outputs.items()},
                                  self._fallback.expand)

    def other_branches(self) -> dict[int, str]:
        """Returns batch sizes at which a condition turns out differently, each with its place."""
        rows, found = size_of(self._rows), {}
        counts = [count for count in map(product, self._shapes) if not is_static(count)]
        sizes = [*_ROWS, *[n for n in _MORE_ROWS if _SMALL_STEP >= sum(
            example_size(count, n) for count in counts)]]
        for guard, place in zip(self._fake.shape_env.guards, self._guard_places):
            if guard.expr.free_symbols == {rows}:
                failing = (n for n in sizes if not guard.expr.subs(rows, n))
                for first in itertools.islice(failing, 1):
                    # The branches may agree where they meet, as those of min(8, rows) do.
                    further = (n for n in failing if n > 1.25 * first)
                    found.update(dict.fromkeys([first, *itertools.islice(further, 1)], place))
        return found

    def check_rows(self) -> None:
        """Attributes new assumptions about the batch size to the module that is running."""
        new = len(self._fake.shape_env.guards) - len(self._guard_places)
        self._guard_places += [self._place()] * new
        if is_static(size_of(self._rows)):
            raise Unsupported("works only for a fixed batch size; look for len(x), int(x.shape[0]) "
                              "or a loop over the rows, and use x.shape[0] and tensor operations")

    def _read(self, tensor: Tensor) -> Value:
        _check_type(tensor)
        if isinstance(tensor, FakeTensor) and self._memory.has(tensor):
            return self._memory.read(tensor)
        real = tensor.constant if isinstance(tensor, FakeTensor) else tensor
        if real is None:
            raise Unsupported("uses a tensor that is left over from an earlier call")
        if name := self._changing.get(key_of(real)):
            raise Unsupported(f"uses a tensor that shares its memory with {name}, which cannot be "
                              f"exported; read {name} from the model in each step, or make a fixed "
                              "copy with detach().clone()")
        with _disable_current_modes():
            return self._graph.value(real.detach().cpu().numpy(), real.dtype)

    def _argument(self, x: Any) -> Any:
        if isinstance(x, (list, tuple)):
            return [self._argument(item) for item in x]
        return self._read(x) if isinstance(x, Tensor) else size_of(x)

    def __torch_dispatch__(self, op: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        if op.namespace == "prim" or op.__name__.startswith(("sym_", "is_")):  # They ask for sizes.
            return op(*args, **kwargs)
        self.check_rows()
        functional = _functional(op)
        rule = _rule(functional)
        if rule is None:
            with self:
                result = op.decompose(*args, **kwargs)
            if result is not NotImplemented:
                return result
        given = [args[i] if i < len(args) else kwargs.get(a.name, a.default_value)
                 for i, a in enumerate(op._schema.arguments) if not a.is_out]
        operands = self._argument(given)  # Before the operator can change their shapes.
        result = op(*args, **kwargs)
        if op is aten._local_scalar_dense.default:
            self._define_symbol(size_of(result), operands[0].reshape())
        results = list(result) if isinstance(result, (list, tuple)) else [result]
        tensors = [t for t in results if isinstance(t, Tensor)]
        if not tensors:
            return result
        for tensor in tensors:
            _check_type(tensor)

        is_view = op.is_view or torch.Tag.inplace_view in op.tags
        call = Call(self._graph, [shape_of(t) for t in tensors], tensors[0].dtype, {})
        values = rule(call, *operands) if rule else NotImplemented
        if values is NotImplemented:
            if is_view and tensors[0].dtype == args[0].dtype and self._memory.has(tensors[0]):
                for tensor in tensors:
                    self._memory.forget_view(tensor)  # Its strides tell its value.
                return result
            values = self._without_rule(functional, args, kwargs, results)
        for tensor, value in zip(results, [values] if isinstance(values, Value) else values):
            if isinstance(tensor, Tensor) and value is not None:
                self._store(tensor, value, overwrites=op._schema.is_mutable and not is_view
                            and any(tensor is x for x in (*args, *kwargs.values())))
        for tensor, operand in zip(given, operands):
            if isinstance(operand, Value) and operand in call.writes:
                self._store(tensor, call.writes[operand], overwrites=True)
        return result

    def _store(self, tensor: Tensor, value: Value, overwrites: bool) -> None:
        if not isinstance(tensor, FakeTensor):
            raise Unsupported("changes a tensor that is not a registered buffer")
        value = value.cast(tensor.dtype).with_shape(shape_of(tensor))
        self._shapes.append(value.shape)
        for dim, size in enumerate(value.shape):  # A size may depend on the data.
            if getattr(size, "is_Symbol", False) and size not in self._graph.symbols:
                self._define_symbol(size, value.op("Shape").take(0, dim))
        (self._memory.write if overwrites else self._memory.define)(tensor, value)

    def _define_symbol(self, size: Any, value: Value) -> None:
        if getattr(size, "is_Symbol", False):
            self._graph.symbols.setdefault(
                size, value.cast(torch.int64 if size.is_integer else torch.float32))

    def _without_rule(self, op: Any, args: Any, kwargs: Any, results: Sequence[Any]) -> Any:
        if op.namespace == "prims":
            raise _NoRule
        kwargs = {k: v for k, v in kwargs.items() if k != "out"}
        if op in decomposition_table:
            with contextlib.suppress(_NoRule):
                with self:
                    parts = decomposition_table[op](*args, **kwargs)
                if parts is not NotImplemented:
                    parts = parts if isinstance(parts, (list, tuple)) else [parts]
                    return [None if t is None else self._read(t) for t in parts]
        operands = tree_map(lambda x: self._read(x) if isinstance(x, Tensor) else size_of(x),
                            (args, kwargs))
        if op._schema.is_mutable or any(hasattr(x, "free_symbols") for x in tree_leaves(operands)):
            raise Unsupported(f"uses the operator {op}, which cannot be exported to ONNX")
        values = iter(self._fallback.defer(op, operands, self._place(),
                                           [t.dtype for t in results if t is not None]))
        return [None if t is None else next(values) for t in results]


def _check_type(tensor: Tensor) -> None:
    if tensor.dtype not in TYPES:
        raise Unsupported(f"computes in {tensor.dtype}, which ONNX Runtime does not support on a "
                          "CPU; use float32")
    if tensor.layout != torch.strided:
        raise Unsupported("uses a sparse tensor, which cannot be exported")


@functools.cache
def _functional(op: Any) -> Any:
    """Returns the operator that computes what an in-place operator writes, or else `op`."""
    name = op.overloadpacket.__name__
    if op.namespace != "aten" or not name.endswith("_") or name.endswith("__"):
        return op
    packet = getattr(aten, name[:-1], None)
    arguments = [(a.name, str(a.type)) for a in op._schema.arguments[1:]]
    for overload in packet.overloads() if packet else ():
        other = getattr(packet, overload)
        if [(a.name, str(a.type)) for a in other._schema.arguments[1:]] == arguments:
            return other
    return op


@functools.cache
def _rule(op: Any) -> Callable[..., Any] | None:
    name = op.overloadpacket.__name__
    if op.namespace == "prims" and name in ("view_of", "convert_element_type"):
        return _RULES[name]
    if op.namespace != "aten":
        return None
    return _RULES.get(op.__name__) or _RULES.get(name)
