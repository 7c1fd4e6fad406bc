"""What to do about the user's functions when they fail, or work on for nobody."""

from __future__ import annotations

import contextlib
import logging
import math
import threading
from collections.abc import Iterator

SAY_AFTER = 3.0  # a function that looks at task.cancelled has ended by then

_log = logging.getLogger("parley")


class Patience:
    def __init__(self, retries: int | None) -> None:
        self.failure: Exception | None = None  # of the last task
        self._retries = retries
        self._failures = 0  # in a row
        self._can: set[object] = set()  # kinds of tasks that have worked
        self._task = 0
        self._works = False
        self._told = False

    def ended(self, kind: object, failure: Exception | None) -> None:
        """After each task that counts. Raises its failure where there is no point
        in trying again."""
        self.failure = failure
        if failure is None:
            self._failures = 0
            self._can.add(kind)
            return
        self._failures += 1
        forgiven = math.inf if kind in self._can else 0
        if self._failures > (forgiven if self._retries is None else self._retries):
            raise failure
        _log.error("the train or evaluate function raised an exception", exc_info=failure)

    @contextlib.contextmanager
    def working(self) -> Iterator[None]:
        self._task += 1
        self._works = True
        try:
            yield
        finally:
            self._works = False

    def cancelled(self) -> None:
        """From another thread: the result of the task under way is wanted no more."""
        if self._works and not self._told:
            timer = threading.Timer(SAY_AFTER, self._say, [self._task])
            timer.daemon = True
            timer.start()

    def _say(self, task: int) -> None:
        if self._works and task == self._task and not self._told:
            self._told = True
            _log.warning("the task was cancelled, but your function is still running; "
                         "call task.check() in its loop to stop early")
