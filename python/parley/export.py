"""Export a PyTorch model so that clients can train it without Python.

    parley.export_model(model, loss, (x, y), "mine.onnx")
    python3 -m parley.export mine.py mine.onnx

Both write an ONNX file with the model and its training step, which parley-client runs with
ONNX Runtime. To use it, set model { exported { path: "mine.onnx" } } in a run file.
"""

from __future__ import annotations

import contextlib
import inspect
import itertools
import logging
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import onnx
import torch
from torch import Tensor

from ._dial import Path
from ._exporter import _export_check, _hidden_state, _loss_facts, _onnx_file, _training_step
from ._exporter._snapshot import Snapshot
from ._exporter._status_line import StatusLine
from ._exporter._training_step import Batch, Loss, Parts
from ._version import VERSION

FORMAT = "1"
_CHECKED_STEPS = 3
_TYPES = (torch.float32, torch.int64, torch.bool)
_NORMS = (torch.nn.modules.batchnorm._BatchNorm,)
_LARGEST_INTEGER = 2 ** 24  # Clients keep buffers in float32.
_LARGEST_FILE = 2 ** 31 - 2 ** 24  # Protocol Buffers' limit, less room for the graphs.


def export_model(model: torch.nn.Module, loss: Loss, example_batch: tuple[Any, Tensor],
                 path: Path) -> None:
    """Export a PyTorch model and its training step to an ONNX file.

    By default, a run starts from the model's current parameters. Parameters without
    requires_grad become constants, which clients neither train nor send. Clients compute in
    float32, also if the model is in bfloat16 or float16. A terminal or notebook shows the progress.

    The loss is called on random outputs and targets to find its class axis, its alignment and
    the targets that it ignores. Runs report only the measures that follow from these. Before
    the file is written, it is checked against plain PyTorch steps of the model and the loss on
    the example batch.

    Args:
        model: The model to export. The export calls it and then restores its state, so no other
            thread may use it in the meantime.
        loss: Function of the model's output and the targets that returns the batch's mean loss.
            It may use the model, as a penalty on the weights does. Its trainable parameters, if
            any, must also be the model's.
        example_batch: (inputs, targets) as a DataLoader yields them, with at least two rows.
            Training may use other batch sizes. The inputs are a tensor, a list of tensors, or a
            dict of keyword arguments for the model.
        path: The file to write.

    Raises:
        NotImplementedError: If a module or the loss does something that cannot be exported, such
            as branching on a tensor's values, or keeping state outside the model's buffers. The
            message names the module or the state.
        ValueError: If the model or the batch is not supported, or they do not fit together.
        RuntimeError: If the exported training step does not match PyTorch's.

    Example:
        parley.export_model(net, nn.CrossEntropyLoss(), next(iter(loader)), "mine.onnx")
    """
    example = _batch_of(model, example_batch)
    _check(Parts.of(model), example)
    folder, name = os.path.split(os.path.abspath(path))
    if not os.path.isdir(folder):
        raise ValueError(f"cannot write {path}: the folder {folder} does not exist")
    with StatusLine(f"Exporting {name}") as status:
        with _borrowed(model, loss) as (parts, start), _training_step.portable():
            _warn_of_modes(parts)
            exported = _export(parts, start, loss, example, status)
        status.show("writing the file")
        onnx.save(exported, path)


@contextlib.contextmanager
def _borrowed(model: torch.nn.Module, loss: Loss) -> Iterator[tuple[Parts, Snapshot]]:
    """Prepares the user's own objects for the export, and restores them afterwards. A copy of
    the model would lack its tensors' hooks, and closures would still refer to the original."""
    with contextlib.ExitStack() as stack:
        stack.enter_context(torch.random.fork_rng(devices=[]))
        given = Snapshot(model, loss, copies=lambda tensor: False)
        stack.callback(given.restore)
        given.drop_gradients()
        parts = Parts.in_float32(model)
        start = Snapshot(model, loss)
        stack.callback(start.restore)
        parts.restart = start.restore
        yield parts, start


def _warn_of_modes(parts: Parts) -> None:
    norms = {name: module for name, module in parts.model.named_modules()
             if isinstance(module, _NORMS) and parts.model.training and not module.training}
    parts.in_mode(training=True)
    if woken := [name for name, module in norms.items() if module.training]:
        logging.getLogger("parley").warning(
            "%s is in evaluation mode, but clients train it in training mode, as after "
            "model.train(). To keep its statistics fixed, call model.train() and then eval() on "
            "only the BatchNorm layers", woken[0])


def _export(parts: Parts, start: Snapshot, loss: Loss, example: Batch,
            status: StatusLine) -> onnx.ModelProto:
    recorder = _training_step.Recorder(parts, loss, example, status.show)
    step = recorder.training_step()
    status.show("examining the loss")
    facts = _facts_of(recorder.output(training=False), loss, recorder.batch.targets)
    evaluation = recorder.evaluation(facts.predictions)
    predict = _onnx_file.without_inputs(_onnx_file.needed(evaluation, ["output"]), parts.names())
    del evaluation.output[2:]
    few = 2 if any(isinstance(m, _NORMS) for m in parts.model.modules()) else 1
    exported = _onnx_file.put_together(
        predict, [step, evaluation], parts.as_stored(), parts.constant,
        {"parley.format": FORMAT, "parley.fewest_rows": str(few), **facts.notes(),
         "parley.software": f"torch {torch.__version__}, onnx {onnx.__version__}"}, VERSION)
    status.show("comparing with PyTorch")
    # Another number of rows than was traced shows that the graphs work for any.
    batch = recorder.batch if recorder.other_branches else example.resized(4)
    _hidden_state.check(parts, loss, batch, start)
    for rows, place in recorder.other_branches.items():
        try:
            _export_check.check(exported, parts, loss, example.resized(rows), facts.predictions)
        except _export_check.Mismatch as error:
            raise NotImplementedError(
                f"{place} branches on the batch size, which cannot be exported: it computes "
                f"something else for {rows} rows than for {len(recorder.batch.targets)}") from error
        except Exception:  # The model does not accept that size, as by an assertion.
            continue
    try:  # Tracing assumes two rows or more, and records no branch on that.
        if few == 1:
            _export_check.check(exported, parts, loss, example.resized(1), facts.predictions)
    except _export_check.Mismatch:
        next(p for p in exported.metadata_props if p.key == "parley.fewest_rows").value = "2"
    except Exception:  # PyTorch fails on one row too.
        pass
    _export_check.check(exported, parts, loss, batch, facts.predictions, _CHECKED_STEPS)
    return exported


