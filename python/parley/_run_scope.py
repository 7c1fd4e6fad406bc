"""Tells adapters when a run begins and ends, without a call for each of its clients."""

from __future__ import annotations

import contextlib
import contextvars
import functools
from collections.abc import Callable, Iterator

_Ending = Callable[[bool], None]

_generation = 0
_endings: contextvars.ContextVar[list[_Ending] | None] = contextvars.ContextVar("endings",
                                                                                default=None)


def generation() -> int:
    """Returns a number that changes whenever the user may have changed a model."""
    return _generation


def advance_generation() -> None:
    global _generation
    _generation += 1


@contextlib.contextmanager
def run_scope(local: bool) -> Iterator[None]:
    """Encloses a run whose tasks this thread may do. `local` is true for parley.run."""
    endings: list[_Ending] = []
    token = _endings.set(endings)
    try:
        yield
    finally:
        _endings.reset(token)
        with contextlib.ExitStack() as stack:
            for ending in endings:
                stack.callback(functools.partial(ending, local))


def at_end_of_run(ending: _Ending) -> None:
    """Has the run of the current task call `ending` with its argument `local`."""
    if (endings := _endings.get()) is not None:
        endings.append(ending)
