"""The tensors of a PyTorch model that travel, and their form as arrays."""

from __future__ import annotations

import inspect
import logging
import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any

import numpy as np
import torch
import xxhash

from . import _proto
from ._memory import cold_copy
from ._torch_entries import constant_keys, extra_keys, load_state
from ._wire import Array, Parameters

FINGERPRINT = "frozen_weights"  # the key in model.custom.params

_log = logging.getLogger("parley")


class Tensors:
    """A model's state dict at one moment. It shares the model's memory."""

    def __init__(self, model: torch.nn.Module) -> None:
        self._model = model
        self.state = _live_state(model)
        self.dense = {key: value for key, value in self.state.items() if _is_dense(value)}
        self.keys = {run_name(key): key for key in self.dense}  # by their names in a run
        self.parameters = {key for key, value in self.state.items()
                           if isinstance(value, torch.nn.Parameter)}
        self.first: dict[str, str] = {}  # for each key, the first of those that are tied to it
        places: dict[Any, str] = {}
        for key, tensor in self.dense.items():
            place = (tensor.device, tensor.data_ptr() or id(tensor), tensor.dtype, tensor.shape,
                     tensor.stride())
            self.first[key] = places.setdefault(place, key)

    def trainable(self) -> set[str]:
        """Returns the first key of each parameter that has elements to train."""
        return {self.first[key] for key, tensor in self.dense.items()
                if key in self.parameters and tensor.requires_grad and tensor.numel()}

    def travelling(self) -> list[str]:
        """Returns the first key of each trainable parameter, and of each buffer that can be
        averaged. Any buffer may change in training: PyTorch has no way to declare it constant."""
        trainable = self.trainable()
        staying = self.frozen()
        if extra_keys(self._model, self.state) - staying:  # Only a trial shows which of them load.
            staying |= load_state(self._model, self.state, self.state)
        return [key for key, tensor in self.dense.items() if key in trainable or (
            self.first[key] == key and key not in staying and _can_average(tensor))]

    def frozen(self) -> set[str]:
        """Returns the keys of the frozen parameters and of what belongs to them, such as scales."""
        constants = constant_keys(self._model, self.state)
        return {key for key, value in self.state.items() if isinstance(value, torch.Tensor)
                and (key in constants or key in self.parameters and not value.requires_grad)}

    def covered_by(self, names: Iterable[str]) -> set[str]:
        """Returns the keys that a run's tensors provide, directly or through a tied tensor."""
        firsts = {self.first.get(self.keys.get(name, name)) for name in names}
        return {key for key, first in self.first.items() if first in firsts}

    def load(self, parameters: Mapping[str, Any]) -> None:
        """Sets the given tensors only. Raises RuntimeError for an unknown name or a wrong shape."""
        # The other entries are loaded onto themselves, which copies nothing and lets the
        # modules' loading hooks find all that they expect.
        state = _live_state(self._model)
        for name, values in parameters.items():
            key = self.keys.get(name, name)
            own: Any = self.state.get(key)
            is_state = key in self.state and not isinstance(own, torch.Tensor)
            state[key] = values if is_state else tensor_like(self.dense.get(key), values)
            if key in self.dense and _is_expanded(own) and state[key].to(own).equal(own):
                state[key] = own
        for key in sorted(load_state(self._model, self.state, state).intersection(self.dense)):
            if digest_of(state[key].to(self.dense[key])) != digest_of(self.dense[key]):
                raise RuntimeError(f"{key} differs from the model's, which cannot load it; create "
                                   "the model from the same frozen weights")


