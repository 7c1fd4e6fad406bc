"""Recurrent layers one after another, with the dropout between them.

What PyTorch 2.16 makes of several layers at once when it exports them lacks it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional
from torch.overrides import TorchFunctionMode

_FUNCTIONS = (torch.lstm, torch.gru, torch.rnn_tanh, torch.rnn_relu)


class LayerByLayer(TorchFunctionMode):  # type: ignore[misc]
    """Results stay the same, but for which numbers are drawn."""

    def __torch_function__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        # For a packed sequence, the fourth argument is the list of weights.
        if function in _FUNCTIONS and len(args) == 9 and isinstance(args[3], bool) and args[5]:
            return _layers(function, *args)
        return function(*args, **(kwargs or {}))


def _layers(function: Any, x: Tensor, start: Any, weights: Sequence[Tensor], has_bias: bool,
            layers: int, dropout: float, training: bool, bidirectional: bool,
            batch_first: bool) -> tuple[Tensor, ...]:
    directions, count, ends = 1 + bidirectional, len(weights) // layers, []
    for layer in range(layers):
        if layer:
            x = functional.dropout(x, dropout, training)
        begin = [state.narrow(0, layer * directions, directions)
                 for state in (start if function is torch.lstm else [start])]
        x, *end = function(x, begin if function is torch.lstm else begin[0],
                           weights[layer * count:(layer + 1) * count], has_bias, 1, 0.0, training,
                           bidirectional, batch_first)
        ends.append(end)
    return x, *map(torch.cat, zip(*ends))
