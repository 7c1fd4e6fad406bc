"""Processes that call a client's functions.

They are forked, so they have all that the functions refer to, whether or not it can
be pickled: notebooks' functions, lambdas, closures, data. The network stays with the
process that they come from, as gRPC does not go through a fork.
"""

from __future__ import annotations

import functools
import gc
import multiprocessing
import os
import pickle
import queue
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Mapping
from multiprocessing import connection
from typing import Any, Optional

import numpy as np

from . import _proto
from ._job import Task, Update
from ._own_data import OwnData
from ._wire import Parameters

Functions = Mapping[str, Callable[[Parameters, Task], Any]]


class ClientTraceback(Exception):
    """The traceback of an exception in a client's process."""

    def __str__(self) -> str:
        return f"\n\n{self.args[0]}"


class Worker:
    def __init__(self, name: str, functions: Functions, data: OwnData | None) -> None:
        self._name = name
        self._pipe, theirs = multiprocessing.Pipe()
        self._process = multiprocessing.get_context("fork").Process(
            target=_serve, args=(theirs, functions, data, os.getpid()), name=name)
        collects = gc.isenabled()
        gc.disable()  # until the process has gone over to _serve()
        try:
            self._process.start()
        finally:
            if collects:
                gc.enable()
        theirs.close()

    def call(self, function: str, parameters: Parameters, task: Task) -> Any:
        """What the function returns or raises there."""
        self._send((function, parameters, task.config.SerializeToString(),
                    (task.round, task.client, dict(task.values)), (task.part, task.parts)))
        told = False
        while True:
            ready = connection.wait([self._pipe, self._process.sentinel], timeout=0.2)
            if task.cancelled and not told:
                told = True
                self._send(None)
            if not ready:
                continue
            try:
                kind, value = pickle.loads(self._pipe.recv_bytes())
            except (EOFError, OSError):
                self._process.join()
                raise RuntimeError(
                    f"the process of client {self._name} exited with code "
                    f"{self._process.exitcode}; to debug its functions without subprocesses, use "
                    "parley.run(..., simulate=True)") from None
            if kind == "progress":
                task.progress(value)
            elif kind == "returned":
                return value
            else:
                error, text = value
                raise error from ClientTraceback(text)

    def stop(self) -> None:
        """At once, whatever it does."""
        self._process.kill()
        self._process.join()
        self._pipe.close()

    def _send(self, message: Any) -> None:
        try:
            self._pipe.send_bytes(pickle.dumps(message, 5))
        except OSError:
            pass  # it has ended, as call() finds out


def _serve(pipe: connection.Connection, functions: Functions, data: OwnData | None,
           parent: int) -> None:
    # Garbage of the parent may be connections, which cannot be closed from here.
    gc.freeze()
    gc.enable()
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent's business
    _use_one_thread()
    tasks: queue.SimpleQueue[tuple[Any, threading.Event]] = queue.SimpleQueue()
    sending = threading.Lock()

    def send(data: bytes) -> None:
        with sending:
            pipe.send_bytes(data)

    def listen() -> None:
        cancelled: Optional[threading.Event] = None
        while True:
            # Others of its children hold this end too, so that nothing but the
            # parent's number tells its end for sure.
            if not pipe.poll(1):
                if os.getppid() != parent:
                    os._exit(1)
                continue
            try:
                message = pickle.loads(pipe.recv_bytes())
            except EOFError:
                os._exit(0)
            if message is not None:
                cancelled = threading.Event()
                tasks.put((message, cancelled))
            elif cancelled:
                cancelled.set()

    threading.Thread(target=listen, daemon=True).start()
    rows = None
    while True:
        (function, parameters, config, (round_, client, values), part), cancelled = tasks.get()
        config = _proto.RunConfig.FromString(config)
        if data is not None and rows is None:
            rows = functools.cache(functools.partial(data.rows, config))
        task = Task(round_, client, values, config, cancelled,
                    lambda done: send(pickle.dumps(("progress", done))), part[0], part[1], rows)
        try:
            answer = pickle.dumps(("returned", _plain(functions[function](parameters, task))), 5)
        except Exception as error:
            answer = pickle.dumps(("raised", (_portable(error), traceback.format_exc())))
        sys.stdout.flush()  # before whoever gets the answer ends this process
        sys.stderr.flush()
        send(answer)


def _plain(result: Any) -> Any:
    """PyTorch's tensors would travel as files in shared memory."""
    if isinstance(result, Update):
        arrays = {name: np.asarray(values) for name, values in result.parameters.items()}
        return Update(arrays, result.examples, result.metrics, result.local_steps)
    return result


def _portable(error: Exception) -> Exception:
    try:
        pickle.loads(pickle.dumps(error))
        return error
    except Exception:
        return RuntimeError(f"{type(error).__name__}: {error}")


def _use_one_thread() -> None:
    """The processes share the cores; and threads of OpenMP, which PyTorch and
    scikit-learn use, would wait for those that the fork left behind."""
    if "torch" in sys.modules:
        sys.modules["torch"].set_num_threads(1)
    if "threadpoolctl" in sys.modules:
        sys.modules["threadpoolctl"].threadpool_limits(1)
