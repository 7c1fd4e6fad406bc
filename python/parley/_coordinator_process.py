"""The coordinator's process in parley.run() and parley.serve()."""

from __future__ import annotations

import contextlib
import os
import pathlib
import queue
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from ._bridge import Bridge, Call
from ._programs import find
from ._queues import TimedQueue
from ._strategy import CoordinatorFunctions

_TICK = 0.05  # seconds
_USAGE_ERROR, _STOPPED = 2, 3  # exit codes


class CoordinatorProcess:
    """Use it in a with statement, which ends the process, and call step() until that is False.

    Attributes:
        address: Where the coordinator listens.
        jobs: Work that step() does on its caller's thread.
        notices: The functions that step() calls with the notices of local clients, by kind.
    """

    def __init__(self, flags: Sequence[str], functions: CoordinatorFunctions,
                 folder: pathlib.Path, receive: Callable[[Call], None] | None = None, *,
                 local_clients: str | None = None, descriptors: Sequence[int] = ()) -> None:
        """Starts the coordinator. Raises ValueError if it refuses the flags or the run file,
        and RuntimeError if it cannot start for another reason. If `receive` is given, it gets
        all requests at once, on another thread. The process also runs the clients that the file
        `local_clients` describes, and inherits the `descriptors` of their workers."""
        self.jobs: TimedQueue[Callable[[], None]] = TimedQueue()
        self._functions, self._folder, self._receive_now = functions, folder, receive
        self.notices: dict[str, Callable[[Any], None]] = {}
        self._running = True
        program = ([find("parley-server")] if local_clients is None
                   else [find("parley"), "--local-clients", local_clients])
        log = folder / "server.log"
        ready, write = os.pipe()
        with open(ready) as pipe:
            with open(write, "w"), open(log, "ab") as out:
                begin = out.tell()
                self._bridge = Bridge([*program, *flags, "--ready-fd", str(write)], self._receive,
                                      stdout=out, stderr=out, pass_fds=[write, *descriptors])
            with contextlib.ExitStack() as stack:
                stack.enter_context(self)
                self.address = pipe.readline().strip()
                if not self.address:
                    code = self._bridge.wait()
                    said = log.read_bytes()[begin:].decode(errors="replace").strip()
                    if code == _USAGE_ERROR:
                        raise ValueError(said)
                    raise RuntimeError(self._describe_end() if self._bridge.status or not said
                                       else said)
                stack.pop_all()

    def _receive(self, call: Call | None) -> None:
        if call is None:
            self.jobs.put(partial(setattr, self, "_running", False))
        elif call.kind in ("client_log", "client_end"):
            self.jobs.put(partial(self._notify, call))
        elif self._receive_now is not None:
            self._receive_now(call)
        else:
            self.jobs.put(partial(self._functions.answer, call))

    def _notify(self, call: Call) -> None:
        self.notices[call.kind](getattr(call.request, call.kind))

    def step(self) -> bool:
        """Does the next job, or waits briefly for one. Returns whether the coordinator is still
        running. Raises a job's exception, or RuntimeError if the coordinator died."""
        try:
            job = self.jobs.get(_TICK)
        except queue.Empty:
            return self._running
        job()
        if not self._running and self._bridge.wait() not in (0, _STOPPED):
            if not (self._folder / "status.json").exists():  # which would have the reason
                raise RuntimeError(f"{self._describe_end()}; the run's files are in {self._folder}")
        return self._running

    def _describe_end(self) -> str:
        status = self._bridge.status
        return str(status.message) if status and status.message else self._bridge.describe_end()

    def interrupt(self) -> None:
        """Stops the run as Ctrl-C does, so that the clients do not wait for a restart."""
        self._bridge.interrupt()

    def __enter__(self) -> CoordinatorProcess:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self.interrupt()
        self._bridge.__exit__(kind, error, traceback)
