"""The optimizer state from which a restarted site continues."""

from __future__ import annotations

import logging
import pathlib
import time
from collections.abc import Collection
from typing import Any

import torch

from .._task_state import Versions, replacing
from .._torch_optimizer_state import read_state
from .ranks import Ranks, is_finite

_log = logging.getLogger("parley")
_FAST_SAVE_SECONDS = 0.25  # A slower snapshot is not taken in every round,
_MAX_TIME_FRACTION = 0.02  # but takes at most this share of the time.


def has_stepped(optimizer: torch.optim.Optimizer) -> bool:
    return any(state.get("step", 1) for state in optimizer.state.values() if state)


def _read(path: pathlib.Path) -> dict[str, Any]:
    if path.exists():
        try:
            return read_state(path)
        except (OSError, ValueError) as error:
            _log.warning("the optimizer starts anew: %s", error)
    return {"round": 0}


class Snapshot:
    """One file for each rank in the run's state folder; see client/state/FORMAT.md.

    In a gossip run, `checkpoints` are the rounds that the run may go back to. Their versions of
    the file are kept.
    """

    def __init__(self, optimizer: torch.optim.Optimizer, ranks: Ranks, folder: str) -> None:
        self._optimizer, self._ranks = optimizer, ranks
        self._path = pathlib.Path(folder, f"loop-{ranks.rank}-of-{ranks.size}.pt")
        self._versions = Versions(self._path)
        self._round = 0  # of the file, if this process has loaded or written it
        self._due = self._took = 0.0

    def restore(self, ended: int, checkpoints: Collection[int]) -> None:
        """Loads the state, unless the optimizer already has one from the user's checkpoint.
        With `checkpoints`, that is the newest state up to the round that has `ended`."""
        if has_stepped(self._optimizer) or (checkpoints and ended == 0):
            return
        if not checkpoints:
            saved = _read(self._path)
        elif ended in self._versions.rounds:
            saved = _read(self._versions.path(ended))
        elif (saved := _read(self._path))["round"] <= ended:
            self._round = saved["round"]
        else:
            earlier = [round_ for round_ in self._versions.rounds if round_ < ended]
            saved = _read(self._versions.path(max(earlier))) if earlier else {"round": 0}
        if ended in checkpoints and saved["round"] != ended:
            _log.warning("the run resumes after round %d, but the optimizer's state of that round "
                         "is missing, so the result will differ from an undisturbed run's", ended)
        if len(set(self._ranks.gather(saved["round"]))) > 1:
            _log.warning("the optimizer starts anew, because the ranks saved different rounds")
        elif saved["round"]:
            # The step size is left to the user's scheduler.
            own = self._optimizer.state_dict()
            # Layers that are unfrozen later may not be in the optimizer yet.
            known = {index for group in own["param_groups"] for index in group["params"]}
            self._optimizer.load_state_dict(
                {**own, "state": {i: state for i, state in saved["state"].items() if i in known}})
            _log.log(logging.WARNING if saved["round"] < ended else logging.INFO,
                     "the optimizer continues from round %d, and the run from round %d",
                     saved["round"], ended)

    def maybe_save(self, round_number: int, checkpoints: Collection[int], required: bool) -> None:
        begin = time.monotonic()
        if checkpoints and all(self._ranks.gather(self._round == round_number)):
            return
        if not required and self._ranks.on_rank_zero(lambda: begin < self._due):
            return
        # A site that has diverged must restart from the state before.
        if not all(self._ranks.gather(all(
                is_finite(value)
                for state in self._optimizer.state.values() for value in state.values()
                if torch.is_tensor(value) and not value.is_sparse))):
            return
        try:
            self._versions.keep_only([one for one in checkpoints if one < round_number])
            if 0 < self._round < round_number and self._round in checkpoints:
                self._versions.add(self._round)
            with replacing(self._path) as file:  # torch.save writes one tensor at a time.
                torch.save({"round": round_number,
                            "state": self._optimizer.state_dict()["state"]}, file)
            self._round = round_number
        except (OSError, RuntimeError) as error:  # The run does not depend on it.
            _log.warning("cannot save the optimizer's state to %s: %s", self._path, error)
        # One slow snapshot, as on a busy disk, says little about the next.
        earlier, self._took = self._took, time.monotonic() - begin
        took = min(earlier, self._took)
        self._due = 0 if took < _FAST_SAVE_SECONDS else begin + took / _MAX_TIME_FRACTION
