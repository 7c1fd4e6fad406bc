"""Runs one of Parley's programs as a child process and answers its calls.

common/bridge/FORMAT.md describes the protocol.
"""

from __future__ import annotations

import collections
import contextlib
import logging
import os
import re
import signal
import socket
import struct
import subprocess
import threading
import weakref
from collections.abc import Callable, Sequence
from typing import IO, Any

from . import _proto
from ._programs import environment

_LENGTH = struct.Struct("<I")
_MAX_DESCRIPTORS = 253  # Linux's limit for one message
_MAX_TEXT = 4000
_LOG_LINE = re.compile(r"\d{4}-\d\d-\d\d [\d:.]+ ([IWE]) (.*)")
_LEVELS = {"I": logging.INFO, "W": logging.WARNING, "E": logging.ERROR}
# The requests that have no answer.
_NOTICES = ("end", "delivery", "presence", "client_log", "client_end")

_log = logging.getLogger("parley")
_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


def _close_inherited() -> None:
    # A forked process, such as a DataLoader's worker, must not keep a connection open.
    for inherited in list(_sockets):
        inherited.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited)


def _text(text: str) -> str:
    return text[:_MAX_TEXT].encode(errors="replace").decode()


class Call:
    """A request of the program. Unless it is a notice, answer it once, with result() or fail().

    Attributes:
        request: The BridgeRequest.
        kind: The name of its field that is set, such as "train".
        memory: File descriptors of its shared memory (see _shared_memory.py). They are closed
            with the answer.
        cancelled: Set once the result is no longer needed.
    """

    def __init__(self, request: Any, memory: list[int], send: Callable[..., None]) -> None:
        self.request, self.memory, self._send = request, memory, send
        self.kind: str = request.WhichOneof("kind")
        self.cancelled = threading.Event()
        self._reported = -1.0
        self._unanswered = threading.Lock()

    def progress(self, fraction: float) -> None:
        """Reports the completed fraction, if it has changed noticeably."""
        if abs(fraction - self._reported) >= 0.001:
            self._reported = fraction
            self._send(progress=fraction)

    def result(self, **fields: Any) -> None:
        """Answers with a BridgeResult that has these fields."""
        self._answer(result=_proto.BridgeResult(**fields))

    def fail(self, text: str, diverged: bool = False, mismatch: bool = False) -> None:
        """Answers that the call failed, and why."""
        self._answer(failure=_text(text), diverged=diverged, mismatch=mismatch)

    def _answer(self, **fields: Any) -> None:
        """Only the first answer counts."""
        if self.kind in _NOTICES or not self._unanswered.acquire(blocking=False):
            return
        while self.memory:
            os.close(self.memory.pop())
        self._send(**fields)


class Channel:
    """This process's end of a bridge.

    read_requests() passes each request to `on_call`, and None once the program has closed the
    connection.

    Attributes:
        status: The BridgeExit that the program sent before it exited, or None.
    """

    def __init__(self, own: socket.socket, on_call: Callable[[Call | None], None],
                 on_cancel: Callable[[], None] | None = None) -> None:
        self.status: Any = None
        self._socket, self._on_call, self._on_cancel = own, on_call, on_cancel
        self._sending = threading.Lock()
        self._calls: collections.deque[Call] = collections.deque(maxlen=1)  # the latest
        own.setblocking(True)  # whatever socket.setdefaulttimeout() says
        _sockets.add(own)

    def _send(self, **fields: Any) -> None:
        data = _proto.BridgeReply(**fields).SerializeToString()
        # If the program has ended, the reading thread reports it.
        with self._sending, contextlib.suppress(OSError):
            self._socket.sendall(_LENGTH.pack(len(data)) + data, socket.MSG_NOSIGNAL)

    def _receive(self, size: int, memory: list[int]) -> bytes:
        pieces = []
        while size:
            piece, descriptors, _, _ = socket.recv_fds(self._socket, size, _MAX_DESCRIPTORS)
            memory += descriptors
            if not piece:
                raise EOFError
            pieces.append(piece)
            size -= len(piece)
        return b"".join(pieces)

    def read_requests(self) -> None:
        try:
            while True:
                memory: list[int] = []
                (size,) = _LENGTH.unpack(self._receive(_LENGTH.size, memory))
                request = _proto.BridgeRequest.FromString(self._receive(size, memory))
                if request.HasField("exit"):
                    self.status = request.exit
                elif request.HasField("cancel"):
                    self._cancel()
                    if self._on_cancel is not None:
                        self._on_cancel()
                else:
                    call = Call(request, memory, self._send)
                    if call.kind not in _NOTICES:
                        self._calls.append(call)
                    self._on_call(call)
        except (EOFError, OSError):
            pass
        finally:
            self._cancel()
            self._on_call(None)

    def _cancel(self) -> None:
        for call in self._calls:
            call.cancelled.set()


