"""Runs an app's code on a copy of this process, so that it leaves no trace."""

from __future__ import annotations

import builtins
import contextlib
import ctypes
import fcntl
import functools
import gc
import io
import logging
import mmap
import multiprocessing
import os
import pathlib
import queue
import random
import shutil
import signal
import struct
import sys
import tempfile
import threading
import time
import warnings
from collections.abc import Callable, Iterator, Mapping
from concurrent import futures
from typing import Any, TypeVar

import numpy as np

_T = TypeVar("_T")
_SECONDS = 300
_IDLE_SECONDS = 5  # for which a copy may wait without computing anything
_WRITES = os.O_WRONLY | os.O_RDWR
# These write files or talk to services without Python's `open`.
_SKIPPED = {"torch": ["save"], "wandb": ["log", "save", "log_artifact"],
            "wandb.sdk.wandb_run": ["Run.log", "Run.save", "Run.log_artifact"],
            "tensorflow": ["summary.scalar", "summary.histogram", "summary.text", "summary.flush"],
            **{f"{package}.writer": ["FileWriter.add_event", "FileWriter.flush", "FileWriter.close"]
               for package in ("torch.utils.tensorboard", "tensorboardX")},
            "multiprocessing.queues": ["Queue.put"],  # Nobody would empty it.
            "mlflow": ["log_metric", "log_metrics", "log_param", "log_params", "log_artifact"],
            "safetensors.torch": ["serialize_file"], "safetensors.numpy": ["serialize_file"],
            "keras": ["Model.save", "Model.save_weights"], "shutil": ["rmtree"],
            "os": ["mkdir", "rmdir", "symlink", "link", "chmod", "utime"]}
_MAX_BYTES = 1 << 20  # bytes of a file that are copied or compared

# These are filled only in a copy.
_copies: dict[str, str] = {}  # the files that it writes, by their real paths
_logged: dict[str, io.StringIO] = {}
_saved: list[object] = []


class Blocked(PermissionError):
    """A copy has tried something that would leave a trace."""


class _Stuck(RuntimeError):
    pass


def isolated(function: Callable[[], _T]) -> _T:
    """Returns function() from a forked process, in which random numbers are reproducible, files
    are written to a temporary folder, and there is neither output nor a network.

    Raises RuntimeError if the process dies or hangs.
    """
    with contextlib.suppress(_Stuck):  # Another thread may just have held a lock.
        return _fork(function)
    return _fork(function)


def written() -> Iterator[tuple[str, object]]:
    """In a copy, returns each place to which it has written, with the end of the text there, or
    with the objects that NumPy, pickle or PyTorch has saved."""
    yield from ((place, text.getvalue()) for place, text in _logged.items())
    yield "what it saves with torch.save", _saved
    for path, copy in list(_copies.items()):
        content: Any = ""
        with contextlib.suppress(Exception), open(copy, "rb") as file:
            file.seek(max(0, os.path.getsize(copy) - _MAX_BYTES))
            if b"\0" not in (data := file.read()):
                content = data.decode("latin-1")
            elif isinstance(content := np.load(copy, allow_pickle=True), Mapping):
                content = dict(content)
        yield f"the file {os.path.basename(path)}", content


def _fork(function: Callable[[], _T]) -> _T:
    receiver, sender = multiprocessing.Pipe(duplex=False)
    with receiver, tempfile.TemporaryDirectory() as folder:
        with sender, warnings.catch_warnings():
            warnings.simplefilter("ignore")  # Some libraries warn of every fork.
            if (child := os.fork()) == 0:
                try:
                    os.setpgid(0, 0)
                    signal.signal(signal.SIGALRM, signal.SIG_DFL)
                    signal.alarm(_SECONDS + 5)  # The parent may be killed.
                    _isolate(sender.fileno(), pathlib.Path(folder))
                    sender.send(function())
                finally:
                    os._exit(0)
        try:
            _await_result(receiver.poll, child)
            result: _T = receiver.recv()
            return result
        except EOFError:
            raise RuntimeError("its copy ended without a result") from None
        finally:
            os.kill(child, signal.SIGKILL)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child, signal.SIGKILL)  # It may have started workers.
            os.waitpid(child, 0)


