"""Make a Lightning Trainer a site of a run with `loop`."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Mapping
from typing import Any

import torch

from ._loop.site import Site

# Lightning is published under two names, whose classes cannot be mixed.
_lightning: Any = (sys.modules.get("lightning.pytorch") or sys.modules.get("pytorch_lightning")
                   or importlib.import_module("lightning.pytorch"))


class Callback(_lightning.Callback):  # type: ignore[misc]
    """Joins the run when training begins, and stops training when the run finishes.

    It counts the steps of the last optimizer.

    Attributes:
        site: The parley.torch.Site, once training has begun.

    Example:
        trainer = lightning.Trainer(callbacks=[parley.lightning.Callback(kit="north/member.kit")])
    """

    site: Site

    def __init__(self, **options: Any) -> None:
        """The options are those of parley.torch.Site."""
        self._options = options

    def on_train_start(self, trainer: Any, module: Any) -> None:
        self.site = Site(module, trainer.optimizers[-1], **self._options)

    def on_train_batch_start(self, trainer: Any, module: Any, batch: Any, index: int) -> None:
        if self.site.counts_tokens:
            self.site.record(tokens=_tokens_in(batch))

    def on_before_backward(self, trainer: Any, module: Any, loss: torch.Tensor) -> None:
        self.site.record(loss=loss.detach() * trainer.accumulate_grad_batches)

    def on_train_batch_end(self, trainer: Any, *_: Any) -> None:
        trainer.should_stop |= self.site.finished

    def on_train_end(self, trainer: Any, module: Any) -> None:
        self.site.close()

    def on_exception(self, trainer: Any, module: Any, error: BaseException) -> None:
        if hasattr(self, "site"):
            self.site.__exit__(None, error, None)


def _tokens_in(batch: Any) -> Any:
    """Returns None unless the batch has an attention mask, or starts with token IDs."""
    if isinstance(batch, Mapping):
        if "attention_mask" in batch:
            return batch["attention_mask"].count_nonzero()
        batch = batch.get("input_ids")
    elif isinstance(batch, (tuple, list)):
        batch = batch[0]
    return batch.numel() if torch.is_tensor(batch) and not batch.is_floating_point() else None
