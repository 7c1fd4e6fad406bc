"""The workers of parley.run(), and the one process that has its coordinator and its clients."""

from __future__ import annotations

import collections
import contextlib
import logging
import math
import os
import pathlib
import queue
import socket
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from . import _proto
from ._adapter import Adapter
from ._bridge import Call, Channel
from ._client import _ROWS_FEATURE
from ._coordinator_process import CoordinatorProcess
from ._dial import Refused
from ._launch import Launch
from ._members import Member
from ._run_scope import run_scope
from ._worker_session import WorkerSession
from ._workers import Worker

_LISTEN = ("--listen", "127.0.0.1:0", "--own-user")
_CPU_QUOTA = pathlib.Path("/sys/fs/cgroup/cpu.max")


class Unsuitable(Refused, ValueError):
    """A client and the run file that were passed to parley.run() are incompatible."""


class Pool:
    """The processes that call the clients' functions. With `in_process`, the caller's thread
    does so instead. Without members, the clients are built-in ones. Call run() once."""

    def __init__(self, members: Sequence[Member], *, in_process: bool = False, retries: int = 0,
                 check: Callable[[Any], None] = lambda config: None) -> None:
        self._members, self._in_process = members, in_process
        self._gpus = 0 if in_process else _count_gpus(members)
        processors = 1 if in_process else self._gpus or _count_cores()
        self._size = min(processors, len(members))
        self._portable = [self._size > 1 and portable for portable in _portable(members)]
        self._session = partial(WorkerSession, members, self._portable, check, retries)
        self._workers: list[Worker] = []
        self._own_end: socket.socket | None = None  # of the bridge, with `in_process`

    def run(self, launch: Launch, folder: pathlib.Path, sets: Mapping[str, object],
            tick: Callable[[], None]) -> None:
        """Returns when the coordinator has ended. Raises the exception of a client's function,
        or Unsuitable if a client refuses the run file."""
        refusal = None
        try:
            with self._coordinator(launch, folder, sets) as coordinator, \
                    launch.deferring_interrupt(coordinator.interrupt):
                try:
                    self._serve(coordinator, folder, tick)
                except Refused as refused:
                    refusal = refused
                finally:
                    coordinator.interrupt()  # First, so that the run ends as a stopped one.
                    self._end_workers()
        finally:
            self._end_workers()
        if refusal is not None:
            raise Unsuitable(str(refusal))

    @contextlib.contextmanager
    def _coordinator(self, launch: Launch, folder: pathlib.Path,
                     sets: Mapping[str, object]) -> Iterator[CoordinatorProcess]:
        described = _proto.LocalClients()
        for i, (member, portable) in enumerate(zip(self._members, self._portable)):
            is_copy = i > 0 and member.functions is self._members[i - 1].functions
            described.client.add(**_describe(member), portable=portable, is_copy=is_copy)
        with contextlib.ExitStack() as stack:
            if not self._in_process:
                _preload(self._members)
            for _ in range(self._size):
                own, theirs = socket.socketpair()
                stack.enter_context(theirs).setblocking(True)
                described.worker.add(socket=theirs.fileno(), process=self._add_worker(own))
            file = stack.enter_context(tempfile.NamedTemporaryFile())
            file.write(described.SerializeToString())
            file.flush()
            coordinator = launch.coordinator(
                folder, _LISTEN, sets, local_clients=file.name,
                descriptors=[worker.socket for worker in described.worker])
        with coordinator:
            yield coordinator

    def _add_worker(self, own: socket.socket) -> int:
        """Returns the id of the process that will answer on this socket."""
        if self._in_process:
            self._own_end = own
            return os.getpid()
        with own:
            gpu = len(self._workers) if self._gpus else None
            worker = Worker("a worker", partial(_answer_calls, own, self._session, gpu),
                            partial(_hang_up, own))
        self._workers.append(worker)
        return worker.pid

    def _serve(self, coordinator: CoordinatorProcess, folder: pathlib.Path,
               tick: Callable[[], None]) -> None:
        def on_client_end(end: Any) -> None:
            has_ended = (folder / "status.json").exists()
            # If the client only repeats that the run has ended, status.json has the full reason.
            if end.outcome.code == 0 or (has_ended and end.outcome.dismissed):
                if has_ended:
                    coordinator.interrupt()  # It would wait to tell further clients of the end.
            elif self._members:
                raise Refused(end.outcome.message)
            elif not has_ended:
                raise RuntimeError(f"{end.client} failed: {end.outcome.message}")

        coordinator.notices.update(client_end=on_client_end, client_log=_log)
        with contextlib.ExitStack() as stack:
            # The coordinator is in a reference cycle, which must not keep the clients' loaders: a
            # process that is forked later would collect them, and fail to end their workers.
            stack.callback(coordinator.notices.clear)
            if self._own_end is not None:
                session = stack.enter_context(contextlib.closing(self._session()))
                _listen(self._own_end, partial(_queue_call, coordinator, session), session)
            while coordinator.step():
                tick()
                for worker in self._workers:
                    worker.poll()

    def _end_workers(self) -> None:
        """Raises a function's exception that is not known yet. The coordinator can be faster to
        report its consequence."""
        if self._own_end is not None:
            with self._own_end:
                _hang_up(self._own_end)
        workers, self._workers = self._workers, []
        for worker in workers:
            worker.stop()
        errors: list[Exception] = []
        for worker in workers:
            try:
                worker.join()
            except Refused as refused:
                errors.append(Unsuitable(str(refused)))
            except Exception as error:
                errors.append(error)
        if errors:
            raise errors[0]


