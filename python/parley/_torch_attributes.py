"""What `forward` keeps in a model besides its state dict, such as a counter of steps."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator
from typing import Any

import torch

from ._job import Task

_KEY = "torch.attributes"  # in task.state
_ABSENT = object()

_Place = tuple[str, str]  # the name of a layer, and of its attribute or buffer


class Attributes:
    """The clients of parley.run share a model, so each keeps its changes to the layers' plain
    attributes and non-persistent buffers in its task.state, as its own process would keep them."""

    def __init__(self, model: torch.nn.Module) -> None:
        self._layers = dict(model.named_modules())
        self._first = dict(self._entries())
        self._copies = {place: (value._version, value.detach().clone())
                        for place, value in self._first.items() if _can_change_in_place(value)}
        self._has_warned = False

    @contextlib.contextmanager
    def of_client(self, task: Task, trains: bool) -> Iterator[None]:
        """Gives the model the client's attributes, and its first ones again afterwards."""
        # Opening task.state would save a file in each round.
        own = {} if task._store.is_empty() else task.state.get(_KEY, {})
        for place, value in own.items():
            self._table(place)[place[1]] = value
        try:
            yield
        finally:
            changed = self._take_changes()
        if trains and (changed or own):
            task.state[_KEY] = changed
            self._warn([place for place in changed if self._first.get(place) is not None])

    def _entries(self) -> Iterator[tuple[_Place, Any]]:
        for name, layer in self._layers.items():
            for key, value in vars(layer).items():
                if key != "training":
                    yield (name, key), value
            for key in layer._non_persistent_buffers_set:
                yield (name, key), layer._buffers.get(key)

    def _table(self, place: _Place) -> dict[str, Any]:
        layer = self._layers[place[0]]
        table: dict[str, Any] = layer._buffers if place[1] in layer._buffers else vars(layer)
        return table

    def _take_changes(self) -> dict[_Place, Any]:
        # A tensor that follows from the present weights is computed again in each step.
        changed = {place: value for place, value in self._entries()
                   if value is not self._first.get(place, _ABSENT)
                   and getattr(value, "grad_fn", None) is None}
        # Other objects cannot be saved, and the plain attributes may describe them.
        if not all(map(_is_plain, changed.values())):
            return {}
        for place in changed:
            if place in self._first:
                self._table(place)[place[1]] = self._first[place]
            else:
                del self._table(place)[place[1]]
        for place, (version, copy) in self._copies.items():
            tensor = self._first[place]
            if tensor._version != version:
                changed.setdefault(place, tensor.clone())
                self._copies[place] = tensor.copy_(copy)._version, copy
        return changed

    def _warn(self, places: list[_Place]) -> None:
        if places and not self._has_warned:
            self._has_warned = True
            logging.getLogger("parley").warning(
                "training has changed %s, but only the state dict travels, so each client keeps "
                "its own and the result has none of it; if the model needs it to predict, make it "
                "a persistent buffer", ", ".join(".".join(filter(None, one)) for one in places[:3]))


def _can_change_in_place(value: Any) -> bool:
    return (type(value) is torch.Tensor and not value.requires_grad and not value.is_inference()
            and not value.is_meta)


def _is_plain(value: Any) -> bool:
    if type(value) in (tuple, list):
        return all(map(_is_plain, value))
    if type(value) is torch.Tensor:
        return value.grad_fn is None
    return value is None or isinstance(value, (int, float, str))
