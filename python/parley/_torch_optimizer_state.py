"""local.keep_optimizer_state for parley.torch.client."""

from __future__ import annotations

import contextlib
import logging
import pathlib
import tempfile
import zipfile
from collections.abc import Iterator
from typing import Any

import torch

from ._job import Task
from ._task_state import replacing
from ._torch_objective import map_tensors

_KEY = "parley.torch.optimizer"


@contextlib.contextmanager
def continuing(optimizer: torch.optim.Optimizer, task: Task) -> Iterator[None]:
    """If the run keeps the optimizer's state, gives the optimizer the state that the task names,
    and saves its new state unless the block raises."""
    if not task.config.local.keep_optimizer_state:
        yield
        return
    kept = task._store.transient
    if _KEY not in kept:
        kept[_KEY] = _Versions(task._store.folder)
    kept[_KEY].load(optimizer, task)
    yield
    kept[_KEY].save(optimizer, task.round)


class _Versions:
    """One client's optimizer states in one run, as a file for each round (client/state/FORMAT.md).

    The tensors of the latest one stay where the optimizer left them, and are not copied.
    """

    def __init__(self, folder: pathlib.Path | None) -> None:
        if folder is None:
            self._temporary = tempfile.TemporaryDirectory(prefix="parley-")
            folder = pathlib.Path(self._temporary.name)
        self._folder = folder
        self._live: dict[int, dict[str, Any]] = {}  # by round; at most one

    def load(self, optimizer: torch.optim.Optimizer, task: Task) -> None:
        """Leaves the optimizer as it is if there is no state yet, or if it is lost."""
        self._delete_old(task)
        start = task._rounds.start
        # Steps change these tensors in place, so they are invalid if the task fails.
        state, self._live = self._live.get(start), {}
        if start == 0:
            return
        try:
            state = state or read_state(self._path(start))
        except (FileNotFoundError, ValueError) as error:
            logging.getLogger("parley").warning(
                "the optimizer's state of round %d is lost, and starts anew: %s", start,
                error if task._store.durable else "pass state= to run() to keep it across restarts")
            task._rounds.lost = True
            return
        groups = [own | saved for own, saved in zip(optimizer.param_groups, state["param_groups"])]
        optimizer.load_state_dict(state | {"param_groups": groups})

    def save(self, optimizer: torch.optim.Optimizer, round_: int) -> None:
        state = optimizer.state_dict()
        for group in state["param_groups"]:
            group.pop("lr", None)  # Each round sets its own.
        with replacing(self._path(round_)) as file:
            torch.save(state, file)
        self._live = {round_: state}

    def _path(self, round_: int) -> pathlib.Path:
        return self._folder / f"optimizer-{round_}.pt"

    def _delete_old(self, task: Task) -> None:
        rounds = {task.round, task._rounds.start, *task._rounds.keep}
        if task.config.wire.overlap:  # The previous task's update may not have counted yet.
            saved = (int(path.stem.partition("-")[2])
                     for path in self._folder.glob("optimizer-*.pt"))
            rounds.add(max((one for one in saved if one < task._rounds.start), default=0))
        for path in set(self._folder.glob("optimizer-*")) - set(map(self._path, rounds)):
            path.unlink()


def read_state(path: pathlib.Path) -> dict[str, Any]:
    """Raises OSError, or ValueError if the file is damaged or needs code to be loaded."""
    with open(path, "rb") as file:
        try:
            if zipfile.ZipFile(file).testzip():  # torch.load ignores the checksums.
                raise ValueError("a checksum is wrong")
            mapped = torch.load(path, map_location="cpu", weights_only=True, mmap=True)
        except Exception as error:
            raise ValueError(f"cannot load {path}: {error}") from error
    # A mapped tensor would keep the file on the disk after its deletion.
    return dict(map_tensors(mapped, torch.clone))
