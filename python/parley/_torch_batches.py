"""A client's batches of a DataLoader, whose rows several clients may divide."""

from __future__ import annotations

import copy
import logging
import operator
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Sized
from typing import Any

import numpy as np
import torch
from torch.utils import data

from ._job import Task
from ._seeds import Secret, Stream, derive, seeded
from ._torch_objective import rebuilt, rows_of

Draw = Callable[[Iterable[Any]], Iterable[Any]]  # runs a sampler for one epoch

NO_BATCH = ("the loader has no batch for this client; check that drop_last or the sampler does not "
            "drop all rows, and that the loader can be iterated more than once")

_LONG_EPOCH = 10_000  # batches, after which a loader without a length is suspected to be endless
_USE_A_LIST = "pass parley.run a list of clients, each with its own loader"


class Batches:
    """The batches of one task, epoch by epoch."""

    def __init__(self, loader: Any, task: Task, seed: int, streams: Sequence[Stream]) -> None:
        """`seed` is the task's, and `streams` are the loader's generators. Raises ValueError as
        divide() does."""
        self._whole, self._task, self._streams = loader, task, streams
        # Unless it is secret, all clients make the same draw, so that together they see what the
        # loader alone would.
        self._seed = seed if isinstance(seed, Secret) else task.config.seed
        self._loader = divide(loader, task, self._draw)
        self._set_epoch(0, 1)

    def __enter__(self) -> Batches:
        return self

    def __exit__(self, *_: object) -> None:
        # Ends the persistent workers of a divided loader. The garbage collector would do so
        # only much later, and then wait five seconds for each.
        if self._loader is not self._whole:
            self._loader._iterator = None

    def epoch(self, index: int, epochs: int) -> Iterator[Any]:
        """Yields the batches of one of the round's `epochs`."""
        self._set_epoch(index, epochs)
        for number, batch in enumerate(self._loader):
            self._task.check()
            if number == _LONG_EPOCH and length_of(self._whole) is None:
                logging.getLogger("parley").warning(
                    "a loader without a length has yielded %d batches, and this task lasts until "
                    "it ends. An endless loader needs local.sgd.steps in the run file, and cannot "
                    "be the argument test", number)
            yield batch

    def size(self) -> tuple[int, int] | None:
        """Returns the batches and the rows of an epoch, if the sampler states them."""
        batcher: Any = getattr(self._loader, "batch_sampler", None)
        if (type(batcher) is not data.BatchSampler or length_of(self._whole) is None
                or not isinstance(batcher.sampler, Sized)):
            return None
        return len(batcher), min(len(batcher.sampler), len(batcher) * batcher.batch_size)

    def count(self) -> int:
        """Returns the batches of an epoch, if necessary by reading them."""
        if length_of(self._whole) is None:
            return sum(1 for _ in self.epoch(0, 1))
        return len(self._loader)

    def joined(self) -> tuple[Any, int]:
        """Returns an epoch as one batch, and its rows; (None, 0) if there are none."""
        batches = list(self.epoch(0, 1))
        size = self.size()
        rows = size[1] if size else sum(map(rows_of, batches))
        if len(batches) < 2:
            return (batches[0], rows) if batches else (None, 0)
        return _join(batches, rows), rows

    def _set_epoch(self, index: int, epochs: int) -> None:
        self._epoch = index
        set_epoch(self._whole, (self._task.round - 1) * epochs + index)

    def _draw(self, sampler: Iterable[Any]) -> list[Any]:
        with seeded(derive(self._seed, self._task.round, self._epoch), self._streams):
            return list(sampler)


def _join(parts: Sequence[Any], rows: int) -> Any:
    """Joins the values that the batches have in one place."""
    first = parts[0]
    if isinstance(first, torch.Tensor):
        if (first.dim() and len({part.shape[1:] for part in parts}) == 1
                and sum(map(len, parts)) == rows):
            return torch.cat(list(parts))
    elif isinstance(first, Mapping):
        if all(part.keys() == first.keys() for part in parts):
            return rebuilt(first, {key: _join([part[key] for part in parts], rows)
                                   for key in first})
    elif isinstance(first, (list, tuple)):
        if all(isinstance(one, (str, int, float)) for one in first):  # one for each row
            return [one for part in parts for one in part]
        if len(set(map(len, parts))) == 1:
            return rebuilt(first, [_join(column, rows) for column in zip(*parts)])
    elif isinstance(first, (str, int, float, type(None))) and len(set(parts)) == 1:
        return first
    raise ValueError("local.gd needs all rows in one batch, but the loader's batches "
                     "cannot be joined along their first axis; use local.sgd")