def _batch_of(model: torch.nn.Module, example: Any) -> Batch:
    if not isinstance(example, Sequence) or len(example) != 2:
        raise ValueError("example_batch must be (inputs, targets), as a DataLoader yields them")
    inputs, targets = example
    if isinstance(inputs, Mapping):
        named = {str(k): v for k, v in inputs.items()}
    else:
        given = list(inputs) if isinstance(inputs, (tuple, list)) else [inputs]
        words = [p.name for p in inspect.signature(model.forward).parameters.values()
                 if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)]
        words += [f"input{i}" for i in range(len(words), len(given))]
        named = dict(zip(words, given))
    return Batch({k: _as_tensor(k, v) for k, v in named.items()}, _as_tensor("targets", targets),
                 isinstance(inputs, Mapping))


def _as_tensor(name: str, values: Any) -> Tensor:
    try:
        return torch.as_tensor(values).detach().cpu()
    except (TypeError, ValueError, RuntimeError) as error:
        raise ValueError(f"example_batch: {name} must be a tensor, but it is a "
                         f"{type(values).__name__}") from error


def _check(parts: Parts, batch: Batch) -> None:
    for name, tensor in itertools.chain(parts.learned.items(), parts.constant.items()):
        if torch.nn.parameter.is_lazy(tensor) or tensor.is_meta:
            raise ValueError(f"{name} has no values yet; load the model's weights, and call it "
                             "once if it has lazy modules")
    rows = {t.shape[0] if t.dim() else 0 for t in batch.tensors().values()}
    if len(rows) != 1 or min(rows) < 2:
        raise ValueError("inputs and targets must have the same number of rows, 2 or more, but "
                         + ", ".join(f"{k} has shape {list(t.shape)}" for k, t in
                                     [*batch.inputs.items(), ("targets", batch.targets)]))
    for name, tensor in [*batch.inputs.items(), ("targets", batch.targets)]:
        if tensor.dtype not in _TYPES:
            raise ValueError(f"example_batch: {name} is {tensor.dtype}; it must be float32, "
                             "int64 or bool")
    for name, tensor in parts.learned.items():
        if tensor.dtype not in (torch.float32, *_training_step.HALF):
            raise ValueError(f"parameter {name} is {tensor.dtype}, but clients train in float32; "
                             "call model.float() first")
    for name, tensor in parts.buffers.items():
        if tensor.dtype not in (*_TYPES, *_training_step.HALF):
            raise ValueError(f"the buffer {name} is {tensor.dtype}; it must be float32, int64 or "
                             "bool, or be registered with persistent=False if it is constant")
        if tensor.dtype == torch.int64 and (tensor.abs() > _LARGEST_INTEGER).any():
            raise ValueError(f"the buffer {name} has integers above {_LARGEST_INTEGER:,}, which "
                             "training in float32 would round; if the buffer is constant, "
                             "register it with persistent=False")
    if not parts.learned:
        raise ValueError("no parameter of the model has requires_grad: there is nothing to train")
    size = sum(t.numel() * max(t.element_size(), 0 if k in parts.constant else 4)
               for k, t in zip(parts.names(), parts.tensors()))
    if size > _LARGEST_FILE:
        raise ValueError(f"the model takes {size / 2 ** 30:.1f} GiB, but an ONNX file holds at "
                         "most 2 GiB; train it with parley.torch.client instead")
    taken = set(parts.names()) & {*batch.inputs, "targets", "loss"}
    if taken or len({*parts.names()}) < len(parts.names()):
        raise ValueError("a parameter or buffer has the same name as an input, the targets or "
                         f"the loss: {', '.join(sorted(taken))}; rename it in the model")
    for name in parts.names():
        if not re.fullmatch(r"[A-Za-z0-9._/:-]+", name):
            raise ValueError(f"invalid tensor name {name!r}: only letters, digits and . _ - / : "
                             "are allowed")


def _facts_of(output: Any, loss: Loss, targets: Tensor) -> _loss_facts.LossFacts:
    return _loss_facts.establish(lambda y: loss(output, y), _training_step.tensor_of(output),
                                 targets)


def main() -> None:
    """Export the model, loss and example_batch that a Python file defines to an ONNX file."""
    import argparse
    import runpy
    parser = argparse.ArgumentParser(prog="python3 -m parley.export", description=main.__doc__)
    parser.add_argument("file", help="Python file that defines model, loss and example_batch.")
    parser.add_argument("path", help="ONNX file to write.")
    words = parser.parse_args()
    defined = runpy.run_path(words.file)
    lacks = [k for k in ("model", "loss", "example_batch") if k not in defined]
    if lacks:
        parser.error(f"{words.file} does not define {', '.join(lacks)}")
    export_model(defined["model"], defined["loss"], defined["example_batch"], words.path)


if __name__ == "__main__":
    main()
