"""Notices a client of parley.run() whose rows are on another scale than the others'.

The coordinator's guard cannot, if the optimizer is one like Adam, whose steps have the same length
on any scale. Tables have a similar check in their survey, which Python clients do not take.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

MOST_ROWS = 50  # This is enough for a median, and quick for many clients.
MOST_SLOW_CLIENTS = 32  # Of more, only the rows that are in arrays are compared.
_FEWEST_ROWS = 10
# One column may rightly differ much more between sites than the largest of several.
_FEWEST_COLUMNS = 3
_FACTOR_OF_MANY, _FACTOR_OF_FEW = 24, 300
# Other rows change the size or the spread of targets, and another unit changes both.
_FACTOR_OF_SIZE, _FACTOR_OF_SPREAD = 4, 8
_SPREADS_APART = 8  # Of targets with an offset. That is about eleven deviations.
# A standardized row's largest input is below the first, and hardly ever reaches the second.
_STANDARDIZED, _UNSCALED = 4, 16

Sample = Mapping[str, Any]  # Some rows of a client's arrays, by what they are, such as "inputs".


def is_guarded(config: Any) -> bool:
    """Returns whether a run file, with or without its defaults, guards against other units."""
    if config.privacy.HasField("dp") or config.HasField("faults"):
        return False
    return all(one.leave_out_outliers or not one.HasField("leave_out_outliers")
               for one in (config.aggregation, config.gossip))


def check_scales(samples: Mapping[str, Sample], setting: str) -> None:
    """Raises RuntimeError, as a failed run does, if two clients' rows must have other units."""
    advice = ("scale the data of all clients alike or, if it is right, "
              f"set {setting}.leave_out_outliers to false")
    sizes: dict[tuple[str, int], dict[str, float]] = {}
    for name, sample in samples.items():
        for what, rows in sample.items():
            if len(rows) < _FEWEST_ROWS or rows.size == 0:
                continue
            table = np.abs(rows.reshape(len(rows), -1))
            if (size := float(np.median(table.max(axis=1)))) > 0:
                factor = _FACTOR_OF_MANY if table.shape[1] >= _FEWEST_COLUMNS else _FACTOR_OF_FEW
                sizes.setdefault((what, factor), {})[name] = size
    for (what, factor), by_client in sizes.items():
        order = sorted(by_client, key=by_client.__getitem__)
        low, high = order[0], order[-1]
        ratio = by_client[high] / by_client[low]
        if what == "targets":
            is_odd = ratio > _FACTOR_OF_SIZE and _spreads_differ(samples[low][what],
                                                                 samples[high][what])
        else:
            is_odd = (factor == _FACTOR_OF_MANY and by_client[low] < _STANDARDIZED
                      and by_client[high] >= _UNSCALED)
        if what == "targets" and _lie_apart(samples[low][what], samples[high][what]):
            raise RuntimeError(
                f"the clients seem to have different units: the targets at {high} lie far from all "
                f"at {low}, as kelvins do from degrees Celsius; {advice}")
        if ratio > factor or is_odd:
            raise RuntimeError(
                f"the clients seem to have different units: the {what} of a typical row are about "
                f"{ratio:.0f} times as large at {high} as at {low}; {advice}")


def _lie_apart(low: Any, high: Any) -> bool:
    """Returns whether two clients' targets have alike spreads, but medians many of them apart."""
    narrow, wide = sorted(_spread(rows) for rows in (low, high))
    distance = abs(float(np.median(high) - np.median(low)))
    is_single = low.size == len(low)
    return is_single and 0 < wide < _FACTOR_OF_SIZE * narrow and distance > _SPREADS_APART * wide


def _spread(rows: Any) -> float:
    return float(np.ptp(np.quantile(rows, [0.25, 0.75])))


def _spreads_differ(low: Any, high: Any) -> bool:
    """Returns whether the interquartile range of one client's targets is many times another's."""
    return low.size == len(low) and 0 < _FACTOR_OF_SPREAD * _spread(low) < _spread(high)
