"""How much memory this process may use: a container's limit and ulimit count."""

from __future__ import annotations

import os
import pathlib
import sys
from collections.abc import Iterator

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
