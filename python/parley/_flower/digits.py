"""Splits an array with huge or infinite values into parts that fit the one scale of a sum.

The parts are the array's fractions, and one array for each of its places: a digit in base 2^24, or
a count of infinities. python/FLOWER.md specifies them.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

import numpy as np

from .._wire import Array

BASE = 2.0 ** 24
DIGIT_SCALE = 2.0 ** 12  # A digit is divided by it, so that it neither dominates nor vanishes.
_PLUS, _MINUS = -1, -2  # the places of the infinities; NaN counts as both
PLACES = range(_MINUS, 43)


def places_of(array: Array) -> list[int]:
    """Returns the places that the array needs, or none if it fits as it is."""
    if not array.size or max(-float(array.min()), float(array.max())) < BASE:
        return []
    unusual = np.unique(array[~(np.abs(array.astype(np.float64)) < 1)]).astype(np.float64)
    largest = np.abs(unusual[np.isfinite(unusual)]).max(initial=1)
    return [place for place in range(_MINUS, math.frexp(largest)[1] // 24 + 1)
            if _part(unusual, place).any()]


def largest_ordinary(array: Array) -> float:
    """Returns the largest magnitude below BASE."""
    sizes = np.abs(np.asarray(array, np.result_type(array, np.float32)))
    return float(sizes.max(initial=0, where=sizes < BASE))


def parts_of(array: Array, places: Sequence[int]) -> Iterator[Array]:
    """`places` are those of the array, or none to leave it whole."""
    array = np.asarray(array, np.float64)
    yield np.fmod(_finite(array), 1) if places else array
    for place in places:
        yield _part(array, place)


def combine(sums: Sequence[Array], places: Sequence[int], weight: float) -> Array:
    """Returns the mean, given the weighted sums of the parts and the total weight."""
    mean = sums[0] / weight
    with np.errstate(all="ignore"):
        for total, place in zip(sums[1:], places):
            mean = mean + (total * DIGIT_SCALE / weight * BASE ** place if place >= 0 else
                           np.where(total > 0, np.inf if place == _PLUS else -np.inf, 0))
    return np.asarray(mean)


def _finite(array: Array) -> Array:
    return np.where(np.isfinite(array), array, 0)


def _part(array: Array, place: int) -> Array:
    if place < 0:
        return np.asarray(~(array < np.inf if place == _PLUS else array > -np.inf), np.float64)
    return np.asarray(np.fmod(np.trunc(_finite(array) / BASE ** place), BASE) / DIGIT_SCALE)
