"""Follows the tensors of one batch to the arguments of its loss.

Accuracy and the other measures compare those arguments. They describe the model only if the
scores are its own output, and if neither argument has been computed from the other.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from typing import Any

import torch
from torch.utils.weak import WeakIdKeyDictionary

from ._torch_objective import field_of

# These functions only select, rearrange or convert the numbers of their first argument.
_KEEPING = frozenset((
    "__getitem__", "view", "view_as", "reshape", "reshape_as", "flatten", "unflatten", "ravel",
    "squeeze", "unsqueeze", "permute", "transpose", "t", "movedim", "swapaxes", "narrow", "select",
    "split", "chunk", "unbind", "masked_select", "contiguous", "clone", "detach", "to", "type",
    "type_as", "float", "double", "half", "bfloat16", "long", "cpu", "cuda"))
# These turn scores into the probabilities, or their logarithms, that some losses take.
_LINKS = frozenset(("softmax", "log_softmax", "log", "sigmoid"))
# A model that returns only its loss has its scores from one of these.
_LAYERS = frozenset(("linear", "conv1d", "conv2d", "conv3d"))

_MODEL = 1  # Each further bit of a set of sources stands for a tensor of the batch.


@dataclasses.dataclass
class _Numbers:
    """What a tensor has in common with its views and copies."""

    sources: int  # what they were computed from
    is_output: bool = False
    is_overwritten: bool = False


_Origin = tuple[_Numbers, tuple[str, ...]]  # with the links that have been applied to them


class Origins:
    """Call note_call() for each function of PyTorch that the model and the loss call."""

    def __init__(self, batch: Any) -> None:
        self._batch = list(tensors_in(batch))
        self._origins = WeakIdKeyDictionary()
        for i, tensor in enumerate(self._batch):
            self._origins.setdefault(tensor, (_Numbers(2 << i), ()))

    def note_call(self, name: str, args: Any, kwargs: Mapping[str, Any], result: Any) -> None:
        first = args[0] if args and torch.is_tensor(args[0]) else None
        in_place = name == "__setitem__" or name.endswith("_") and not name.endswith("__")
        results = list(tensors_in(first if in_place else kwargs.get("out", result)))
        if not results:
            return
        if first is not None and name in _LINKS:
            numbers, links = self._of(first)
            self._origins[result] = numbers, (*links, name)
        elif first is not None and name in _KEEPING and self._selects_plainly(name, args):
            for tensor in results:
                self._origins[tensor] = self._of(first)
        else:
            sources = self._sources_of([args, kwargs])
            is_layer = name in _LAYERS and any(isinstance(one, torch.nn.Parameter) for one in args)
            for tensor in results:
                if tensor in self._origins and (in_place or "out" in kwargs):
                    earlier = self._of(tensor)[0]
                    earlier.is_overwritten = True
                    earlier.sources |= sources
                elif tensor is first:  # as dropout does in evaluation mode
                    continue
                self._origins[tensor] = _Numbers(sources, is_output=is_layer), ()

    def note_output(self, output: Any, inputs: Any) -> None:
        named = [field_of(output, name) for name in ("logits", "out")]
        for tensor in tensors_in([output, named]):
            if tensor not in self._origins:  # The model was not watched, so it may have used all.
                self._origins[tensor] = _Numbers(self._sources_of(inputs)), ()
            numbers = self._of(tensor)[0]
            numbers.is_output = True
            numbers.sources |= _MODEL

    def links_from_output(self, scores: torch.Tensor) -> tuple[str, ...] | None:
        """Returns the links that lead from an output of the model to `scores`, or None if it
        takes anything else."""
        numbers, links = self._of(scores)
        return links if numbers.is_output and not numbers.is_overwritten else None

    def is_from_model(self, tensor: torch.Tensor) -> bool:
        return bool(self._sources_of(tensor) & _MODEL)

    def labels_behind(self, scores: torch.Tensor, target: torch.Tensor) -> tuple[bool, set[int]]:
        """Returns whether the scores were computed from the rows' labels, and the positions of the
        other tensors of the batch that they were computed from and that equal those labels.
        Sequences of targets do not count, because a language model rightly reads them."""
        used, targets = self._positions(scores), self._positions(target)
        labels = [self._batch[i] for i in targets if self._batch[i].shape[1:].numel() == 1]
        equal = {i for i in used for one in labels if _equal(self._batch[i], one)}
        return bool(equal & targets), equal

    def _of(self, tensor: torch.Tensor) -> _Origin:
        if (origin := self._origins.get(tensor)) is None:
            is_weight = isinstance(tensor, torch.nn.Parameter)
            origin = self._origins[tensor] = _Numbers(_MODEL if is_weight else 0), ()
        result: _Origin = origin
        return result

    def _sources_of(self, value: Any) -> int:
        sources = 0
        for tensor in tensors_in(value):
            sources |= self._of(tensor)[0].sources
        return sources

    def _positions(self, tensor: torch.Tensor) -> set[int]:
        sources = self._sources_of(tensor)
        return {i for i in range(len(self._batch)) if sources & (2 << i)}

    def _selects_plainly(self, name: str, args: Any) -> bool:
        """A tensor may select rows, such as the labelled ones, unless the model has chosen them.
        On a further axis, it could hide the wrong classes."""
        if name not in ("__getitem__", "masked_select") or len(args) < 2:
            return True
        index = args[1] if isinstance(args[1], tuple) else (args[1],)
        return not (self._sources_of(index[:1]) & _MODEL or list(tensors_in(index[1:])))


def tensors_in(value: Any) -> Iterator[torch.Tensor]:
    if isinstance(value, torch.Tensor):
        yield value
    elif isinstance(value, (Mapping, list, tuple)):
        for one in value.values() if isinstance(value, Mapping) else value:
            yield from tensors_in(one)
    elif dataclasses.is_dataclass(value):
        yield from tensors_in([getattr(value, field.name, None)
                               for field in dataclasses.fields(value)])


def _equal(a: torch.Tensor, b: torch.Tensor) -> bool:
    if a.is_nested or a.layout != torch.strided:
        return False
    return a is b or (a.shape, a.dtype) == (b.shape, b.dtype) and bool(torch.equal(a, b))
