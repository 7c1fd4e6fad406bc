"""Seeds the generators for a task, from the run's seed or from a secret of the site."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import itertools
import os
import pickle
import random
import sys
import threading
import types
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import numpy as np
import xxhash

# The global generators belong to the whole process, so clients in threads take turns.
_lock = threading.RLock()


def _replace_lock() -> None:
    global _lock
    _lock = threading.RLock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_replace_lock)


class Secret(int):
    """A seed of 256 bits. A coordinator could try all seeds of 32 bits on a noised update."""

    @classmethod
    def of(cls, data: bytes) -> Secret:
        return cls.from_bytes(hashlib.sha256(data).digest(), "little")

    def words(self) -> Any:
        """Returns enough 32-bit words for the whole state of a Mersenne Twister."""
        return np.frombuffer(hashlib.shake_256(self.to_bytes(32, "little")).digest(4 * 624), "<u4")


def derive(*keys: int | str) -> int:
    """Returns a Secret if the first key is one. Otherwise returns a seed of 32 bits, which every
    library accepts."""
    if isinstance(keys[0], Secret):
        return Secret.of(repr(keys).encode())
    return int(xxhash.xxh3_64_intdigest(repr(keys).encode())) >> 32


class Stream(NamedTuple):
    """One generator, whichever library it is from."""

    get_state: Callable[[], Any]
    set_state: Callable[[Any], Any]
    seed: Callable[[int], Any]
    salt: int  # stands for the seed that the user gave it


@contextlib.contextmanager
def seeded(seed: int, streams: Iterable[Stream] = (), *, cpu_only: bool = False) -> Iterator[None]:
    """Seeds `streams` and the global generators of random, NumPy and PyTorch, and restores
    their states afterwards. `cpu_only` leaves out PyTorch's other devices unless CUDA is in use,
    because they are slow to seed even if the machine has none."""
    with _lock, contextlib.ExitStack() as stack:
        for i, stream in [*((-1, one) for one in _global_streams(cpu_only)), *enumerate(streams)]:
            stack.callback(stream.set_state, stream.get_state())
            # The user's seeds add nothing to a secret, and may differ after a restart.
            stream.seed(derive(seed, i, 0 if isinstance(seed, Secret) else stream.salt))
        yield


def _global_streams(cpu_only: bool = False) -> Iterator[Stream]:
    yield Stream(random.getstate, random.setstate, random.seed, 0)
    yield Stream(_numpy_state, np.random.set_state,
                 lambda seed: np.random.seed(numpy_seed(seed)), 1)
    if (torch := sys.modules.get("torch")) is not None:
        if torch.cuda.is_initialized():  # manual_seed below seeds all devices
            yield Stream(torch.cuda.get_rng_state_all, torch.cuda.set_rng_state_all, int, 2)
            cpu_only = False
        owner = torch.default_generator if cpu_only else torch
        yield Stream(torch.get_rng_state, torch.set_rng_state,
                     functools.partial(_seed_torch, owner), 2)


def _numpy_state() -> Any:
    """NumPy restores its words from a list several times as fast as from an array."""
    state: Any = np.random.get_state(legacy=False)
    if state["bit_generator"] == "MT19937":
        state["state"]["key"] = state["state"]["key"].tolist()
    return state


def numpy_seed(seed: int) -> Any:
    """Returns the seed in a form that np.random.RandomState accepts."""
    return seed.words() if isinstance(seed, Secret) else seed


def _seed_torch(owner: Any, seed: int) -> None:
    """`owner` is a generator, or the module torch for the default generators of all devices."""
    generator = owner.manual_seed(seed % 2 ** 64)
    if isinstance(seed, Secret) and generator.device.type == "cpu":
        # On a CPU, manual_seed uses only 32 bits. They become the first of the Mersenne Twister's
        # words, which take 64 bits each and follow a header of 24 bytes.
        state = generator.get_state()
        words = state.numpy()[24:24 + 8 * 624].view(np.uint64)
        if len(words) != 624 or int(words[0]) != seed % 2 ** 32:
            raise RuntimeError("cannot seed this version of PyTorch secretly, because its "
                               "generator's state has an unknown layout")
        words[:] = seed.words()
        generator.set_state(state)


def streams_in(*roots: Any) -> dict[int, Stream]:
    """Returns, by id, the generator objects that `roots` refer to through attributes,
    closures and global names. Lists and dicts are not searched: they may be large, and
    generators in them are usually one for each client."""
    return {id(value): stream for value in _reachable(roots)
            if (stream := stream_of(value)) is not None}


def adds_noise(*roots: Any, entries: int = 0) -> bool:
    """Returns whether `roots` refer to Opacus, in the ways that streams_in() searches, or through
    the first `entries` of a list, tuple or dict."""
    def modules(value: Any) -> list[Any]:
        if isinstance(value, types.ModuleType):
            return [value.__name__]
        kinds = value.__mro__ if isinstance(value, type) else type(value).__mro__
        return [kind.__module__ for kind in kinds]
    return "opacus" in sys.modules and any(
        str(name).partition(".")[0] == "opacus"
        for value in _reachable(roots, entries) for name in modules(value))


def _reachable(roots: Iterable[Any], entries: int = 0) -> Iterator[Any]:
    global_ones = (getattr(random.seed, "__self__", None),
                   getattr(np.random.rand, "__self__", None),
                   getattr(sys.modules.get("torch"), "default_generator", None))
    seen = {id(value): value for value in global_ones}
    level = list(roots)
    for _ in range(6):  # such as function, loader, Subset, data set, transform, generator
        below: list[Any] = []
        for value in level:
            if id(value) in seen:
                continue
            seen[id(value)] = value
            yield value
            below += _referents(value)
            if entries and isinstance(value, (list, tuple, dict)):
                below += itertools.islice(value.values() if isinstance(value, dict) else value,
                                          entries)
        level = below


def stream_of(value: Any) -> Stream | None:
    def salt(state: Any) -> int:
        return int(xxhash.xxh3_64_intdigest(pickle.dumps(state, 4)))

    kind = type(value)
    if kind is random.Random:  # not SystemRandom, which is for secrets
        return Stream(value.getstate, value.setstate, value.seed, salt(value.getstate()))
    if kind is np.random.RandomState:
        get_state = functools.partial(value.get_state, legacy=False)
        return Stream(get_state, value.set_state, lambda seed: value.seed(numpy_seed(seed)),
                      salt(get_state()))
    if kind is np.random.Generator:
        bits = value.bit_generator
        set_state = functools.partial(setattr, bits, "state")
        return Stream(lambda: bits.state, set_state,
                      lambda seed: set_state(type(bits)(seed).state), salt(bits.state))
    if kind is getattr(sys.modules.get("torch"), "Generator", None):
        return Stream(value.get_state, value.set_state, functools.partial(_seed_torch, value),
                      value.initial_seed())
    return None


def _referents(value: Any) -> Iterator[Any]:
    if isinstance(value, functools.partial):
        yield from (value.func, *value.args, *value.keywords.values())
    elif isinstance(value, types.MethodType):
        yield from (value.__self__, value.__func__)
    elif isinstance(value, types.FunctionType):
        yield from value.__defaults__ or ()
        for cell in value.__closure__ or ():
            with contextlib.suppress(ValueError):  # the variable has no value yet
                yield cell.cell_contents
        for name in _names(value.__code__):
            other = value.__globals__.get(name)
            # The generators of libraries are not the user's.
            if not isinstance(other, types.FunctionType) or other.__module__ == value.__module__:
                yield other
    elif not isinstance(value, (type, types.ModuleType)):
        yield from list(getattr(value, "__dict__", {}).values())
        for method in ("__call__", "__getitem__", "__iter__"):
            yield vars(type(value)).get(method)


def _names(code: types.CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from _names(constant)
