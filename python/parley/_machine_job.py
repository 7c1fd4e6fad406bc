"""The machine's part in a task: from the download to the verdict."""

from __future__ import annotations

import logging
import math
import re
from typing import Any

from . import _proto
from ._driver import Ended
from ._machine_state import MAX_DELAY, MachineState
from ._states import Job, Link, Stage, work_of

STALL_LEASES = 2  # a transfer that moves no chunk for so long is given up
MAX_REFUSALS = 3  # A task fails once a proxy has refused it this often without progress.


class JobMachine(MachineState):
    # ------------------------------------------------- what the coordinator says

    def _on_task(self, task: Any) -> None:
        name = task.task
        if (name.client, name.run, name.term) != (self.hello.name, self._run, self._term):
            return self._say(logging.WARNING, "ignoring a request that is meant for another "
                                              "client or run, or predates a coordinator restart")
        if self._job and self._job.task == name:
            return self._answer(self._job)
        if self._job and self._take_over(self._job, task):
            return
        self._drop_job()
        self._jobs += 1
        self._job = job = Job(self._jobs, name, task.kind, task.model_version, work_of(task))
        if task.kind not in self.hello.kinds:
            return self._fail(job, "this client does not support the requested type of task "
                                   f"(kind {task.kind})")
        job.open = True
        self.driver.open_job(job.number, task)
        self._start_download(job)

    def _take_over(self, job: Job, task: Any) -> bool:
        """The coordinator asks for what the job is or was about, as another attempt
        or in another term: the work goes on, or its result answers this too. One
        that was started anew may have come to another model by the same number of
        rounds, unless it tells the hash."""
        same_term = job.task.term == task.task.term
        if (not job.may_outlive_term or job.work != work_of(task)
                or not (same_term or task.model_hash)):
            return False
        self._say(logging.INFO, f"received the {job} again; reusing the work already done")
        self._stop_transfer()
        job.task, job.wanted = task.task, True
        self.driver.rename_job(job.task)
        if job.stage >= Stage.ANSWERED:
            job.result.task.CopyFrom(job.task)
            job.stage = Stage.ANSWERED
            self._answer(job)
        return True

    def _on_grant(self, grant: Any) -> None:
        job = self._job
        if not job or job.task != grant.task:
            return
        if job.stage is Stage.FAILED:
            return self._answer(job)
        if job.stage < Stage.ANSWERED:
            return self._say(logging.WARNING,
                             f"ignoring an upload request: the {job} is not complete")
        if grant.offset > job.uploaded:
            job.uploaded, job.refusals = grant.offset, 0
        self._stop_transfer()
        job.stage, job.retry_at = Stage.UPLOADING, math.inf
        self.driver.start_upload(self._begin_transfer(), self._registered.token, grant.offset)

    def _on_verdict(self, verdict: Any) -> None:
        job = self._job
        if (not job or job.task != verdict.task
                or not Stage.ANSWERED <= job.stage < Stage.FAILED):
            return
        job.retry_at = math.inf
        if verdict.accepted:
            if job.result.payloads:
                self._clear_refusal("upload")
            self._stop_transfer()
            job.stage = Stage.ACCEPTED
            return
        self._say(logging.WARNING,
                  f"the coordinator refused the result of the {job}: {verdict.reason}")
        self._free_numbers(job)
        job.stage, job.reason = Stage.FAILED, f"the result was already refused: {verdict.reason}"

    def _on_task_over(self, over: Any) -> None:
        if not self._job or self._job.task != over.task:
            return
        if not over.counted:
            self._say(logging.INFO,
                      f"the coordinator did not use the result of the {self._job}: {over.reason}")
        self._drop_job()

    # ---------------------------------------------------------- what becomes of it

    def _transfer_ended(self, job: Job, ended: Ended, why: str) -> None:
        download = job.stage is Stage.DOWNLOADING
        if ended is Ended.WELL:
            job.failures = job.refusals = 0
            self._clear_refusal("download" if download else "upload")
            job.stage = Stage.WORKING if download else Stage.UPLOADED
            if download:
                self.driver.work(job.number)
            return
        what = f"{'download' if download else 'upload'} for the {job} failed: {why}"
        if ended is Ended.OVER:
            self._say(logging.INFO, f"{what}; abandoning this task, which is no longer needed")
            return self._drop_job()
        if status := re.search(r"Received http2 header with status: (\d+)$", why):
            self._refused = "download" if download else "upload"
            text = f"{self._refused} refused: a proxy answered with HTTP {status[1]}"
            self._send(heartbeat=_proto.Heartbeat(),
                       notice={"kind": "TRANSFER_REFUSED", "text": text, "run": self._run})
            job.refusals += 1
            if job.refusals >= MAX_REFUSALS:
                return self._fail(job, text)
            ended = Ended.BROKEN
        if not download:
            job.stage = Stage.ANSWERED
        if ended is Ended.BROKEN:
            # For an upload: asks again for leave, unless it is granted anew before.
            delay = self._delay(job.failures, MAX_DELAY)
            job.failures += 1
            job.retry_at = self._now + delay
            self._say(logging.WARNING, f"{what}; retrying in {delay:.1f} s")
        elif download:
            self._fail(job, f"cannot download the model: {why}")
        else:
            self._say(logging.WARNING, what)  # the verdict follows

    def _clear_refusal(self, direction: str) -> None:
        if self._refused == direction:
            self._refused = ""
            self._send(heartbeat=_proto.Heartbeat(), notice=_proto.SiteNotice())

    def _start_download(self, job: Job) -> None:
        job.retry_at = math.inf
        self.driver.start_download(self._begin_transfer(), self._registered.token)

    def _begin_transfer(self) -> int:
        self._transfers += 1
        self._transfer = self._transfers
        self._moved, self._moved_at = -1, self._now
        self._next_look = self._now + self._stall_time() / 4
        return self._transfer

    def _look_at_transfer(self, job: Job) -> None:
        self._next_look = self._now + self._stall_time() / 4
        moved = self.driver.moved()
        if moved != self._moved:
            self._moved, self._moved_at = moved, self._now
        elif self._now - self._moved_at >= self._stall_time():
            self._stop_transfer()
            self._transfer_ended(job, Ended.BROKEN,
                                 f"no data transferred for {self._stall_time():.1f} s")

    def _stall_time(self) -> float:
        lease = self._registered.lease_ms
        return STALL_LEASES * float(lease) / 1000 if lease > 0 else math.inf

    def _stop_transfer(self) -> None:
        if self._transfer:
            self._transfer = 0
            self.driver.stop_transfer()

    def _answer(self, job: Job) -> None:
        """Tells how the task went, if that is known. To say it twice does no harm."""
        if self._link is not Link.UP or job.stage < Stage.ANSWERED or not job.wanted:
            return
        job.retry_at = math.inf
        if job.stage is Stage.FAILED:
            self._send(task_failed=_proto.TaskFailed(task=job.task, reason=job.reason,
                                                     unable=job.unable, cause=job.cause))
        else:
            self._send(update_ready=job.result)

    def _fail(self, job: Job, reason: str) -> None:
        self._free_numbers(job)
        job.stage, job.reason, job.retry_at = Stage.FAILED, reason, math.inf
        if job.unable:
            self._say(logging.INFO, f"skipping the {job}: {reason}")
        else:
            self._say(logging.WARNING, f"the {job} failed: {reason}")
        self._answer(job)

    def _drop_job(self) -> None:
        if self._job:
            self._free_numbers(self._job)
            self._job = None

    def _free_numbers(self, job: Job) -> None:
        self._stop_transfer()
        if job.open:
            job.open = False
            self.driver.drop_job()