def _count_cores() -> int:
    """A container sees all cores of its host, but may have a quota of fewer."""
    cores = len(os.sched_getaffinity(0))
    quota, period = _CPU_QUOTA.read_text().split() if _CPU_QUOTA.exists() else ("max", "")
    return cores if quota == "max" else min(cores, math.ceil(int(quota) / int(period)))


def _count_gpus(members: Sequence[Member]) -> int:
    """Returns the number of GPUs if all clients train on whichever is the current one, else 0."""
    if {getattr(member.given, "device", None) for member in members} != {"cuda"}:
        return 0
    return int(sys.modules["torch"].cuda.device_count())


def _portable(members: Sequence[Member]) -> list[bool]:
    """Returns for each client whether any worker may take its tasks. That needs a model that
    other clients use too, since a model of its own could hide some state of the client."""
    models = [getattr(member.given, "portable_model", None) for member in members]
    users = collections.Counter(map(id, models))
    return [model is not None and users[id(model)] > 1 for model in models]


def _describe(member: Member) -> dict[str, Any]:
    """Returns the fields of a LocalClients.Client."""
    given, data = member.given, member.given._bench.data
    return dict(
        name=member.name, labels=given._labels, data=data.word if data else "",
        features=[feature for feature in given._all_features()
                  if feature != _ROWS_FEATURE or "private" in member.functions],
        trains="train" in member.functions, evaluates="evaluate" in member.functions)


def _preload(members: Sequence[Member]) -> None:
    """Imports what the clients need before the workers are forked, but only if all of them ask
    for it: an import that queries the GPU would keep another client from using it."""
    preloads = [member.given.preload for member in members
                if isinstance(member.given, Adapter) and member.given.preload is not None]
    if len(preloads) == len(members):
        for preload in set(preloads):
            preload()


def _listen(own: socket.socket, on_call: Callable[[Call | None], None],
            session: WorkerSession) -> None:
    channel = Channel(own, on_call, session.cancelled)
    threading.Thread(target=channel.read_requests, daemon=True).start()


def _queue_call(coordinator: CoordinatorProcess, session: WorkerSession, call: Call | None) -> None:
    """Has the thread that called parley.run() answer the call."""
    if call is not None:
        coordinator.jobs.put(partial(session.answer, call))


def _answer_calls(own: socket.socket, make_session: Callable[[], WorkerSession],
                  gpu: int | None) -> None:
    """The work of a forked worker."""
    if gpu is not None:
        sys.modules["torch"].cuda.set_device(gpu)
    calls: queue.SimpleQueue[Call | None] = queue.SimpleQueue()
    with run_scope(local=True), contextlib.closing(make_session()) as session:
        _listen(own, calls.put, session)
        while (call := calls.get()) is not None:
            session.answer(call)


def _hang_up(own: socket.socket) -> None:
    """Cancels the current call, and fails all further ones."""
    with contextlib.suppress(OSError):
        own.shutdown(socket.SHUT_RDWR)


def _log(line: Any) -> None:
    logging.getLogger("parley").log(logging.ERROR if line.error else logging.WARNING,
                                    "%s", line.text)
