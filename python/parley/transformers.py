"""Make a Hugging Face Trainer a site of a run with `loop`."""

from __future__ import annotations

import math
import sys
import traceback
from typing import Any

import torch
import transformers

from ._loop.meter import tokens_in
from ._loop.schedule import counts_steps
from ._loop.site import Site
from ._version import require

OLDEST = "4.51"
require("transformers", transformers.__version__, OLDEST)


class Callback(transformers.TrainerCallback):  # type: ignore[misc]
    """Joins the run when training begins, and stops training when the run finishes.

    The Trainer's step count and learning rate follow the run's position.

    Attributes:
        site: The parley.torch.Site, once training has begun.

    Example:
        trainer.add_callback(parley.transformers.Callback(kit="north/member.kit"))
    """

    site: Site

    def __init__(self, **options: Any) -> None:
        """The options are those of parley.torch.Site."""
        self._options = options
        self._tokens = 0
        self._skipped = False
        self._counted = False  # The site has this step's tokens.
        self._highest = 0  # No checkpoint has a higher step.
        self._loss: Any = None  # of the batches since the last optimizer step
        self._trainer: Any = None

    def on_train_begin(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        if args.load_best_model_at_end:
            raise ValueError("load_best_model_at_end would replace the run's result with one of "
                             "this site's checkpoints; remove it")
        if hasattr(self, "site"):  # The Trainer does not report an exception to its callbacks.
            self.site._leave()
        scheduler = parts["lr_scheduler"]
        self.site = Site(parts["model"], parts["optimizer"],
                         scheduler if counts_steps(scheduler) else [], **self._options)
        try:
            epoch = math.ceil(len(parts["train_dataloader"]) / args.gradient_accumulation_steps)
        except TypeError:  # It has no length.
            epoch = state.max_steps
        self.site.check_steps(min(state.max_steps - self.site.step,
                                  state.num_train_epochs * epoch - state.global_step))
        self._attach()
        self._highest = state.global_step
        if not self.site.finished:
            self._move(state, self.site.step)
        self._tokens = state.num_input_tokens_seen
        if self.site.counts_tokens and args.include_num_input_tokens_seen in ("no", False):
            args.include_num_input_tokens_seen = "non_padding"

    def _attach(self) -> None:
        """Callbacks get neither the Trainer nor its batches, and a loss only if it is logged."""
        trainer = next(frame.f_locals["self"] for frame, _ in traceback.walk_stack(sys._getframe())
                       if isinstance(frame.f_locals.get("self"), transformers.Trainer))
        if trainer is self._trainer:
            return
        self._trainer, inner = trainer, trainer.training_step

        def training_step(model: Any, inputs: Any, *more: Any, **named: Any) -> Any:
            tokens = tokens_in(inputs)
            # Older Trainers count the padding despite this setting.
            self._counted = not self.site.counts_tokens or (
                trainer.args.include_num_input_tokens_seen == "non_padding"
                and torch.is_tensor(tokens))  # They come from an attention mask.
            if self._counted:
                self.site.record(tokens=tokens)
            loss = inner(model, inputs, *more, **named)
            self._loss = loss if self._loss is None else self._loss + loss
            return loss

        trainer.training_step = training_step

    def _move(self, state: Any, step: int) -> None:
        # The Trainer divides its losses by the steps since these.
        for name in ("_globalstep_last_logged", "_initial_global_step"):
            setattr(self._trainer, name, getattr(self._trainer, name, 0) + step - state.global_step)
        state.global_step = step

    def on_pre_optimizer_step(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self.site.record(loss=self._loss)
        if not self._counted:  # The Trainer has already added up those of all ranks.
            self.site.record(tokens=(state.num_input_tokens_seen - self._tokens) / args.world_size)
        self._tokens, self._loss = state.num_input_tokens_seen, None

    def on_optimizer_step(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self._skipped = self.site.step == state.global_step  # as after an overflow in fp16
        if not self.site.finished:
            self._move(state, self.site.step - 1)  # The Trainer counts this step next.

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._skipped:
            control.should_save = control.should_evaluate = False
        if control.should_training_stop or state.epoch >= state.num_train_epochs:
            self.site._complete()  # The result must be there before the last checkpoint.
        self._highest = max(self._highest, state.global_step)
        if self.site.finished:
            self._move(state, self._highest)  # The result's checkpoint must be the last.
            # The Trainer does the same after its own last step.
            control.should_training_stop = True
            control.should_save |= args.save_strategy == "steps"

    def on_evaluate(self, args: Any, state: Any, control: Any, metrics: Any, **_: Any) -> None:
        for name, value in metrics.items() if hasattr(self, "site") else ():
            if name.startswith("eval_") and name.endswith("_loss"):
                return self.site.record(validation_loss=metrics.get("eval_loss", value))

    def on_train_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self.site._complete()
        if state.epoch >= state.num_train_epochs:  # Repeated steps may have used up the data.
            self.site.check_steps(0)
        self.site.close()