def _await_result(poll: Callable[[float], bool], child: int) -> None:
    used: list[str] = []
    idle = 0
    for _ in range(10 * _SECONDS):
        if poll(0.1):
            return
        state, *rest = pathlib.Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()
        idle = idle + 1 if state == "S" and rest[10:12] == used else 0
        used = rest[10:12]  # its CPU time
        if idle > 10 * _IDLE_SECONDS:
            raise _Stuck("its copy waits for a thread or a service that only the real one has")
    raise RuntimeError(f"its copy did not finish within {_SECONDS} seconds")


def _isolate(kept: int, folder: pathlib.Path) -> None:
    gc.disable()  # It would touch, and thus copy, all memory.
    _unshare_memory()
    nothing = os.open(os.devnull, os.O_RDWR)
    for descriptor in set(map(int, os.listdir("/dev/fd"))) - {kept, nothing}:
        stand_in = nothing
        with contextlib.suppress(OSError):
            path = os.readlink(f"/dev/fd/{descriptor}")
            flags = fcntl.fcntl(descriptor, fcntl.F_GETFL) & (_WRITES | os.O_APPEND)
            if descriptor > 2 and flags and os.path.isfile(path) and (
                    os.path.getsize(path) <= _MAX_BYTES):
                stand_in = os.open(_copy_of(path, folder), flags)
                os.lseek(stand_in, os.lseek(descriptor, 0, os.SEEK_CUR), os.SEEK_SET)
        os.dup2(stand_in, descriptor)
        if stand_in != nothing:
            os.close(stand_in)
    sys.stderr = io.StringIO()  # Another thread may have held their locks.
    sys.stdout = _logged["its output"] = io.StringIO()
    sys.dont_write_bytecode = True
    random.seed(0)
    os.urandom = random._urandom = random.Random(1).randbytes  # type: ignore[attr-defined]
    if "torch" in sys.modules:
        sys.modules["torch"].set_num_threads(1)  # OpenMP's threads do not survive a fork.
    logging.disable()
    _do_without_threads()
    _redirect_files(folder)
    _forbid_other_writes(folder)
    for module in _SKIPPED.keys() & sys.modules.keys():
        for path in _SKIPPED[module]:
            owner, _, name = path.rpartition(".")
            with contextlib.suppress(AttributeError):
                setattr(getattr(sys.modules[module], owner) if owner else sys.modules[module],
                        name, functools.partial(_log_call, f"{module}.{path}"))

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        # Code that has kept the original `open` would get past the redirection.
        writes = event == "open" and arguments[2] & _WRITES or event == "sqlite3.connect"
        if writes and not _is_scratch(arguments[0], folder) or event in (
                "socket.connect", "socket.sendto", "subprocess.Popen", "os.system", "os.kill"):
            raise Blocked(f"a copy of the strategy must not call {event}")

    if accessor := getattr(pathlib, "_normal_accessor", None):  # Python 3.10 has kept them here.
        accessor.open = io.open
        for name in ("mkdir", "rmdir", "unlink", "rename", "replace"):
            setattr(accessor, name, getattr(os, name))
    sys.addaudithook(audit)


def _unshare_memory() -> None:
    """A fork shares mapped files, such as SQLite's index, and semaphores with its parent."""
    libc, map_fixed = ctypes.CDLL(None), 0x10
    for line in pathlib.Path("/proc/self/maps").read_bytes().splitlines():
        if b" rw-s " not in line:
            continue
        begin, end = (int(number, 16) for number in line.split()[0].split(b"-"))
        place = ctypes.c_void_p(begin), ctypes.c_size_t(end - begin)
        if end - begin > _MAX_BYTES or b" /dev/" in line and b"(deleted)" not in line:
            libc.mprotect(*place, mmap.PROT_READ)  # Writing there ends the copy.
            continue
        data = ctypes.string_at(begin, end - begin)
        libc.mmap(*place, mmap.PROT_READ | mmap.PROT_WRITE,
                  mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | map_fixed, -1, ctypes.c_long(0))
        ctypes.memmove(begin, data, len(data))


def _log_call(function: str, /, *values: Any, **named: Any) -> None:
    if function == "torch.save":
        _saved.extend(values[:1])
    is_logger = any(word in function for word in (".log", ".summary.", ".add_event"))
    _logged.setdefault(f"the calls of {function}", io.StringIO()).write(
        repr((values, named)) if is_logger else "1 ")


