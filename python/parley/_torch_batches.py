"""A client's batches of a DataLoader, whose rows several clients may divide."""

from __future__ import annotations

import copy
import functools
import itertools
import logging
import operator
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Sized
from typing import Any

import numpy as np
import torch
from torch.utils import data
from torch.utils.data._utils import collate

from ._job import Task
from ._run_scope import at_end_of_run
from ._seeds import Secret, Stream, derive, seeded
from ._torch_objective import rebuilt, rows_of

Draw = Callable[[Iterable[Any]], Iterable[Any]]  # runs a sampler for one epoch

_LONG_EPOCH = 10_000  # batches, after which a loader without a length is suspected to be endless
_USE_A_LIST = "pass parley.run a list of clients, each with its own loader"
_BATCHES_AHEAD = 64  # The indices of so many batches become one tensor.
_UNKNOWN_ROWS = 1 << 16  # A data set without a length is dealt out in blocks of this size.


def no_batch(task: Task) -> ValueError:
    return ValueError(f"the loader has no batch for the client {task.client}; check that it has "
                      "rows for every client, and that it can be iterated more than once")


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
        if self._loader is loader and getattr(loader, "persistent_workers", False):
            if getattr(loader, "_iterator", None) is None:  # This run starts the workers.
                at_end_of_run(lambda _: setattr(loader, "_iterator", None))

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
        for number, batch in enumerate(read(self._loader)):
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
        if (type(batcher) not in EVEN_BATCHERS or length_of(self._whole) is None
                or not isinstance(batcher.sampler, Sized)):
            return None
        batches, rows = len(batcher), len(batcher.sampler)
        return batches, min(rows, batches * batcher.batch_size) if batcher.drop_last else rows

    def has_lone_row(self) -> bool:
        """Returns whether an epoch is one row, in a batch that the user's loader does not have."""
        return (type(getattr(self._loader, "batch_sampler", None)) is _Batcher
                and self._loader.batch_sampler.batch_size > 1 and self.size() == (1, 1))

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
        with seeded(derive(self._seed, self._task.round, self._epoch), self._streams,
                    cpu_only=True):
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


def classes_of(loader: Any) -> list[str] | None:
    """Returns the names of the classes if the data set has numbered them, as ImageFolder does."""
    return _classes_in(getattr(loader, "dataset", None))


def _classes_in(dataset: Any) -> list[str] | None:
    dataset, _ = source_of(dataset, [])
    if type(dataset) is data.ConcatDataset:
        first, *others = map(_classes_in, dataset.datasets)
        # Parts with other classes must have been numbered by the user's own code.
        return first if all(other == first for other in others) else None
    numbers = getattr(dataset, "class_to_idx", None)
    if not isinstance(numbers, dict) or getattr(dataset, "target_transform", None) is not None:
        return None
    return sorted(numbers, key=numbers.__getitem__)


def is_plain_table(loader: Any) -> bool:
    """Returns whether collating the loader's rows only copies rows of tensors."""
    dataset, _ = source_of(loader.dataset, [])
    return (type(dataset) is data.TensorDataset and loader.collate_fn is data.default_collate
            and collate.default_collate_fn_map.get(torch.Tensor) is collate.collate_tensor_fn
            and all(type(one) is torch.Tensor and one.layout == torch.strided and not one.is_nested
                    for one in dataset.tensors))


def source_of(dataset: Any, rows: Sequence[Any]) -> tuple[Any, Sequence[Any]]:
    """Returns the data set behind any subsets, and the rows' keys in it."""
    while type(dataset) is data.Subset and getattr(dataset.indices, "ndim", 1) == 1:
        dataset, keys = dataset.dataset, [dataset.indices[row] for row in rows]
        # A tensor of shape [1] would pass for an index, but selects a row of another shape.
        rows = [key.tolist() if isinstance(key, torch.Tensor) else key for key in keys]
    return dataset, rows


def read(loader: Any) -> Iterator[Any]:
    """Yields the loader's batches. Those of a plain table are cut out at once, which is several
    times as fast as the loader's loop over their rows."""
    if (type(loader) is not data.DataLoader or loader.batch_sampler is None or loader.num_workers
            or not is_plain_table(loader)):
        yield from loader
        return
    batches = iter(loader.batch_sampler)
    # The loader draws a seed for its workers, so all later random numbers are as with it.
    torch.empty((), dtype=torch.int64).random_(generator=loader.generator)
    ahead = _BATCHES_AHEAD if _draws_at_once(loader.batch_sampler) else 1
    while some := [*map(list, itertools.islice(batches, ahead))]:
        table, rows = source_of(loader.dataset, [*itertools.chain.from_iterable(some)])
        index = np.array(rows)
        if index.dtype != np.int64 or index.ndim != 1 or index.min() < 0:
            yield from (data.default_collate([loader.dataset[row] for row in one]) for one in some)
            continue
        for chosen in torch.from_numpy(index).split_with_sizes([*map(len, some)]):
            yield [one.index_select(0, chosen) if one.is_cpu else one[chosen]
                   for one in table.tensors]


def _draws_at_once(batcher: Any) -> bool:
    """Returns whether reading ahead in the batch sampler changes no random number."""
    if type(batcher) not in EVEN_BATCHERS:
        return type(batcher) is list
    kind = type(batcher.sampler)
    return kind in (list, data.SequentialSampler, _Shuffled) or (
        kind is data.RandomSampler and batcher.sampler.generator is None)


