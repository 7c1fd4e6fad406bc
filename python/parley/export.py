"""Export a PyTorch model so that clients can train it without Python.

    parley.export_model(model, loss, (x, y), "mine.onnx")
    python3 -m parley.export mine.py mine.onnx

Both write an ONNX file with the model and its training step, which parley-client runs with
ONNX Runtime. To use it, set model { exported { path: "mine.onnx" } } in a run file.
"""

from __future__ import annotations

import contextlib
import copy
import inspect
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import numpy as np
import onnx
import onnxruntime
import torch
from torch import Tensor
from torch.utils._python_dispatch import TorchDispatchMode

from . import _loss_facts, _onnx_file, _recurrent, _training_step
from ._dial import Path
from ._training_step import Batch, Draws, Loss, Parts
from ._version import VERSION

FORMAT = "1"
_TYPES = (torch.float32, torch.int64, torch.bool)
_NORMS = (torch.nn.modules.batchnorm._BatchNorm,)
_LARGEST_INTEGER = 2 ** 24  # Clients keep buffers in float32.


def export_model(model: torch.nn.Module, loss: Loss, example_batch: tuple[Any, Tensor],
                 path: Path) -> None:
    """Export a PyTorch model and its training step to an ONNX file.

    By default, a run starts from the model's current parameters. Parameters without
    requires_grad become constants, which clients neither train nor send.

    The loss is called on random outputs and targets to find its class axis, its alignment and
    the targets that it ignores. Runs report only the measures that follow from these. Before
    the file is written, its gradients are checked against PyTorch's on the example batch.

    Args:
        model: The model to export. It is not modified.
        loss: Function of the model's output and the targets that returns the batch's mean loss.
        example_batch: (inputs, targets) as a DataLoader yields them, with at least two rows.
            Training may use other batch sizes. The inputs are a tensor, a list of tensors, or a
            dict of keyword arguments for the model.
        path: The file to write.

    Raises:
        NotImplementedError: If an operator or its gradient cannot be exported to ONNX.
        ValueError: If the model or the batch is not supported.
        RuntimeError: If the exported training step does not match PyTorch's.

    Example:
        parley.export_model(net, nn.CrossEntropyLoss(), next(iter(loader)), "mine.onnx")
    """
    model = copy.deepcopy(model).cpu()
    _recurrent.take_apart(model)
    batch = _batch_of(model, example_batch)
    parts = Parts.of(model)
    _check(parts, batch)
    batch = _resized(batch, parts)
    state = parts.tensors()
    names = parts.names()

    model.train()
    draws = _draws_of(parts, loss, batch)
    step_inputs = [*names, *batch.inputs, "targets", *draws]
    step_outputs = ["loss", *[f"gradient:{k}" for k in parts.learned],
                    *[f"new:{k}" for k in parts.buffers]]
    step_args = [*state, *batch.tensors(), *draws.values()]
    with _training_step.portable(), _blaming(model, loss, batch):
        step = _onnx_file.graph_of(
            _training_step.trace(_training_step.training_step(parts, loss, batch), step_args,
                                 len(state)), step_inputs, step_outputs)

    model.eval()
    facts = _facts_of(model, loss, batch)
    args = [*state, *batch.tensors()]

    def say(output: Any) -> tuple[Tensor, Tensor]:
        raw = _tensor_of(output)
        return facts.predictions(raw), raw
    evaluate = _training_step.evaluation(parts, loss, batch, say)
    with _training_step.portable():
        graph = _onnx_file.graph_of(
            _training_step.trace(evaluate, args, len(state)),
            [*names, *batch.inputs, "targets"], ["loss", "said", "output"])
    _onnx_file.count_rows_of(graph, "targets", next(iter(batch.inputs)))
    predict = _onnx_file.needed(graph, ["output"])
    evaluation = graph
    del evaluation.output[2:]

    for part in (step, evaluation):
        _onnx_file.without_inputs(part, parts.constant)
    predict = _onnx_file.without_inputs(predict, names)
    few = 2 if any(isinstance(m, _NORMS) for m in model.modules()) else 1
    exported = _onnx_file.put_together(
        predict, [step, evaluation], {k: t.numpy() for k, t in zip(names, state)},
        parts.constant,
        {"parley.format": FORMAT, "parley.fewest_rows": str(few), **facts.notes(),
         "parley.software": f"torch {torch.__version__}, onnx {onnx.__version__}"}, VERSION)
    _compare(exported, parts, loss, batch, draws)
    onnx.save(exported, path)


