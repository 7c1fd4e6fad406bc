"""The calls of a strategy, in the Message API and in Flower's older interface alike."""

from __future__ import annotations

import contextlib
import dataclasses
import inspect
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from flwr import common
from flwr.server.strategy import Strategy as OlderStrategy
from flwr.serverapp.strategy import Strategy

from . import internals

_STEPS = [f"{step}_{kind}" for step in ("configure", "aggregate")
          for kind in ("train", "fit", "evaluate")]


@dataclasses.dataclass(frozen=True)
class StrategyCall:
    """A call of a strategy's configure_* or aggregate_*, which can be made with other values."""

    strategy: Any
    name: str
    method: Callable[..., Any]
    values: Sequence[Any]  # the arguments, of which the last have these keywords
    keywords: Sequence[str]

    @property
    def trains(self) -> bool:
        return not self.name.endswith("evaluate")

    @property
    def is_older(self) -> bool:
        return isinstance(self.strategy, OlderStrategy)

    @property
    def title(self) -> str:
        return f"{type(self.strategy).__name__}.{self.name}"

    def __call__(self) -> Any:
        count = len(self.values) - len(self.keywords)
        return self.method(*self.values[:count], **dict(zip(self.keywords, self.values[count:])))

    def find(self, *types: type) -> list[Any]:
        """Returns the arguments of these types. Subclasses are free to rename them."""
        return [value for value in self.values if isinstance(value, types)]

    def replace(self, types: Any, *new: Any) -> StrategyCall:
        """Returns the call with new values for its first arguments of these types."""
        rest = list(new)
        return dataclasses.replace(self, values=[
            rest.pop(0) if rest and isinstance(value, types) else value for value in self.values])

    def messages(self, instructions: Any) -> list[tuple[int, Any]]:
        """Returns the nodes and the contents in the result of a configure_*."""
        if not self.is_older:
            return [(one.metadata.dst_node_id, one.content) for one in instructions]
        write = (internals.compat.fitins_to_recorddict if self.trains
                 else internals.compat.evaluateins_to_recorddict)
        return [(proxy.node_id, write(ins, True)) for proxy, ins in instructions]

    def reply(self, instruction: Any, content: Any) -> Any:
        """Returns an item of the replies or results. `instruction` is one from configure_*."""
        if not self.is_older:
            return common.Message(content, reply_to=instruction)
        return instruction[0], (internals.compat.recorddict_to_fitres(content, True) if self.trains
                                else internals.compat.recorddict_to_evaluateres(content))

    def parts(self, result: Any) -> tuple[Any, dict[str, Any]]:
        """Returns the model, or None, and the metrics in the result of an aggregate_*."""
        if self.trains:
            return result[0], dict(result[1] or {})
        if self.is_older:
            return None, {**(result[1] or {}), "": result[0]}  # The loss has no name.
        return None, dict(result or {})


@contextlib.contextmanager
def calls_handled_by(handle: Callable[[StrategyCall], Any]) -> Iterator[None]:
    """Passes the outermost calls of any strategy's steps to `handle`. This also covers subclasses,
    wrappers, and methods that the app has replaced in an object."""
    inside: list[StrategyCall] = []

    def get(strategy: Any, name: str) -> Any:
        method = object.__getattribute__(strategy, name)
        if name not in _STEPS:
            return method

        def step(*values: Any, **named: Any) -> Any:
            if inside:
                return method(*values, **named)
            inside.append(call := StrategyCall(strategy, name, method, [
                list(value) if isinstance(value, (Iterator, tuple)) else value
                for value in (*values, *named.values())], list(named)))
            try:
                return handle(call)
            finally:
                inside.clear()

        return step

    for base in (Strategy, OlderStrategy):
        base.__getattribute__ = get
    try:
        yield
    finally:
        for base in (Strategy, OlderStrategy):
            del base.__getattribute__


def own_code_of(strategy: Any) -> str:
    """Returns the name of a method or inner strategy that may not be Flower's own, or ""."""
    for name, value in vars(strategy).items():
        if hasattr(type(strategy), name) and callable(value) or isinstance(
                value, (Strategy, OlderStrategy)):
            return str(name)
    for name, function in inspect.getmembers(type(strategy), inspect.isfunction):
        # A wrapper may have copied the __module__ of Flower's function, but not its globals.
        # Parley replaces `start` and `__getattribute__` itself.
        if not function.__globals__["__name__"].startswith(("flwr.", "parley._flower.")):
            return str(name)
    return ""
