"""Turns a failure while tracing a model into an error that names the module and the cause."""

from __future__ import annotations

import bisect
import contextlib
import os
import traceback
from collections.abc import Callable, Iterator
from typing import Any

import torch
from torch._subclasses import fake_tensor
from torch.fx.experimental.symbolic_shapes import GuardOnDataDependentSymNode
from torch.nn.modules import module as modules

from ._onnx_graph import Unsupported

_DATA_DEPENDENT = (GuardOnDataDependentSymNode, fake_tensor.DataDependentOutputException,
                   fake_tensor.DynamicOutputShapeException)
_LIBRARIES = tuple(os.path.dirname(path) + os.sep  # the folders of PyTorch and of Parley
                   for path in (torch.__file__, os.path.dirname(__file__)))


class Blame:
    """Follows which module is running, in the forward and in the backward pass."""

    def __init__(self, model: torch.nn.Module) -> None:
        self._names = {id(module): name for name, module in model.named_modules()}
        self._stack = ["the loss"]
        # From which of autograd's sequence numbers on the operators belong to which module.
        self._starts, self._places = [0], ["the loss"]
        self._gradient: str | None = None
        self.before_switch: Callable[[], None] = lambda: None  # To another module.

    def place(self) -> str:
        node = torch._C._current_autograd_node()
        if node is not None:
            index = bisect.bisect_right(self._starts, node._sequence_nr()) - 1
            self._gradient = f"the gradient of {self._places[index]}"
        return self._gradient or self._stack[-1]

    def move_to(self, place: str) -> None:
        """Names the code that runs next, after the backward pass."""
        self._gradient = place

    def _enter(self, module: torch.nn.Module, *_: Any) -> None:
        name = self._names.get(id(module))
        if name is not None:
            self.before_switch()
            kind = type(module).__name__
            self._stack.append(f"module {name} ({kind})" if name else f"the model ({kind})")
            self._mark()

    def _leave(self, module: torch.nn.Module, *_: Any) -> None:
        if id(module) in self._names:
            self.before_switch()
            self._stack.pop()
            self._mark()

    def _mark(self) -> None:
        self._starts.append(torch.autograd._get_sequence_nr())
        self._places.append(self._stack[-1])

    @contextlib.contextmanager
    def watching(self, run_eagerly: Callable[[], object]) -> Iterator[None]:
        """Raises ValueError if `run_eagerly` fails too, and otherwise NotImplementedError."""
        try:
            with modules.register_module_forward_pre_hook(self._enter), \
                    modules.register_module_forward_hook(self._leave):
                yield
        except Exception as error:
            place, line = self.place(), _source_line(error)
            if isinstance(error, Unsupported):
                raise NotImplementedError(f"{place} {error}{line}") from None
            if isinstance(error, _DATA_DEPENDENT):
                raise NotImplementedError(
                    f"{place} selects rows or branches by the values of a tensor, which cannot "
                    "be exported; keep all shapes fixed, and use torch.where, a multiplication by "
                    f"a mask or ignore_index instead{line}") from None
            try:
                run_eagerly()
            except Exception as own:
                raise ValueError(f"{place} fails on the example batch: {_summary(own)}"
                                 f"{_source_line(own)}") from own
            raise NotImplementedError(
                f"{place} cannot be exported, because it does not run on tensors without data "
                f"and with any batch size: {_summary(error)}{line}") from error


def _summary(error: Exception) -> str:
    return f"{type(error).__name__}: {(str(error).strip().splitlines() or [''])[0][:300]}"


def _source_line(error: Exception) -> str:
    """Returns the innermost line of the model's or the loss's own code, if there is one."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__)
              if not frame.filename.startswith(_LIBRARIES)
              and frame.filename != contextlib.__file__]
    if not frames:
        return ""
    return f"\n  {frames[-1].filename}, line {frames[-1].lineno}: {frames[-1].line}"
