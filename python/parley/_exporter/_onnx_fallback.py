"""Translates a rare operator with torch.onnx.export, which takes about a second for each."""

from __future__ import annotations

import contextlib
import io
import logging
from collections.abc import Sequence
from typing import Any

import onnx
import torch
from onnx import helper
from torch.utils._pytree import tree_flatten, tree_unflatten

from ._fake_memory import example_size
from ._onnx_file import OPSET
from ._onnx_graph import Graph, Node, Value, is_static


class Fallback:
    """PyTorch cannot export while it is tracing, so a placeholder node is expanded afterwards."""

    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        self._calls: list[tuple[Any, Any, str]] = []

    def defer(self, op: Any, operands: Any, place: str,
              types: Sequence[torch.dtype]) -> Sequence[Value]:
        """Returns the results of `op`. `operands` is (args, kwargs), with values for tensors."""
        self._calls.append((op, operands, place))
        inputs = [x for x in tree_flatten(operands)[0] if isinstance(x, Value)]
        return self._graph.node("", inputs, {"call": len(self._calls) - 1}, types)

    def expand(self, node: Node) -> list[onnx.NodeProto] | None:
        """Returns None for an ordinary node. Raises NotImplementedError if PyTorch fails."""
        if node.op:
            return None
        op, operands, place = self._calls[node.attributes["call"]]
        try:
            graph = _export(op, operands)
        except Exception as error:
            raise NotImplementedError(
                f"{place} uses the operator {op}, which cannot be exported to ONNX") from error
        prefix = f"{node.outputs[0].name}/"
        names = {"": "", **{v.name: x.name for v, x in zip(graph.input, node.inputs) if x}}
        nodes = [helper.make_node("Constant", [], [t.name], value=t) for t in graph.initializer]
        nodes += graph.node
        for inner in nodes:
            del inner.metadata_props[:]
            for field in (inner.input, inner.output):
                field[:] = [names.get(name, prefix + name) for name in field]
        return [*nodes, *[helper.make_node("Identity", [names.get(v.name, prefix + v.name)],
                                           [x.name]) for v, x in zip(graph.output, node.outputs)]]


def _export(op: Any, operands: Any) -> onnx.GraphProto:
    leaves, structure = tree_flatten(operands)
    values = [x for x in leaves if isinstance(x, Value)]

    class Operator(torch.nn.Module):  # type: ignore[misc]
        def forward(self, tensors: list[torch.Tensor]) -> Any:
            given = iter(tensors)
            args, kwargs = tree_unflatten(
                [next(given) if isinstance(x, Value) else x for x in leaves], structure)
            return [t for t in tree_flatten(op(*args, **kwargs))[0] if t is not None]
    examples = [torch.zeros([example_size(n) for n in x.shape], dtype=x.dtype) for x in values]
    dynamic = [{d: torch.export.Dim.DYNAMIC for d, n in enumerate(x.shape) if not is_static(n)}
               for x in values]
    logged = logging.root.manager.disable
    logging.disable(logging.ERROR)  # It logs what it then raises, and every missing package.
    try:
        with contextlib.redirect_stderr(io.StringIO()):
            program = torch.export.export(Operator().eval(), (examples,), strict=False,
                                          dynamic_shapes=(dynamic,) if values else None)
            model = torch.onnx.export(program, dynamo=True, verbose=False,
                                      opset_version=OPSET).model_proto
    finally:
        logging.disable(logged)
    for node in model.graph.node:
        if node.domain or any(a.type == onnx.AttributeProto.GRAPH for a in node.attribute):
            raise NotImplementedError(f"clients do not allow the ONNX operator {node.op_type}")
    return model.graph
