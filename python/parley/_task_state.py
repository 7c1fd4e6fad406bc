"""task.state: what a client's functions keep from task to task in one run."""

from __future__ import annotations

import contextlib
import os
import pathlib
import pickle
from collections.abc import Callable, Iterator
from typing import Any

import xxhash

_MAGIC = b"PARLEYS1"  # client/state/FORMAT.md describes the file


class TaskState:
    """Keeps the latest state and the one before its round, as for LOCAL tensors, so that a
    repeated round starts from the same state. Both are pickled, so a failed task changes neither.
    """

    def __init__(self, folder: str = "") -> None:
        """Reads the state that was saved in `folder`, if any. Raises ValueError if it is damaged.
        Without a folder, the state lasts as long as this object."""
        self._path = pathlib.Path(folder, "state.pickle") if folder else None
        self._round, self._before, self._latest = 0, b"", b""
        if self._path is None or not self._path.exists():
            return
        data = self._path.read_bytes()
        if data[:16] != _MAGIC + xxhash.xxh3_64_digest(data[16:]):
            raise ValueError(f"{self._path} is damaged; it holds this client's task.state for the "
                             "run: restore it from a backup, or delete it to start with none")
        self._round, self._before, self._latest = pickle.loads(data[16:])

    @contextlib.contextmanager
    def use(self, training_round: int | None) -> Iterator[Callable[[], dict[str, Any]]]:
        """Yields a function that returns the state for one task, and keeps that state unless the
        block raises. `training_round` is None for an evaluation."""
        start = self._before if training_round == self._round else self._latest
        opened: list[dict[str, Any]] = []

        def state() -> dict[str, Any]:
            if not opened:
                opened.append(pickle.loads(start) if start else {})
            return opened[0]

        yield state
        if not opened:
            return
        try:
            latest = pickle.dumps(opened[0], 5)
        except Exception as error:
            raise TypeError(f"task.state cannot be pickled: {error}") from error
        kept = ((self._round, self._before, latest) if training_round is None
                else (training_round, start, latest))
        if kept != (self._round, self._before, self._latest):
            self._write(pickle.dumps(kept, 5))
            self._round, self._before, self._latest = kept

    def _write(self, data: bytes) -> None:
        if self._path is None:
            return
        self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        new = self._path.with_suffix(".new")
        with open(new, "wb") as file:
            file.writelines((_MAGIC, xxhash.xxh3_64_digest(data), data))
            file.flush()
            os.fsync(file.fileno())
        new.replace(self._path)
        folder = os.open(self._path.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)
