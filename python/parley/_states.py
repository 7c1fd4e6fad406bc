"""What the machine remembers: its link, its task, what it waits for."""

from __future__ import annotations

import enum
import math
from dataclasses import dataclass
from typing import Any

from . import _proto


class Link(enum.Enum):
    NONE, DIALING, PAUSING, UP, LEAVING, OVER = range(6)
    WAITING = 6  # the coordinator has no run for this client yet


ANSWERING = (Link.DIALING, Link.WAITING)  # it is the coordinator's turn


class Stage(enum.IntEnum):
    DOWNLOADING, WORKING = range(2)
    ANSWERED = 2  # the result is there; the coordinator may not know yet
    UPLOADING = 3
    UPLOADED = 4  # waits for the verdict
    ACCEPTED = 5  # kept until TaskOver
    FAILED = 6  # `reason` says why; no numbers are held


@dataclass
class Job:
    number: int
    task: Any  # TaskId
    kind: int
    model_version: int
    work: Any = None  # work_of the task
    # False: of an earlier term. What comes of it counts if the present one asks
    # for the same.
    wanted: bool = True
    stage: Stage = Stage.DOWNLOADING
    failures: int = 0  # of transfers, since one that worked
    refusals: int = 0  # by a proxy, since the last progress
    uploaded: int = 0  # the highest offset that was granted
    retry_at: float = math.inf
    result: Any = None
    reason: str = ""
    unable: bool = False  # FAILED: there are no rows to evaluate on
    cause: Any = None  # FAILED: the failure's Cause, if it is known
    open: bool = False  # the driver holds numbers of it

    @property
    def may_outlive_term(self) -> bool:
        """Whether work is in it that the next term may ask for too."""
        return self.stage not in (Stage.DOWNLOADING, Stage.FAILED)

    def __str__(self) -> str:
        what = "evaluation" if self.kind == _proto.EVALUATE else "training"
        return f"{what} task of round {self.task.round}"


def work_of(task: Any) -> Any:
    """What a task asks for: all but its deadline and which attempt of which term
    it is."""
    name = _proto.TaskId(run=task.task.run, round=task.task.round, phase=task.task.phase,
                         client=task.task.client)
    return _proto.Task(task=name, kind=task.kind, model_version=task.model_version,
                       model_hash=task.model_hash, payloads=task.payloads,
                       values=dict(task.values), update_encoding=task.update_encoding)


@dataclass
class Waiting:
    """For what, since when, and when to say so again."""

    on: tuple[Any, ...] = ()
    since: float = 0.0
    report_at: float = math.inf
    reported_at: float = -math.inf
    notice: str | None = None  # The coordinator's, as of the last report.


def waits_for_job(job: Job | None, notice: str) -> str:
    if job is None:
        return "waiting for a task" + (f": {notice}" if notice else "")
    return {
        Stage.DOWNLOADING: f"downloading the model for the {job}",
        Stage.WORKING: f"working on the {job}",
        Stage.ANSWERED: f"waiting for the coordinator to request the result of the {job}",
        Stage.UPLOADING: f"uploading the result of the {job}",
        Stage.UPLOADED: f"waiting for the coordinator to accept the result of the {job}",
    }.get(job.stage, f"waiting for the coordinator to close the {job}")
