"""A wait on a SimpleQueue that is sure to time out."""

from __future__ import annotations

import queue
from typing import TypeVar

T = TypeVar("T")


def take(items: queue.SimpleQueue[T], timeout: float | None) -> T:
    """Like items.get(timeout=timeout), for a queue with one consumer.

    CPython's get() can wake up once without an item, and then waits forever if the timeout
    has passed by then, as it may on a busy machine. get_nowait() uses up that wake-up.
    """
    try:
        return items.get_nowait()
    except queue.Empty:
        return items.get(timeout=timeout)
