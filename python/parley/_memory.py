"""How much memory this process may use, with a container's limit and ulimit, and saving some."""

from __future__ import annotations

import logging
import mmap
import os
import pathlib
import sys
import tempfile
from collections.abc import Iterator

import numpy as np

from ._wire import Parameters

_UNKNOWN = 16 << 30


def _limit_files(root: pathlib.Path) -> Iterator[pathlib.Path]:
    """Of the process's control groups and of all above them, as the kernel's
    version 2 and 1 name them. A container sees its own at the top."""
    try:
        lines = (root / "proc/self/cgroup").read_text().splitlines()
    except OSError:
        return
    top = root / "sys/fs/cgroup"
    for line in lines:
        _, controllers, path = line.split(":", 2)
        if controllers not in ("", "memory"):
            continue
        folder, name = ((top / "memory", "memory.limit_in_bytes") if controllers
                        else (top, "memory.max"))
        group = pathlib.PurePosixPath(path.lstrip("/"))
        for level in (group, *group.parents):
            yield folder / level / name


def usable_memory(root: pathlib.Path = pathlib.Path("/")) -> int:
    """Bytes. `root` is the folder that stands for /, for tests."""
    try:
        limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    except (AttributeError, ValueError, OSError):  # as on Windows
        return _UNKNOWN
    for file in _limit_files(root):
        try:
            limits.append(int(file.read_text()))
        except (OSError, ValueError):  # not there, or "max"
            pass
    if sys.platform != "win32":
        import resource
        for kind in (resource.RLIMIT_AS, resource.RLIMIT_DATA):
            if (soft := resource.getrlimit(kind)[0]) != resource.RLIM_INFINITY:
                limits.append(soft)
    return min(limits)


def cold_copy(arrays: Parameters) -> Parameters:
    """Returns a copy that is rarely read. A large one is in a temporary file, not in memory."""
    if sum(array.nbytes for array in arrays.values()) >= 64 << 20:
        try:
            with tempfile.TemporaryFile() as file:
                offsets = {}
                for name, array in arrays.items():
                    offsets[name] = file.seek(-file.tell() % 64, os.SEEK_CUR)
                    file.write(np.ascontiguousarray(array).data)
                file.truncate()  # This flushes, and makes room for an empty array at the end.
                mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)
            return {name: np.ndarray(array.shape, array.dtype, mapped, offsets[name])
                    for name, array in arrays.items()}
        except OSError as error:
            logging.getLogger("parley").warning("keeping the initial model in memory: %s", error)
    return {name: array.copy() for name, array in arrays.items()}
