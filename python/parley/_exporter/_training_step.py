"""A model's training step and its evaluation, as ONNX graphs.

parameters..., buffers..., inputs..., targets -> loss, gradients..., new buffers...

That is all that a client without Python needs. Random numbers are further inputs, so that the
run's seed decides what dropout drops.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import re
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import onnx
import torch
from torch import Tensor
from torch.nn.attention import SDPBackend, sdpa_kernel
from torch.nn.utils.stateless import _reparametrize_module
from torch.overrides import TorchFunctionMode
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves, tree_map

from .._torch_reach import leaves_of, nodes_of
from ._blame import Blame
from ._hooks import Hooks
from ._onnx_graph import Unsupported
from ._recurrent import LayerByLayer
from ._tracer import Tracer

aten: Any = torch.ops.aten
Loss = Callable[..., Tensor]
HALF = (torch.bfloat16, torch.float16)
_SWITCHED = (torch.nn.modules.batchnorm._NormBase, torch.nn.modules.dropout._DropoutNd)
_POLES = re.compile("(Log|Log2|Log10|Log1P|Logit|Xlogy|SpecialXlog1Py|SpecialEntr|Sqrt|Rsqrt|Pow|"
                    "Div|Reciprocal|BinaryCrossEntropy|Acos|Asin|Acosh|Atanh|Atan2|Erfinv|Lgamma|"
                    "Digamma|LinalgVectorNorm|Hypot|Std)Backward[0-9]|CopySlices", re.IGNORECASE)


class Draws(TorchDispatchMode):  # type: ignore[misc]
    """Makes random operators take their numbers from `draw`.

    `draw` gets the name of the step's input, such as "uniform:0" or "normal:1", and the shape.
    """

    def __init__(self, draw: Callable[[str, Sequence[Any]], Tensor]) -> None:
        super().__init__()
        self._source, self._numbers = draw, itertools.count()

    def _draw(self, kind: str, shape: Sequence[Any]) -> Tensor:
        return self._source(f"{kind}:{next(self._numbers)}", shape)

    def __torch_dispatch__(self, op: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if torch.Tag.nondeterministic_seeded not in op.tags:
            return op(*args, **(kwargs or {}))
        x, *rest = [args[i] if i < len(args) else (kwargs or {}).get(a.name, a.default_value)
                    for i, a in enumerate(op._schema.arguments)]
        if op is aten.native_dropout.default:
            p, train = rest
            if train is False:
                return x.clone(), torch.ones_like(x, dtype=torch.bool)
            kept = self._draw("uniform", x.shape) < 1 - p
            return aten.native_dropout_backward(x, kept, 1 / (1 - p) if p < 1 else 0), kept
        if op in (aten.bernoulli_.float, aten.bernoulli_.Tensor):
            return x.copy_(self._draw("uniform", x.shape) < rest[0])
        if op in (aten.bernoulli.p, aten.bernoulli.default):
            p = rest[0] if op is aten.bernoulli.p else x
            return (self._draw("uniform", x.shape) < p).to(x.dtype)
        if op is aten.uniform_.default:
            return x.copy_(self._draw("uniform", x.shape) * (rest[1] - rest[0]) + rest[0])
        if op is aten.exponential_.default:
            return x.copy_(-self._draw("uniform", x.shape).clamp(min=2 ** -25).log() / rest[0])
        if op is aten.normal_.default:
            return x.copy_(self._draw("normal", x.shape) * rest[1] + rest[0])
        if op in (aten.rand_like.default, aten.rand.default):
            return self._draw("uniform", x.shape if isinstance(x, Tensor) else x)
        if op in (aten.randn_like.default, aten.randn.default):
            return self._draw("normal", x.shape if isinstance(x, Tensor) else x)
        with self:
            result = op.decompose(*args, **(kwargs or {}))
        if result is NotImplemented:
            raise Unsupported(f"uses the random operator {op}; only dropout, rand, randn, "
                              "bernoulli, uniform_, normal_ and exponential_ can be exported")
        return result


class _Means(TorchDispatchMode):  # type: ignore[misc]
    """Replaces dropout and normal noise with their means, so that evaluations are repeatable."""

    def __torch_dispatch__(self, op: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if op is aten.native_dropout.default:
            return args[0].clone(), torch.ones_like(args[0], dtype=torch.bool)
        if op is aten.bernoulli_.float:
            return args[0].fill_(args[1] if len(args) > 1 else 0.5)
        if op in (aten.randn_like.default, aten.randn.default):
            return torch.zeros(getattr(args[0], "shape", args[0]))
        return op(*args, **(kwargs or {}))


class _StandIns(TorchFunctionMode):  # type: ignore[misc]
    """Replaces tensors by their ids, for code that holds a model's tensors in a closure."""

    def __init__(self, others: Mapping[int, Tensor]) -> None:
        super().__init__()
        self._others = others

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        if any(id(x) in self._others for x in tree_leaves((args, kwargs))):
            args, kwargs = tree_map(lambda x: self._others.get(id(x), x), (args, kwargs))
        return function(*args, **(kwargs or {}))


