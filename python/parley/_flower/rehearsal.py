"""Shows where two copies of a strategy differ, if one gets single replies and the other means.

Each copy aggregates the same made-up replies, and then plays on, which shows what it remembers.
"""

from __future__ import annotations

import dataclasses
import functools
import re
import time
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
from flwr import common
from flwr.server import ClientManager

from . import internals
from .isolation import Blocked, isolated
from .made_up import SAMPLE, Group, Scene, Spread, make_up
from .means import Terms
from .outline import Field, Weighting, join, split, summed
from .strategies import StrategyCall
from .traces import Traces, count_differences, traces_of

MODEL, METRICS, MESSAGES = "model", "metric", "next messages"  # what copies are compared in

_MODELS = (common.ArrayRecord, common.Parameters)
_LATER_SECONDS = 5  # of CPU time
_LONG_NUMBER = re.compile(r"\d+\.\d+(e-?\d+)?")  # as in a metric that holds JSON
_Key = tuple[int, str, str]  # the number of a call, a part of its result, and a name
Text = Callable[[int, Field], str]  # gives the stand-in for a node's text


class Undecided(Exception):
    """The text says why the check cannot tell whether the mean is enough for a strategy."""


class Withheld(str):
    """Stands for a text that has stayed at its site. It can be logged, but not tested."""

    def _refuse(self, *_: object) -> Any:
        raise Undecided(f"it tests the text {self} or uses it as a key, but a text cannot be "
                        "summed")

    __hash__ = __contains__ = endswith = lower = upper = _refuse

    def startswith(self, prefix: Any, *_: Any) -> Any:
        return prefix != "\ufeff" and self._refuse()  # json.loads asks this, and then fails.

    def __eq__(self, other: object) -> bool:
        if type(other) is str:
            self._refuse()
        return str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other


@dataclasses.dataclass
class Step:
    """A call of aggregate_*, whose first list is to be filled with the replies of the groups."""

    call: StrategyCall
    groups: Sequence[Group]
    weighting: Weighting

    @property
    def fields(self) -> list[Field]:
        return summed({field for group in self.groups for field in group.fields})

    def after(self, instructions: dict[int, Any]) -> Step:
        """Returns the step for the nodes that a later configure_* has chosen."""
        if len(self.groups) > 1 or not instructions:
            return self
        return Step(self.call, [dataclasses.replace(self.groups[0], instructions=instructions)],
                    self.weighting)


@dataclasses.dataclass
class Play:
    """What one copy has done.

    Attributes:
        calls: The number of its calls that have returned.
        rounds: The number of further rounds that it has begun.
        is_cut_short: Whether it has left out rounds for lack of time.
        error: The type and the text of the exception that has ended it, if any.
        averaged: The integer fields whose weighted mean it has returned under their own key.
    """

    found: dict[_Key, Any] = dataclasses.field(default_factory=dict)
    traces: Traces = dataclasses.field(default_factory=dict)
    calls: int = 0
    rounds: int = 0
    is_cut_short: bool = False
    error: str = ""
    undecided: str = ""
    averaged: list[Field] = dataclasses.field(default_factory=list)

    @property
    def has_model(self) -> bool:
        return any(key[:2] == (0, MODEL) for key in self.found)


