"""task.state: what a client's functions keep from task to task in one run."""

from __future__ import annotations

import contextlib
import os
import pathlib
import pickle
import secrets
from collections.abc import Callable, Iterator
from typing import Any

import xxhash

_MAGIC = b"PARLEYS1"  # client/state/FORMAT.md describes the files
_SECRET_BYTES = 32


class TaskState:
    """Keeps the latest state and the one before its round, as for LOCAL tensors, so that a
    repeated round starts from the same state. Both are pickled, so a failed task changes neither.
    """

    def __init__(self, folder: str = "") -> None:
        """Reads the state that was saved in `folder`, if any. Raises ValueError if it is damaged.
        Without a folder, the state lasts as long as this object."""
        self._path = pathlib.Path(folder, "state.pickle") if folder else None
        self._round, self._before, self._latest = 0, b"", b""
        self._secret = b""
        self.durable = bool(folder)
        self.transient: dict[str, Any] = {}  # for objects that are neither saved nor rolled back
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
            if self._path is not None:
                data = pickle.dumps(kept, 5)
                _write(self._path, _MAGIC, xxhash.xxh3_64_digest(data), data)
            self._round, self._before, self._latest = kept

    def secret(self) -> bytes:
        """Returns this client's random bytes for the run, which the first call creates and saves.
        Raises ValueError if their file is damaged."""
        if not self._secret:
            secret = secrets.token_bytes(_SECRET_BYTES)
            if self._path is not None:
                path = self._path.with_name("secret")
                if not path.exists():
                    _write(path, secret)
                if len(secret := path.read_bytes()) != _SECRET_BYTES:
                    raise ValueError(f"{path} is damaged; it holds this client's secret seed for "
                                     "the run: restore it from a backup, or delete it to get "
                                     "a new one")
            self._secret = secret
        return self._secret


def _write(path: pathlib.Path, *pieces: bytes) -> None:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    new = path.with_suffix(".new")
    with open(new, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        file.writelines(pieces)
        file.flush()
        os.fsync(file.fileno())
    new.replace(path)
    folder = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)
