"""The entries of a state dict that quantized layers add, or that PyTorch cannot load again."""

from __future__ import annotations

import contextlib
import copy
import functools
from collections.abc import Mapping
from inspect import signature
from typing import Any

import torch
from torch.nn.modules.batchnorm import _NormBase

_EXACT_IN_FLOAT32 = 1 << 24
_LOAD = "_load_from_state_dict"
_METHODS = ("state_dict", "load_state_dict", "_save_to_state_dict", _LOAD, "get_extra_state")
_HOOKS = ("_state_dict_hooks", "_state_dict_pre_hooks", "_load_state_dict_pre_hooks",
          "_load_state_dict_post_hooks")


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


def loads_plainly(model: torch.nn.Module) -> bool:
    """Returns whether the state dict only lists the model's tensors, and loading it only copies."""
    return all(_has_plain_methods(layer.__class__) and vars(layer).keys().isdisjoint(_METHODS)
               and not any(getattr(layer, hooks, None) for hooks in _HOOKS)
               for layer in model.modules())


@functools.lru_cache(maxsize=256)
def _has_plain_methods(kind: type) -> bool:
    # Normalization layers override loading only to convert the state dicts of early releases.
    return all(getattr(kind, name) in (getattr(torch.nn.Module, name), getattr(_NormBase, name))
               for name in _METHODS)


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
