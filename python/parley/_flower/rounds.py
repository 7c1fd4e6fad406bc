"""Divides a ServerApp's messages into rounds, for the live page and the report only."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from .._flower_app import EVALUATION_NAMES, TRAINING_NAMES, add_measures
from .progress import category_of

_ROUND_KEYS = ("server-round", "server_round")
_WEIGHT_KEYS = ("num-examples", "num_examples")
_KINDS = {"train": ("training", TRAINING_NAMES), "evaluate": ("evaluation", EVALUATION_NAMES)}
_MAX_METRICS, _MAX_NAME = 1000, 128  # as for the metrics of Parley's own rounds


class Rounds:
    """Follows the messages and replies of a run. Not thread-safe."""

    def __init__(self) -> None:
        self._label = ""  # the app's own name for the current round
        self._answered = False
        self._sums: dict[str, dict[str, tuple[float, float]]] = {"train": {}, "evaluate": {}}

    def begins_round(self, message: Any) -> bool:
        """Returns whether the current round ends before this message."""
        label = message.metadata.group_id or next(
            (str(record[key]) for record in message.content.config_records.values()
             for key in _ROUND_KEYS if key in record), "")
        if not label:
            return self._answered and category_of(message) != "evaluate"
        earlier, self._label = self._label, label
        return earlier not in ("", "0", label)  # Round 0 only asks for the initial model.

    def add(self, reply: Any) -> None:
        self._answered = True
        if reply.has_content():
            self.add_metrics(category_of(reply), reply.content)

    def add_metrics(self, category: str, content: Any) -> None:
        if (sums := self._sums.get(category)) is None:
            return
        # A NumPyClient's metrics travel in a ConfigRecord.
        records = [*content.metric_records.values(),
                   *(record for name, record in content.config_records.items()
                     if name.endswith("res.metrics"))]
        metrics = reportable({key: value for record in records for key, value in record.items()})
        weight = next((metrics.pop(key) for key in _WEIGHT_KEYS if key in metrics), 1.0)
        for name, value in metrics.items():
            if weight > 0 and (name in sums or len(sums) < _MAX_METRICS):
                total, weights = sums.get(name, (0.0, 0.0))
                sums[name] = total + weight * value, weights + weight

    def end(self) -> dict[str, dict[str, float]]:
        """Ends the round, and returns the fields of a BridgeStep.Round."""
        results = {}
        for category, (field, names) in _KINDS.items():
            sums, self._sums[category] = self._sums[category], {}
            results[field] = measured({name: total / weights
                                       for name, (total, weights) in sums.items()}, names)
        self._answered = False
        return results


def reportable(metrics: Mapping[str, Any]) -> dict[str, float]:
    """Returns the metrics that metrics.jsonl can hold."""
    return {name: float(value) for name, value in metrics.items()
            if isinstance(value, (int, float)) and math.isfinite(value)
            and 0 < len(name.encode()) <= _MAX_NAME and name != "confusion"}


def measured(metrics: dict[str, float], names: Mapping[str, str]) -> dict[str, float]:
    """Adds the loss and the accuracy, as a fraction, if the app has other `names` for them."""
    add_measures(metrics, names)
    accuracy = metrics.pop("accuracy", math.nan)
    if 0 <= accuracy <= 100:
        metrics["accuracy"] = accuracy / 100 if accuracy > 1 else accuracy
    return metrics
