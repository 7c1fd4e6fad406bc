"""Answers the calls of many clients of parley.run(), one at a time."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Sequence
from typing import Any

from ._bridge import Call
from ._dial import Refused
from ._job import Workbench
from ._members import Member
from ._native import NativeSession
from ._patience import Patience
from ._task_state import TaskState


class WorkerSession(NativeSession):
    """The program names a client by its index in `members`. `portable` tells for each whether
    other workers take its tasks too, and `check` raises ValueError to refuse a run file."""

    def __init__(self, members: Sequence[Member], portable: Sequence[bool],
                 check: Callable[[Any], None], retries: int) -> None:
        super().__init__(members[0].given._bench, (), retries)
        self._members, self._portable, self._check = members, portable, check
        self._retries = retries
        self._index_of: dict[int, int] = {}  # by the number of a client's run
        self._failing: dict[int, Patience] = {}  # by the client's index
        self._previous: tuple[Member, Workbench] | None = None

    def answer(self, call: Call) -> None:
        """Raises a function's exception once it has failed too often, or Refused."""
        request = getattr(call.request, call.kind)
        if call.kind in ("begin", "count_units"):
            self._bench = self._bench_of(self._members[request.part])
            self._answer(call)
            if self._refusal:
                raise Refused(self._refusal)
            if call.kind == "begin" and request.run in self._runs:
                self._index_of[request.run] = request.part
                self._share_settings(request.run)
        elif call.kind == "end":
            self._index_of.pop(request.run, None)
            self._answer(call)
        else:
            self._answer_task(call, getattr(request, "task", request).run)

    def cancelled(self) -> None:
        """May be called from any thread."""
        self._patience.cancelled()

    def close(self) -> None:
        """Releases what the clients hold, such as the processes of a loader."""
        self._runs.clear()
        self._previous, self._members, self._check = None, (), lambda config: None
        self._bench = Workbench(None, None, None)

    def _answer_task(self, call: Call, run: int) -> None:
        index, bench = self._index_of[run], self._runs[run]
        if self._portable[index]:  # Another worker may have changed the client's files.
            self._runs[run] = dataclasses.replace(bench, state=TaskState(str(bench.state.folder)))
        if index in self._failing or self._patience.failure is not None:
            self._patience = self._failing.pop(index, Patience(self._retries))
        self._answer(call)
        if self._patience.failure is not None:
            self._failing[index] = self._patience
        self._runs[run] = bench

    def _bench_of(self, member: Member) -> Workbench:
        given = member.given._bench

        def check(config: Any) -> None:
            if given.check is not None:
                given.check(config)
            self._check(config)

        functions: dict[str, Any] = {kind: member.functions.get(kind)
                                     for kind in ("train", "evaluate", "private")}
        return dataclasses.replace(given, **functions, part=member.part, check=check)

    def _share_settings(self, run: int) -> None:
        """Keeps one copy of what the clients have in common, because there may be thousands."""
        member, bench = self._members[self._index_of[run]], self._runs[run]
        if self._previous is not None and self._previous[1].config == bench.config:
            other, common = self._previous
            rows = common.rows if other.given is member.given else bench.rows
            bench = dataclasses.replace(bench, config=common.config, spec=common.spec,
                                        types=common.types, rows=rows)
        self._runs[run] = bench
        self._previous = member, bench