@dataclass
class Parts:
    """A model's tensors, by PyTorch's names."""

    model: torch.nn.Module
    learned: dict[str, Tensor] = field(default_factory=dict)
    buffers: dict[str, Tensor] = field(default_factory=dict)  # Those in the state dict.
    constant: dict[str, Tensor] = field(default_factory=dict)  # Frozen, or not saved.
    stored: dict[str, torch.dtype] = field(default_factory=dict)  # The constants' types in a file.
    resting: list[torch.nn.Module] = field(default_factory=list)  # Never in training mode.
    restart: Callable[[], None] = lambda: None  # Undoes what calls of the model and loss changed.

    @classmethod
    def of(cls, model: torch.nn.Module) -> Parts:
        parts = cls(model)
        for name, parameter in model.named_parameters():
            (parts.learned if parameter.requires_grad else parts.constant)[name] = parameter
        saved = model.state_dict(keep_vars=True).keys()
        for name, buffer in model.named_buffers():
            (parts.buffers if name in saved else parts.constant)[name] = buffer
        parts.stored = {name: tensor.dtype for name, tensor in parts.constant.items()}
        # Single layers are switched off on purpose, whereas a pretrained part is loaded that way.
        resting = [child for module in model.modules() if module.training
                   for child in module.children() if not child.training]
        if all(isinstance(module, _SWITCHED) for module in resting):
            parts.resting = resting
        return parts

    @classmethod
    def in_float32(cls, model: torch.nn.Module) -> Parts:
        """Moves the model to the CPU, and widens its 16-bit tensors. Its constants are stored as
        they were."""
        parts = cls.of(model)
        for tensor in parts.tensors():
            if tensor.dtype in HALF or not tensor.is_cpu:
                tensor.data = tensor.data.to("cpu", torch.float32 if tensor.dtype in HALF else None)
        return parts

    def in_mode(self, training: bool) -> torch.nn.Module:
        self.model.train(training)
        for module in self.resting:
            module.eval()
        return self.model

    @contextlib.contextmanager
    def replaced_by(self, state: dict[str, Tensor]) -> Iterator[None]:
        """Makes all code use `state` for these tensors. At the end, `state` receives the buffers
        that the model has assigned."""
        others = {id(tensor): state[name] for name, tensor in zip(self.names(), self.tensors())}
        with _reparametrize_module(self.model, state, tie_weights=True), _StandIns(others):
            yield

    def names(self) -> list[str]:
        return [*self.learned, *self.buffers, *self.constant]

    def tensors(self) -> list[Tensor]:
        return [*self.learned.values(), *self.buffers.values(), *self.constant.values()]

    def as_stored(self) -> dict[str, Tensor]:
        return {name: tensor.detach().to(self.stored.get(name, tensor.dtype))
                for name, tensor in zip(self.names(), self.tensors())}


@dataclass
class Batch:
    """What a loader yields, taken apart."""

    inputs: dict[str, Tensor]
    targets: Tensor
    by_name: bool  # The inputs are keyword arguments.

    def tensors(self) -> dict[str, Tensor]:
        return {**self.inputs, "targets": self.targets}

    def resized(self, rows: int) -> Batch:
        chosen = torch.arange(rows) % len(self.targets)
        return Batch({k: v[chosen] for k, v in self.inputs.items()}, self.targets[chosen],
                     self.by_name)

    def call(self, model: torch.nn.Module) -> Any:
        inputs = {name: x.clone() for name, x in self.inputs.items()}
        return model(**inputs) if self.by_name else model(*inputs.values())


