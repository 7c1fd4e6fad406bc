"""What `forward` keeps in a model besides its state dict, such as a counter of steps."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator
from typing import Any

import numpy as np
import torch

from ._job import Task
from ._torch_objective import map_tensors

_KEY = "torch.attributes"  # in task.state
_ABSENT = object()
# Larger results of a step, such as attention maps, are only there to be looked at.
_MOST_CARRIED_NUMBERS = 100_000

_Place = tuple[str, str, str]  # the name of a layer, the kind of entry, and its name
_ATTRIBUTE, _BUFFER, _NON_PERSISTENT = "attribute", "buffer", "non-persistent buffer"


class Attributes:
    """The clients of parley.run share a model, so each keeps its changes to the layers' plain
    attributes and to the buffers that do not travel in its task.state, as its own process would."""

    def __init__(self, model: torch.nn.Module) -> None:
        self._layers = dict(model.named_modules())
        self._stored = {(name, key) for name, layer in self._layers.items()
                        for key, value in layer._buffers.items()
                        if value is not None and key not in layer._non_persistent_buffers_set}
        self._first = dict(self._entries())
        # A view of a weight changes with that weight.
        stored = [*model.parameters(),
                  *(self._layers[name]._buffers[key] for name, key in self._stored)]
        memory = {one.untyped_storage().data_ptr() for one in stored if _is_dense(one)}
        self._copies = {place: value.clone() for place, value in self._first.items()
                        if _is_dense(value) and not value.requires_grad
                        and value.untyped_storage().data_ptr() not in memory}
        self._has_warned = False

    @contextlib.contextmanager
    def of_client(self, task: Task, trains: bool) -> Iterator[None]:
        """Gives the model the client's attributes, and its first ones again afterwards."""
        # Opening task.state would save a file in each round.
        own = {} if task._store.is_empty() else task.state.get(_KEY, {})
        for place, value in own.items():
            self._set(place, value)
        try:
            yield
        finally:
            changed = self._take_changes()
        if trains and (changed or own):
            task.state[_KEY] = changed
            self._warn([place for place in changed if self._first.get(place) is not None])

    @contextlib.contextmanager
    def unchanged(self) -> Iterator[None]:
        """Undoes what the block changes."""
        try:
            yield
        finally:
            self._take_changes()

    def _entries(self) -> Iterator[tuple[_Place, Any]]:
        for name, layer in self._layers.items():
            for key, value in vars(layer).items():
                if key != "training":
                    yield (name, _ATTRIBUTE, key), value
            for key, value in layer._buffers.items():
                if key in layer._non_persistent_buffers_set:
                    yield (name, _NON_PERSISTENT, key), value
                elif (name, key) not in self._stored:
                    yield (name, _BUFFER, key), value

    def _set(self, place: _Place, value: Any) -> None:
        name, kind, key = place
        layer = self._layers[name]
        table: dict[str, Any] = vars(layer) if kind == _ATTRIBUTE else layer._buffers
        if value is _ABSENT:
            del table[key]
            layer._non_persistent_buffers_set.discard(key)
        elif kind == _ATTRIBUTE:
            table[key] = value
        else:
            layer.register_buffer(key, value, persistent=kind == _BUFFER)

    def _take_changes(self) -> dict[_Place, Any]:
        changed = {place: value for place, value in self._entries()
                   if value is not self._first.get(place, _ABSENT)
                   and not self._is_recomputed(place, value)}
        # Other objects cannot be saved, and the plain attributes may describe them.
        if not all(map(_is_plain, changed.values())):
            return {}
        for place in changed:
            self._set(place, self._first.get(place, _ABSENT))
        # PyTorch's counter of versions misses a change through .data.
        for place, copy in self._copies.items():
            tensor = self._first[place]
            if not torch.equal(tensor, copy):
                changed.setdefault(place, tensor.clone())
                tensor.data = copy.clone()
        return {place: map_tensors(value, torch.Tensor.detach) for place, value in changed.items()}

    def _is_recomputed(self, place: _Place, value: Any) -> bool:
        """Returns whether each step derives the value from the weights, as weight_norm does."""
        return getattr(value, "grad_fn", None) is not None and (
            torch.is_tensor(self._first.get(place)) or value.numel() > _MOST_CARRIED_NUMBERS)

    def _warn(self, places: list[_Place]) -> None:
        if places and not self._has_warned:
            self._has_warned = True
            logging.getLogger("parley").warning(
                "training has changed %s, but only the state dict travels, so each client keeps "
                "its own and the result has none of it; if the model needs it to predict, make it "
                "a persistent buffer",
                ", ".join(".".join(filter(None, (name, key))) for name, _, key in places[:3]))


def _is_dense(value: Any) -> bool:
    return (type(value) in (torch.Tensor, torch.nn.Parameter) and value.layout == torch.strided
            and not (value.is_inference() or value.is_meta or value.is_quantized))


def _is_plain(value: Any) -> bool:
    if type(value) in (tuple, list):
        return all(map(_is_plain, value))
    return value is None or type(value) is torch.Tensor or isinstance(
        value, (int, float, str, np.ndarray, np.generic))
