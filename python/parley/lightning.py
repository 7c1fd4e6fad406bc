"""Make a Lightning Trainer a site of a run with `loop`."""

from __future__ import annotations

import importlib
import logging
import math
import re
import sys
from typing import Any

import torch

from ._loop.meter import tokens_in
from ._loop.schedule import Schedule, counts_steps, seek
from ._loop.site import Site
from ._version import require

# Lightning is published under two names, whose classes cannot be mixed.
_lightning: Any = (sys.modules.get("lightning.pytorch") or sys.modules.get("pytorch_lightning")
                   or importlib.import_module("lightning.pytorch"))
OLDEST = "2.4"
require("Lightning", _lightning.__version__, OLDEST)


class Callback(_lightning.Callback):  # type: ignore[misc]
    """Joins the run when training begins, and stops training when the run finishes.

    It counts the steps of the last optimizer. The Trainer's step count and learning rate follow
    the run's position.

    Attributes:
        site: The parley.torch.Site, once training has begun.

    Example:
        trainer = lightning.Trainer(callbacks=[parley.lightning.Callback(kit="north/member.kit")])
    """

    site: Site

    def __init__(self, **options: Any) -> None:
        """The options are those of parley.torch.Site."""
        self._options = options
        self._covers_run = False  # The Trainer has planned enough steps for the whole run.
        self._stale: set[str] = set()  # the checkpoints from before the latest batch

    def on_train_start(self, trainer: Any, module: Any) -> None:
        tuners = [callback for callback in trainer.callbacks
                  if isinstance(callback, _lightning.callbacks.BaseFinetuning)]
        if any(base.__name__.endswith("WeightAveraging") for callback in trainer.callbacks
               for base in type(callback).__mro__):
            logging.getLogger("parley").warning(
                "with weight averaging, the checkpoints and the final module have this site's own "
                "average; the run's result is in the site's folder")
        epoch = math.ceil(min(trainer.num_training_batches, sys.maxsize)
                          / trainer.accumulate_grad_batches)
        # With manual optimization, only the module knows when its schedulers step.
        schedules = [Schedule(one.scheduler, one.frequency * (epoch if one.interval == "epoch"
                                                              else 1))
                     for one in trainer.lr_scheduler_configs if counts_steps(one.scheduler)
                     and (one.interval == "step" or trainer.num_training_batches < math.inf)
                     ] if module.automatic_optimization else None
        defaults: dict[str, Any] = {"scheduler": schedules, "with_frozen": bool(tuners)}
        self.site = Site(module, trainer.optimizers[-1], **{**defaults, **self._options})
        planned = min(trainer.max_epochs * epoch if trainer.max_epochs > 0 else math.inf,
                      trainer.max_steps // len(trainer.optimizers) if trainer.max_steps > 0
                      else math.inf)
        self.site.check_steps(planned - self.site.step)
        self._covers_run = planned >= self.site.total_steps
        self._move(trainer, module)
        progress = trainer.fit_loop.epoch_progress.current
        if trainer.ckpt_path is None and not self.site.finished:
            for done in range(trainer.current_epoch, self.site.step // epoch):
                for tuner in tuners:  # They act at the start of certain epochs.
                    seek(schedules or (), done * epoch)
                    tuner.on_train_epoch_start(trainer, module)
                progress.ready = progress.started = done + 1
                progress.processed = progress.completed = done + 1
            seek(schedules or (), self.site.step)

    def _move(self, trainer: Any, module: Any) -> None:
        if self.site.finished:
            return
        loop = trainer.fit_loop.epoch_loop
        progress = (loop.automatic_optimization.optim_progress.optimizer.step
                    if module.automatic_optimization
                    else loop.manual_optimization.optim_step_progress)
        progress.total.completed = self.site.step * len(trainer.optimizers)

    def on_train_batch_start(self, trainer: Any, module: Any, batch: Any, index: int) -> None:
        self.site.record(tokens=tokens_in(batch))
        self._stale = {getattr(one, "best_model_path", "") for one in trainer.checkpoint_callbacks}

    def on_before_backward(self, trainer: Any, module: Any, loss: torch.Tensor) -> None:
        loss = loss.detach().float() * trainer.accumulate_grad_batches
        if (scaler := getattr(trainer.precision_plugin, "scaler", None)) is not None:
            loss = loss / scaler.scale(torch.ones_like(loss))
        self.site.record(loss=loss)

    def on_train_batch_end(self, trainer: Any, module: Any, *_: Any) -> None:
        if len(trainer.optimizers) == 1:
            self._move(trainer, module)
        if trainer.is_last_batch and trainer.current_epoch + 1 == trainer.max_epochs:
            if self._covers_run and not self.site.finished:  # A restart has cost some steps.
                trainer.fit_loop.max_epochs += 1
            else:
                self.site._complete()  # The result must be there before the last checkpoint.
        elif 0 < trainer.max_steps <= trainer.global_step:
            self.site._complete()
        trainer.should_stop |= self.site.finished

    def on_validation_end(self, trainer: Any, module: Any) -> None:
        for name, value in trainer.callback_metrics.items() if hasattr(self, "site") else ():
            if re.fullmatch(r"(e?val|valid|validation)[_/]loss|loss[_/]val", name):
                return self.site.record(validation_loss=value)

    def on_train_end(self, trainer: Any, module: Any) -> None:
        is_late = not self.site.finished
        self.site._complete()
        for saver in trainer.checkpoint_callbacks if self.site.finished else ():
            if not isinstance(saver, _lightning.callbacks.ModelCheckpoint):
                continue
            if (is_late or saver._last_global_step_saved != trainer.global_step
                    or saver.monitor is None and saver.best_model_path in self._stale):
                metrics = saver._monitor_candidates(trainer)
                if saver.monitor is None:
                    saver._save_topk_checkpoint(trainer, metrics)
                saver._save_last_checkpoint(trainer, metrics)
            if saver.monitor is not None:
                logging.getLogger("parley").warning(
                    "the checkpoint with the best %s may have this site's own model; the run's "
                    "result is in the module, and in last.ckpt with save_last=True", saver.monitor)

    def on_fit_end(self, trainer: Any, module: Any) -> None:
        if hasattr(self, "site"):
            self.site.close()  # It warns if another callback has changed the module.

    def on_exception(self, trainer: Any, module: Any, error: BaseException) -> None:
        if hasattr(self, "site"):
            self.site.__exit__(None, error, None)
