"""The one way in which tests wait for a state."""

from __future__ import annotations

import os
import pathlib
import resource
import signal
import subprocess
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def wait_until(condition: Callable[[], T], what: str | Callable[[], object] = "a condition", *,
               seconds: float = 120, progress: Callable[[], object] = lambda: None,
               logs: pathlib.Path | None = None) -> T:
    """Polls `condition` until its value is true, and returns that value.

    Fails after `seconds`, which start again whenever the value of `progress` changes. The
    failure shows `what`, or what it returns, and the end of each *.log in the folder `logs`.
    """
    seen, deadline = progress(), time.monotonic() + seconds
    while True:
        before = _cpu_seconds()
        if value := condition():
            return value
        cost = _cpu_seconds() - before
        if (now := progress()) != seen:
            seen, deadline = now, time.monotonic() + seconds
        elif time.monotonic() > deadline:
            tails = [f"\n== {log.name}\n{log.read_text(errors='replace')[-3000:]}"
                     for log in (sorted(logs.glob("*.log")) if logs else [])]
            raise AssertionError(f"timed out after {seconds} s, waiting for: "
                                 f"{what() if callable(what) else what}{''.join(tails)}")
        # A condition that starts a program or parses a long file is polled less often, so
        # that it leaves the CPU to the programs under test.
        time.sleep(min(max(0.01, 3 * cost), 0.1))


def wait_for_text(path: pathlib.Path, text: str, seconds: float = 120) -> None:
    """Waits until the file exists and contains the text."""
    wait_until(lambda: path.exists() and text in path.read_text(errors="replace"),
               f"{text!r} in {path.name}", seconds=seconds, logs=path.parent)


def suspend(process: subprocess.Popen[bytes]) -> None:
    """Sends SIGSTOP to a child process, and waits until all its threads have stopped.

    On a busy machine, other threads keep running until the one that got the signal is scheduled.
    """
    process.send_signal(signal.SIGSTOP)
    if process.returncode is None:
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


def _cpu_seconds() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.thread_time() + children.ru_utime + children.ru_stime