class SharedState:
    """What a client exchanges of its model, and what it expects other sites to have too.

    A run may have more tensors than `initial`: any dense tensor of the state dict can travel.
    """

    def __init__(self, model: torch.nn.Module) -> None:
        """Raises ValueError if the model cannot be trained in a run."""
        _check_parameters(model)
        self._model = model
        tensors = Tensors(model)
        if len(tensors.keys) < len(tensors.dense):
            clash = next(key for key in tensors.dense if tensors.keys[run_name(key)] != key)
            raise ValueError(f"the tensors {clash!r} and {tensors.keys[run_name(clash)]!r} would "
                             f"both be named {run_name(clash)} in a run; rename one of them")
        self.initial = cold_copy({run_name(key): to_array(_real(tensors.dense[key]))
                                  for key in tensors.travelling()})
        travelling = tensors.covered_by(self.initial)
        self._staying = [key for key in tensors.state if key not in travelling]
        frozen = tensors.frozen()
        self._frozen = [key for key in self._staying if tensors.first.get(key, key) == key
                        and key in frozen and tensors.state[key].numel()]
        self._known = set(tensors.state)
        self._digests = self._digest(tensors)
        self._overwritten = False  # a run has replaced tensors since the digests were taken
        self._watching = True
        self._rounded = False  # whether the run sends its model in bfloat16

    def model_params(self) -> dict[str, str]:
        """Returns the fingerprint of the frozen parameters, if there are any."""
        if self._overwritten:
            self._digests, self._overwritten = self._digest(Tensors(self._model)), False
        return fingerprint({key: self._digests[key] for key in self._frozen})

    def check(self, config: Any) -> None:
        """Raises ValueError if the run was made for other frozen parameters."""
        self._rounded = config.wire.down == _proto.ENCODING_BFLOAT16
        custom = config.model.custom
        if not custom.spec.tensors:
            return
        own, expected = self.model_params().get(FINGERPRINT), custom.params.get(FINGERPRINT)
        covered = Tensors(self._model).covered_by(tensor.name for tensor in custom.spec.tensors)
        staying = [key for key in self._frozen if key not in covered]
        if staying and expected is None:
            _log.warning(
                "frozen parameters such as %s do not travel, and the run cannot verify that all "
                "sites have the same; add this to model.custom in the run file: "
                'params { key: "%s" value: "%s" }', staying[0], FINGERPRINT, own)
        elif expected not in (None, own) and (staying or own is None):
            raise ValueError(
                f"this client's frozen weights differ from the run's: their fingerprint is "
                f"{own or 'empty'}, but {FINGERPRINT} in model.custom.params is {expected}. Frozen "
                "weights do not travel, so every site must load the same pretrained weights with "
                "the same dtype, and use the same seed for frozen layers that start at random. To "
                "send them instead, start the run from parley.torch.read(model)")

    def select(self, names: Iterable[str]) -> Parameters:
        """Returns the initial values of a run's tensors. Raises ValueError unless they are
        tensors of the model, and include all that training can change."""
        names = list(names)
        tensors = Tensors(self._model)
        covered = tensors.covered_by(names)
        if unknown := [name for name in names if name not in tensors.keys]:
            raise ValueError(f"the run has tensors that this model lacks: {listed(unknown)}")
        if missing := [name for name in self.initial if tensors.keys.get(name) not in covered]:
            raise ValueError(f"the run lacks tensors that training can change: {listed(missing)}. "
                             "Start it from client.parameters; a tensor that must stay at its "
                             "site needs the merge rule LOCAL")
        keys = {name: tensors.first[tensors.keys[name]] for name in names}
        return {name: self.initial[run_name(key)] if run_name(key) in self.initial
                else to_array(_real(tensors.dense[key])) for name, key in keys.items()}

    def start(self, with_frozen: bool) -> Parameters:
        """Returns the initial values of what travels now, which includes layers that were
        unfrozen after this object was created."""
        keys = [*Tensors(self._model).travelling(), *(self._frozen if with_frozen else ())]
        return self.select(dict.fromkeys([*self.initial, *map(run_name, keys)]))

    def load(self, parameters: Parameters) -> None:
        """Loads a task's parameters. Raises ValueError if they lack a trainable tensor."""
        tensors = Tensors(self._model)
        covered = tensors.covered_by(parameters)
        if missing := sorted(tensors.trainable() - covered):
            raise ValueError(f"the run lacks trainable tensors: {listed(missing)}. Unfreeze or add "
                             "layers before the run starts")
        self._overwritten |= not covered.isdisjoint(self._frozen)
        tensors.load({name: values for name, values in parameters.items()
                      if not self._keeps_own(tensors, name, values)})

    def _keeps_own(self, tensors: Tensors, name: str, values: Array) -> bool:
        own = tensors.dense.get(tensors.keys.get(name, name))
        return self._rounded and own is not None and is_rounded_table(name, own, values)

    def trained(self, parameters: Parameters) -> Parameters:
        """Returns the model's values of a task's parameters, whose arrays it may overwrite."""
        tensors = Tensors(self._model)
        if self._watching:
            self._watching = False
            self._warn_of_changes(tensors, tensors.covered_by(parameters))
        return {name: given if self._keeps_own(tensors, name, given)
                else _store(_real(tensors.dense[tensors.keys[name]]), given)
                for name, given in parameters.items() if name in tensors.keys}

    def complete(self, parameters: Mapping[str, Any]) -> dict[str, Any]:
        """Returns a run's result as a state dict. What did not travel is the model's own, and
        shares its memory where NumPy can. LOCAL tensors remain missing."""
        tensors = Tensors(self._model)
        given = {tensors.keys.get(name, name): values for name, values in parameters.items()}
        tied = {tensors.first.get(key): values for key, values in given.items()}
        staying = set(self._staying)
        result: dict[str, Any] = {}
        for key, own in tensors.state.items():
            if key in tensors.dense and tensors.first[key] in tied:
                values = given.get(key, tied[tensors.first[key]])
                result[key] = to_array(tensor_like(own, values)) if own.is_complex() else values
            elif key in staying or key not in self._known:
                result[key] = to_array(own) if key in tensors.dense else own
        return {**result, **{key: values for key, values in given.items() if key not in result}}

    def _digest(self, tensors: Tensors) -> dict[str, str]:
        return {key: digest_of(tensors.state[key]) for key in self._staying
                if isinstance(tensors.state.get(key), torch.Tensor)
                and tensors.first.get(key, key) == key}

    def _warn_of_changes(self, tensors: Tensors, covered: Collection[str]) -> None:
        changed = [key for key, digest in self._digest(tensors).items()
                   if digest != self._digests.get(key)]
        changed += [key for key in tensors.state if key not in self._known]
        if changed := [key for key in changed if key not in covered]:
            _log.warning("these tensors have changed since the client was created, but do not "
                         "travel, so each site keeps its own: %s. To average a frozen parameter, "
                         "start the run from parley.torch.read(model)", listed(changed))