def tensor_of(output: Any) -> Tensor:
    """Returns the predictions among a model's outputs."""
    if isinstance(output, Tensor):
        return output
    if hasattr(output, "logits"):  # As in Hugging Face's models.
        return tensor_of(output.logits)
    if isinstance(output, (Mapping, list, tuple)) and output:
        return tensor_of(next(iter(output.values() if isinstance(output, Mapping) else output)))
    raise ValueError(f"the model returns a {type(output).__name__}; it must return a tensor, or a "
                     "tuple or dict whose first entry is the predictions")


def step_outputs(error: Tensor, parameters: Mapping[str, Tensor],
                 gradients: Mapping[str, Tensor | None],
                 buffers: Mapping[str, Tensor]) -> dict[str, Tensor]:
    return {"loss": error.detach().reshape(()).float(),
            **{f"gradient:{k}": torch.zeros_like(parameters[k]) if g is None else g
               for k, g in gradients.items()},
            **{f"new:{k}": buffer.detach() for k, buffer in buffers.items()}}


def evaluate(parts: Parts, loss: Loss, batch: Batch,
             predictions: Callable[[Tensor], Tensor]) -> dict[str, Tensor]:
    with torch.no_grad(), _Means():
        output = batch.call(parts.in_mode(training=False))
        return {"loss": loss(output, batch.targets.clone()).reshape(()).float(),
                "said": predictions(tensor_of(output)).float(), "output": tensor_of(output)}


@contextlib.contextmanager
def portable() -> Iterator[None]:
    """Makes PyTorch use plain operators instead of fused kernels that have no ONNX form."""
    fast_path = torch.backends.mha.get_fastpath_enabled()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        with sdpa_kernel(SDPBackend.MATH), torch.backends.mkldnn.flags(enabled=False), \
                LayerByLayer():
            torch.backends.mha.set_fastpath_enabled(False)
            try:
                yield
            finally:
                torch.backends.mha.set_fastpath_enabled(fast_path)


def _is_whole(x: Any) -> bool:
    return isinstance(x, (int, float)) and x >= 1 and x % 1 == 0


