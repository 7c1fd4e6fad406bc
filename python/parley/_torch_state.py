"""The tensors of a PyTorch model that travel, and their form as arrays."""

from __future__ import annotations

import contextlib
import functools
import inspect
import logging
import math
import operator
import re
import weakref
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

import numpy as np
import torch
import xxhash

from . import _proto
from ._dial import Mismatch
from ._memory import cold_copy
from ._run_scope import at_end_of_run, generation
from ._torch_attributes import Attributes
from ._torch_entries import constant_keys, extra_keys, load_state, loads_plainly
from ._torch_modes import in_mode, resting_layers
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
        self._plain = loads_plainly(model)
        self._tables = [table for layer in (model.modules() if self._plain else ())
                        for table in (layer._modules, layer._parameters, layer._buffers)]
        self._entries = [value for table in self._tables for value in table.values()]

    def is_current(self) -> bool:
        """Returns true if the model is known to consist of the same tensors still."""
        entries = [value for table in self._tables for value in table.values()]
        return self._plain and len(entries) == len(self._entries) and all(
            map(operator.is_, entries, self._entries))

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
        if self._plain and self._copy(parameters):
            return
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

    def _copy(self, parameters: Mapping[str, Any]) -> bool:
        """Does what load_state_dict would, but faster. Returns false if a tensor does not fit."""
        with torch.no_grad():
            for name, values in parameters.items():
                own = self.dense.get(self.keys.get(name, name))
                if own is None or _is_expanded(own):
                    return False
                if (given := tensor_like(own, values)).shape != own.shape:
                    return False
                own.copy_(given)
        return True


class _Survey:
    """What a model consists of when a run begins."""

    def __init__(self, tensors: Tensors) -> None:
        self.generation = generation()
        self.travelling = {run_name(key): key for key in tensors.travelling()}
        covered = tensors.covered_by(self.travelling)
        self.staying = [key for key in tensors.state if key not in covered]
        frozen = tensors.frozen()
        self.frozen = [key for key in self.staying if tensors.first.get(key, key) == key
                       and key in frozen and tensors.state[key].numel()]
        self.known = set(tensors.state)
        self.digests: dict[str, str] | None = None  # of the tensors that stay, once they are needed
        self.watching = True  # No task has been checked for changes to those tensors.
        self.attributes: Attributes | None = None  # once parley.run needs them


