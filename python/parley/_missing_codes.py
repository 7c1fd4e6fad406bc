"""Notices a code for missing values, such as -999, among the numbers of a client's arrays.

A few of them ruin a model, but need not make the site's update stand out. Tables have this check in
their survey, which Python clients do not take.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np

from ._scales import Sample, is_guarded

_CODES = (-99999, -9999, -999, -99, -9, 99, 999, 9999, 99999, 999999)
_FEWEST_VALUES = 12  # Fewer different numbers may be levels, of which a code is one.
_LEAST_GAP = 3  # Between a code and the other values, in multiples of their range.


def find_codes(arrays: Sample) -> str | None:
    """Describes the first code in those of the arrays that are tables or single columns."""
    for what, values in arrays.items():
        if values.ndim > 2 or not values.size:
            continue
        table = values.reshape(len(values), -1)
        suspects = np.isin(table.min(axis=0), _CODES) | np.isin(table.max(axis=0), _CODES)
        for index in np.flatnonzero(suspects):
            distinct = np.unique(table[:, index]).astype(float)
            rest = distinct[~np.isin(distinct, _CODES)]
            if len(rest) < _FEWEST_VALUES:
                continue
            gap = _LEAST_GAP * np.ptp(rest)
            apart = distinct[(distinct < rest[0] - gap) | (distinct > rest[-1] + gap)]
            if len(apart):
                place = f"column {index} of its {what} has" if table.shape[1] > 1 else (
                    f"its {what} have")
                return f"{place} the value {apart[0]:g} far from all others"
    return None


def refuse_codes(config: Any, find: Callable[[], str | None]) -> None:
    """`find` gives the result of find_codes."""
    if is_guarded(config) and (found := find()):
        setting = "gossip" if config.HasField("gossip") else "aggregation"
        raise ValueError(f"this client's data seems to have a code for missing values: {found}. "
                         "Fill in or remove those values or, if the model expects them, "
                         f"set {setting}.leave_out_outliers to false")
