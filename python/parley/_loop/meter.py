"""What a site measures of its loop from one update to the next."""

from __future__ import annotations

import collections
import logging
import math
import time
from collections.abc import Mapping
from typing import Any

import torch

from .ranks import Ranks


def tokens_in(batch: Any) -> Any:
    """Returns None unless the batch has an attention mask, or starts with token IDs."""
    if isinstance(batch, Mapping):
        mask: Any = batch.get("attention_mask")
        if torch.is_tensor(mask) and mask.dim() <= 2:
            return mask.count_nonzero()
        batch = batch.get("input_ids")
    elif isinstance(batch, (tuple, list)) and batch:
        batch = batch[0]
    return batch.numel() if torch.is_tensor(batch) and not batch.is_floating_point() else None


class Meter:
    """The names of its metrics are those of common/report/loop_figures.h."""

    def __init__(self, has_waited: bool = False) -> None:
        """`has_waited` says whether its time includes the wait for a round's result."""
        self.steps = 0
        self.busy_seconds = 0.0
        self._has_waited = has_waited
        self._began = time.monotonic()
        self._sums: collections.defaultdict[str, Any] = collections.defaultdict(int)
        self._counts: collections.Counter[str] = collections.Counter()

    def add(self, **values: Any) -> None:
        for name, value in values.items():
            if value is not None:
                if name == "validation_loss":  # Only the latest counts.
                    self._sums[name] = self._counts[name] = 0
                self._sums[name] += value.detach().float() if torch.is_tensor(value) else value
                self._counts[name] += 1

    def read(self, ranks: Ranks) -> tuple[float, dict[str, float]]:
        """Returns the tokens and the metrics of all ranks together."""
        seconds = max(time.monotonic() - self._began, self.busy_seconds, 1e-9)
        sums: collections.defaultdict[str, float] = collections.defaultdict(float)
        counts: collections.Counter[str] = collections.Counter()
        for own, count in ranks.gather(({k: float(v) for k, v in self._sums.items()},
                                        self._counts)):
            counts += count
            for name, value in own.items():
                sums[name] += value
        tokens = sums.pop("tokens", 0)
        metrics = {name: total / counts[name] for name, total in sums.items()}
        metrics["step_seconds"] = self.busy_seconds / max(self.steps, 1)
        if tokens:
            metrics["tokens_per_second"] = tokens / seconds
        if self._has_waited:
            metrics["idle_share"] = 1 - self.busy_seconds / seconds
        for name in [name for name, value in metrics.items() if not math.isfinite(value)]:
            logging.getLogger("parley").warning("this round's %s is %s", name, metrics.pop(name))
            metrics["loss_not_finite"] = 1
        return tokens, metrics
