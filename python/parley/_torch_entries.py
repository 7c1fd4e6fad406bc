"""The entries of a state dict that quantized layers add, or that PyTorch cannot load again."""

from __future__ import annotations

import contextlib
import copy
import functools
from collections.abc import Mapping
from inspect import signature
from typing import Any

import torch

_EXACT_IN_FLOAT32 = 1 << 24
_LOAD = "_load_from_state_dict"


def extra_keys(model: torch.nn.Module, state: Mapping[str, Any]) -> set[str]:
    """Returns the keys that are not of a parameter, a buffer or get_extra_state()."""
    own = dict([*model.named_parameters(remove_duplicate=False),
                *model.named_buffers(remove_duplicate=False)])
    ids = set(map(id, own.values()))  # A wrapper may rename its keys.
    return {key for key, value in state.items()
            if key not in own and id(value) not in ids and not key.endswith("_extra_state")}


def constant_keys(model: torch.nn.Module, state: Mapping[str, Any]) -> set[str]:
    """Returns the keys, besides those of parameters, that describe frozen weights: the extra
    entries of a frozen layer, as in bitsandbytes, and all of a layer with packed buffers."""
    layers = dict(model.named_modules(remove_duplicate=False))
    packed = {name for name, layer in layers.items()
              if any(map(_is_packed, layer.buffers(recurse=False)))}
    extra, found = extra_keys(model, state), set()
    for key, value in state.items():
        name = _layer_of(key, layers)
        trains = [p.requires_grad for p in layers[name].parameters(recurse=False)]
        if not isinstance(value, torch.nn.Parameter) and (
                name in packed and not any(trains) or key in extra and not all(trains)):
            found.add(key)
    return found


def load_state(model: torch.nn.Module, own: Mapping[str, Any], state: dict[str, Any]) -> set[str]:
    """Loads `state`, which is the model's `own` state dict with some values replaced. Returns the
    keys that it has left out. Raises RuntimeError as load_state_dict does."""
    extra = extra_keys(model, own)
    if not extra or not {"strict", "kwargs"} & set(signature(model.load_state_dict).parameters):
        model.load_state_dict(state)
        return set()
    constants = extra & constant_keys(model, own)
    layers = dict(model.named_modules(remove_duplicate=False))
    state = copy.copy(state)  # with its metadata
    with contextlib.ExitStack() as stack:
        for key in constants:
            del state[key]
        # Some quantized layers need their extra entries to load, and others fail on them.
        for layer in {layers[_layer_of(key, layers)] for key in constants}:
            vars(layer)[_LOAD] = functools.partial(getattr(torch.nn.Module, _LOAD), layer)
            stack.callback(vars(layer).pop, _LOAD)
        left = set(getattr(model.load_state_dict(state, strict=False), "unexpected_keys", ()))
    if unknown := sorted(set(state) - set(own)):
        raise RuntimeError(f"the model has no tensor {unknown[0]}")
    return constants | left


def _layer_of(key: str, layers: Mapping[str, Any]) -> str:
    name = key.rpartition(".")[0]
    return name if name in layers else _layer_of(name, layers)  # as for "weight.absmax"


def _is_packed(buffer: torch.Tensor) -> bool:
    """GPTQ and AWQ keep several weights in each element of a matrix of int32."""
    return (buffer.dtype == torch.int32 and buffer.dim() == 2 and buffer.layout == torch.strided
            and bool((buffer.long().abs() > _EXACT_IN_FLOAT32).any()))
