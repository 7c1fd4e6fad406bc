"""Checks a strategy before and after each secure sum of a run."""

from __future__ import annotations

import contextlib
import dataclasses
import sys
import traceback
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from .held_reply import COUNT_KEY
from .made_up import Group, Scene
from .outline import Field, Weighting, split, summed
from .rehearsal import Rehearsal, Step, Undecided, Withheld
from .strategies import StrategyCall, own_code_of
from .verdict import NeedsSingleReplies, choose_weighting, confirm

_LATER_ROUNDS = 20
_MISSING = (LookupError, ValueError, TypeError, AttributeError)  # what a withheld entry causes


class StrategyCheck:
    """Its methods raise NeedsSingleReplies, and Undecided unless the user has `vouched`."""

    def __init__(self, vouched: bool, warn: Callable[[str], None]) -> None:
        self._vouched, self._warn = vouched, warn
        self._configure: StrategyCall | None = None  # the latest calls for training
        self._training: Step | None = None
        # These are by whether the step trains.
        self._weightings: dict[bool, Weighting] = {}  # Sites refuse others after the first sum.
        self._confirmed: dict[bool, Any] = {}  # the strategy and its fields
        self._unchecked: set[bool] = set()

    def text(self, node: int, field: Field) -> str:
        """Returns the stand-in for a text."""
        return f"<{field.key} of {node}>" if self._vouched else Withheld(f"<{field.key}>")

    def before_training(self, call: StrategyCall, instructions: dict[int, Any], sent: Any) -> None:
        """Refuses before anything is sent, if the strategy fails with the usual kind of reply."""
        is_first, self._configure = self._configure is None, call
        if not is_first:
            return
        name = call.name.replace("configure", "aggregate")
        aggregate = StrategyCall(call.strategy, name, getattr(call.strategy, name),
                                 [*call.find(int)[:1], *[[]] * (1 + call.is_older)], [])
        fields, values = split(sent)
        fields = [field for field in fields if field.is_array and field.name in values]
        if call.is_older:
            fields = [*(field._replace(record="fitres.parameters") for field in fields),
                      Field("fitres.num_examples", "metrics", "num_examples", "int64", ()),
                      Field("fitres.metrics", "config", "", "empty", ()),
                      Field("fitres.status", "config", "", "status", ())]
        else:
            fields.append(Field("metrics", "metrics", _weight_key(call.strategy), "int64", ()))
        self.before_sum(aggregate, [Group(instructions, fields, values)])

    def before_sum(self, call: StrategyCall, groups: Sequence[Group]) -> Step:
        """Returns the step with the weights to ask for."""
        step = Step(call, groups, self._weightings.get(call.trains) or Weighting(
            _weight_field(call, groups), rounds=bool(getattr(call.strategy, "inplace", False))))
        if self._confirmed.get(call.trains) != _situation(step):
            with self._deciding(call):
                step.weighting = choose_weighting(self._rehearsal(step),
                                                  call.trains in self._weightings)
        return step

    def gives_model(self, step: Step) -> bool:
        with self._deciding(step.call):
            return self._rehearsal(step).play(Scene(), 0).has_model
        return True

    @contextlib.contextmanager
    def after_sum(self, step: Step) -> Iterator[None]:
        """Make the real call within it. The step's groups have their means."""
        call, raised = step.call, ""
        self._weightings[call.trains] = step.weighting
        is_new = self._confirmed.get(call.trains) != _situation(step)
        # Flower's own strategies treat all rounds alike.
        if step.groups and (is_new or _has_own_code(call) and call.trains not in self._unchecked):
            self._confirmed[call.trains] = _situation(step)
            with self._deciding(call):
                later = _rounds_left(call) if is_new and _has_own_code(call) else None
                raised = confirm(self._rehearsal(step), later, self._warn)
        if call.trains and step.groups:
            self._training = None if True in self._unchecked else step
        try:
            yield
        except _MISSING as error:
            keys = sorted({field.key for group in step.groups
                           for field in (*group.fields, *group.unsent)
                           if field.type == "str" or field in group.unsent})
            if not keys or type(error).__module__ not in ("builtins", "json.decoder"):
                raise
            raise NeedsSingleReplies(
                f"it raises {type(error).__name__} ({error}) without the values of "
                f"{', '.join(keys[:5])}, which cannot be summed") from error
        if raised:  # An exception that stops the real run too is the app's own business.
            with self._deciding(call):
                raise Undecided(f"with made-up replies, it raises {raised}")

    def _rehearsal(self, step: Step) -> Rehearsal:
        return Rehearsal(dataclasses.replace(step), self._configure, self._training, self.text)

    @contextlib.contextmanager
    def _deciding(self, call: StrategyCall) -> Iterator[None]:
        try:
            yield
        except Undecided as why:
            if not self._vouched:
                raise
            if call.trains not in self._unchecked:
                self._warn(f"{call.title} runs unchecked, because the app's pyproject.toml vouches "
                           f"that the mean is enough. The check could not decide: {why}.")
            self._unchecked.add(call.trains)


def _situation(step: Step) -> Any:
    return id(step.call.strategy), {field.place for group in step.groups
                                    for field in (*group.fields, *group.unsent)}


def _has_own_code(call: StrategyCall) -> bool:
    return bool(own_code_of(call.strategy)) or any(
        "aggr" in name and callable(value)
        and not str(getattr(value, "__module__", "")).startswith("flwr.")
        for name, value in vars(call.strategy).items())


def _rounds_left(call: StrategyCall) -> int:
    """Returns how many further rounds to play. Flower's loops know how many the app runs."""
    for frame, _ in traceback.walk_stack(sys._getframe()):
        if frame.f_globals.get("__name__", "").startswith("flwr.") and isinstance(
                rounds := frame.f_locals.get("num_rounds"), int):
            return int(min(_LATER_ROUNDS, rounds - call.find(int)[0]))
    return _LATER_ROUNDS


def _weight_field(call: StrategyCall, groups: Sequence[Group]) -> str:
    """Returns the name of the field that has the nodes' weights, or "" if there is none."""
    key = "num_examples" if call.is_older else _weight_key(call.strategy)
    shared = set.intersection(*({(field.name, field.key) for field in summed(group.fields)
                                 if field.is_scalar and field.kind == "metrics"}
                                for group in groups))
    named = sorted(name for name, its_key in shared if its_key == key)
    counts = sorted(name for name, its_key in shared if COUNT_KEY.fullmatch(its_key))
    if named and counts and named[0] not in counts:
        raise NeedsSingleReplies(f"it weights by {key}, but sites that count their examples "
                                 "accept no other weight")
    return [*named, *counts, ""][0]


def _weight_key(strategy: Any) -> str:
    inner = getattr(strategy, "strategy", None)  # as in Flower's wrappers
    return str(getattr(strategy, "weighted_by_key", None)
               or (_weight_key(inner) if inner else "num-examples"))
