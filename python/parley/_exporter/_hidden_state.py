"""Refuses a model or loss whose results depend on state that an exported file cannot hold.

A file holds parameters and buffers. Any other value becomes a constant, and a few steps may not
show that it matters, as with a rare random draw or a warm-up. So this module finds what a step
changes, gives it values that it might have much later, and tests whether the results stay the
same. State that is only written, such as a log or a count of calls, passes that test.
"""

from __future__ import annotations

import contextlib
import functools
import numbers
import random
from collections.abc import Iterator, Sequence
from typing import Any
from unittest import mock

import numpy as np
import torch
from torch import Tensor
from torch.utils._pytree import tree_map

from .._torch_reach import contents
from . import _eager, _training_step
from ._snapshot import Change, Snapshot, fill, same
from ._training_step import Batch, Loss, Parts


class _AnyStep(int):
    """A counter that equals every number and is a multiple of every period."""

    __hash__ = int.__hash__

    def __eq__(self, other: object) -> bool:
        return True

    def __ne__(self, other: object) -> bool:
        return False

    def __mod__(self, other: int) -> int:
        return 0

    def __add__(self, other: int) -> int:
        return self


_SHIFTS = (1, 150, 10 ** 4, 10 ** 9, -10 ** 9, _AnyStep(1))
_UNIFORMS = (1e-12, 0.5, 1 - 1e-12)


def check(parts: Parts, loss: Loss, batch: Batch, start: Snapshot) -> None:
    """Takes steps from `start`, and leaves the model changed.

    Raises NotImplementedError with the name of the state, or ValueError if the loss has
    parameters of its own.
    """
    expected = {name: p.detach().clone() for name, p in parts.learned.items()}

    def advance() -> None:
        _eager.descend(_step(parts, loss, batch), parts.learned, expected)
        _check_parameters(parts, expected, start)
        _evaluate(parts, loss, batch)

    advance()  # It fills the caches.
    before = Snapshot(parts.model, loss, lambda tensor: not isinstance(tensor, torch.nn.Parameter))
    # New generators and SystemRandom get their bytes from this function.
    with mock.patch("random._urandom", wraps=getattr(random, "_urandom")) as system:
        advance()
    if system.called:
        raise _random_error("the system's source of randomness")
    if counted := before.counted():
        raise _state_error(counted[0])
    saved = {id(parts.model.get_buffer(name)) for name in parts.buffers}
    changes = [change for change in before.changes() if id(_value_of(change)) not in saved]
    drawn = before.drawn()
    if not (drawn or changes):
        return
    trial = _Trial(parts, loss, batch)
    # Rare draws can be ruled out only if they are uniform, as in `random.random() < 0`.
    if drawn and any(trial.differs(uniform=u) for u in _UNIFORMS):
        raise _random_error(drawn[0])
    for shift in _SHIFTS if changes else ():
        if trial.differs(changes, shift):
            raise _state_error(next((change for change in changes
                                     if trial.differs([change], shift)), changes[0]).name)


def _check_parameters(parts: Parts, expected: _eager.Tensors, start: Snapshot) -> None:
    differing = start.differing()
    known = {**parts.learned, **parts.constant}
    for name, parameter in parts.model.named_parameters():
        kept = same(parameter, expected[name]) if name in expected else (
            id(parameter) not in differing)
        if parameter is not known.get(name) or not kept:
            raise NotImplementedError(
                f"the parameter {name} changes other than by its own gradient, which cannot be "
                "exported. Register a tensor that the model updates itself, such as a moving "
                "average, as a buffer. To tie weights, assign one Parameter to both modules "
                "instead of sharing their memory")


def _random_error(generator: str) -> Exception:
    return NotImplementedError(
        f"the model or the loss draws random numbers from {generator}, but an exported model would "
        "keep one draw for ever; draw a number for each row with torch.rand, and choose with "
        "torch.where")


