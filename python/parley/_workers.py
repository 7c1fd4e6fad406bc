"""The worker processes of parley.run().

They are forked, so they have everything that a client's functions refer to, whether or not it
can be pickled: a notebook's functions, lambdas, closures and data.
"""

from __future__ import annotations

import contextlib
import ctypes
import gc
import logging
import multiprocessing
import os
import pickle
import signal
import stat
import sys
import threading
import time
import traceback
from collections.abc import Callable
from multiprocessing import connection
from typing import Any

_log = logging.getLogger("parley")

_GRACE = 2.0  # seconds
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3  # glibc's parameters for mallopt
_NO_FORK = ("; forked workers cannot use CUDA or PyTorch's autograd threads once this process has "
            "started them, so pass simulate=True to parley.run")


class ClientTraceback(Exception):
    """The traceback of an exception in a worker."""

    def __str__(self) -> str:
        return f"\n\n{self.args[0]}"


class Worker:
    """A process that calls `work`, and `stop` on another thread when it is asked to end."""

    def __init__(self, name: str, work: Callable[[], None], stop: Callable[[], None]) -> None:
        self._name, self._done, self._deadline = name, False, 0.0
        self._pipe, theirs = multiprocessing.Pipe()
        self._process = multiprocessing.get_context("fork").Process(
            target=_main, args=(theirs, work, stop, os.getpid()), name=name)
        collects = gc.isenabled()
        gc.disable()  # until the new process is in _main()
        try:
            self._process.start()
        finally:
            if collects:
                gc.enable()
        theirs.close()
        self.pid = self._process.pid or 0

    def poll(self) -> bool:
        """Passes on the process's log, and returns whether `work` has ended. Raises its
        exception, or RuntimeError if the process died."""
        alive = self._process.is_alive()
        while not self._done and (message := self._receive()) is not None:
            if isinstance(message, logging.LogRecord):
                _log.handle(message)
                continue
            self._done = True
            error, text = message
            if error is not None:
                raise error from ClientTraceback(text)
        if not (alive or self._done):
            self._done = True
            raise RuntimeError(
                f"the process of {self._name} exited with code {self._process.exitcode}; to "
                "debug your functions without subprocesses, use parley.run(..., simulate=True)")
        return self._done

    def stop(self) -> None:
        """Asks the process to end."""
        self._deadline = time.monotonic() + _GRACE
        with contextlib.suppress(OSError):
            self._pipe.send(None)

    def join(self) -> None:
        """Waits briefly for the end after stop(), then kills the process. Raises as poll() does."""
        try:
            while not self._done and time.monotonic() < self._deadline:
                connection.wait([self._pipe, self._process.sentinel], 0.1)
                self.poll()
        finally:
            self._done = True
            self._process.kill()
            self._process.join()
            self._pipe.close()

    def _receive(self) -> Any:
        try:
            return self._pipe.recv() if self._pipe.poll() else None
        except (EOFError, OSError):
            return None


class _Forward(logging.Handler):
    """Sends messages to the parent process."""

    def __init__(self, pipe: connection.Connection) -> None:
        super().__init__()
        self._pipe, self._sending = pipe, threading.Lock()

    def emit(self, record: logging.LogRecord) -> None:
        self.send(logging.makeLogRecord({**vars(record), "msg": self.format(record), "args": None,
                                         "exc_info": None, "exc_text": None}))

    def send(self, message: Any) -> None:
        with self._sending, contextlib.suppress(OSError):
            self._pipe.send(message)


def _main(pipe: connection.Connection, work: Callable[[], None], stop: Callable[[], None],
          parent: int) -> None:
    # The parent's garbage may include connections, which must not be closed from here.
    gc.freeze()
    gc.enable()
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # The parent handles it.
    _use_one_thread()
    _keep_freed_memory()
    _detach_file_positions()
    forward = _Forward(pipe)
    _log.handlers, _log.propagate = [forward], False

    def listen() -> None:
        # Other children hold the parent's end of the pipe too, so it may stay open.
        while os.getppid() == parent:
            if pipe.poll(1):
                try:
                    pipe.recv()
                except (EOFError, OSError):
                    break
                stop()
        os._exit(1)

    threading.Thread(target=listen, daemon=True).start()
    outcome: tuple[Exception | None, str] = (None, "")
    try:
        work()
    except Exception as error:
        outcome = (_portable(error), traceback.format_exc())
    sys.stdout.flush()  # before the parent ends this process
    sys.stderr.flush()
    forward.send(outcome)


def _portable(error: Exception) -> Exception:
    if isinstance(error, RuntimeError) and any(
            words in str(error) for words in ("in combination with fork", "in forked subprocess")):
        return RuntimeError(f"{str(error).rstrip('.')}{_NO_FORK}")
    try:
        pickle.loads(pickle.dumps(error))
        return error
    except Exception:
        return RuntimeError(f"{type(error).__name__}: {error}")


def _detach_file_positions() -> None:
    """Opens each file that this process can read once more, under the same descriptor.

    A fork shares a file's position, so one worker's seek would move another worker's read. Files
    for output keep their common position, or the workers would overwrite each other's lines.
    """
    import fcntl  # Windows, where the package is a client too, lacks it.
    outputs = []
    for descriptor in (1, 2):
        with contextlib.suppress(OSError):
            outputs.append(os.fstat(descriptor))
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        try:
            file, flags = os.fstat(descriptor), fcntl.fcntl(descriptor, fcntl.F_GETFL)
        except OSError:  # It was the descriptor of the listing.
            continue
        if not stat.S_ISREG(file.st_mode) or flags & (os.O_WRONLY | os.O_PATH):
            continue
        if any(os.path.samestat(file, output) for output in outputs):
            continue
        own = os.open(f"/proc/self/fd/{descriptor}", flags & (os.O_ACCMODE | os.O_APPEND))
        os.lseek(own, os.lseek(descriptor, 0, os.SEEK_CUR), os.SEEK_SET)
        os.dup2(own, descriptor, os.get_inheritable(descriptor))
        os.close(own)


def _keep_freed_memory() -> None:
    """Each training step frees its gradients and allocates them again. By default, glibc returns
    that memory to the kernel in between, and the next step pays for its page faults."""
    if (mallopt := getattr(ctypes.CDLL(None), "mallopt", None)) is not None:
        mallopt(_M_MMAP_THRESHOLD, 32 << 20)
        mallopt(_M_TRIM_THRESHOLD, 64 << 20)


def _use_one_thread() -> None:
    """The processes share the cores. OpenMP, which PyTorch and scikit-learn use, would also wait
    for threads that the fork left behind."""
    if "torch" in sys.modules:
        sys.modules["torch"].set_num_threads(1)
    if "threadpoolctl" in sys.modules:
        sys.modules["threadpoolctl"].threadpool_limits(1)