def _batch_of(model: torch.nn.Module, example: Any) -> Batch:
    if not isinstance(example, Sequence) or len(example) != 2:
        raise ValueError("example_batch must be (inputs, targets), as a DataLoader yields them")
    inputs, targets = example
    if isinstance(inputs, Mapping):
        named = {str(k): torch.as_tensor(v) for k, v in inputs.items()}
    else:
        given = list(inputs) if isinstance(inputs, (tuple, list)) else [inputs]
        words = [p.name for p in inspect.signature(model.forward).parameters.values()
                 if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)]
        words += [f"input{i}" for i in range(len(words), len(given))]
        named = {k: torch.as_tensor(v) for k, v in zip(words, given)}
    return Batch({k: v.detach().cpu() for k, v in named.items()},
                 torch.as_tensor(targets).detach().cpu(), isinstance(inputs, Mapping))


def _check(parts: Parts, batch: Batch) -> None:
    rows = {t.shape[0] if t.dim() else 0 for t in batch.tensors()}
    if len(rows) != 1 or min(rows) < 2:
        raise ValueError("inputs and targets must have the same number of rows, 2 or more, but "
                         + ", ".join(f"{k} has shape {list(t.shape)}" for k, t in
                                     [*batch.inputs.items(), ("targets", batch.targets)]))
    for name, tensor in [*batch.inputs.items(), ("targets", batch.targets)]:
        if tensor.dtype not in _TYPES:
            raise ValueError(f"example_batch: {name} is {tensor.dtype}; it must be float32, "
                             "int64 or bool")
    for name, tensor in parts.learned.items():
        if tensor.dtype != torch.float32:
            raise ValueError(f"parameter {name} is {tensor.dtype}, but clients train in float32; "
                             "call model.float() first")
    for name, tensor in parts.buffers.items():
        if tensor.dtype == torch.int64 and (tensor.abs() > _LARGEST_INTEGER).any():
            raise ValueError(f"the buffer {name} has integers above {_LARGEST_INTEGER:,}, which "
                             "training in float32 would round; if the buffer is constant, "
                             "register it with persistent=False")
    if not parts.learned:
        raise ValueError("no parameter of the model has requires_grad: there is nothing to train")
    taken = set(parts.names()) & {*batch.inputs, "targets", "loss"}
    if taken or len({*parts.names()}) < len(parts.names()):
        raise ValueError("a parameter or buffer has the same name as an input, the targets or "
                         f"the loss: {', '.join(sorted(taken))}; rename it in the model")
    for name in parts.names():
        if not re.fullmatch(r"[A-Za-z0-9._/:-]+", name):
            raise ValueError(f"invalid tensor name {name!r}: only letters, digits and . _ - / : "
                             "are allowed")


def _resized(batch: Batch, parts: Parts) -> Batch:
    """With a number of rows that is no other size, so that none is taken for it."""
    sizes = {n for t in [*parts.tensors(), *batch.tensors()] for n in t.shape}
    rows = next(n for n in (5, 7, 11, 13, 17, 19, 23, 29, 31, 37, 41, 43, 47, 53, *range(59, 999))
                if n not in sizes)
    chosen = torch.arange(rows) % len(batch.targets)
    return Batch({k: v[chosen] for k, v in batch.inputs.items()}, batch.targets[chosen],
                 batch.by_name)