def is_rounded_table(name: str, own: torch.Tensor, values: Array) -> bool:
    """Returns whether values that came in bfloat16 stand for the model's own table of integers.

    Raises ValueError if they are other integers, which that encoding may have rounded.
    """
    if own.is_floating_point() or own.is_complex() or own.dim() == 0 or not own.numel():
        return False
    if np.abs(values).max() < 256:  # bfloat16 holds these exactly.
        return False
    if np.array_equal(to_array(own.float().bfloat16()), values):
        return True
    raise ValueError(f"wire.down is bfloat16, which rounds the integers in {name}, and this "
                     "model's own differ from the run's; remove wire.down")


def fingerprint(digests: Mapping[str, str]) -> dict[str, str]:
    """Returns the entry of model.custom.params for frozen tensors with these digests, if any."""
    text = repr(sorted(digests.items()))
    return {FINGERPRINT: xxhash.xxh3_64_hexdigest(text.encode())} if digests else {}


def run_name(key: str) -> str:
    """Returns the key with each byte that a tensor's name may not have written as :XX."""
    return re.sub(r"[^A-Za-z0-9._/:-]",
                  lambda found: "".join(f":{byte:02X}" for byte in found[0].encode()), key)


def listed(names: list[str]) -> str:
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")


def to_array(tensor: torch.Tensor) -> Array:
    """Returns a view if possible. Types that NumPy lacks, such as bfloat16, become float32."""
    if tensor.is_floating_point() and tensor.dtype not in (torch.float16, torch.float64):
        tensor = tensor.detach().cpu().float()
    array: Array = tensor.numpy(force=True)
    return array


