"""The run folder, the coordinator and the local nodes of one run of a ServerApp."""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib
import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from .._bridge import Call
from .._coordinator_process import CoordinatorProcess
from .._launch import Launch
from .._runs import Run
from .._strategy import CoordinatorFunctions
from .local_nodes import LocalNodes
from .project import Project

_LOG_LINE = re.compile(r"^\S+ \S+ ([IWE]) (.*)\n", re.M)


class UsageError(Exception):
    """The command line does not suit the app."""


def say(text: str) -> None:
    print(f"parley: {text}", file=sys.stderr, flush=True)


@dataclasses.dataclass
class Host:
    """Call coordinate() once, and then follow() with what it yields.

    Attributes:
        clients: The number of nodes to wait for.
        flags: Further arguments for parley-server.
        nodes: None if the nodes are at real sites.
        result: The run, once it has ended.
        shown: The texts in the coordinator's log that have been printed already.
    """

    project: Project
    run_config: Mapping[str, Any]
    clients: int
    folder: pathlib.Path | None
    resume: bool
    flags: Sequence[str]
    nodes: LocalNodes | None
    result: Run | None = None
    shown: Sequence[str] = ()
    _log_read: int = 0
    _show_progress: Callable[[], None] | None = None

    @property
    def name(self) -> str:
        return re.sub(r"[^\w.-]|^\.+", "-", self.project.name.partition("/")[2], flags=re.A)[:64]

    def run_file(self) -> dict[str, Any]:
        """Returns the settings that both kinds of round have."""
        return {"name": self.name, "model": {"custom": self.project.describe(self.run_config)},
                "cohort": {"min": self.clients}}

    def find_run_to_resume(self) -> None:
        """Without a folder, chooses the last runs/NAME-N, or else a new one."""
        numbers = [int(match[1]) for path in pathlib.Path("runs").glob(f"{self.name}-*")
                   if (match := re.fullmatch(rf"{re.escape(self.name)}-([0-9]+)", path.name))]
        self.folder = self.folder or pathlib.Path("runs", f"{self.name}-{max(numbers, default=1)}")

    @contextlib.contextmanager
    def coordinate(self, run: Mapping[str, Any], functions: CoordinatorFunctions,
                   start: Mapping[str, Any] | None = None,
                   receive: Callable[[Call], None] | None = None) -> Iterator[CoordinatorProcess]:
        """Starts the coordinator and connects the local nodes. Raises UsageError if it refuses
        its settings, and RuntimeError at the end if the run has failed."""
        launch = Launch(run, None, functions, rounds=None, gossip=None, patience=None,
                        best_by=None, resume=self.resume)
        # Flower's strategies log their rounds themselves.
        with launch.running(self.folder, progress=receive is None) as (folder, shown):
            self._show_progress = shown.update
            self.folder, log = folder, folder / "server.log"
            self._log_read = log.stat().st_size if log.exists() else 0
            try:
                process = launch.coordinator(folder, self.flags,
                                             launch.own_model(folder, start, None, False), receive)
            except ValueError as error:
                raise UsageError(error) from None
            with process:
                say(f"the run's files are in {folder}")
                if self.nodes is not None:
                    self.nodes.connect(process.address, folder)
                yield process
        self.result = launch.result(folder, None)

    def follow(self, process: CoordinatorProcess, tick: Callable[[], None] = lambda: None) -> None:
        """Returns when the coordinator has ended. Raises RuntimeError if it or a node dies."""
        while process.step():
            tick()
            self._show_log()
            if self._show_progress is not None:
                self._show_progress()
            if self.nodes is not None:
                self.nodes.check()

    def _show_log(self) -> None:
        assert self.folder is not None
        with open(self.folder / "server.log", "rb") as log:
            log.seek(self._log_read)
            lines = log.read().rpartition(b"\n")
        self._log_read += len(lines[0] + lines[1])
        for level, text in _LOG_LINE.findall(b"".join(lines[:2]).decode(errors="replace")):
            if text.removeprefix("the run ended: ") not in self.shown and (
                    level != "I" or self.nodes is None or text.startswith("live at ")):
                say(text)