def divide(loader: Any, task: Task, draw: Draw = list) -> Any:
    """Returns a loader with the same settings that yields only this client's rows. A row
    always belongs to the same client. Raises ValueError if the loader cannot be divided."""
    batcher: Any = getattr(loader, "batch_sampler", None)
    if task.parts == 1:
        if not is_stream(loader) and type(batcher) is data.BatchSampler and length_of(loader) == 0:
            return changed_copy(loader, batch_sampler=_Batcher(batcher.sampler, batcher))
        # A forked process cannot use the persistent workers of its parent.
        workers = getattr(getattr(loader, "_iterator", None), "_workers", ())
        if any(worker._parent_pid != os.getpid() for worker in workers):
            return changed_copy(loader)
        return loader
    if not isinstance(loader, data.DataLoader):
        raise ValueError(f"only a DataLoader can be divided among clients; {_USE_A_LIST}")
    if isinstance(loader.dataset, data.IterableDataset):
        raise ValueError(f"an IterableDataset cannot be divided among clients; {_USE_A_LIST}")
    if batcher is None:
        return changed_copy(loader, sampler=_part_of(loader.sampler, loader.dataset, task, draw))
    if type(batcher) is data.BatchSampler:
        part = _part_of(batcher.sampler, loader.dataset, task, draw)
        return changed_copy(loader, sampler=part, batch_sampler=_Batcher(part, batcher))
    if isinstance(batcher, (list, tuple)):
        return changed_copy(loader, batch_sampler=[batcher[i] for i in deal(len(batcher), task)])
    raise ValueError(f"the loader's batch_sampler, a {type(batcher).__name__}, cannot be "
                     f"divided among clients without changing its batches; {_USE_A_LIST}")


def deal(count: int, task: Task) -> Sequence[int]:
    """Returns this client's share of range(count), in rising order. The shares are random, because
    every n-th row of a sorted or periodic data set may have the same class."""
    if task.parts == 1:
        return range(count)
    own: list[int] = np.sort(_shuffled(count, task.config.seed)[task.part::task.parts]).tolist()
    return own


@functools.lru_cache(maxsize=2)  # for the training rows and the test rows
def _shuffled(count: int, seed: int) -> Any:
    # Unlike the newer generators, this one gives the same numbers in all releases of NumPy.
    return np.random.RandomState(derive(seed, "rows")).permutation(count)


def _part_of(sampler: Any, dataset: Any, task: Task, draw: Draw) -> Any:
    """Returns a sampler of this client's rows. The common ones never draw the others' rows."""
    if type(sampler) is data.SequentialSampler:
        return deal(len(sampler), task)
    if (type(sampler) is data.RandomSampler and not sampler.replacement
            and len(sampler) == len(sampler.data_source)):
        return _Shuffled(deal(len(sampler), task), sampler.generator)
    return _Filtered(sampler, length_of(dataset) or _UNKNOWN_ROWS, task, draw)


class _Shuffled:
    """A sampler like SubsetRandomSampler, which is slow in older releases of PyTorch."""

    def __init__(self, rows: Sequence[int], generator: torch.Generator | None) -> None:
        self._rows, self._generator = rows, generator

    def __iter__(self) -> Iterator[int]:
        order = torch.randperm(len(self._rows), generator=self._generator, device="cpu")
        return map(self._rows.__getitem__, order.tolist())

    def __len__(self) -> int:
        return len(self._rows)


class _Filtered:
    """A sampler that keeps one client's rows of what another sampler yields."""

    def __init__(self, sampler: Any, rows: int, task: Task, draw: Draw) -> None:
        self._sampler, self._draw = sampler, draw
        # If the sampler uses only some rows, those are divided, so that each client has a share.
        used = sampler
        if isinstance(sampler, data.SubsetRandomSampler):
            used = sampler.indices
        elif isinstance(sampler, data.WeightedRandomSampler):
            used = sampler.weights.nonzero().flatten().tolist()
        self._is_own: Callable[[int], bool]
        if isinstance(used, (Sequence, np.ndarray, torch.Tensor)):
            keys = sorted(set(map(_index, used)))
            self._is_own = {keys[i] for i in deal(len(keys), task)}.__contains__
        else:
            own = set(deal(rows, task))
            self._is_own = lambda row: row % rows in own

    def __iter__(self) -> Iterator[int]:
        return filter(self._is_own, map(_index, self._draw(self._sampler)))

    def __len__(self) -> int:
        return sum(1 for _ in self)


class _Batcher(data.BatchSampler):  # type: ignore[misc]
    """Batches a client's rows as `like` would, with two exceptions. drop_last spares a client's
    only batch. A last batch of one row, on which BatchNorm fails, is evened out with the one
    before it."""

    def __init__(self, sampler: Any, like: Any) -> None:
        super().__init__(sampler, like.batch_size, like.drop_last)

    def __iter__(self) -> Iterator[list[int]]:
        size, held = self.batch_size, list[int]()
        for batch in data.BatchSampler(self.sampler, size, drop_last=False):
            if held and len(batch) < size and self.drop_last:
                break
            if held and len(batch) == 1 < size:
                both = held + batch
                half = len(both) // 2 if size > 2 else 0  # Three rows stay together.
                held, batch = both[:half], both[half:]
            if held:
                yield held
            held = batch
        if held:
            yield held

    def __len__(self) -> int:
        full, left = divmod(len(self.sampler), self.batch_size)
        return int(full + (left > 0 and not (full and (self.drop_last or self.batch_size == 2))))


EVEN_BATCHERS = (data.BatchSampler, _Batcher)  # Their lengths follow from those of their samplers.


def _index(key: Any) -> int:
    try:
        return operator.index(key)
    except TypeError:
        raise ValueError("the loader's sampler does not yield row indices, so it cannot be "
                         f"divided among clients; {_USE_A_LIST}") from None