def tensor_like(own: torch.Tensor | None, values: Any) -> torch.Tensor:
    """Returns a run's values in the form in which they can be copied into `own`."""
    if isinstance(values, np.ndarray) and not values.flags.writeable:
        values = values.copy()  # PyTorch has no read-only tensors
    tensor = torch.as_tensor(values)
    if own is None or not tensor.is_floating_point() or own.is_floating_point():
        return tensor
    if not own.is_complex():
        return tensor.round()  # copying would truncate an averaged counter
    return torch.complex(*tensor.unbind(-1)) if tensor.shape == (*own.shape, 2) else tensor


def _live_state(model: torch.nn.Module) -> dict[str, Any]:
    """Returns the state dict with the parameters themselves, not their detached views."""
    arguments = inspect.signature(model.state_dict).parameters.values()
    state: dict[str, Any]
    if any(one.name == "keep_vars" or one.kind is one.VAR_KEYWORD for one in arguments):
        state = model.state_dict(keep_vars=True)
    else:  # the model overrides the method
        state = model.state_dict()
        state.update({key: parameter for key, parameter
                      in model.named_parameters(remove_duplicate=False) if key in state})
    return state


def _store(tensor: torch.Tensor, given: Array) -> Array:
    if (not tensor.is_floating_point() or given.dtype.kind != "f" or given.shape != tensor.shape
            or given.itemsize < tensor.element_size() or not given.flags.writeable):
        return to_array(tensor).copy()
    out = torch.from_numpy(given)
    if tensor.element_size() == 2 < given.itemsize:
        # The model started from rounded values. Adding only its change keeps the digits that
        # the run has accumulated, which 16 bits cannot hold.
        out += tensor.cpu().to(out.dtype) - out.to(tensor.dtype).to(out.dtype)
    else:
        out.copy_(tensor)
    return given


def _real(tensor: torch.Tensor) -> torch.Tensor:
    tensor = tensor.detach()
    return torch.view_as_real(tensor.resolve_conj()) if tensor.is_complex() else tensor


def _is_dense(value: Any) -> bool:
    return (isinstance(value, torch.Tensor) and value.layout == torch.strided
            and not value.is_quantized and not torch.nn.parameter.is_lazy(value)
            and not hasattr(value, "__tensor_flatten__"))  # as torchao's quantized tensors have


def _is_expanded(tensor: torch.Tensor) -> bool:
    """Such a tensor repeats its elements in memory, so nothing can be written into it."""
    return any(stride == 0 and size > 1 for stride, size in zip(tensor.stride(), tensor.shape))


def _can_average(tensor: torch.Tensor) -> bool:
    if _is_expanded(tensor) or not tensor.numel():
        return False
    values = _real(tensor)
    if not values.is_floating_point():
        return True
    # A mask has infinities, or the type's largest number in their place.
    return bool(values.cpu().double().abs().max() < torch.finfo(values.dtype).max)


def digest_of(tensor: torch.Tensor) -> str:
    if hasattr(tensor, "__tensor_flatten__"):
        return " ".join(digest_of(getattr(tensor, name))
                        for name in tensor.__tensor_flatten__()[0])
    tensor = tensor.detach().cpu()
    digest = xxhash.xxh3_64(f"{tensor.dtype}{list(tensor.shape)}".encode())
    parts = [tensor.dequantize() if tensor.is_quantized else tensor]
    if tensor.layout != torch.strided:
        sparse = tensor.to_sparse().coalesce()
        parts = [sparse.indices(), sparse.values()]
    for part in parts:
        if part.numel():
            digest.update(_real(part).contiguous().view(-1).view(torch.uint8).numpy())
    return str(digest.hexdigest())


def _check_parameters(model: torch.nn.Module) -> None:
    for name, tensor in (*model.named_parameters(), *model.named_buffers()):
        if torch.nn.parameter.is_lazy(tensor) or tensor.is_meta:
            raise ValueError(f"the tensor {name} has no values yet; load the model's weights, or "
                             "call a lazy model on one batch, before you create the client")
        if tensor.requires_grad and not _is_dense(tensor):
            raise ValueError(f"the trainable tensor {name} is sparse or quantized, but only dense "
                             "tensors can be averaged; make it dense or freeze it")
    if not any(parameter.requires_grad for parameter in model.parameters()):
        raise ValueError("the model has no trainable parameter: none has requires_grad=True")