def _copy_of(path: str, folder: pathlib.Path) -> str:
    if path not in _copies:
        copy = str(folder / str(len(_copies)))
        if os.path.isfile(path):
            shutil.copyfile(path, copy)
        _copies[path] = copy
    return _copies[path]


def _do_without_threads() -> None:
    """The app's threads do not exist in a copy, so nothing may wait for them."""
    put, join, sleep = queue.Queue.put, queue.Queue.join, time.sleep
    skipped = iter(range(100))  # A loop that polls for a thread must still be seen to wait.

    def put_at_once(self: Any, item: Any, *_: Any, **__: Any) -> None:
        self.maxsize = 0
        put(self, item)

    def submit(_: Any, function: Callable[..., Any], /, *values: Any, **named: Any) -> Any:
        result: futures.Future[Any] = futures.Future()
        try:
            result.set_result(function(*values, **named))
        except Exception as error:
            result.set_exception(error)
        return result

    def is_alone() -> bool:
        return threading.active_count() == 1

    patches: list[tuple[Any, str, Callable[..., Any]]] = [
        (queue.Queue, "put", put_at_once),
        (queue.Queue, "join", lambda self: None if is_alone() else join(self)),
        (futures.ThreadPoolExecutor, "submit", submit),
        (time, "sleep", lambda seconds: sleep(
            seconds if not is_alone() else _SECONDS * (next(skipped, None) is None)))]
    if "concurrent.futures.process" in sys.modules:
        patches.append((futures.ProcessPoolExecutor, "submit", submit))
    for owner, name, function in patches:
        setattr(owner, name, function)


def _forbid_other_writes(folder: pathlib.Path) -> None:
    """Keeps native code from writing files, if the kernel has Landlock. See landlock(7)."""
    create_ruleset, add_rule, restrict_self, no_new_privileges = 444, 445, 446, 38
    writes = 1 << 1 | 1 << 4 | 1 << 5 | 1 << 7 | 1 << 8  # Write, remove or make files and folders.
    libc, long = ctypes.CDLL(None), ctypes.c_long
    if (rules := libc.syscall(create_ruleset, struct.pack("Q", writes), long(8), 0)) < 0:
        return
    for path in (str(folder), "/dev/"):
        libc.syscall(add_rule, rules, 1, struct.pack("=Qi", writes, os.open(path, os.O_PATH)), 0)
    libc.prctl(no_new_privileges, *map(long, (1, 0, 0, 0)))
    libc.syscall(restrict_self, rules, 0)


def _is_scratch(path: Any, folder: pathlib.Path) -> bool:
    return isinstance(path, int) or os.fsdecode(path).startswith((str(folder), "/dev/"))


def _redirect_files(folder: pathlib.Path) -> None:
    open_file, open_descriptor, replace = io.open, os.open, os.replace
    stat, listdir = os.stat, os.listdir

    def place(path: Any, writes: bool) -> Any:
        if _is_scratch(path, folder):
            return path
        whole = os.path.abspath(os.fsdecode(path))
        return _copy_of(whole, folder) if writes else _copies.get(whole, path)

    def open_(file: Any, mode: str = "r", *rest: Any, **named: Any) -> Any:
        return open_file(place(file, bool(set(mode) & set("wax+"))), mode, *rest, **named)

    def list_(path: Any = ".") -> list[str]:
        own = {os.path.basename(one) for one in _copies
               if os.path.dirname(one) == os.path.abspath(path)}
        return sorted(own.union(listdir(path) if os.path.isdir(path) else ()))

    patches: list[tuple[Any, str, Callable[..., Any]]] = [
        (builtins, "open", open_), (io, "open", open_), (os, "listdir", list_),
        (os, "stat", lambda path, **named: stat(place(path, False), **named)),
        (os, "open", lambda path, flags, *rest, **named: open_descriptor(
            place(path, bool(flags & _WRITES)), flags, *rest, **named)),
        *((os, name, lambda *_, **__: None) for name in ("remove", "unlink")),
        *((os, name, lambda old, new, **_: os.path.exists(place(old, True)) and replace(
            place(old, True), place(new, True))) for name in ("rename", "replace"))]
    if sqlite := sys.modules.get("sqlite3"):
        connect = sqlite.connect
        patches.append((sqlite, "connect", lambda database, *rest, **named: connect(
            place(database, True), *rest, **named)))
    for owner, name, function in patches:
        setattr(owner, name, function)
