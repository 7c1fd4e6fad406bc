"""How a batch of any form is passed to a model and its loss."""

from __future__ import annotations

import collections
import contextlib
import copy
import functools
import inspect
import logging
import types
from collections.abc import Callable, Mapping, Sequence, Sized
from typing import Any, NamedTuple

import torch

Loss = Callable[..., torch.Tensor]

TARGET_NAMES = ("labels", "label", "targets", "target", "y")
_GRAPH_FIELDS = ("edge_index", "adj_t", "edge_types", "ndata")


class Call(NamedTuple):
    """The arguments of the model, and those of the loss that follow the model's output."""

    args: Sequence[Any]
    keywords: Mapping[str, Any]
    targets: Sequence[Any] = ()


def labels_in(batch: Any) -> torch.Tensor | None:
    """Returns a batch's targets, if they are in the usual place and there is one for each row."""
    labels = None
    if isinstance(batch, Mapping):
        labels = next((batch[name] for name in TARGET_NAMES if name in batch), None)
    elif _is_list(batch) and len(batch) > 1:
        labels = batch[-1]
    if isinstance(labels, torch.Tensor) and labels.numel() == rows_of(batch):
        return labels.flatten()
    return None


class Objective:
    """Computes the loss of a batch, by the rules in python/TORCH.md."""

    def __init__(self, model: torch.nn.Module, loss: Loss | None) -> None:
        self.model, self.loss = model, loss
        self._spreads: bool | None = None  # decided once, since a list's length may be its rows
        self._ignored: frozenset[str] = frozenset()

    @functools.cached_property
    def _forward(self) -> _Signature:
        return _signature_of(self.model)

    @functools.cached_property
    def _arguments(self) -> _Signature:
        return _signature_of(self.loss)

    @functools.cached_property
    def _takes_tensors(self) -> bool:
        return _is_pytorchs(self.loss)

    def may_have_parameters(self) -> bool:
        """Returns false if the loss is known to have no trainable tensors of its own."""
        return self.loss is not None and not (
            self._takes_tensors and isinstance(self.loss, torch.nn.Module)
            and not self.loss._parameters and not self.loss._modules)

    def device(self) -> torch.device:
        return next(self.model.parameters()).device

    def __call__(self, batch: Any, watch: contextlib.AbstractContextManager[Any],
                 on_output: Callable[[Any, Any], None] | None = None) -> torch.Tensor:
        """Returns the loss, which is computed inside `watch`. `on_output` gets the model's output
        and inputs. Raises ValueError if the batch, the model and the loss do not fit together."""
        device = self.device()
        batch = map_tensors(batch, lambda tensor: tensor.to(device))
        if _is_list(batch) and len(batch) == 1:
            batch = batch[0]
        if self.loss is None:
            call = self._with_targets(batch)
            with watch:
                output = self.model(*call.args, **call.keywords)
                if on_output is not None:
                    on_output(output, [call.args, call.keywords])
                return _loss_in(output)
        call = self._split(batch)
        # A model that gets its inputs by name may be given labels, and compute the loss itself.
        # One that gets the whole batch may use them for its output.
        gets_all = on_output is not None and any(one is batch for one in call.args)
        with watch if call.keywords or gets_all else contextlib.nullcontext():
            output = self.model(*call.args, **call.keywords)
        if on_output is not None:
            on_output(output, [call.args, call.keywords])
        if self._takes_tensors:
            output = scores_in(output)
        with watch:
            return self.loss(output, *call.targets)

    def _split(self, batch: Any) -> Call:
        """Separates the inputs from the targets."""
        if isinstance(batch, Mapping):
            key = next((name for name in TARGET_NAMES if name in batch), None)
            if key is None and self._takes_tensors:
                raise ValueError(f"the batch has the keys {list(batch)}, but the loss needs "
                                 f"targets under one of {list(TARGET_NAMES)}. Rename them, or pass "
                                 "a loss function, which then gets the output and the whole batch")
            inputs = {name: value for name, value in batch.items()
                      if name != key or name in self._forward.required}
            tensors = [value for value in inputs.values() if isinstance(value, torch.Tensor)]
            lone = len(tensors) == 1 and self._forward.positional[:1] != ["batch"]
            call = self._by_name(inputs) or Call([tensors[0] if lone else batch], {})
            return call._replace(targets=[batch if key is None else batch[key]])
        if not _is_list(batch):
            return Call([batch], {}, [batch])
        loss = self._arguments
        # The loss gets as many entries as it requires, and more only through *args.
        count = len(batch) - max(1, loss.fewest - 1)
        while count > 1 and loss.has_args and not self._forward.takes(count):
            count -= 1
        if count <= 1:
            return self._inputs(batch[0])._replace(targets=batch[1:])
        if not self._forward.takes(count):
            raise ValueError(
                f"the batch has {len(batch)} entries, but the model does not take {count} inputs. "
                "The loss must take those that the model does not, as in "
                "loss=lambda output, target, *others: ...")
        return Call(batch[:count], {}, batch[count:])

    def _with_targets(self, batch: Any) -> Call:
        """For a model that computes its own loss."""
        if not _is_list(batch):
            return self._inputs(batch)
        key = next((name for name in TARGET_NAMES if name in self._forward.named), None)
        if len(batch) > 2:
            call = Call(batch[:-1], {})
        elif key is None and not isinstance(batch[0], Mapping):
            call = Call(batch[:1], {})
        else:
            call = self._inputs(batch[0], before=key)
        if key is None and not call.keywords:
            if not self._forward.takes(len(batch)):
                raise ValueError(f"the batch has {len(batch)} entries, but the model does not take "
                                 "as many, so it cannot compute its own loss; pass the argument "
                                 "loss")
            return Call([*call.args, batch[-1]], {})
        return Call(call.args, {**call.keywords, key or "labels": batch[-1]})

    def _inputs(self, inputs: Any, before: str | None = None) -> Call:
        """`before` is the name under which the model is also given the targets."""
        if isinstance(inputs, Mapping):
            return self._by_name(inputs, before) or Call([inputs], {})
        if _is_list(inputs):
            if self._spreads is None:
                names = self._forward.positional
                self._spreads = (len(inputs) <= names.index(before) if before in names
                                 else self._forward.takes(len(inputs)))
            if self._spreads:
                return Call(inputs, {})
        return Call([inputs], {})

    def _by_name(self, inputs: Mapping[str, Any], also: str | None = None) -> Call | None:
        """Returns None if the keys are not the names of the model's arguments."""
        forward = self._forward
        taken = {name: value for name, value in inputs.items()
                 if forward.has_keywords or name in forward.named}
        if not taken or not forward.required <= {*taken, also}:
            if len(forward.required - {also}) > 1:
                raise ValueError(f"the batch has the keys {list(inputs)}, but the model's forward "
                                 f"method requires {sorted(forward.required)}")
            return None
        if ignored := {name for name in inputs if name not in taken} - self._ignored:
            self._ignored |= ignored
            logging.getLogger("parley").warning(
                "the batch's entries %s are not passed to the model, whose forward method has no "
                "such arguments", sorted(ignored, key=str))
        return Call([], taken)


