"""Decides from rehearsals whether the mean is enough for a strategy, and with which weights.

Both public functions raise NeedsSingleReplies or Undecided.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable

import numpy as np

from .made_up import Scene, Spread
from .outline import Field, Weighting
from .rehearsal import MESSAGES, METRICS, Rehearsal, Undecided

_MAX_BLAMED = 20  # metrics that are tried as the cause of a difference
_UNLIKELY = {Spread.OUTLIER: "far more than the mean", Spread.ZERO: "0 or 1", Spread.NEGATIVE: "-1"}


class NeedsSingleReplies(Exception):
    """The text says why the strategy cannot work with means."""


def choose_weighting(rehearsal: Rehearsal, is_fixed: bool) -> Weighting:
    """Runs before a sum, and refuses only if no guess of the unknown metrics helps. If the step's
    weighting `is_fixed`, only its rounding may change."""
    step = rehearsal.step
    integers = frozenset(field.name for field in _metrics(rehearsal) if field.is_integer)
    guesses = [Scene()]  # Its integers are 0 or 1.
    if integers:
        guesses += [Scene(integers=100), *(Scene(equal=integers, integers=n) for n in (0, 1))]
    faults, modelless = [], None
    for guess in guesses:
        if not rehearsal.play(guess, 1).calls:  # It may stop at a low loss.
            guess = dataclasses.replace(guess, floats=3)
        if not (single := rehearsal.play(guess, 1)).calls:
            continue
        best = _search(rehearsal, guess, is_fixed)
        wide = dataclasses.replace(guess, spread=Spread.WIDE)
        if rehearsal.differences(guess, 1, best):
            faults.append((guess, best))
        elif rehearsal.differences(wide, 1, best):
            faults.append((wide, best))
        elif single.has_model or not step.call.trains:
            return best
        else:  # It may have dropped all replies because of a flag.
            modelless = modelless or best
    if faults and modelless is None:
        raise _refusal(rehearsal, faults[0][0], 1, faults[0][1])
    return modelless or step.weighting


def confirm(rehearsal: Rehearsal, later_rounds: int | None, warn: Callable[[str], None]) -> str:
    """Runs after a sum, with its means. Returns the exception with which both copies have ended
    the step, or "". With `later_rounds`, it also plays those, and unlikely replies."""
    step = rehearsal.step
    scenes = [(Spread.NEAR, 0), (Spread.WIDE, 1)]
    if any(not np.isfinite(group.means.get(field.name, 0)).all()
           for group in step.groups for field in _metrics(rehearsal)):
        scenes.insert(0, (Spread.NAN, 1))
    if later_rounds is not None:
        scenes += [(Spread.EXTREME, 1), (Spread.OUTLIER, 1), (Spread.ZERO, 1), (Spread.NEGATIVE, 0)]
        scenes += [(Spread.WIDE, later_rounds)] * (later_rounds > 1)
    for spread, rounds in scenes:
        scene = Scene(spread)
        differences = rehearsal.differences(scene, rounds, step.weighting)
        is_likely = spread in (Spread.NEAR, Spread.WIDE)
        if differences and (
                is_likely or differences[0][0] != METRICS and spread is not Spread.NEGATIVE):
            raise _refusal(rehearsal, scene, rounds, step.weighting)
        if differences and spread in _UNLIKELY:
            subjects = list(dict.fromkeys(_subject(*one) for one in differences))
            warn(f"{step.call.title} tests each node's values, so its {', '.join(subjects[:10])} "
                 f"will differ from Flower's if a node reports {_UNLIKELY[spread]}.")
        for place in rehearsal.traces(scene, rounds, step.weighting) if is_likely else ():
            warn(f"{step.call.title} puts other numbers than in Flower into "
                 f"{re.sub('[0-9]+', 'N', place) if place.startswith('the file') else place}, "
                 "because it gets means in place of single replies.")
        single, pooled = (rehearsal.play(scene, rounds, one) for one in (None, step.weighting))
        if single.is_cut_short:
            warn(f"The check of {step.call.title} had time for only {single.rounds} of {rounds} "
                 "later rounds, so it can miss a rule that counts a node's bad rounds.")
        if spread is Spread.OUTLIER and single.error and single.calls < pooled.calls:
            warn(f"In Flower, {step.call.title} raises {single.error.partition(':')[0]} if a node "
                 f"reports {_UNLIKELY[spread]}. With a secure sum, it continues.")
        if not (is_likely or spread is Spread.NAN) or single.calls == pooled.calls:
            continue
        if pooled.calls < single.calls and pooled.error and not pooled.rounds:
            raise NeedsSingleReplies(f"only with means does it raise {pooled.error}")
        if single.calls < pooled.calls and single.error and (not single.rounds or rounds > 1):
            raise Undecided(f"for some single replies that have these means, it raises "
                            f"{single.error}")
    if names := rehearsal.unweighted(Scene(), 0, step.weighting):
        warn(f"{step.call.title} needs the totals of {', '.join(names)}, so the means that it "
             "reports of them are not weighted by examples, as they are in Flower.")
    first = rehearsal.play(Scene(scenes[0][0]), scenes[0][1])
    return "" if first.calls else first.error


def _metrics(rehearsal: Rehearsal) -> list[Field]:
    step = rehearsal.step
    return [one for one in step.fields if not one.is_array and one.name != step.weighting.by]


def _search(rehearsal: Rehearsal, scene: Scene, is_fixed: bool) -> Weighting:
    def faults(weighting: Weighting, scene: Scene = scene) -> tuple[int, ...]:
        return (abs(rehearsal.play(scene, 1).calls - rehearsal.play(scene, 1, weighting).calls),
                len(rehearsal.differences(scene, 1, weighting)),
                sum(rehearsal.traces(scene, 1, weighting).values()),
                len(rehearsal.unweighted(scene, 1, weighting)))

    def only(*names: str) -> Scene:
        # The weights of a field matter only if the nodes differ in it, so each is found alone.
        others = {field.name for field in fields} - {best.by, *names}
        return dataclasses.replace(scene, equal=scene.equal | others)

    best, fields = rehearsal.step.weighting, rehearsal.step.fields
    if not any(faults(best)):
        return best
    arrays = [field for field in fields if field.is_array]
    roundings = [best.rounds, *[not best.rounds] * any(one.is_integer for one in arrays)]
    plainness = [False, True] if arrays and not is_fixed else [best.plain_arrays]
    best = min((dataclasses.replace(best, plain_arrays=plain, rounds=rounds)
                for plain in plainness for rounds in roundings),
               key=lambda one: faults(one, only(*(field.name for field in arrays))))
    metrics = [] if is_fixed or not best.by else _metrics(rehearsal)
    for plain in (metrics[:0], [one for one in metrics if one.is_integer], metrics):
        usual = dataclasses.replace(best, plain=(*best.plain, *(field.name for field in plain)))
        if not any(faults(usual)):
            return usual
    for field in metrics:
        alone = dataclasses.replace(only(field.name), integers=max(scene.integers, 0.6))
        other = dataclasses.replace(best, plain=(*best.plain, field.name))
        if any(faults(best, alone)) and faults(other, alone) < faults(best, alone):
            best = other
    return best


def _subject(part: str, name: str) -> str:
    return f"{part} {name or 'loss'}" if part == METRICS else part


def _refusal(rehearsal: Rehearsal, scene: Scene, rounds: int, weighting: Weighting) -> Exception:
    """Returns the exception for copies that differ, with the metric that causes it."""
    def is_cause(*fields: Field) -> bool:
        equal = scene.equal | {field.name for field in fields}
        return not rehearsal.differences(dataclasses.replace(scene, equal=equal), rounds, weighting)

    part, name = rehearsal.differences(scene, rounds, weighting)[0]
    subject = ("in later rounds, " * (rounds > 1) + f"its {_subject(part, name)} depend"
               + "s" * (part != MESSAGES))
    if scene.spread is Spread.NAN:
        return NeedsSingleReplies(f"{subject} on which nodes have a metric that is not finite")
    if any(field.key == name for group in rehearsal.step.groups for field in group.unsent):
        return NeedsSingleReplies(f"{subject} on a value that only some nodes report")
    scalars = [field for field in rehearsal.step.fields if not field.is_array]
    scalars.sort(key=lambda field: field.name == weighting.by)
    whole = [field for field in _metrics(rehearsal) if field.is_integer and field.type != "bool"
             and all(np.all(group.means.get(field.name, 0.5) % 1 == 0)
                     for group in rehearsal.step.groups)]
    causes = next(([field] for field in scalars[:_MAX_BLAMED] if is_cause(field)),
                  whole if len(whole) > 1 and is_cause(*whole) else [])
    keys = ", ".join(field.key for field in causes)
    if causes and set(causes) <= set(whole):
        return Undecided(f"{subject} on each node's {keys}, and a sum does not show whether all "
                         "nodes have the same")
    return NeedsSingleReplies(
        f"{subject} on single replies" + f" (their {keys})" * bool(causes)
        + (", as a minimum does, or weights them in a second way" if part == METRICS
           else ", and not only on their mean"))
