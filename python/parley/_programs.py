"""Parley's programs, as processes that end with this one."""

from __future__ import annotations

import functools
import os
import pathlib
import shutil
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from ._version import VERSION

# In a session of its own, which the end of this process does not reach: ends the
# program once its input does.
_GUARD = "import os, signal, sys; sys.stdin.read(); os.kill(int(sys.argv[1]), signal.SIGINT)"


def find(name: str) -> str:
    """Return the program's path.

    Raises:
        FileNotFoundError: If it is not installed. The message says how to get it.
        RuntimeError: If it does not run, or is not of this package's version.
    """
    folder = os.environ.get("PARLEY_BIN")
    beside = pathlib.Path(__file__).parent / "bin"
    path = str(folder) if folder else os.pathsep.join((str(beside), os.environ.get("PATH", "")))
    found = shutil.which(name, path=path)
    if found:
        _check_version(found, os.stat(found).st_mtime_ns)
        return found
    where = f"in PARLEY_BIN ({folder})" if folder else "in the package or on the PATH"
    raise FileNotFoundError(
        f"cannot find the program {name} {where}; Parley's programs require Linux. Build them "
        "with ./quickstart in a clone, then reinstall the package (pip install ./python) or set "
        "PARLEY_BIN to build/release/bin")


@functools.cache
def _check_version(path: str, modified: int) -> None:
    """`modified` makes the cache notice an upgrade."""
    try:
        done = subprocess.run([path, "--version"], capture_output=True, text=True,
                              errors="replace", check=False)
    except OSError as error:
        raise RuntimeError(f"cannot run {path}: {error}") from None
    if done.stdout.split()[1:2] != [VERSION]:
        printed = (done.stdout or done.stderr).strip()
        raise RuntimeError(f"the Python package {VERSION} needs the programs of Parley {VERSION}, "
                           f"but `{path} --version` printed: {printed}")


def environment(given: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return a program's environment, in which this Python converts Parquet and other tables."""
    return {"PARLEY_PYTHON": sys.executable, **(os.environ if given is None else given)}


class Program:
    """One that is running. Use it in a with statement, which ends it."""

    def __init__(self, words: Sequence[str], **options: Any) -> None:
        options["env"] = environment(options.get("env"))
        self.process = subprocess.Popen(words, start_new_session=True, **options)
        self._guard = subprocess.Popen(
            [sys.executable, "-I", "-S", "-c", _GUARD, str(self.process.pid)],
            stdin=subprocess.PIPE, start_new_session=True)
        self._interrupted = False

    def interrupt(self) -> None:
        """As one Ctrl-C: it ends the run, and writes what there is. A second one
        would end it at once."""
        if not self._interrupted and self.process.poll() is None:
            self._interrupted = True
            self.process.send_signal(signal.SIGINT)

    def __enter__(self) -> Program:
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self.interrupt()
            self.process.wait(timeout=10)
        except subprocess.TimeoutExpired:
            pass
        finally:
            self._guard.kill()  # before the process's number may be another's
            self._guard.wait()
            if self._guard.stdin:
                self._guard.stdin.close()
            if self.process.poll() is None:
                self.process.kill()
            self.process.wait()