class _Signature:
    """The arguments that a function takes."""

    def __init__(self, function: Any) -> None:
        try:
            found = list(inspect.signature(function).parameters.values())
        except (TypeError, ValueError):  # compiled code, as in TorchScript
            found = list(inspect.signature(lambda *args, **keywords: None).parameters.values())
        self.has_args = any(one.kind is one.VAR_POSITIONAL for one in found)
        self.has_keywords = any(one.kind is one.VAR_KEYWORD for one in found)
        found = [one for one in found if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
        self.named = {one.name for one in found}
        self.required = {one.name for one in found if one.default is one.empty}
        self.positional = [one.name for one in found if one.kind is not one.KEYWORD_ONLY]
        self.fewest = len(self.required.intersection(self.positional))

    def takes(self, count: int) -> bool:
        return self.fewest <= count and (self.has_args or count <= len(self.positional))


def _signature_of(function: Any) -> _Signature:
    """The many clients of one model, or of one class of loss, share the result."""
    forward = _forward_of(function)
    if isinstance(forward, types.MethodType) and isinstance(forward.__func__, types.FunctionType):
        return _method_signature(forward.__func__)
    return _Signature(forward)


@functools.lru_cache(maxsize=16)
def _method_signature(function: types.FunctionType) -> _Signature:
    return _Signature(types.MethodType(function, object))


def _forward_of(function: Any) -> Any:
    """Looks through wrappers that pass on all arguments: DataParallel, torch.compile, PEFT."""
    if not isinstance(function, torch.nn.Module):
        return function
    if hasattr(function, "peft_config") and hasattr(function, "get_base_model"):
        return _forward_of(function.get_base_model())
    if isinstance(function, (torch.nn.DataParallel, torch.nn.parallel.DistributedDataParallel)):
        return _forward_of(function.module)
    return _forward_of(function._orig_mod) if hasattr(function, "_orig_mod") else function.forward


def _is_pytorchs(loss: Any) -> bool:
    """Returns true for the losses of torch.nn, which take only tensors."""
    function = _forward_of(loss.func if isinstance(loss, functools.partial) else loss)
    return str(getattr(function, "__module__", "")).startswith("torch.nn.")


def scores_in(output: Any) -> Any:
    if isinstance(output, torch.Tensor):
        return output
    for name in ("logits", "out"):  # as in Hugging Face's and torchvision's models
        if (scores := field_of(output, name)) is not None:
            return scores
    raise ValueError(f"the model returns {_described(output)}, but the loss takes a tensor; pass a "
                     "function that picks it: loss=lambda output, target: ...")


def _loss_in(output: Any) -> torch.Tensor:
    found = field_of(output, "loss")
    if found is None and isinstance(output, Mapping):
        if output and all("loss" in str(name) for name in output):  # torchvision's detectors
            found = sum(output.values())
    elif found is None:
        scalars = [one for one in (output if _is_list(output) else [output])
                   if isinstance(one, torch.Tensor) and one.dim() == 0]
        found = scalars[0] if len(scalars) == 1 else None
    if not isinstance(found, torch.Tensor):
        raise ValueError(f"the model returns {_described(output)}, which has no loss. Pass the "
                         "argument loss, or put the targets into the batch; a Hugging Face model "
                         'expects them under the key "labels"')
    return found.mean() if found.numel() > 1 else found  # DataParallel has one for each device


def field_of(output: Any, name: str) -> Any:
    return output.get(name) if isinstance(output, Mapping) else getattr(output, name, None)


def _described(output: Any) -> str:
    keys = f" with the keys {list(output)}" if isinstance(output, Mapping) else ""
    return f"a {type(output).__name__}{keys}"


def _is_list(value: Any) -> bool:
    """A PackedSequence is a tuple too, but stands for one tensor."""
    return isinstance(value, (list, tuple)) and not hasattr(value, "to")


def rebuilt(like: Any, entries: Any) -> Any:
    """Returns a container of the type of `like`, with the entries of a dict or a list."""
    if isinstance(like, (dict, collections.UserDict)):
        result = copy.copy(like)
        for name, value in entries.items():
            result[name] = value
        return result
    if isinstance(like, tuple):
        return type(like)(*entries) if hasattr(like, "_fields") else tuple(entries)
    return entries


def map_tensors(batch: Any, function: Callable[[Any], Any]) -> Any:
    """Returns a copy of the batch with `function` applied to each tensor, and to each other
    object that has a method `to`."""
    if type(batch) is torch.Tensor:
        return function(batch)
    if type(batch) is list:
        return [map_tensors(one, function) for one in batch]
    if isinstance(batch, Mapping):
        return rebuilt(batch, {name: map_tensors(one, function) for name, one in batch.items()})
    if _is_list(batch):
        return rebuilt(batch, [map_tensors(one, function) for one in batch])
    return function(batch) if callable(getattr(batch, "to", None)) else batch


def rows_of(batch: Any) -> int:
    """Returns the number of rows, preferably from the targets; 1 if nothing tells it."""
    parts = reversed(batch) if _is_list(batch) else [batch]
    return next((rows for rows in map(_rows_in, parts) if rows is not None), 1)


def graph_in(batch: Any) -> Any:
    """Returns the batch's graph, as PyTorch Geometric or DGL has it, or None."""
    for part in batch if _is_list(batch) else [batch]:
        if not isinstance(part, torch.Tensor) and any(
                field_of(part, name) is not None for name in _GRAPH_FIELDS):
            return part
    return None


def _rows_in(value: Any) -> int | None:
    if type(value) is torch.Tensor and not value.is_nested:
        return int(value.shape[0]) if value.dim() else None
    if isinstance(value, Mapping):
        names = sorted(value, key=lambda name: name not in TARGET_NAMES)
        return next((rows for name in names if (rows := _rows_in(value[name])) is not None), None)
    if isinstance(value, torch.nn.utils.rnn.PackedSequence):
        return int(value.batch_sizes[0])
    if _is_list(value):
        # Tensors of one length are columns; anything else is a list with an entry for each row.
        sizes = {_rows_in(one) if isinstance(one, torch.Tensor) or _is_list(one) else None
                 for one in value}
        return sizes.pop() if len(sizes) == 1 and None not in sizes else len(value)
    if isinstance(value, (str, bytes)) or getattr(value, "ndim", 1) == 0:
        return None
    return len(value) if isinstance(value, Sized) else None
