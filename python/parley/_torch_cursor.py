"""A client's position in its loader, from which its next round continues."""

from __future__ import annotations

import contextlib
import dataclasses
import logging
import math
import zlib
from collections.abc import Iterator, Sequence, Sized
from typing import Any

from torch.utils import data

from ._job import Task
from ._seeds import Secret, Stream, _global_streams, derive, seeded
from ._torch_batches import (EVEN_BATCHERS, batch_size_of, changed_copy, divide, is_stream,
                             length_of, no_batch, read, set_epoch)
from ._torch_objective import rows_of

_KEY = "torch.position"  # in task.state
_END = object()
_log = logging.getLogger("parley")


@dataclasses.dataclass
class _Position:
    """What task.state keeps of a cursor, as a dict."""

    secret: int | None  # seeds the order of the rows; None if the run's seed does
    round: int = 0  # the latest round that has taken batches
    taken: int = 0  # batches, of all epochs
    epoch: int = 0
    epoch_start: int = 0  # the value of `taken` at the start of this epoch
    epoch_rows: int = 0  # of the latest complete epoch
    order: int = 0  # a checksum of this epoch's indices so far; 0 for a stream


class Cursor:
    """Reads a loader epoch after epoch, a few batches in each round.

    An epoch draws its random numbers apart from the training, so that it can be replayed up to
    the position in task.state. The cursor stays open between tasks only to save that replay.
    """

    @classmethod
    def of(cls, loader: Any, task: Task, seed: int, streams: Sequence[Stream]) -> Cursor:
        """Returns the cursor of the task's run. The arguments are those of Batches."""
        kept = task._store.transient
        if _KEY not in kept:
            kept[_KEY] = cls(loader, task, seed, streams)
        cursor: Cursor = kept[_KEY]
        return cursor

    def __init__(self, loader: Any, task: Task, seed: int, streams: Sequence[Stream]) -> None:
        self._whole = loader
        self._loader: Any = divide(loader, task, iter)
        if isinstance(loader, data.DataLoader):  # An evaluation would reset persistent workers.
            self._loader = changed_copy(self._loader)
        # If possible, only the sampler stays open, and skipping a batch reads no row.
        self._by_index = (getattr(type(loader), "__iter__", None) is data.DataLoader.__iter__
                          and not is_stream(loader) and loader.batch_sampler is not None)
        self._most_rows = math.inf
        if self._by_index and isinstance(loader.dataset, Sized):
            self._most_rows = len(loader.dataset) / task.parts
        # Clients that divide a loader must make the same draw.
        self._public_seed = derive(task.config.seed, task.client if task.parts == 1 else "")
        self._streams, self._generators = streams, [*_global_streams(), *streams]
        self._states = self._get()
        self._at = _Position(int(derive(seed, _KEY)) if isinstance(seed, Secret) else None)
        self._items: Iterator[Any] | None = None
        self._rows_read = 0  # in this epoch

    def seek(self, task: Task, steps: int) -> int:
        """Moves to the task's first batch, and returns the number of batches before it."""
        if _KEY in task.state:
            saved = _Position(**task.state[_KEY])
            # A resumed run may go back further than task.state can.
            wanted = max(0, saved.taken - steps * max(0, saved.round + 1 - task.round))
        else:  # Without a state folder, this client may have forgotten its earlier rounds.
            saved = _Position(self._at.secret)
            wanted = 0 if task._store.durable else steps * (task._store.first_round(task.round) - 1)
        # Going back in a stream means reading it again, which only a repeated round justifies.
        goes_on = isinstance(self._loader, Iterator) or (
            not self._by_index and task.round > self._at.round)
        with self._own_random_numbers():
            if self._items is None or (self._at.taken > wanted and not goes_on):
                self._at = (dataclasses.replace(saved) if saved.epoch_start <= wanted
                            else _Position(saved.secret))
                self._open(self._at.epoch, self._at.epoch_start)
            while self._at.taken < wanted:
                self._next(task, wanted)
        if saved.taken == self._at.taken and saved.order != self._at.order:
            _log.warning("the sampler has not repeated the order of its interrupted epoch, so "
                         "that epoch repeats some rows and skips others; draw the order from "
                         "PyTorch's random numbers or from set_epoch, and keep no other state")
        self._at.round = task.round
        return self._at.taken

    def take(self, task: Task, steps: int) -> Iterator[Any]:
        """Yields the next batches, and then saves the position in task.state."""
        if self._by_index:
            with self._own_random_numbers():
                indices = [list(self._next(task)) for _ in range(steps)]
            yield from read(changed_copy(self._loader, batch_sampler=indices,
                                         persistent_workers=False))
        else:
            for _ in range(steps):
                with self._own_random_numbers():
                    batch = self._next(task)
                yield batch
        task.state[_KEY] = dict(vars(self._at))

    def rows(self) -> float:
        """Returns the rows of an epoch. Until one has ended, these are the rows read so far, or
        an estimate if the loader has a length."""
        if self._at.epoch_rows:
            return self._at.epoch_rows
        dataset = getattr(self._loader, "dataset", None)
        if length_of(self._whole) is None:  # An endless sampler repeats its rows.
            return min(self._rows_read, self._most_rows)
        if is_stream(self._loader) and batch_size_of(self._loader) and isinstance(dataset, Sized):
            return len(dataset)
        return self._rows_read * max(1, (length_of(self._loader) or 0) / self._at.taken)

    def _next(self, task: Task, wanted: int = 0) -> Any:
        """Returns a batch or its indices. Skips the whole epochs that end before `wanted`."""
        task.check()
        at = self._at
        while True:
            items, self._items = self._items, None  # An iterator is useless once it has raised.
            item: Any = _END if items is None else next(items, _END)
            if item is not _END:
                self._items = items
                at.taken += 1
                if self._by_index:
                    at.order = zlib.crc32(repr(list(item)).encode(), at.order)
                self._rows_read += len(item) if self._by_index else rows_of(item)
                return item
            if not (length := at.taken - at.epoch_start):
                raise no_batch(task)
            skipped = max(0, wanted - at.taken - 1) // length
            at.epoch_rows = self._rows_read
            self._open(at.epoch + 1 + skipped, at.taken + skipped * length)

    def _open(self, epoch: int, start: int) -> None:
        at = self._at
        at.epoch, at.epoch_start, at.taken, at.order = epoch, start, start, 0
        self._items, self._rows_read = None, 0
        seed = self._public_seed if at.secret is None else Secret(at.secret)
        with seeded(derive(seed, epoch), self._streams, cpu_only=True):
            states = self._get()
        self._set(states)
        set_epoch(self._whole, epoch)
        source: Any = self._loader.batch_sampler if self._by_index else self._loader
        if self._by_index and type(source) not in EVEN_BATCHERS and length_of(source):
            source = list(source)
            at.epoch_rows = sum(map(len, source))
        self._items = iter(source)

    @contextlib.contextmanager
    def _own_random_numbers(self) -> Iterator[None]:
        outer = self._get()
        self._set(self._states)
        try:
            yield
        finally:
            self._states = self._get()
            self._set(outer)

    def _get(self) -> list[Any]:
        return [generator.get_state() for generator in self._generators]

    def _set(self, states: Sequence[Any]) -> None:
        for generator, state in zip(self._generators, states):
            generator.set_state(state)