def set_epoch(loader: Any, epoch: int) -> None:
    """Tells the loader's samplers the epoch, as DistributedSampler needs."""
    for name in ("sampler", "batch_sampler"):
        sampler = getattr(loader, name, None)
        for one in (sampler, getattr(sampler, "sampler", None)):
            if one is not None and hasattr(one, "set_epoch"):
                one.set_epoch(epoch)


def is_stream(loader: Any) -> bool:
    """Returns false only for a DataLoader that reads its rows by index."""
    return not isinstance(loader, data.DataLoader) or isinstance(loader.dataset,
                                                                 data.IterableDataset)


def length_of(loader: Any) -> int | None:
    """Returns the batches of an epoch, or None if the loader does not state them."""
    try:
        return len(loader)
    except (TypeError, NotImplementedError):
        return None


def changed_copy(loader: Any, **changes: Any) -> Any:
    """Copies a DataLoader with its subclass and settings, but without its persistent workers."""
    copied = copy.copy(loader)
    vars(copied).update(changes, _iterator=None)  # DataLoader forbids assigning to its samplers.
    return copied


def batch_size_of(loader: Any) -> int | None:
    """Returns None if the loader does not state it."""
    size: int | None = getattr(loader, "batch_size", None) or getattr(
        getattr(loader, "batch_sampler", None), "batch_size", None)
    return size


def divide(loader: Any, task: Task, draw: Draw = list) -> Any:
    """Returns a loader with the same settings that yields only this client's rows. A row
    always belongs to the same client. Raises ValueError if the loader cannot be divided."""
    if task.parts == 1:
        # A forked client cannot use the persistent workers of its parent.
        workers = getattr(getattr(loader, "_iterator", None), "_workers", ())
        if any(worker._parent_pid != os.getpid() for worker in workers):
            return changed_copy(loader)
        return loader
    if not isinstance(loader, data.DataLoader):
        raise ValueError(f"only a DataLoader can be divided among clients; {_USE_A_LIST}")
    if isinstance(loader.dataset, data.IterableDataset):
        raise ValueError(f"an IterableDataset cannot be divided among clients; {_USE_A_LIST}")
    batcher: Any = loader.batch_sampler
    changes: dict[str, Any] = {}
    if batcher is None:
        changes["sampler"] = _Part(loader.sampler, task, draw)
    elif type(batcher) is data.BatchSampler:
        changes["sampler"] = part = _Part(batcher.sampler, task, draw)
        changes["batch_sampler"] = data.BatchSampler(part, batcher.batch_size, batcher.drop_last)
    elif isinstance(batcher, (list, tuple)):
        changes["batch_sampler"] = batcher[task.part::task.parts]
    else:
        raise ValueError(f"the loader's batch_sampler, a {type(batcher).__name__}, cannot be "
                         f"divided among clients without changing its batches; {_USE_A_LIST}")
    return changed_copy(loader, **changes)


class _Part:
    """A sampler that keeps one client's rows of what another sampler yields."""

    def __init__(self, sampler: Any, task: Task, draw: Draw) -> None:
        self._sampler, self._draw, self._part, self._parts = sampler, draw, task.part, task.parts
        # If the sampler uses only some rows, those are divided, so that each client has a share.
        used = sampler
        if isinstance(sampler, data.SubsetRandomSampler):
            used = sampler.indices
        elif isinstance(sampler, data.WeightedRandomSampler):
            used = sampler.weights.nonzero().flatten().tolist()
        self._own: set[int] | None = None
        if isinstance(used, (Sequence, np.ndarray, torch.Tensor)):
            self._own = set(sorted(set(map(_index, used)))[task.part::task.parts])

    def __iter__(self) -> Iterator[int]:
        rows = map(_index, self._draw(self._sampler))
        if self._own is not None:
            return (row for row in rows if row in self._own)
        return (row for row in rows if row % self._parts == self._part)

    def __len__(self) -> int:
        return sum(1 for _ in self)


def _index(key: Any) -> int:
    try:
        return operator.index(key)
    except TypeError:
        raise ValueError("the loader's sampler does not yield row indices, so it cannot be "
                         f"divided among clients; {_USE_A_LIST}") from None