class Rehearsal:
    """The copies of a strategy as it is now. Its methods raise Undecided if they cannot run.

    `configure` and `training` are the latest calls for training, if there have been any.
    """

    def __init__(self, step: Step, configure: StrategyCall | None, training: Step | None,
                 text: Text) -> None:
        self.step, self._configure, self._text = step, configure, text
        self._training = step if step.call.trains else training
        self._plays: dict[Any, Play] = {}

    def play(self, scene: Scene, rounds: int, pooled: Weighting | None = None,
             again: bool = False) -> Play:
        """Plays the step and so many further rounds, with single replies unless it is `pooled`."""
        if (key := (scene, rounds, pooled, again)) not in self._plays:
            first = self.play(scene, rounds) if rounds > 1 and (pooled or again) else None
            try:
                self._plays[key] = isolated(
                    functools.partial(self._play, scene, rounds, pooled, first))
            except RuntimeError as error:
                raise Undecided(error) from None
        if why := self._plays[key].undecided:
            raise Undecided(why)
        return self._plays[key]

    def traces(self, scene: Scene, rounds: int, weighting: Weighting) -> dict[str, int]:
        """Returns how many numbers differ in each place besides the step's result."""
        single, pooled = (self.play(scene, rounds, one) for one in (None, weighting))
        if not (single.calls and pooled.calls
                and count_differences(single.traces, pooled.traces, single.traces)):
            return {}
        return count_differences(single.traces, pooled.traces,
                                 self.play(scene, rounds, again=True).traces)

    def unweighted(self, scene: Scene, rounds: int, weighting: Weighting) -> list[str]:
        """Returns the metrics that will be unweighted means, because the strategy needs a total.
        Flower's strategies average every metric, even a count, so this is no reason to refuse."""
        return [field.key for field in self.play(scene, rounds).averaged
                if field.name in weighting.plain]

    def differences(self, scene: Scene, rounds: int, weighting: Weighting) -> list[tuple[str, str]]:
        """Returns the parts and names that differ, as far as both copies have come."""
        single = self.play(scene, rounds)
        tolerance = 2e-5 if rounds <= 1 else 1e-2  # An optimizer's rounding errors add up.
        keys = _differences(single, self.play(scene, rounds, weighting), tolerance)
        keys -= {(0, METRICS, name) for name in self.unweighted(scene, rounds, weighting)}
        if doubtful := {key for key in keys
                        if key[1] != MODEL and not np.ndim(single.found.get(key, 0))}:
            # The time of day differs in any two copies.
            keys -= doubtful & _differences(single, self.play(scene, rounds, again=True), 0)
        return [key[1:] for key in sorted(keys, key=lambda key: (key[1] == METRICS, key))]

    def _play(self, scene: Scene, rounds: int, pooled: Weighting | None,
              first: Play | None) -> Play:
        """A copy that is compared with the `first` plays as many rounds as that."""
        play = Play()
        try:
            self._play_rounds(play, scene, rounds, pooled, first)
        except (Undecided, Blocked) as why:
            play.undecided = str(why)
        except BaseException as error:
            play.error = f"{type(error).__name__}: {error}".removesuffix(": ")
        return play

    def _play_rounds(self, play: Play, scene: Scene, rounds: int, pooled: Weighting | None,
                     first: Play | None) -> None:
        step, configure, training = self.step, self._configure, self._training
        number, deadline = step.call.find(int)[0], time.process_time() + _LATER_SECONDS
        model = self._aggregate(play, step, number, scene, pooled)
        if configure is None:
            return
        for manager in configure.find(ClientManager):
            internals.detach(manager)
        name = "configure_evaluate"  # It has the arguments of the call for training.
        evaluate = dataclasses.replace(configure, name=name,
                                       method=getattr(configure.strategy, name))
        later = scene
        if scene.spread is Spread.WIDE and rounds == 1:
            later = dataclasses.replace(scene, spread=Spread.EXTREME)
        if step.call.trains:
            _configure(play, evaluate, number, model)
        while True:
            number += 1
            chosen = _configure(play, configure, number, model, is_training=True)
            if training is None or play.rounds == rounds:
                return
            play.rounds += 1
            model = self._aggregate(play, training.after(chosen), number, later,
                                    pooled and (pooled if training is step else training.weighting))
            if play.rounds == rounds:
                return
            if (time.process_time() > deadline if first is None
                    else play.rounds >= first.rounds + (not first.is_cut_short)):
                play.is_cut_short = True
                return
            chosen = _configure(play, evaluate, number, model)
            if training is not step:
                self._aggregate(play, step.after(chosen), number, scene, pooled)

    def _aggregate(self, play: Play, step: Step, number: int, scene: Scene,
                   pooled: Weighting | None) -> Any:
        """Returns the model."""
        call, replies = step.call.replace(int, number), []
        counts = [field for field in step.fields if field.is_integer and not field.is_array]
        needed, made = {step.weighting.by, *(field.name for field in counts)}, []
        for group in step.groups:
            nodes = make_up(group, scene, step.weighting, number)
            made += [{name: values[name] for name in values.keys() & needed} for values in nodes]
            if pooled is not None:
                terms = Terms(group.fields, pooled, {})
                total = functools.reduce(np.add, map(terms.of, nodes))
                nodes = terms.means(total, len(nodes)).stand_ins
            for i, (node, instruction) in enumerate(group.instructions.items()):
                text = functools.partial(self._text, node)
                content = join(group.fields, nodes[i], text)
                if pooled is None and i == 0:
                    _add_unsent(content, group.unsent, text)
                replies.append(call.reply(instruction, content))
        errors = [] if call.is_older or play.calls else call.find(list)[0]
        model, metrics = call.parts(call.replace(list, replies + errors)())
        if not play.calls:
            play.traces = traces_of(call)
            play.found.update({(0, METRICS, name): _plain(one) for name, one in metrics.items()})
            if pooled is None and all(needed <= values.keys() for values in made):
                weights = [values[step.weighting.by] for values in made]
                play.averaged = [field for field in counts if _is_close(
                    np.average([values[field.name] for values in made], 0, weights),
                    play.found.get((0, METRICS, field.key)), 1e-9)]
        _note(play, MODEL, model)
        play.calls += 1
        return model


