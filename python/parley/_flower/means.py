"""A site's term of a secure sum, and the means that follow from the sum of such terms."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Mapping, Sequence

import numpy as np

from .._wire import Array
from . import digits
from .outline import Field, Values, Weighting, summed, summed_exactly

_TINY = 1 / digits.BASE
_MANY = 1 << 14  # more than there are nodes
_TOLERANCE = 1e-4  # the relative error from which an array counts as imprecise


@dataclasses.dataclass
class Means:
    """Attributes:
        values: The mean of each field.
        stand_ins: The values of each node's stand-in. They are the means, except that counts are
            dealt out in whole numbers.
        imprecise: The largest possible error of each field that the rounding may have spoilt.
    """

    values: Values
    stand_ins: list[Values]
    imprecise: dict[str, float]


class Terms:
    """The layout of one sum. `places` is as in Question.

    Attributes:
        scalars, elements: The sizes of a term's two parts.
    """

    def __init__(self, fields: Iterable[Field], weighting: Weighting,
                 places: Mapping[str, Sequence[int]]) -> None:
        fields = summed(fields)
        self._weighting = weighting
        self._exact = summed_exactly(fields)
        self._scaled = {field: places.get(field.name, ())
                        for field in fields if field not in self._exact}
        self.scalars = 2 * sum(field.size for field in self._exact)
        self.elements = sum(field.size * (1 + len(own)) + 1
                            for field, own in self._scaled.items())

    def of(self, values: Values) -> Array:
        """Returns one node's scalars, followed by its vector."""
        def weighted(field: Field, array: Array) -> Array:
            by = self._weighting.weight_of(field)
            with np.errstate(all="ignore"):
                return np.ravel(np.multiply(array, float(values[by]) if by else 1, dtype=float))

        numbers = np.concatenate([np.zeros(0), *(weighted(field, values[field.name])
                                                 for field in self._exact)])
        above, below = ~(numbers < 1e280), ~(numbers > -1e280)
        parts = [np.where(above | below, 0, numbers), above + _MANY * below]
        for field, places in self._scaled.items():
            array = values[field.name]
            parts += [weighted(field, part) if place >= 0 else part.ravel()
                      for place, part in zip((0, *places), digits.parts_of(array, places))]
            # This tells a lost array from one of zeros.
            parts.append(np.array([_TINY * (0 < digits.largest_ordinary(array) < _TINY)]))
        return np.concatenate(parts)

    def means(self, total: Array, nodes: int, unit: float = 0) -> Means:
        """`total` is the sum of the terms, whose vectors were rounded to multiples of `unit`."""
        numbers, counts, vector = np.split(total, [self.scalars // 2, self.scalars])
        below, above = np.divmod(np.rint(counts), _MANY)
        numbers = np.select([(above > 0) & (below > 0), above > 0, below > 0],
                            [np.nan, np.inf, -np.inf], numbers)
        totals, means = {}, Means({}, [{} for _ in range(nodes)], {})
        for field in self._exact:
            totals[field.name], numbers = np.split(numbers, [field.size])
        for field in (*self._exact, *self._scaled):
            by = self._weighting.weight_of(field)
            weight = (float(totals[by][0]) or 1) if by else nodes
            if (places := self._scaled.get(field)) is None:
                mean = totals[field.name] / weight
            else:
                *sums, vector = np.split(vector, field.size * np.arange(1, len(places) + 2))
                tiny, vector = np.split(vector, [1])
                mean, error = digits.combine(sums, places, weight), nodes * unit / 2 / weight
                size = digits.largest_ordinary(mean) if places else np.abs(mean).max(initial=0)
                error *= digits.DIGIT_SCALE if 0 in places and size >= 1 else 1
                if field.size and error > (_TOLERANCE * size if size or tiny.any() else _TINY):
                    means.imprecise[field.name] = error
            self._add(field, mean.reshape(field.shape), means)
        return means

    def _add(self, field: Field, mean: Array, means: Means) -> None:
        nodes, kind = len(means.stand_ins), np.dtype(field.type).kind
        is_count = kind != "f" and not field.is_array and bool(np.isfinite(mean).all())
        if kind == "f":
            mean = mean.astype(field.type)
        elif self._weighting.rounds if field.is_array else (
                is_count and np.allclose(mean, np.rint(mean), 1e-14, 0)):
            mean, is_count = np.asarray(np.rint(mean)).astype(field.type), False
        means.values[field.name] = mean
        deals = is_count and not self._weighting.weight_of(field)
        for i, values in enumerate(means.stand_ins):
            values[field.name] = (np.asarray((np.rint(mean * nodes) + i) // nodes).astype(np.int64)
                                  if deals else mean)
