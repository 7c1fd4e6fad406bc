"""Make a Hugging Face Trainer a site of a run with `loop`."""

from __future__ import annotations

from typing import Any

from transformers import TrainerCallback

from ._loop.site import Site


class Callback(TrainerCallback):  # type: ignore[misc]
    """Joins the run when training begins, and stops training when the run finishes.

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

    def on_train_begin(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        if args.load_best_model_at_end:
            raise ValueError("load_best_model_at_end would replace the run's result with one of "
                             "this site's checkpoints; remove it")
        if hasattr(self, "site"):  # The Trainer does not report an exception to its callbacks.
            self.site.close()
        self.site = Site(parts["model"], parts["optimizer"], **self._options)
        self._tokens = state.num_input_tokens_seen
        if self.site.counts_tokens and args.include_num_input_tokens_seen in ("no", False):
            args.include_num_input_tokens_seen = "non_padding"

    def on_pre_optimizer_step(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        # The Trainer has already added up the tokens of all ranks.
        self.site.record(tokens=(state.num_input_tokens_seen - self._tokens) / args.world_size)
        self._tokens = state.num_input_tokens_seen

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self.site.finished:  # The Trainer does the same after its own last step.
            control.should_training_stop = True
            control.should_save |= args.save_strategy == "steps"

    def on_log(self, args: Any, state: Any, control: Any, logs: Any, **_: Any) -> None:
        if "loss" in logs:
            self.site.record(loss=float(logs["loss"]))

    def on_train_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self.site.close()
