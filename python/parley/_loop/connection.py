"""A site's parley-client, which runs beside the training loop."""

from __future__ import annotations

import logging
import mmap
import os
import pathlib
import queue
import re
import shutil
import tempfile
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import numpy as np

from .._bridge import Call
from .._client import Client
from .._job import Task, Update
from .._native import NativeSession
from .._unknown_fields import config_refusal
from .._wire import Array, Parameters, Spec
from .missed_end import UnfinishedRun
from .parts import own_part, part_in

_log = logging.getLogger("parley")
_NO_RESULT = "the run has ended, but this site did not receive its final model"
_FROM_ENVIRONMENT = ("server", "kit", "site", "state", "name", "save_model", "max_offline")


def _never_called(parameters: Parameters, task: Task) -> Update:
    raise AssertionError("the loop answers the training calls")


class Connection(Client):
    """Joins the first run with `loop` that `check` accepts, and hands its tasks to the loop.

    Attributes:
        begin: The run's BridgeBegin, once receive() has returned.
        call: The training call that the loop is working on, or None.
        final_model: The file with the run's result, once receive() has returned None.
    """

    def __init__(self, check: Callable[[Any, Spec], None], options: Mapping[str, Any]) -> None:
        """`check` raises ValueError to refuse a run. `options` are for Client and Client.run."""
        options = {**{name: value for name in _FROM_ENVIRONMENT
                      if (value := os.environ.get(f"PARLEY_{name.upper()}"))}, **options}
        self.options = dict(options)
        if not any(options.get(name) for name in ("server", "kit", "flags")):
            raise ValueError("this site has no coordinator: pass kit or server, set PARLEY_KIT or "
                             "PARLEY_SERVER, or start the script with `parley run FILE --clients "
                             "N -- python SCRIPT`")
        super().__init__(_never_called, name=options.pop("name", None),
                         labels=options.pop("labels", None))
        self.begin: Any = None
        self.call: Call | None = None
        self.check = check
        self._events: queue.SimpleQueue[Call | Exception | None] = queue.SimpleQueue()
        self._arrived: float | None = None  # when the unanswered call came
        self._joined = self._trained = False
        self._blocks: dict[int, tuple[int, Array]] = {}  # the inode and mapping of each block
        self._save_as, state = options.pop("save_model", None), options.get("state")
        self._earlier: tuple[int, int] | None = None  # the stamp of an earlier run's result
        self._results: pathlib.Path | None = None  # if the result goes into the state folder
        if state and not self._save_as and "--no-results" not in options.get("flags", ()):
            self.final_model = self._results = pathlib.Path(state, "results").absolute()
        else:
            parent = pathlib.Path(self._save_as).parent if self._save_as else state
            if parent is not None:
                os.makedirs(parent, mode=0o700, exist_ok=True)
            self.final_model = pathlib.Path(tempfile.mkdtemp(prefix="parley-", dir=parent),
                                            "model.safetensors")
        self._unfinished = UnfinishedRun(options)
        self._joining = threading.Lock()
        self._thread = threading.Thread(target=self._serve, args=(options,), daemon=True)
        self._thread.start()

    def join(self) -> None:
        """Waits until the site is in a run, and `begin` is set. Raises as Client.run does."""
        began, due = time.monotonic(), 5
        while not self._joined:
            self._thread.join(0.02)
            if not self._thread.is_alive():
                if self.begin is not None:
                    return
                error = self._events.get()
                raise error if isinstance(error, Exception) else RuntimeError(_NO_RESULT)
            if time.monotonic() > began + due:
                due += min(3 * due, 600)
                with self._joining:
                    self._look_for_missed_end()

    def _look_for_missed_end(self) -> None:
        earlier = self._unfinished.begin
        if self._joined:
            return
        if earlier is None:
            return _log.warning("waiting for a run with `loop` that suits this model")
        try:
            self._join(earlier)
        except ValueError:  # The script has another model now.
            return self._unfinished.note(None)
        name = earlier.config.name
        if self._earlier is not None:  # It may be the result of another run of that name.
            self.final_model = self.final_model.with_suffix(f".{time.time():.0f}.safetensors")
        if self._unfinished.download(name, self.final_model):
            _log.warning("run %s finished while this site was away, so the script takes its result "
                         "without training; start it again for another run", name)
            return self._events.put(None)
        self.begin, self._joined = None, False
        _log.warning("waiting for run %s, or for another with `loop`. If it has finished, copy its "
                     "result from another site", name)

    def receive(self) -> Any:
        """Waits for the next task, and returns its BridgeTask, or None if the run has finished.
        Raises as Client.run does, and RuntimeError if the run has ended without a result."""
        while True:
            self.join()  # A run may end before it has given this site a task.
            self._drop("the task was cancelled")
            try:
                event = self._events.get(timeout=1)
            except queue.Empty:
                continue
            if isinstance(event, Exception):
                raise event
            if event is None:
                if not self._has_result():
                    raise RuntimeError(_NO_RESULT)
                self._unfinished.note(None)
                return None
            self.call = event
            if not event.cancelled.is_set():
                return event.request.train

    def waited(self) -> float:
        """Returns for how many seconds the coordinator has been waiting for an update."""
        arrived = self._arrived
        return 0 if arrived is None else time.monotonic() - arrived

    def block(self, index: int) -> Array:
        """Returns a block of the call's shared memory. It stays mapped for the next call."""
        assert self.call is not None
        descriptor = self.call.memory[index]
        inode = os.fstat(descriptor).st_ino
        if self._blocks.get(index, (None,))[0] != inode:
            self._blocks[index] = inode, np.frombuffer(mmap.mmap(descriptor, 0),
                                                       Spec.from_proto(self.begin.spec).dtype)
        return self._blocks[index][1]

    def answer(self, **fields: Any) -> None:
        assert self.call is not None
        call, self.call, self._arrived = self.call, None, None
        call.result(**fields)

    def close(self, reason: str) -> None:
        """Leaves the run, and waits for parley-client to exit."""
        self._blocks.clear()
        while self._thread.is_alive():
            if (session := self._session) is not None:
                session.stop(reason)
            self._thread.join(0.05)
            self._drop(reason)
            if not self._events.empty() and isinstance(event := self._events.get(), Call):
                self.call = event
        if self._save_as and self._has_result():
            self.final_model.replace(self._save_as)
        if self._results is None:
            shutil.rmtree(self.final_model.parent, ignore_errors=True)

    def _stamp(self) -> tuple[int, int] | None:
        if not self.final_model.is_file():
            return None
        info = self.final_model.stat()
        return info.st_ino, info.st_mtime_ns

    def _has_result(self) -> bool:
        return self._stamp() not in (None, self._earlier)

    def _drop(self, reason: str) -> None:
        call, self.call = self.call, None
        if call is not None:
            call.fail(reason)

    # The remaining methods run on the connection's thread.

    def _serve(self, options: Mapping[str, Any]) -> None:
        try:
            self.run(**options, native=True,
                     save_model=None if self._results else self.final_model)
        except Exception as error:
            self._events.put(error)
        else:
            self._events.put(None)

    def _all_features(self) -> list[str]:
        return ["loop", "loop.parts", *(["loop.own_part"] if own_part() == (0, 1) else [])]

    def _native_session(self, words: Sequence[str], retries: int | None) -> NativeSession:
        dispatch = self._dispatch

        class Session(NativeSession):
            def _answer(self, call: Call) -> None:
                dispatch(call)

        return Session(self._bench, words, retries)

    def _dispatch(self, call: Call) -> None:
        if call.kind == "train":
            self._arrived, self._trained = time.monotonic(), True
            self._events.put(call)
        elif call.kind == "begin":
            try:
                with self._joining:
                    self._join(call.request.begin)
            except ValueError as error:
                return call.fail(str(error))
            self._unfinished.note(call.request.begin)
            call.result()
        elif call.kind != "end":
            call.result()  # Gossip peers are asked to evaluate, and a loop has no rows for that.
        elif self.begin is not None and call.request.end.run == self.begin.run:
            outcome = call.request.end.outcome
            # A site that has not trained yet waits for the next run of a queue.
            if not self._trained and not self._has_result():
                self._joined = False
            elif outcome.code and self.begin.config.HasField("gossip") and self._has_result():
                _log.warning("the loop ends with the peers' average, because %s", outcome.message)
                self._events.put(None)
            elif call.request.end.HasField("outcome"):
                self._events.put(RuntimeError(outcome.message) if outcome.code else None)

    def _join(self, begin: Any) -> None:
        if why := config_refusal(begin.config):
            raise ValueError(why)
        if not begin.config.HasField("loop"):
            raise ValueError("this site runs its own training loop, so the run file needs a "
                             "section such as loop { steps: 100 }")
        # A run that is resumed with more rounds begins again.
        if self._joined and begin.config.name != self.begin.config.name:
            raise ValueError("this site's training loop is already in another run")
        self.check(begin.config, Spec.from_proto(begin.spec))
        part_in(begin)
        if self._results is not None:  # as ResultsStem in client/session/site_results.cc
            stem = re.sub(rb"[^A-Za-z0-9.-]", b"_", begin.config.name.encode()).decode()
            self.final_model = self._results / f"{stem}.safetensors"
            self._earlier = self._stamp()
        self.begin, self._joined = begin, True