def _draws_of(parts: Parts, loss: Loss, batch: Batch) -> dict[str, Tensor]:
    """Random numbers that a step takes, by the names of its inputs: row by row."""
    rows = len(batch.targets)
    with _training_step.portable(), Draws() as counted:
        with torch.no_grad():
            loss(batch.call(parts.model, {}, list(batch.inputs.values())), batch.targets)
    drawn = {}
    for i, (kind, shape) in enumerate(counted.wanted):
        count = int(np.prod(shape))
        if count % rows:
            raise ValueError(f"cannot export the model: it draws a random tensor of shape "
                             f"{list(shape)}, but only random tensors whose size is proportional "
                             "to the batch size are supported")
        make = torch.rand if kind == "uniform" else torch.randn
        drawn[f"{kind}:{i}"] = make(rows, count // rows)
    return drawn


def _tensor_of(output: Any) -> Tensor:
    """Of what a model returns, that which it says."""
    if isinstance(output, Tensor):
        return output
    if hasattr(output, "logits"):  # as Hugging Face's have it
        return _tensor_of(output.logits)
    first = next(iter(output.values())) if isinstance(output, Mapping) else output[0]
    return _tensor_of(first)


def _facts_of(model: torch.nn.Module, loss: Loss, batch: Batch) -> _loss_facts.LossFacts:
    with torch.no_grad():
        output = batch.call(model, {}, [x.clone() for x in batch.inputs.values()])
    return _loss_facts.establish(lambda y: loss(output, y), _tensor_of(output), batch.targets)


@contextlib.contextmanager
def _blaming(model: torch.nn.Module, loss: Loss, batch: Batch) -> Iterator[None]:
    """Names the module whose operator has no gradient in ONNX."""
    try:
        yield
    except Exception as error:
        text = "\n".join(_causes(error))
        found = re.search(r"aten[.:]+(\w+)", text)
        if isinstance(error, NotImplementedError) or found is None:
            raise
        users = _users_of(found[1], model, loss, batch)
        where = f", used by {users}," if users else ""
        raise NotImplementedError(f"aten.{found[1]}{where} cannot be exported to ONNX with its "
                                  f"gradient: {text.splitlines()[0][:300]}") from error


def _causes(error: BaseException | None) -> list[str]:
    texts = []
    while error is not None:
        texts.append(str(error))
        error = error.__cause__ or error.__context__
    return texts


def _users_of(operator: str, model: torch.nn.Module, loss: Loss, batch: Batch) -> str:
    """The modules in which it runs, forward or backward."""
    inside: list[str] = []
    users: dict[str, None] = {}

    class Watch(TorchDispatchMode):  # type: ignore[misc]
        def __torch_dispatch__(self, op: Any, types: Any, args: Any = (),
                               kwargs: Any = None) -> Any:
            if op.overloadpacket.__name__ == operator and inside:
                users[inside[-1]] = None
            return op(*args, **(kwargs or {}))
    hooks = []
    for name, module in model.named_modules():
        label = f"{name or 'the model'} ({type(module).__name__})"
        hooks += [module.register_forward_pre_hook(lambda *_, n=label: inside.append(n)),
                  module.register_forward_hook(lambda *_: inside.pop() and None),
                  module.register_full_backward_pre_hook(lambda *_, n=label: inside.append(n)),
                  module.register_full_backward_hook(lambda *_: inside.pop() and None)]
    try:
        with Watch():
            loss(batch.call(model, {}, list(batch.inputs.values())), batch.targets).backward()
    except Exception:  # noqa: BLE001: this is for an error's text alone
        pass
    finally:
        for hook in hooks:
            hook.remove()
        model.zero_grad()
    return " and ".join(users)


def in_pytorch(parts: Parts, loss: Loss, batch: Batch,
               draws: Mapping[str, Tensor]) -> list[Tensor]:
    """Return the loss, gradients and updated buffers of one training step in PyTorch."""
    model = copy.deepcopy(parts.model).train()
    _recurrent.take_apart(model)
    inputs = list(batch.inputs.values())
    with Draws(list(draws.values())):
        output = model(**batch.inputs) if batch.by_name else model(*inputs)
        error = loss(output, batch.targets)
        error.backward()
    parameters, buffers = dict(model.named_parameters()), dict(model.named_buffers())
    gradients = [parameters[k].grad for k in parts.learned]
    return [error.detach(),
            *[torch.zeros_like(p) if g is None else g
              for g, p in zip(gradients, parts.learned.values())],
            *[buffers[k] for k in parts.buffers]]


def _compare(exported: onnx.ModelProto, parts: Parts, loss: Loss, batch: Batch,
             draws: Mapping[str, Tensor]) -> None:
    """RuntimeError unless ONNX Runtime finds what PyTorch does on the example."""
    onnxruntime.disable_telemetry_events()  # In case the caller imported it before parley.
    options = onnxruntime.SessionOptions()
    options.log_severity_level = 3
    session = onnxruntime.InferenceSession(
        _onnx_file.runnable(exported, 0).SerializeToString(), options,
        providers=["CPUExecutionProvider"])
    parts.model.train()
    args = [*parts.tensors(), *batch.tensors(), *draws.values()]
    names = [*parts.names(), *batch.inputs, "targets", *draws]
    taken = {i.name for i in session.get_inputs()}
    got = session.run(None, {k: v.numpy() for k, v in zip(names, args) if k in taken})
    want = [t.numpy() for t in in_pytorch(parts, loss, batch, draws)]
    largest = max(float(np.linalg.norm(t)) for t in want)
    for output, here, there in zip(session.get_outputs(), want, got):
        apart = float(np.linalg.norm(here - there))
        if not apart <= 1e-2 * float(np.linalg.norm(here)) + 1e-4 * largest:
            raise RuntimeError(f"{output.name} differs by {apart:.2g} between PyTorch and ONNX "
                               "Runtime: the model cannot be exported with the installed versions")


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
