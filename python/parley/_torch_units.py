"""The rows or persons of a DataLoader, which privacy.dp protects one by one."""

from __future__ import annotations

import operator
from collections.abc import Collection, Sequence
from typing import Any

import numpy as np
import torch
from torch.utils import data

from ._job import Task
from ._torch_batches import batch_size_of, deal, is_plain_table, source_of


class Units:
    """A loader's units. Each is read and collated alone, so a collate function mixes no two.

    Attributes:
        loader: The loader, or None if the client has none.
        has_persons: Whether a unit is all rows of a person.
    """

    def __init__(self, loader: Any, persons: Collection[Any] | None, name: str,
                 persons_name: str) -> None:
        """The names are those of the user's arguments. Raises ValueError for invalid `persons`."""
        self.loader, self.has_persons = loader, persons is not None
        self._name, self._persons_name = name, persons_name
        self._persons: Any = None if persons is None else np.asarray(persons)
        self._units: Sequence[Any] = ()
        self._dealt: dict[tuple[int, int, int], Sequence[int]] = {}  # only the latest share
        if persons is not None:
            self._rows()
            if any(not _is_id(person) for person in self._persons.tolist()):
                raise ValueError(f"{persons_name} must have a number or a string for every row, "
                                 "but has a missing or empty value")

    def count(self, task: Task) -> int:
        """Lists the units anew, and returns this client's number of them. Raises ValueError if
        Poisson batches cannot take the place of the loader's."""
        if self.loader is None:
            return 0
        column = task.config.privacy.dp.unit_column
        if column and not self.has_persons:
            raise ValueError(f"the run protects persons (privacy.dp.unit_column is \"{column}\"); "
                             f"pass each row's person as the argument {self._persons_name}")
        if self.has_persons and not column:
            raise ValueError(f"the argument {self._persons_name} groups rows into persons, but the "
                             "run protects only single rows; set privacy.dp.unit_column")
        self._units = self._rows()
        if self.has_persons:
            persons, groups = self._persons.tolist(), dict[Any, list[int]]()
            for row in self._units:
                groups.setdefault(persons[row], []).append(row)
            self._units = list(groups.values())
        self._dealt = {}
        return len(range(task.part, len(self._units), task.parts))

    def rows_of(self, unit: int, task: Task) -> list[int]:
        """Returns the rows of one of this client's units, after count()."""
        if (key := (task.config.seed, task.part, task.parts)) not in self._dealt:
            self._dealt = {key: deal(len(self._units), task)}
        rows = self._units[self._dealt[key][unit]]
        return list(rows) if self.has_persons else [rows]

    def batch(self, rows: Sequence[int]) -> Any:
        """Reads and collates the rows."""
        return self.loader.collate_fn([self.loader.dataset[row] for row in rows])

    def is_table(self) -> bool:
        """Returns whether all units are alike, and reading one only copies rows of tensors.
        Matrices of integers may be masks, by which UnitBatch tells units apart."""
        return not self.has_persons and is_plain_table(self.loader) and all(
            one.dim() == 1 or one.is_floating_point()
            for one in source_of(self.loader.dataset, [])[0].tensors)

    def stacked(self, units: Sequence[int], task: Task) -> list[torch.Tensor]:
        """Returns the stacked tensors of the units' batches, if is_table()."""
        dataset, rows = source_of(self.loader.dataset,
                                  [self.rows_of(unit, task)[0] for unit in units])
        index = torch.from_numpy(np.array([*map(operator.index, rows)], np.int64)[:, None])
        return [one[index].contiguous() for one in dataset.tensors]

    def batch_size(self) -> int:
        """Returns the number of rows that the user knows to fit into memory."""
        return batch_size_of(self.loader) or 1

    def _rows(self) -> Sequence[int]:
        """Returns the distinct indices that the loader would read in an epoch."""
        loader = self.loader
        if (not isinstance(loader, data.DataLoader)
                or isinstance(loader.dataset, data.IterableDataset)
                or type(loader).__iter__ is not data.DataLoader.__iter__
                or type(loader.batch_sampler) is not data.BatchSampler):
            raise ValueError(
                f"privacy.dp draws its own batches by index, so {self._name} must be a plain "
                "DataLoader with a batch_size, without a batch_sampler, and not of an "
                "IterableDataset")
        if self.has_persons and self._persons.shape != (len(loader.dataset),):
            raise ValueError(f"{self._persons_name} must have one ID for each of the "
                             f"{len(loader.dataset)} rows of {self._name}.dataset, but has the "
                             f"shape {self._persons.shape}")
        sampler = loader.batch_sampler.sampler
        if type(sampler) is data.SequentialSampler or (
                type(sampler) is data.RandomSampler and not sampler.replacement
                and len(sampler) == len(sampler.data_source)):
            return range(len(sampler))
        if type(sampler) is data.SubsetRandomSampler:
            sampler = list(sampler.indices)
        if isinstance(sampler, (Sequence, np.ndarray)):
            rows = range(len(loader.dataset))  # A negative index names the same row as another.
            return sorted({rows[operator.index(row)] for row in sampler})
        raise ValueError(
            "privacy.dp draws every row with the same probability, so it cannot follow the "
            f"{type(sampler).__name__} of {self._name}; remove it, and select rows with a Subset")


def _is_id(value: Any) -> bool:
    return isinstance(value, (str, bytes, int, float)) and value == value and value not in ("", b"")
