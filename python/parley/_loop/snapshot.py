"""The optimizer state from which a restarted site continues."""

from __future__ import annotations

import logging
import pathlib
import time

import torch

from .._task_state import replacing
from .._torch_optimizer_state import read_state
from .ranks import Ranks, is_finite

_log = logging.getLogger("parley")
_FAST_SAVE_SECONDS = 0.25  # A slower snapshot is not taken in every round,
_MAX_TIME_FRACTION = 0.02  # but takes at most this share of the time.


def has_stepped(optimizer: torch.optim.Optimizer) -> bool:
    return any(state.get("step", 1) for state in optimizer.state.values() if state)


class Snapshot:
    """One file for each rank in the run's state folder; see client/state/FORMAT.md."""

    def __init__(self, optimizer: torch.optim.Optimizer, ranks: Ranks, folder: str) -> None:
        self._optimizer, self._ranks = optimizer, ranks
        self._path = pathlib.Path(folder, f"loop-{ranks.rank}-of-{ranks.size}.pt")
        self._due = 0.0

    def restore(self) -> None:
        """Loads the state, unless the optimizer already has one from the user's checkpoint."""
        if has_stepped(self._optimizer):
            return
        saved = {"round": 0}
        if self._path.exists():
            try:
                saved = read_state(self._path)
            except (OSError, ValueError) as error:
                _log.warning("the optimizer starts anew: %s", error)
        if len(set(self._ranks.gather(saved["round"]))) > 1:
            _log.warning("the optimizer starts anew, because the ranks saved different rounds")
        elif saved["round"]:
            # The step size is left to the user's scheduler.
            self._optimizer.load_state_dict(
                {**self._optimizer.state_dict(), "state": saved["state"]})
            _log.info("the optimizer continues from round %d", saved["round"])

    def maybe_save(self, round_number: int, last: bool) -> None:
        begin = time.monotonic()
        if not last and self._ranks.on_rank_zero(lambda: begin < self._due):
            return
        # A site that has diverged must restart from the state before.
        if not all(self._ranks.gather(all(
                is_finite(value)
                for state in self._optimizer.state.values() for value in state.values()
                if torch.is_tensor(value) and not value.is_sparse))):
            return
        try:
            with replacing(self._path) as file:  # torch.save writes one tensor at a time.
                torch.save({"round": round_number,
                            "state": self._optimizer.state_dict()["state"]}, file)
        except (OSError, RuntimeError) as error:  # The run does not depend on it.
            _log.warning("cannot save the optimizer's state to %s: %s", self._path, error)
        took = time.monotonic() - begin
        self._due = 0 if took < _FAST_SAVE_SECONDS else begin + took / _MAX_TIME_FRACTION
