"""task.state: what a client's functions keep from task to task in one run."""

from __future__ import annotations

import contextlib
import logging
import mmap
import os
import pathlib
import pickle
import secrets
import shutil
import struct
from collections.abc import Callable, Collection, Iterator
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
    A gossip run also keeps the states of its checkpoints there.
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
        self._first_round: int | None = None
        self.durable = bool(folder)
        self.transient: dict[str, Any] = {}  # for objects that are neither saved nor rolled back
        if self._path is not None and self._path.exists():
            self._round, self._before, self._latest = _load(self._path)
        self._versions = Versions(self._path) if self._path is not None else None

    def first_round(self, present: int) -> int:
        """Returns the first round in which this object has served a training task."""
        return min(self._first_round or present, present)

    def is_empty(self) -> bool:
        """Returns whether no task has kept any state so far."""
        return not self._latest and self._round == 0

    @contextlib.contextmanager
    def use(self, training_round: int | None,
            checkpoints: Collection[int] | None = None) -> Iterator[Callable[[], dict[str, Any]]]:
        """Yields a function that returns the state for one task, and keeps that state unless the
        block raises. `training_round` is None for an evaluation. In a gossip run, `checkpoints`
        are the rounds that the run may go back to."""
        self._first_round = self._first_round or training_round
        if checkpoints is not None and training_round is not None and training_round <= self._round:
            self._go_back(training_round - 1)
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
        if checkpoints and self._versions is not None:
            self._versions.keep_only(checkpoints)
            for round_ in set(checkpoints):
                if max(self._round, 1) <= round_ < kept[0]:
                    if not self._versions.latest.exists():
                        _save(self._versions.latest, self._round, self._before, self._latest)
                    self._versions.add(round_)
        self._set(*kept)

    def _set(self, round_: int, before: _Pickle, latest: _Pickle) -> None:
        if (round_, before, latest) != (self._round, self._before, self._latest):
            if self._path is not None:
                _save(self._path, round_, before, latest)
                round_, before, latest = _load(self._path)
            self._round, self._before, self._latest = round_, before, latest

    def _go_back(self, round_: int) -> None:
        """Restores the state after an earlier round, or warns that it is lost."""
        if round_ == 0:
            return self._set(0, b"", b"")
        if self._versions is not None and round_ in self._versions.rounds:
            with contextlib.suppress(FileNotFoundError, ValueError):
                return self._set(*_load(self._versions.path(round_)))
        if round_ == self._round - 1:
            return self._set(round_, b"", self._before)
        logging.getLogger("parley").warning(
            "the run has gone back to round %d, whose task.state is missing or damaged; this "
            "client continues with that of round %d", round_, self._round)
        self._set(round_, b"", self._latest)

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


class Versions:
    """Earlier versions of a file that is only ever replaced, as NAME-round-ROUND beside it.

    Attributes:
        latest: The file itself.
        rounds: The rounds that have a version.
    """

    def __init__(self, latest: pathlib.Path) -> None:
        self.latest = latest
        names = (path.stem.rpartition("-")[2]
                 for path in latest.parent.glob(f"{latest.stem}-round-*{latest.suffix}"))
        self.rounds = {int(name) for name in names if name.isdecimal()}

    def path(self, round_: int) -> pathlib.Path:
        return self.latest.with_stem(f"{self.latest.stem}-round-{round_}")

    def add(self, round_: int) -> None:
        """Keeps the present file as that round's. Its next replacement makes this durable."""
        self.path(round_).unlink(missing_ok=True)
        try:
            os.link(self.latest, self.path(round_))
        except OSError:  # Some file systems have no hard links.
            with open(self.latest, "rb") as source, replacing(self.path(round_)) as copy:
                shutil.copyfileobj(source, copy)
        self.rounds.add(round_)

    def keep_only(self, rounds: Collection[int]) -> None:
        for round_ in self.rounds.difference(rounds):
            self.path(round_).unlink(missing_ok=True)
            self.rounds.remove(round_)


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
