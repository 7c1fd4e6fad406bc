"""Notices a client of parley.run() whose rows are on another scale than the others'.

The coordinator's guard cannot, if the optimizer is one like Adam, whose steps have the same length
on any scale. Tables have a similar check in their survey, which Python clients do not take.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

MOST_ROWS = 50  # This is enough for a median, and quick for many clients.
_FEWEST_ROWS = 10
# One column may rightly differ much more between sites than the largest of several.
_FEWEST_COLUMNS = 3
_FACTOR_OF_MANY, _FACTOR_OF_FEW = 24, 300
_FACTOR_OF_TARGETS = 8  # It must hold for both their mean and their deviation.

Sample = Mapping[str, Any]  # Some rows of a client's arrays, by what they are, such as "inputs".


def is_guarded(config: Any) -> bool:
    """Returns whether a run file, with or without its defaults, guards against other units."""
    if config.privacy.HasField("dp") or config.HasField("faults"):
        return False
    return all(one.leave_out_outliers or not one.HasField("leave_out_outliers")
               for one in (config.aggregation, config.gossip))


def check_scales(samples: Mapping[str, Sample], setting: str) -> None:
    """Raises RuntimeError, as a failed run does, if two clients' rows must have other units."""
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
        if ratio > factor or what == "targets" and _are_scaled(samples[low][what],
                                                               samples[high][what]):
            raise RuntimeError(
                f"the clients have different units: the {what} of a typical row are about "
                f"{ratio:.0f} times as large at {high} as at {low}; scale the data "
                "of all clients alike or, if it is right, "
                f"set {setting}.leave_out_outliers to false")


def _are_scaled(low: Any, high: Any) -> bool:
    """Returns whether two clients' targets lie apart, and one's are a multiple of the other's."""
    if low.size != len(low) or low.std() == 0:
        return False
    is_apart = abs(high.mean() - low.mean()) > 1.3 * (low.std() + high.std())
    return bool(is_apart and abs(high.mean()) > _FACTOR_OF_TARGETS * abs(low.mean())
                and high.std() > _FACTOR_OF_TARGETS * low.std() and abs(low.mean()) > low.std())
