"""task.state: what a client's functions keep from task to task in one run."""

from __future__ import annotations

import contextlib
import mmap
import os
import pathlib
import pickle
import secrets
import struct
from collections.abc import Callable, Iterator
from typing import IO, Any, Union

import xxhash

_MAGIC = b"PARLEYS2"  # client/state/FORMAT.md describes the files
_MAGIC_1 = b"PARLEYS1"
_HEADER = struct.Struct("<qQ")
_SECRET_BYTES = 32

_Pickle = Union[bytes, memoryview]


class TaskState:
    """Keeps the latest state and the one before its round, as for LOCAL tensors, so that a
    repeated round starts from the same state. Both are pickled, so a failed task changes neither.
    With a folder, the pickles are mapped from their file instead of being held in memory.
    """

    def __init__(self, folder: str = "") -> None:
        """Reads the state that was saved in `folder`, if any. Raises ValueError if it is damaged.
        Without a folder, the state lasts as long as this object."""
        self.folder = pathlib.Path(folder) if folder else None
        self._path = pathlib.Path(folder, "state.pickle") if folder else None
        self._round = 0
        self._before: _Pickle = b""
        self._latest: _Pickle = b""
        self._secret = b""
        self.durable = bool(folder)
        self.transient: dict[str, Any] = {}  # for objects that are neither saved nor rolled back
        if self._path is not None and self._path.exists():
            self._round, self._before, self._latest = _load(self._path)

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
            latest: _Pickle = pickle.dumps(opened[0], 5)
        except Exception as error:
            raise TypeError(f"task.state cannot be pickled: {error}") from error
        kept = ((self._round, self._before, latest) if training_round is None
                else (training_round, start, latest))
        if kept != (self._round, self._before, self._latest):
            if self._path is not None:
                _save(self._path, *kept)
                kept = _load(self._path)
            self._round, self._before, self._latest = kept

    def secret(self) -> bytes:
        """Returns this client's random bytes for the run, which the first call creates and saves.
        Raises ValueError if their file is damaged."""
        if not self._secret:
            secret = secrets.token_bytes(_SECRET_BYTES)
            if self._path is not None:
                path = self._path.with_name("secret")
                if not path.exists():
                    with replacing(path) as file:
                        file.write(secret)
                if len(secret := path.read_bytes()) != _SECRET_BYTES:
                    raise ValueError(f"{path} is damaged; it holds this client's secret seed for "
                                     "the run: restore it from a backup, or delete it to get "
                                     "a new one")
            self._secret = secret
        return self._secret


def _load(path: pathlib.Path) -> tuple[int, _Pickle, _Pickle]:
    with open(path, "rb") as file:
        magic, checksum = file.read(8), file.read(8)
        data = memoryview(magic and mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ))[16:]
    if magic not in (_MAGIC, _MAGIC_1) or checksum != xxhash.xxh3_64_digest(data):
        raise ValueError(f"{path} is damaged; it holds this client's task.state for the "
                         "run: restore it from a backup, or delete it to start with none")
    if magic == _MAGIC_1:
        round_, before, latest = pickle.loads(data)
        return round_, before, latest
    round_, size = _HEADER.unpack_from(data)
    pickles = data[_HEADER.size:]
    return round_, pickles[:size], pickles[size:]


def _save(path: pathlib.Path, round_: int, before: _Pickle, latest: _Pickle) -> None:
    pieces, checksum = (_HEADER.pack(round_, len(before)), before, latest), xxhash.xxh3_64()
    for piece in pieces:
        checksum.update(piece)
    with replacing(path) as file:
        file.writelines((_MAGIC, checksum.digest(), *pieces))


@contextlib.contextmanager
def replacing(path: pathlib.Path) -> Iterator[IO[bytes]]:
    """Yields a private file that durably replaces `path` unless the block raises."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    new = path.with_suffix(".new")
    try:
        with open(new, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)  # A partial file would keep a full disk full.
    if os.name == "nt":  # Windows cannot open a folder.
        return
    folder = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)
