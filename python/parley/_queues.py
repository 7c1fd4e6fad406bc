"""A queue whose waits are sure to time out."""

from __future__ import annotations

import collections
import contextlib
import queue
import threading
from typing import Generic, TypeVar

T = TypeVar("T")


class TimedQueue(Generic[T]):
    """Like SimpleQueue, for one consumer. A signal handler may call put().

    SimpleQueue.get() waits forever if it wakes up without an item after its timeout has passed,
    for example because of a signal on a busy machine.
    """

    def __init__(self) -> None:
        self._items: collections.deque[T] = collections.deque()
        self._wakeup = threading.Lock()

    def put(self, item: T) -> None:
        self._items.append(item)
        with contextlib.suppress(RuntimeError):  # An earlier item has released it.
            self._wakeup.release()

    def get(self, timeout: float | None) -> T:
        while not self._items:
            if not self._wakeup.acquire(timeout=-1 if timeout is None else timeout):
                raise queue.Empty
        return self._items.popleft()
