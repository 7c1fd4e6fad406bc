"""How a run goes, as its coordinator or its folder says."""

from __future__ import annotations

import enum
import json
import os
import pathlib

from ._command import RunWarning, warnings_in


class RunState(enum.Enum):
    """The state of a run.

    Attributes:
        UNKNOWN: A state that this version of the package does not know.
        WAITING: Waiting for clients.
        RUNNING: In progress.
        FINISHED: A stop condition of the run file was met.
        STOPPED: Stopped by a user or a signal.
        FAILED: Ended with an error.
        QUEUED: In a coordinator's queue and not yet started.
        INTERRUPTED: The coordinator died. Continue the run with parley-server --resume.
    """

    UNKNOWN = 0
    WAITING = 1
    RUNNING = 2
    FINISHED = 3
    STOPPED = 4
    FAILED = 5
    QUEUED = 6
    INTERRUPTED = -1

    @property
    def over(self) -> bool:
        """True if the run has finished, was stopped or has failed."""
        return self in (RunState.FINISHED, RunState.STOPPED, RunState.FAILED)

    @classmethod
    def _missing_(cls, value: object) -> RunState:
        return cls.UNKNOWN


def state_of(folder: pathlib.Path) -> tuple[RunState, str, tuple[RunWarning, ...]]:
    """With the reason and the warnings. ValueError: its file is damaged."""
    path = folder / "status.json"
    try:
        status = json.loads(path.read_text(encoding="utf-8"))
        return (RunState.__members__.get(status["state"].upper(), RunState.UNKNOWN),
                status["reason"], warnings_in(status.get("warnings", ())))
    except FileNotFoundError:
        return RunState.RUNNING if _is_running(folder) else RunState.INTERRUPTED, "", ()
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"{path} is damaged: {error}") from None


def _is_running(folder: pathlib.Path) -> bool:
    """A coordinator says where it listens, and holds the folder's lock."""
    if not (folder / "address").exists():
        return False
    try:
        import fcntl
    except ImportError:  # no coordinator runs on Windows
        return False
    # A coordinator that has taken over from a paused one holds only the file's lock.
    for path in filter(os.path.exists, (folder, folder / "lock")):
        opened = os.open(path, os.O_RDONLY)
        try:
            fcntl.flock(opened, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        finally:
            os.close(opened)
    return False
