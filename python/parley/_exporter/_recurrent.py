"""Recurrent layers one after another, with the dropout between them.

What PyTorch 2.16 makes of several layers at once when it exports them lacks it.
"""

from __future__ import annotations

import types
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional


def take_apart(model: torch.nn.Module) -> None:
    """In place: calls and results stay the same, but for which numbers are drawn."""
    for module in model.modules():
        if isinstance(module, torch.nn.RNNBase) and module.dropout and module.num_layers > 1:
            module.forward = types.MethodType(_forward, module)


def _forward(self: Any, x: Tensor, start: Any = None) -> tuple[Tensor, Any]:
    if not isinstance(x, Tensor) or x.dim() != 3:
        raise NotImplementedError("cannot export a recurrent layer with packed or unbatched "
                                  "input; use a batch of sequences of equal length")
    directions = 2 if self.bidirectional else 1
    rows = x.shape[0 if self.batch_first else 1]
    is_lstm = self.mode == "LSTM"
    states = None if start is None else list(start) if is_lstm else [start]
    sizes = [self.proj_size or self.hidden_size, self.hidden_size][:2 if is_lstm else 1]
    function = getattr(torch._VF, self.mode.lower())
    all_weights = [getattr(self, name) for name in self._flat_weights_names]
    weights = len(all_weights) // self.num_layers
    ends: list[list[Tensor]] = [[] for _ in sizes]
    for layer in range(self.num_layers):
        if states is None:
            begin = [torch.zeros(directions, rows, n, dtype=x.dtype) for n in sizes]
        else:
            begin = [s.narrow(0, layer * directions, directions) for s in states]
        x, *end = function(
            x, begin if is_lstm else begin[0],
            all_weights[layer * weights:(layer + 1) * weights], self.bias, 1, 0.0,
            self.training, self.bidirectional, self.batch_first)
        for all_ends, last in zip(ends, end):
            all_ends.append(last)
        if layer + 1 < self.num_layers:
            x = functional.dropout(x, self.dropout, self.training)
    joined = [torch.cat(parts) for parts in ends]
    return x, tuple(joined) if is_lstm else joined[0]
