"""A few of a PyTorch client's rows, by which parley.run compares the clients' units."""

from __future__ import annotations

import contextlib
import multiprocessing
from collections.abc import Sequence, Sized
from typing import Any

import torch
from torch.utils import data

from ._scales import MOST_ROWS, Sample
from ._torch_batches import is_plain_table, source_of

_MOST_SECONDS = 20


def sample_of(loader: Any, may_be_slow: bool) -> Sample:
    """Returns evenly spaced rows of the real inputs and targets, if the loader allows that."""
    if type(loader) is not data.DataLoader or loader.batch_sampler is None:
        return {}
    whole: Any = loader.dataset
    if isinstance(whole, data.IterableDataset) or not isinstance(whole, Sized):
        return {}
    rows = range(0, len(whole), 1 + len(whole) // MOST_ROWS)
    if is_plain_table(loader):
        dataset, keys = source_of(whole, rows)
        return _named([tensor.detach()[list(keys)] for tensor in dataset.tensors])
    return _read_in_child(loader, rows) if may_be_slow else {}


def columns_of(loader: Any) -> Sample:
    """Returns all real inputs and targets of a loader of tensors, if they are tables."""
    if type(loader) is not data.DataLoader or not is_plain_table(loader):
        return {}
    whole: Any = loader.dataset
    dataset, _ = source_of(whole, [])
    tables = [tensor if tensor.ndim <= 2 and tensor.is_cpu and tensor.is_floating_point() else None
              for tensor in dataset.tensors[:2]]
    if dataset is whole or all(table is None for table in tables):
        return _named(tables)
    keys = list(source_of(whole, range(len(whole)))[1])
    return _named([None if table is None else table[keys] for table in tables])


def _named(batch: Any) -> Sample:
    if not isinstance(batch, (list, tuple)):
        return {}
    return {what: tensor.detach().cpu().float().numpy()
            for what, tensor in zip(("inputs", "targets"), batch)
            if torch.is_tensor(tensor) and tensor.is_floating_point() and tensor.ndim}


def _read_in_child(loader: Any, rows: Sequence[int]) -> Sample:
    """A user's data set may open files or draw random numbers, which the run must not inherit."""
    context = multiprocessing.get_context("fork")
    receiver, sender = context.Pipe(duplex=False)

    def read() -> None:
        torch.set_num_threads(1)  # The parent's threads do not exist here.
        # Rows may have other keys or shapes, and the first round reports any real error.
        with contextlib.suppress(Exception):
            sender.send(_named(loader.collate_fn([loader.dataset[row] for row in rows])))

    child = context.Process(target=read, daemon=True)
    child.start()
    sender.close()
    try:
        sample: Sample = receiver.recv() if receiver.poll(_MOST_SECONDS) else {}
    except EOFError:
        sample = {}
    finally:
        child.kill()
        child.join()
        receiver.close()
    return sample
