"""Moves a model's values to and from a run, in pieces that need little memory."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Iterator
from typing import Any

import torch

from .. import _proto
from .._dial import Path
from .._tensors import map_safetensors, write_safetensors
from .._torch_state import (FINGERPRINT, Tensors, digest_of, is_rounded_table, listed, run_name,
                            to_array)
from .._wire import Array, Spec
from .frozen import check_frozen, notes_on
from .ranks import Ranks, is_finite, is_sharded, whole

_PIECE = 1 << 20  # elements


def _pieces(begin: int, end: int) -> Iterator[tuple[int, int]]:
    return ((at, min(at + _PIECE, end)) for at in range(begin, end, _PIECE))


def _name(key: str) -> str:
    return run_name(key.replace("_orig_mod.", ""))  # torch.compile adds that


def _unwrapped(model: Any) -> torch.nn.Module:
    model = getattr(model, "_orig_mod", model)
    if isinstance(model, (torch.nn.parallel.DistributedDataParallel, torch.nn.DataParallel)):
        model = model.module
    if any(type(part).__name__ == "FullyShardedDataParallel" for part in model.modules()):
        raise ValueError("FullyShardedDataParallel hides the model's tensors; shard the model "
                         "with torch.distributed.fsdp.fully_shard instead")
    return model


class Weights:
    """The tensors of a model, on any device and possibly sharded. Every rank calls each method,
    except check(). Arrays are None at all ranks but the first."""

    def __init__(self, model: torch.nn.Module, ranks: Ranks, with_frozen: bool) -> None:
        """Raises ValueError if the model cannot be synchronized."""
        self.model, self._ranks = _unwrapped(model), ranks
        for key, parameter in self.model.named_parameters():
            if parameter.is_meta or torch.nn.parameter.is_lazy(parameter) or parameter.is_complex():
                raise ValueError(f"the parameter {key} is complex or has no values yet, so it "
                                 "cannot be synchronized")
        tensors = Tensors(self.model)
        first = dict(tensors.first)
        sharded: dict[int, str] = {}
        first |= {key: sharded.setdefault(id(value), key)
                  for key, value in tensors.state.items() if is_sharded(value)}
        self._keys = {_name(key): tied for key, tied in first.items()}
        self._shapes = {key: tuple(tensors.state[key].shape) for key in first}
        self._trainable = tensors.trainable() | {
            key for key in sharded.values() if tensors.state[key].requires_grad}
        if not self._trainable:
            raise ValueError("the model has no trainable parameter: none has requires_grad=True")
        if with_frozen:
            self._trainable |= {first[key] for key in tensors.parameters
                                if key in first and tensors.state[key].numel()}
        travelling = self._trainable.union(tensors.travelling())
        self._travelling = [key for key in tensors.state if key in travelling]
        self._frozen = sorted(key for key in tensors.frozen()
                              if first.get(key, key) == key and tensors.state[key].numel())
        self._digests = {_name(key): digest_of(whole(tensors.state[key])) for key in self._frozen}
        self._staying = {key: tensors.state[key] for key in self._frozen}
        self.elements = sum(tensors.state[key].numel() for key in first)
        self._rounded = False  # whether the run sends its model in bfloat16

    def check(self, config: Any, spec: Spec) -> None:
        """Raises ValueError unless the run is for this model."""
        self._rounded = config.wire.down == _proto.ENCODING_BFLOAT16
        names = [tensor.name for tensor in spec.tensors]
        keys = {self._keys.get(name) for name in names}
        staying = [key for key in self._frozen if key not in keys]
        if unknown := [name for name in names if name not in self._keys]:
            fault = f"the run has tensors that this model lacks: {listed(unknown)}"
        elif missing := sorted(self._trainable - keys):
            fault = f"the run lacks trainable tensors: {listed(missing)}"
            if missing[0] in self._frozen:
                fault += " (they are frozen at first, so save needs with_frozen=True)"
        elif len(keys) < len(names):
            fault = "the run has separate tensors that are tied in this model"
        elif wrong := [tensor.name for tensor in spec.tensors
                       if tensor.shape != self._shapes[self._keys[tensor.name]]]:
            fault = f"the run's tensors have other shapes: {listed(wrong)}"
        else:
            if staying and FINGERPRINT in config.model.custom.params:
                check_frozen(self._digests, config.model.custom.params)
            elif staying:
                logging.getLogger("parley").warning(
                    "frozen weights such as %s do not travel, and the run cannot verify that all "
                    "sites have the same; write start.file with parley.torch.save", staying[0])
            return
        raise ValueError(f"{fault}. If this model is the right one, write the run's start.file "
                         "again with parley.torch.save, or delete it and repeat `parley run`")

    def adopt(self, spec: Spec) -> None:
        """Notes which tensors the run synchronizes."""
        for tensor in spec.tensors:
            self._staying.pop(self._keys[tensor.name], None)

    def check_still_frozen(self) -> None:
        if unfrozen := [key for key, tensor in self._staying.items() if tensor.requires_grad]:
            raise ValueError(f"the run lacks tensors that were unfrozen: {listed(unfrozen)}. Pass "
                             "with_frozen=True to Site or the callback, and to parley.torch.save, "
                             "and start a run from a new start.file")

    def save(self, path: Path) -> None:
        """Writes the tensors that travel to a .safetensors file."""
        state = Tensors(self.model).state
        layout = {_name(key): (to_array(torch.empty(0, dtype=state[key].dtype)).dtype,
                               self._shapes[key]) for key in self._travelling}
        arrays = (to_array(whole(state[key])) for key in self._travelling)
        new = f"{os.fspath(path)}.new"
        write_safetensors(new if self._ranks.rank == 0 else os.devnull, layout, arrays,
                          notes_on(self._digests))
        self._ranks.on_rank_zero(lambda: os.replace(new, path))

    def load_file(self, spec: Spec, path: Path | None) -> None:
        """Takes all of the run's tensors from a .safetensors file."""
        arrays = {} if path is None else map_safetensors(path)
        self._merge(spec, 0, spec.elements, 0, lambda name, _: arrays[name].reshape(-1), False)

    def load(self, spec: Spec, model: Array | None, begin: int, end: int, keep: float) -> None:
        """Takes these elements of the run's model, and keeps the share `keep` of its own."""
        self._merge(spec, begin, end, keep,
                    lambda _, offset: None if model is None else model[offset:], self._rounded)

    def store(self, spec: Spec, model: Array | None, begin: int, end: int,
              out: Array | None) -> None:
        """Writes its own values of these elements to the front of `out`, which may be `model`."""
        for name, tensor, offset, first, last in self._parts(spec, begin, end):
            own = whole(tensor).reshape(-1)
            if model is None or out is None:
                continue
            for a, b in _pieces(first, last):
                target = torch.from_numpy(out[offset - begin + a:offset - begin + b])
                if own.is_floating_point() and own.element_size() < out.itemsize:
                    # The model started from rounded values, and the rounding is not an update.
                    start = torch.from_numpy(model[offset + a:offset + b])
                    change = own[a:b].cpu().to(start.dtype).sub_(start.to(own.dtype))
                    torch.add(start, change, out=target)
                elif self._rounded and tensor.dim() and is_rounded_table(
                        name, own[a:b], model[offset + a:offset + b]):
                    target.copy_(torch.from_numpy(model[offset + a:offset + b]))
                else:
                    target.copy_(own[a:b])

    def are_finite(self) -> bool:
        return all(self._ranks.gather(
            all(is_finite(p) for p in self.model.parameters() if p.requires_grad)))

    def _merge(self, spec: Spec, begin: int, end: int, keep: float,
               source: Callable[[str, int], Any], rounded: bool) -> None:
        for name, tensor, offset, first, last in self._parts(spec, begin, end):
            with self._ranks.editing(tensor) as own:
                for a, b in _pieces(first, last) if self._ranks.rank == 0 else ():
                    values = torch.from_numpy(source(name, offset)[a:b])
                    if rounded and tensor.dim() and is_rounded_table(
                            name, own[a:b], values.numpy()):
                        continue
                    if not own.is_floating_point():
                        values = values.round()
                    elif keep:
                        values = values.to(own.device).lerp(own[a:b].to(values.dtype), keep)
                    own[a:b].copy_(values)

    def _parts(self, spec: Spec, begin: int,
               end: int) -> Iterator[tuple[str, torch.Tensor, int, int, int]]:
        """Yields the name, tensor and offset of each tensor among these elements of the run, and
        the range of its own elements that are among them."""
        state = Tensors(self.model).state  # A module may have replaced its buffers.
        offset = 0
        for tensor in spec.tensors:
            first, last = max(begin - offset, 0), min(end - offset, tensor.elements)
            if first < last:
                yield tensor.name, state[self._keys[tensor.name]], offset, first, last
            offset += tensor.elements
