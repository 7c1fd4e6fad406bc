"""The numbers that a copy of a strategy keeps, writes or logs, besides those that it returns."""

from __future__ import annotations

import collections
import contextlib
import inspect
import io
import itertools
import re
import sys
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
from flwr.common import MetricRecord

from .._wire import Array
from .isolation import written
from .strategies import StrategyCall

Traces = dict[str, Array]  # by a phrase that says where they are

_NUMBER = re.compile(r"-?\d+(?:\.\d+)?(?:e[-+]?\d+)?|\bnan\b", re.I)
_MOST = 1000  # items of a collection that are compared


def traces_of(call: StrategyCall) -> Traces:
    """Call it in an isolated copy."""
    modules = [getattr(one, "__globals__", {})
               for one in (call.method, *vars(call.strategy).values()) if inspect.isroutine(one)]
    # The state of Flower's optimizers magnifies rounding errors, and the next model shows it.
    stock = {name for base in type(call.strategy).__mro__ if base.__module__.startswith("flwr.")
             and (init := vars(base).get("__init__")) for name in init.__code__.co_names}
    spaces = [*(one for one in modules if not one.get("__name__", "").startswith("flwr.")),
              {name: one for name, one in vars(call.strategy).items()
               if name not in stock or name == "strategy"}]
    found = {f"the variable {name}": _numbers(value, 4)
             for space in spaces for name, value in space.items() if not name.startswith("__")}
    traces = {place: np.array([*itertools.islice(numbers, 100 * _MOST)])
              for place, numbers in found.items()}  # This has flushed the open files.
    for place, content in written():
        traces[place] = np.array([*map(float, _NUMBER.findall(content)
                                       if isinstance(content, str) else _numbers(content, 5))])
    return traces


def count_differences(first: Traces, other: Traces, again: Traces) -> dict[str, int]:
    """Ignores what also differs in `again`, which had the replies of `first`, such as the time."""
    counts = {}
    for place in sorted(first.keys() | other.keys()):
        a, b, same = first.get(place), other.get(place), again.get(place)
        if getattr(a, "shape", None) != getattr(same, "shape", None):
            continue
        if a is None or b is None or same is None or a.shape != b.shape:
            counts[place] = max(1, 0 if a is None else a.size)
        elif count := (~np.isclose(a, b, 1e-3, 1e-6, True) & (a == same)).sum():
            counts[place] = int(count)
    return counts


def _numbers(value: Any, depth: int) -> Iterator[float]:
    if isinstance(value, io.IOBase) and not value.closed:
        value.flush()
    elif isinstance(value, (int, float, np.ndarray, np.generic)):
        if (array := np.asarray(value)).size <= _MOST and array.dtype.kind in "biuf":
            yield from array.astype(float).ravel()
        elif array.dtype.kind in "biuf":  # Rounding changes this size less than single elements.
            yield np.abs(array.flat[::array.size // _MOST].astype(float)).mean()
        elif depth and array.dtype == object:
            yield from _numbers(array.tolist(), depth - 1)
    elif isinstance(value, getattr(sys.modules.get("torch"), "Tensor", ())):
        with contextlib.suppress(TypeError, RuntimeError):  # NumPy cannot view every tensor.
            yield from _numbers(value.detach().numpy(), depth)
    elif depth and hasattr(type(value), "aggregate_evaluate"):  # a strategy in a wrapper
        yield from _numbers(vars(value), depth - 1)
    elif depth and isinstance(value, (dict, MetricRecord, list, tuple, collections.deque)):
        for item in list(value.values() if isinstance(value, Mapping) else value)[-_MOST:]:
            yield from _numbers(item, depth - 1)