def _configure(play: Play, call: StrategyCall, number: int, model: Any,
               is_training: bool = False) -> dict[int, Any]:
    """Returns the instruction for each node."""
    call = call.replace(int, number).replace(_MODELS, *filter(None, [model]))
    try:
        instructions = list(call() or ())
    except (LookupError, AttributeError, NotImplementedError):
        if is_training:
            raise
        instructions = []  # The config for evaluation is not known.
    messages = call.messages(instructions)
    for node, content in messages:
        play.found[play.calls, MESSAGES, str(node)] = True
        _note(play, MESSAGES, content, str(node))
    play.calls += 1
    return {node: instruction for (node, _), instruction in zip(messages, instructions)}


def _add_unsent(content: Any, fields: Sequence[Field], text: Callable[[Field], str]) -> None:
    values = {field.name: np.ones(field.shape, field.type) for field in summed(fields)}
    for name, record in join(fields, values, text).items():
        content.setdefault(name, record).update(record)
    for field in fields:
        if field.type == "bytes" and field.kind == "config":
            content[field.record][field.key] = b"?"


def _note(play: Play, part: str, value: Any, prefix: str = "") -> None:
    """Notes the entries of a model or of a message's content."""
    if isinstance(value, common.Parameters):
        value = common.ArrayRecord(common.parameters_to_ndarrays(value))
    if isinstance(value, common.ArrayRecord):
        value = common.RecordDict({"model": value})
    fields, values = split(value or {})
    for field in fields:
        play.found[play.calls, part, prefix + field.name] = _plain(
            values[field.name] if field.name in values else value[field.record].get(field.key))


def _plain(value: Any) -> Any:
    """Returns numbers as an array of limited size, and anything else as a text."""
    try:
        array = np.asarray(value)
    except (TypeError, ValueError):
        return repr(value)
    if array.dtype.kind not in "biuf":
        return _LONG_NUMBER.sub(lambda number: f"{float(number[0]):.5g}", repr(value))
    if array.size <= SAMPLE:
        return array
    return array.ravel()[np.random.default_rng(0).integers(0, array.size, SAMPLE)]


def _differences(a: Play, b: Play, tolerance: float) -> set[_Key]:
    return {key for key in a.found.keys() | b.found.keys() if key[0] < min(a.calls, b.calls)
            and not _is_close(a.found.get(key), b.found.get(key), tolerance)}


def _is_close(a: Any, b: Any, tolerance: float) -> bool:
    a, b = np.asarray(a), np.asarray(b)
    if a.shape != b.shape or {a.dtype.kind, b.dtype.kind} - set("biuf"):
        return a.shape == b.shape and bool(np.all(a == b))
    precision = max(tolerance, 20 * float(np.finfo(a.dtype).eps) if a.dtype.kind == "f" else 0)
    # The mean of a mask may overflow or not, depending on the rounding.
    most = min(1e30, float(np.finfo(a.dtype).max) / 2) if a.dtype.kind == "f" else 1e30
    a, b = (np.asarray(one.astype(float).clip(-most, most)) for one in (a, b))
    scale = np.abs(a[np.abs(a) < most]).max(initial=0)
    # Adaptive optimizers magnify the rounding of the rare changes that are almost 0.
    allowed = a.size // 10_000 + (a.size >= 100)
    return bool((~np.isclose(a, b, 0, precision * scale, equal_nan=True)).sum() <= allowed)