class Bridge(Channel):
    """A running program. Use it in a with statement, which ends the program.

    The program also ends if this process does.

    Attributes:
        process: The program's process.
    """

    def __init__(self, words: Sequence[str], on_call: Callable[[Call | None], None],
                 on_cancel: Callable[[], None] | None = None, **options: Any) -> None:
        """Starts the program, and reads its requests on another thread.

        `options` are for Popen. Unless they redirect standard error, the program's log goes to
        the logger "parley".
        """
        own, theirs = socket.socketpair()
        super().__init__(own, on_call, on_cancel)
        self._stopped = False
        self._output: collections.deque[str] = collections.deque(maxlen=20)
        theirs.setblocking(True)
        _sockets.add(theirs)
        self._name = os.path.basename(words[0])
        options.setdefault("stderr", subprocess.PIPE)
        options["env"] = environment(options.get("env"))
        options["pass_fds"] = [theirs.fileno(), *options.get("pass_fds", ())]
        with theirs:
            # In its own session, so that Ctrl-C reaches this process only.
            self.process: subprocess.Popen[bytes] = subprocess.Popen(
                [*words, "--bridge-fd", str(theirs.fileno())], stdin=subprocess.DEVNULL,
                start_new_session=True, **options)
        self._threads = [threading.Thread(target=self.read_requests, daemon=True)]
        if self.process.stderr is not None:
            self._threads.append(threading.Thread(
                target=self._read_log, args=(self.process.stderr,), daemon=True))
        for thread in self._threads:
            thread.start()

    def stop(self, reason: str) -> None:
        """Asks the program to end, as one SIGTERM does. May be called from any thread."""
        if not self._stopped:
            self._stopped = True
            # On its own thread, because a signal handler may have interrupted a send.
            threading.Thread(target=self._send, kwargs={"stop": _text(reason)},
                             daemon=True).start()

    def interrupt(self) -> None:
        """Asks the program to end, as one Ctrl-C does."""
        if not self._stopped:
            self._stopped = True
            self.process.send_signal(signal.SIGINT)

    def wait(self) -> int:
        """Waits for the program's end and its last messages, and returns its exit code."""
        code = self.process.wait()
        for thread in self._threads:
            thread.join()
        return code

    def output(self) -> str:
        """Returns the last lines of standard error that were not a part of the log."""
        return "\n".join(self._output)

    def describe_end(self) -> str:
        """Says how a program ended that sent no status."""
        code = self.wait()
        how = (f"was killed by {signal.Signals(-code).name}" if code < 0
               else f"exited with code {code}")
        return f"{self._name} {how}: {self.output()}".removesuffix(": ")

    def __enter__(self) -> Bridge:
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        try:
            if self.process.poll() is None:
                if not self._stopped:
                    self._stopped = True  # After a second request, it would exit without a word.
                    reason = "the script has finished" if error is None else describe(error)
                    self._send(stop=_text(reason))
                self._on_call = self._refuse
                for call in list(self._calls):
                    self._refuse(call)
                self.process.wait(timeout=10)
        except subprocess.TimeoutExpired:
            pass
        finally:
            self.process.kill()
            self.wait()
            self._socket.close()

    def _refuse(self, call: Call | None) -> None:
        if call is not None:
            call.fail("the script is ending")

    def _read_log(self, pipe: IO[bytes]) -> None:
        level = None  # of the entry that an indented line continues
        with pipe:
            for data in pipe:
                line = data.decode(errors="replace").rstrip()
                if entry := _LOG_LINE.fullmatch(line):
                    level, line = _LEVELS[entry[1]], entry[2]
                elif not line.startswith("    "):
                    level = None
                if level is None:
                    self._output.append(line)
                else:
                    _log.log(level, "%s", line)


def describe(error: BaseException) -> str:
    """Returns an exception's type and text."""
    return f"{type(error).__name__}: {error}".removesuffix(": ")
