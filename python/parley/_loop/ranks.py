"""The processes that make up one site under torch.distributed."""

from __future__ import annotations

import contextlib
import datetime
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

import torch
import torch.distributed as dist

T = TypeVar("T")


def is_sharded(tensor: Any) -> bool:
    """Returns whether this is a DTensor, as fully_shard makes them."""
    return hasattr(tensor, "full_tensor")


def whole(tensor: torch.Tensor) -> torch.Tensor:
    """Returns the tensor's values, which are gathered from all ranks if it is sharded."""
    values: Any = tensor.detach()
    return values.full_tensor() if is_sharded(values) else values


def local(tensor: Any) -> torch.Tensor:
    """Returns this rank's part of the tensor."""
    return tensor.detach().to_local() if is_sharded(tensor) else tensor.detach()


def is_finite(tensor: Any) -> bool:
    """Checks this rank's part of the tensor, without allocating memory."""
    own = local(tensor)
    return not own.numel() or all(bound.isfinite() for bound in own.aminmax())


class Ranks:
    """All ranks of the default process group, or this process alone if there is none.

    All ranks must call the same methods in the same order. Only the first talks to Parley.
    """

    def __init__(self) -> None:
        several = dist.is_available() and dist.is_initialized() and dist.get_world_size() > 1
        self.rank: int = dist.get_rank() if several else 0
        self.size: int = dist.get_world_size() if several else 1
        # The other ranks wait for a round on this group, because the default one times out.
        self._group = dist.new_group(
            backend="gloo", timeout=datetime.timedelta(days=365)) if several else None

    def on_rank_zero(self, function: Callable[[], T]) -> T:
        """Calls the function at the first rank, and returns its result or raises at all."""
        if self._group is None:
            return function()
        outcome: list[Any] = [None, None]
        if self.rank == 0:
            try:
                outcome[0] = function()
            except Exception as error:
                dist.broadcast_object_list([None, str(error)], 0, self._group)
                raise
        dist.broadcast_object_list(outcome, 0, self._group)
        if outcome[1] is not None:
            raise RuntimeError(f"rank 0 of this site failed: {outcome[1]}")
        result: T = outcome[0]
        return result

    def gather(self, value: T) -> list[T]:
        """Returns the value of each rank."""
        values = [value] * self.size
        if self._group is not None:
            dist.all_gather_object(values, value, self._group)
        return values

    @contextlib.contextmanager
    def editing(self, tensor: torch.Tensor) -> Iterator[torch.Tensor]:
        """Yields the tensor as a vector. All ranks then get the first one's values."""
        own: Any = tensor.detach()
        values = whole(own).contiguous()
        yield values.view(-1)
        if self._group is not None:
            dist.broadcast(values, 0, self._group if values.device.type == "cpu" else None)
        if is_sharded(own):
            from torch.distributed.tensor import distribute_tensor
            own.copy_(distribute_tensor(values, own.device_mesh, own.placements,
                                        src_data_rank=None))
        elif not own.is_contiguous():
            own.copy_(values)
