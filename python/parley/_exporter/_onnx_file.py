"""The ONNX file that native clients train from.

Its graph is an ordinary ONNX model: inputs to output, with the parameters that
the model was exported with. The steps lie in `training_info`, where ONNX has a
place for them: `algorithm` of the first is the training step, that of the second
the evaluation. They take parameters, buffers, a batch and random numbers as
inputs; constants are the initializers of the graph, by name.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import onnx
import torch
from onnx import numpy_helper

OPSET = 18  # which ONNX Runtime has since 1.14
IR_VERSION = 8  # the same


def needed(graph: onnx.GraphProto, outputs: Iterable[str]) -> onnx.GraphProto:
    """What of the graph makes these outputs."""
    wanted = set(outputs)
    part = onnx.GraphProto(name=graph.name)
    nodes = []
    for node in reversed(graph.node):
        if wanted.intersection(node.output):
            wanted.update(node.input)
            nodes.append(node)
    part.node.extend(reversed(nodes))
    part.initializer.extend(t for t in graph.initializer if t.name in wanted)
    part.input.extend(v for v in graph.input if v.name in wanted)
    part.output.extend(v for v in graph.output if v.name in wanted)
    return part


def without_inputs(graph: onnx.GraphProto, names: Iterable[str]) -> onnx.GraphProto:
    """They are initializers elsewhere."""
    dropped = set(names)
    kept = [v for v in graph.input if v.name not in dropped]
    del graph.input[:]
    graph.input.extend(kept)
    return graph


def put_together(predict: onnx.GraphProto, steps: Sequence[onnx.GraphProto],
                 state: Mapping[str, torch.Tensor], constants: Iterable[str],
                 notes: Mapping[str, str], producer: str) -> onnx.ModelProto:
    """`state` has all tensors by name. Constants that no graph uses are left out."""
    predict.name = "predict"
    used = {name for graph in (predict, *steps) for node in graph.node for name in node.input}
    unused = set(constants) - used
    model = onnx.ModelProto(ir_version=IR_VERSION, producer_name="parley",
                            producer_version=producer, graph=predict)
    model.opset_import.add(domain="", version=OPSET)
    for name, tensor in state.items():
        if name not in unused:
            model.graph.initializer.add().CopyFrom(_initializer(name, tensor.detach().contiguous()))
    for key, value in notes.items():
        model.metadata_props.add(key=key, value=value)
    for step in steps:
        model.training_info.add(algorithm=step)
    return model


def _initializer(name: str, tensor: torch.Tensor) -> onnx.TensorProto:
    if tensor.dtype != torch.bfloat16:  # NumPy lacks that type.
        return numpy_helper.from_array(tensor.numpy(), name)
    return onnx.TensorProto(name=name, data_type=onnx.TensorProto.BFLOAT16, dims=tensor.shape,
                            raw_data=tensor.view(torch.int16).numpy().tobytes())


def runnable(model: onnx.ModelProto, step: int) -> onnx.ModelProto:
    """A step as a model of its own: what a client makes of the file."""
    alone = onnx.ModelProto(ir_version=model.ir_version, opset_import=model.opset_import)
    alone.graph.CopyFrom(model.training_info[step].algorithm)
    defined = {v.name for v in [*alone.graph.input, *alone.graph.initializer]}
    defined.update(name for node in alone.graph.node for name in node.output)
    free = {name for node in alone.graph.node for name in node.input} - defined
    alone.graph.initializer.extend(t for t in model.graph.initializer if t.name in free)
    return alone