def _state_error(name: str) -> Exception:
    return NotImplementedError(
        f"the results depend on {name}, which changes from step to step, but an exported model "
        "would keep one value for ever; keep it in a persistent buffer of the model "
        "(model.register_buffer), and compute with tensor operations such as torch.where")


def _step(parts: Parts, loss: Loss, batch: Batch) -> _eager.Tensors:
    generator = torch.Generator().manual_seed(0)

    def draw(name: str, shape: Any) -> Tensor:
        return (torch.rand if name.startswith("uniform") else torch.randn)(
            shape, generator=generator)
    return {**_eager.step(parts, loss, batch, draw),
            "trainable": torch.tensor([p.requires_grad for p in parts.model.parameters()])}


def _evaluate(parts: Parts, loss: Loss, batch: Batch) -> _eager.Tensors:
    outputs = _training_step.evaluate(parts, loss, batch, lambda output: output)
    parts.in_mode(training=True)  # Drops what modules cached in evaluation mode.
    return {name: tensor.clone() for name, tensor in outputs.items()}


class _Trial:
    """Repeats a step and an evaluation from the model's present state, with alterations."""

    def __init__(self, parts: Parts, loss: Loss, batch: Batch) -> None:
        self._now = Snapshot(parts.model, loss, lambda t: not isinstance(t, torch.nn.Parameter))
        self._runs = []
        for function in (_step, _evaluate):
            self._now.restore()
            self._runs.append((run := functools.partial(function, parts, loss, batch), run()))

    def differs(self, changes: Sequence[Change] = (), shift: int = 0,
                uniform: float | None = None) -> bool:
        for run, want in self._runs:
            self._now.restore()
            for change in changes:
                _alter(change, shift)
            try:
                with contextlib.nullcontext() if uniform is None else _always(uniform):
                    got = run()
            except Exception:  # The altered value is used.
                return True
            floor = 1e-6 * _eager.largest_gradient(want)
            if uniform is not None and self._now.drawn() or not all(
                    same(got[name], there)
                    or _eager.distance(got[name], there) <= 1e-6 * _eager.norm(there) + floor
                    for name, there in want.items()):
                return True
        return False


def _value_of(change: Change) -> Any:
    entries = contents(change.holder)
    return change.holder if entries is None else entries[change.key]


def _alter(change: Change, shift: int) -> None:
    def shifted(value: Any) -> Any:
        if isinstance(value, (Tensor, np.ndarray)):
            tensor = torch.as_tensor(value).detach()
            tensor = ~tensor if tensor.dtype == torch.bool else (
                2 * tensor.double() + int(shift)).to(tensor.dtype)
            return tensor if isinstance(value, Tensor) else tensor.numpy()
        if isinstance(value, bool):
            return not value
        if isinstance(shift, _AnyStep) and isinstance(value, int):
            return _AnyStep(value)
        number: Any = value
        return number + int(shift) if isinstance(value, numbers.Real) else value

    holder, entries = change.holder, contents(change.holder)
    if entries is None:
        holder.data.copy_(shifted(holder))
    elif change.key in entries:
        fill(holder, {**entries, change.key: tree_map(shifted, entries[change.key])})
        if isinstance(holder, list) and change.key == len(holder) - 1:  # Its length may count.
            holder += holder[-1:] * min(int(shift), 5000)


@contextlib.contextmanager
def _always(u: float) -> Iterator[None]:
    """Makes the global uniform draws of Python and NumPy return the quantile `u`."""
    def uniform(low: Any = 0.0, high: Any = 1.0, size: Any = None) -> Any:
        return low + (high - low) * (u if size is None else np.full(size, u))
    with mock.patch.multiple(random, random=uniform, uniform=uniform), mock.patch.multiple(
            np.random, uniform=uniform, random=lambda size=None: uniform(size=size),
            rand=lambda *size: uniform(size=size or None)):
        yield