class SharedState(Mapping[str, Array]):
    """What the clients of one model exchange of it, and what they expect other sites to have too.

    As a mapping, it has the initial values of the tensors that travel. These are the model's own
    until a task overwrites them, so only a process that trains keeps a copy. A run may have more
    tensors: any dense tensor of the state dict can travel.
    """

    _of_model: weakref.WeakValueDictionary[int, SharedState] = weakref.WeakValueDictionary()

    @classmethod
    def of(cls, model: torch.nn.Module) -> SharedState:
        """Raises ValueError if the model cannot be trained in a run."""
        _check_parameters(model)
        if (shared := cls._of_model.get(id(model))) is None:
            shared = cls._of_model[id(model)] = cls(model)
        shared._note_modes()
        return shared

    def __init__(self, model: torch.nn.Module) -> None:
        self._model = model
        self._cached = tensors = Tensors(model)
        if len(tensors.keys) < len(tensors.dense):
            clash = next(key for key in tensors.dense if tensors.keys[run_name(key)] != key)
            raise ValueError(f"the tensors {clash!r} and {tensors.keys[run_name(clash)]!r} would "
                             f"both be named {run_name(clash)} in a run; rename one of them")
        self._surveyed: _Survey | None = None
        self._announced: tuple[set[int], dict[str, str]] = (set(), {})  # sizes and model_params
        self._resting: list[torch.nn.Module] = []
        self._saved: Parameters = {}  # the values that this run's tasks have overwritten
        self._own: Parameters = {}  # the same before the first run that has not put them back

    def __getitem__(self, name: str) -> Array:
        return self._initial(self._tensors(), self._survey().travelling[name])

    def __iter__(self) -> Iterator[str]:
        return iter(self._survey().travelling)

    def __len__(self) -> int:
        return len(self._survey().travelling)

    def in_mode(self, training: bool, also_resting: Iterable[torch.nn.Module] = ()
                ) -> contextlib.AbstractContextManager[None]:
        """Sets the model's mode for a task. Layers that were in evaluation mode stay so."""
        self._survey()
        return in_mode(self._model, training, [*self._resting, *also_resting])

    def trainable(self) -> dict[torch.Tensor, str]:
        """Returns the trainable parameters, with their names in a run."""
        tensors = self._tensors()
        return {tensors.dense[key]: run_name(key) for key in sorted(tensors.trainable())}

    def model_params(self) -> dict[str, str]:
        """Returns the fingerprint of the frozen parameters, if there are any."""
        frozen = self._survey().frozen
        digests = self._digests() if frozen else {}
        return fingerprint({key: digests[key] for key in frozen})

    def announce(self, compared: bool) -> tuple[set[int], str]:
        """Returns the numbers of elements that may travel, and the fingerprint of the frozen
        tensors that the model uses. privacy.dp leaves out the buffers, and Adam adds moments."""
        tensors, survey = self._tensors(), self._survey()
        whole, trainable, frozen = (
            sum(_real(tensors.dense[key]).numel() for key in keys if key in tensors.dense)
            for keys in (survey.travelling.values(), tensors.trainable(), survey.frozen))
        sizes = {whole, trainable}
        if frozen != 2 * trainable:  # A run that sends the frozen tensors would have this size too.
            sizes.add(whole + 2 * trainable)
        self._announced = (sizes if compared else set(), self.model_params())
        used = in_use({key: self._digests()[key] for key in survey.frozen})
        return sizes, fingerprint(used).get(FINGERPRINT, "")

    def check(self, config: Any) -> None:
        """Raises ValueError if the run was made for other frozen parameters."""
        frozen, custom = self._survey().frozen, config.model.custom
        if not custom.spec.tensors:
            return
        own, expected = self.model_params().get(FINGERPRINT), custom.params.get(FINGERPRINT)
        covered = self._tensors().covered_by(tensor.name for tensor in custom.spec.tensors)
        staying = [key for key in frozen if key not in covered]
        sizes, announced = self._announced  # An earlier run may have replaced the frozen tensors.
        compared = own == announced.get(FINGERPRINT) and sum(
            math.prod(tensor.shape) for tensor in custom.spec.tensors) in sizes
        if staying and expected is None and not compared:
            _log.warning(
                "frozen parameters such as %s do not travel, and the run cannot verify that all "
                "sites have the same; add this to model.custom in the run file: "
                'params { key: "%s" value: "%s" }', staying[0], FINGERPRINT, own)
        elif expected not in (None, own) and (staying or own is None):
            raise Mismatch(
                f"this client's frozen weights differ from the run's: their fingerprint is "
                f"{own or 'empty'}, but {FINGERPRINT} in model.custom.params is {expected}. Frozen "
                "weights do not travel, so every site must load the same pretrained weights with "
                "the same dtype, and use the same seed for frozen layers that start at random. To "
                "send them instead, start the run from parley.torch.read(model)")

    def select(self, names: Iterable[str]) -> Parameters:
        """Returns the initial values of a run's tensors. Raises ValueError unless they are
        tensors of the model, and include all that training can change."""
        names, travelling, tensors = list(names), self._survey().travelling, self._tensors()
        covered = tensors.covered_by(names)
        if unknown := [name for name in names if name not in tensors.keys]:
            raise ValueError(f"the run has tensors that this model lacks: {listed(unknown)}")
        if missing := [name for name, key in travelling.items() if key not in covered]:
            raise ValueError(f"the run lacks tensors that training can change: {listed(missing)}. "
                             "Start it from client.parameters; a tensor that must stay at its "
                             "site needs the merge rule LOCAL")
        return {name: self._initial(tensors, tensors.keys[name]) for name in names}

    def start(self, with_frozen: bool) -> Parameters:
        """Returns a copy of the initial values of what travels."""
        frozen = self._survey().frozen if with_frozen else ()
        return cold_copy(self.select([*self, *map(run_name, frozen)]))

    def borrow(self, names: Iterable[str]) -> None:
        """Saves these tensors before a task overwrites them, unless an earlier task has."""
        tensors = self._tensors()
        keys = {tensors.first[tensors.keys[name]] for name in names if name in tensors.keys}
        if new := {run_name(key): to_array(_real(tensors.dense[key])) for key in keys
                   if run_name(key) not in self._saved}:
            if not self._saved:
                at_end_of_run(self._give_back)
            self._saved.update(cold_copy(new))

    def own_weights(self, names: Collection[str]) -> Parameters:
        """Returns values of these tensors that have not come from a coordinator."""
        self.borrow(names)
        return {name: self._own.get(name, self._saved[name]) for name in names}

    def load(self, parameters: Parameters, config: Any) -> None:
        """Loads a task's parameters. Raises ValueError if they lack a trainable tensor."""
        survey, tensors = self._survey(), self._tensors()
        covered = tensors.covered_by(parameters)
        if missing := sorted(tensors.trainable() - covered):
            raise ValueError(f"the run lacks trainable tensors: {listed(missing)}. Unfreeze or add "
                             "layers before the run starts")
        if not covered.isdisjoint(survey.frozen):
            survey.digests = None
        if not self._saved.keys() >= parameters.keys():
            self.borrow(parameters)
        kept = _own_tables(tensors, parameters, config)
        tensors.load({name: values for name, values in parameters.items() if name not in kept})
        if survey.watching:
            self._digests()

    def trained(self, parameters: Parameters, config: Any) -> Parameters:
        """Returns the model's values of a task's parameters, whose arrays it may overwrite."""
        survey, tensors = self._survey(), self._tensors()
        if survey.watching:
            survey.watching = False
            self._warn_of_changes(tensors, tensors.covered_by(parameters))
        kept = _own_tables(tensors, parameters, config)
        return {name: given if name in kept
                else _store(_real(tensors.dense[tensors.keys[name]]), given)
                for name, given in parameters.items() if name in tensors.keys}

    def complete(self, parameters: Mapping[str, Any], names: Collection[str]) -> dict[str, Any]:
        """Returns the result of a run with the tensors `names` as a state dict. What did not travel
        is the model's own, and shares its memory where NumPy can. LOCAL tensors remain missing."""
        tensors = Tensors(self._model)
        given = {tensors.keys.get(name, name): values for name, values in parameters.items()}
        tied = {tensors.first.get(key): values for key, values in given.items()}
        in_run = tensors.covered_by(names)
        result: dict[str, Any] = {}
        for key, own in tensors.state.items():
            if key in tensors.dense and tensors.first[key] in tied:
                values = given.get(key, tied[tensors.first[key]])
                result[key] = to_array(tensor_like(own, values)) if own.is_complex() else values
            elif key not in in_run:
                result[key] = to_array(own) if key in tensors.dense else own
        return {**result, **{key: values for key, values in given.items() if key not in result}}

    def attributes(self) -> Attributes:
        """Returns the model's other state, as it was before the run's first task."""
        survey = self._survey()
        if survey.attributes is None:
            survey.attributes = Attributes(self._model)
        return survey.attributes

    def _tensors(self) -> Tensors:
        if not self._cached.is_current():
            self._cached = Tensors(self._model)
        return self._cached

    def _survey(self) -> _Survey:
        if self._surveyed is None or self._surveyed.generation != generation():
            self._cached = Tensors(self._model)
            self._surveyed = _Survey(self._cached)
            self._note_modes()
        return self._surveyed

    def _note_modes(self) -> None:
        if self._model.training:  # After model.eval(), the layers no longer tell the user's choice.
            self._resting = resting_layers(self._model)

    def _initial(self, tensors: Tensors, key: str) -> Array:
        saved = self._saved.get(run_name(tensors.first[key]))
        return to_array(_real(tensors.dense[key])) if saved is None else saved

    def _give_back(self, local: bool) -> None:
        """parley.run leaves the model as it was, whether or not its tasks ran in this process."""
        saved, self._saved, self._surveyed = self._saved, {}, None
        if local:
            Tensors(self._model).load(saved)
        else:
            self._own = saved | self._own

    def _digests(self) -> dict[str, str]:
        survey = self._survey()
        if survey.digests is None:
            survey.digests = _digest(self._tensors(), survey.staying)
        return survey.digests

    def _warn_of_changes(self, tensors: Tensors, covered: Collection[str]) -> None:
        survey, before = self._survey(), self._digests()
        changed = [key for key, digest in _digest(tensors, survey.staying).items()
                   if digest != before.get(key)]
        changed += [key for key in tensors.state if key not in survey.known]
        if changed := [key for key in changed if key not in covered]:
            _log.warning("training has changed these tensors, but they do not travel, so each site "
                         "keeps its own: %s. To average a frozen parameter, start the run from "
                         "parley.torch.read(model)", listed(changed))


def _digest(tensors: Tensors, keys: Iterable[str]) -> dict[str, str]:
    return {key: digest_of(tensors.state[key]) for key in keys
            if isinstance(tensors.state.get(key), torch.Tensor)
            and tensors.first.get(key, key) == key}


def _own_tables(tensors: Tensors, parameters: Parameters, config: Any) -> set[str]:
    """Returns the names of the tables of integers that the run has sent in rounded form."""
    if config.wire.down != _proto.ENCODING_BFLOAT16:
        return set()
    return {name for name, values in parameters.items() if name in tensors.keys
            and is_rounded_table(name, tensors.dense[tensors.keys[name]], values)}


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


def in_use(digests: Mapping[str, str]) -> dict[str, str]:
    """PEFT trains a copy of a new head, and keeps the random original without using it."""
    return {name: digest for name, digest in digests.items() if ".original_module." not in name}


def fingerprint(digests: Mapping[str, str]) -> dict[str, str]:
    """Returns the entry of model.custom.params for frozen tensors with these digests, if any."""
    text = repr(sorted(digests.items()))
    return {FINGERPRINT: xxhash.xxh3_64_hexdigest(text.encode())} if digests else {}


@functools.lru_cache(maxsize=1 << 14)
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