class _Poles(TorchDispatchMode):  # type: ignore[misc]
    """Finds the poles that autograd does not record, as in a detached weight of a focal loss."""

    found = False

    def __torch_dispatch__(self, op: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        name = op.overloadpacket.__name__.replace("_", "")
        if _POLES.fullmatch(f"{name}Backward0"):
            self.found |= not (name in ("pow", "div") and _is_whole(args[1]))
        return op(*args, **(kwargs or {}))


def _has_pole(node: Any) -> bool:
    """Returns whether the derivative of a node of autograd may be unbounded."""
    name = type(node).__name__
    if name == "PowBackward0":  # Its exponent is a number.
        return not _is_whole(node._saved_exponent)
    if name.startswith("DivBackward") and not any(n for n, _ in node.next_functions[1:]):
        return False  # Its divisor is constant.
    return bool(_POLES.fullmatch(name)) or isinstance(node, torch.autograd.function.FunctionCtx)


class Recorder:
    """Traces a model's steps. `show` is told the stage and the module that is being traced."""

    def __init__(self, parts: Parts, loss: Loss, example: Batch,
                 show: Callable[[str, str], None]) -> None:
        self._parts, self._loss, self._example, self._show = parts, loss, example, show
        self.other_branches: dict[int, str] = {}  # See Tracer.other_branches.
        self._has_poles = False
        # The number of rows is no other size, so that none is mistaken for it.
        sizes = {n for t in [*parts.tensors(), *example.tensors().values()] for n in t.shape}
        self.batch = example.resized(next(
            n for n in itertools.chain((5, 7, 11, 13, 17, 19, 23, 29), itertools.count(31))
            if n not in sizes))

    def output(self, training: bool) -> Any:
        """Returns the model's real output for `batch`, once the loss has accepted it."""
        with Blame(self._parts.model).watching(lambda: self._forward(self._example, training)):
            return self._forward(self.batch, training)

    def _forward(self, batch: Batch, training: bool) -> Any:
        self._parts.restart()
        with torch.set_grad_enabled(training):
            output = batch.call(self._parts.in_mode(training))
            with _Poles() as poles:
                error = self._loss(output, batch.targets.clone())
        if training and isinstance(error, Tensor):
            self._has_poles = poles.found or any(map(_has_pole, nodes_of(error)))
        return output

    def training_step(self) -> onnx.GraphProto:
        self.output(training=True)  # Modules that cache a tensor at first use get a real one.
        buffers = set(map(id, self._parts.model.buffers()))
        hooks = {name: Hooks(p, buffers) for name, p in self._parts.learned.items()}
        return self._trace("tracing the training step", functools.partial(self._step, hooks),
                           training=True)

    def _step(self, hooks: Mapping[str, Hooks], batch: Batch, state: dict[str, Tensor],
              tracer: Tracer, blame: Blame) -> dict[str, Tensor]:
        parts = self._parts
        parameters = {k: state[k].detach().requires_grad_() for k in parts.learned}
        state.update(parameters)
        with parts.replaced_by(state), torch.enable_grad():
            error = self._loss(batch.call(parts.in_mode(training=True)), batch.targets)
            leaves = leaves_of(error)
            if bypassed := [k for k, p in parts.learned.items() if id(p) in leaves]:
                raise Unsupported(
                    f"reaches {bypassed[0]} through a tensor from before the step, whose gradient "
                    "cannot be exported; read the parameter from the model in each step, and make "
                    "a fixed copy with detach().clone()")
            gradients = dict(zip(parameters, torch.autograd.grad(
                error, list(parameters.values()), allow_unused=True)))
            for name, gradient in gradients.items():
                if gradient is not None:
                    blame.move_to(f"the gradient hook of {name}")
                    gradients[name] = hooks[name].apply(gradient)
        blame.move_to("the training step")
        if changed := [k for k, p in parameters.items() if not tracer.is_input(k, p)]:
            raise Unsupported(
                f"changes the parameter {changed[0]} in place, but only an optimizer's steps can "
                "be exported; compute the constrained weight from the parameter instead, as "
                "torch.nn.utils.parametrize does")
        return step_outputs(error, parameters, gradients, {k: state[k] for k in parts.buffers})

    def evaluation(self, predictions: Callable[[Tensor], Tensor]) -> onnx.GraphProto:
        def compute(batch: Batch, state: dict[str, Tensor], *_: Any) -> dict[str, Tensor]:
            with self._parts.replaced_by(state):
                return evaluate(self._parts, self._loss, batch, predictions)
        self._parts.model.train()  # Drops what modules cached of their parameters in eval mode.
        return self._trace("tracing the evaluation", compute, training=False)

    def _trace(self, stage: str, compute: Callable[..., dict[str, Tensor]],
               training: bool) -> onnx.GraphProto:
        parts, blame = self._parts, Blame(self._parts.model)

        def place() -> str:
            self._show(stage, blame.place())
            return blame.place()

        def run_eagerly() -> None:
            parts.restart()
            with torch.set_grad_enabled(training):
                error = self._loss(self._example.call(parts.in_mode(training)),
                                   self._example.targets.clone())
                if training:
                    error.backward()
        tracer = Tracer(place, self._has_poles)
        blame.before_switch = tracer.check_rows
        state = {name: tracer.state(name, tensor, parts.stored.get(name))
                 for name, tensor in zip(parts.names(), parts.tensors())}
        *inputs, targets = tracer.batch(self.batch.tensors())
        batch = Batch(dict(zip(self.batch.inputs, inputs)), targets, self.batch.by_name)
        with blame.watching(run_eagerly), tracer.tracing(), \
                Draws(tracer.random if training else _refuse_draw):
            outputs = compute(batch, state, tracer, blame)
        parts.restart()
        if "said" in outputs and not tracer.has_rows(outputs["said"]):
            raise ValueError("the first dimension of the model's output must be the batch, and the "
                             "others must not depend on the batch")
        self.other_branches.update(tracer.other_branches())
        return tracer.finish(outputs)


def _refuse_draw(name: str, shape: Sequence[Any]) -> Tensor:
    raise Unsupported("draws random numbers in evaluation mode, which cannot be exported; draw "
                      "them only if self.training is true")
