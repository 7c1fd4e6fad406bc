"""A running coordinator, seen from outside: submit runs, watch them, stop them."""

from __future__ import annotations

import pathlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import grpc

from . import _files, _proto
from ._dial import Calls, Tls, Unreachable, check_address, dial
from ._proxy import proxy_hint
from ._run_file import RunFile, run_text
from ._run_state import RunState
from ._runs import Run, make_run
from .config import as_sets


@dataclass(frozen=True)
class ClientStatus:
    name: str
    state: str  # "idle", "training", "uploading", "lost", ...
    reason: str  # of its last refusal or loss
    progress: float | None  # of its task, 0..1, where it says so
    certificate_end: int = 0  # in seconds since 1970; 0: it has none


@dataclass(frozen=True)
class RunStatus:
    run: str
    state: RunState
    detail: str  # why it failed or stopped; whom it waits for
    round: int  # being run; the last one when ended
    rounds: int  # planned
    phase: str  # "train", "evaluate", "aggregate"
    asked: int  # clients in this phase
    done: int  # of them
    loss: float | None  # the latest: on the test set, else on held-out rows
    accuracy: float | None
    bytes_up: int
    bytes_down: int
    seconds: float
    eta_seconds: float | None
    connected: int  # clients with a lease
    folder: str  # of the run, on the coordinator's machine
    clients: tuple[ClientStatus, ...]
    tags: tuple[str, ...]
    # With diagnostics.direction_gap: the gap to the reference, and ln of the loss.
    direction_gap: float | None
    log_loss: float | None
    # Of a gossip run: the mean of the peers' squared distances from their average;
    # by how much a round's mixing shrinks its root, so far and by the graph.
    consensus_distance: float | None
    contraction: float | None
    expected_contraction: float | None
    # Clients came, and the run goes with none of them: `detail` says why.
    no_client_fits: bool = False
    awaited: int = 0  # so many more clients have to come before it goes on
    # Of a gossip run that is over: how many different models its peers ended with,
    # where they have not all the same; else 0.
    models: int = 0
    submitted_by: str = ""  # the name in the certificate of whoever did, if there was one
    certificate_end: int = 0  # the coordinator's own, as a client's; the live view tells it
    # What the latest evaluations measured beside loss and accuracy, by the names of
    # `Stop` in the run file.
    measures: Mapping[str, float] = field(default_factory=dict)
    # Refusals, failures or lost clients keep the run from continuing; `detail` names them.
    blocked: bool = False


def _status(m: Any) -> RunStatus:
    def known(name: str) -> float | None:
        return getattr(m, name) if m.HasField(name) else None

    return RunStatus(
        run=m.run, state=RunState(m.state), detail=m.detail, round=m.round, rounds=m.rounds,
        phase=m.phase, asked=m.asked, done=m.done, loss=known("loss"), accuracy=known("accuracy"),
        bytes_up=m.bytes_up, bytes_down=m.bytes_down, seconds=m.seconds,
        eta_seconds=known("eta_seconds"), connected=m.clients, folder=m.folder,
        clients=tuple(ClientStatus(c.name, c.state, c.reason,
                                   c.progress if c.HasField("progress") else None,
                                   c.certificate_end)
                      for c in m.client),
        tags=tuple(m.tags), direction_gap=known("direction_gap"), log_loss=known("log_loss"),
        consensus_distance=known("consensus_distance"), contraction=known("contraction"),
        expected_contraction=known("expected_contraction"), no_client_fits=m.no_client_fits,
        blocked=m.blocked, awaited=m.awaited, models=m.models, submitted_by=m.submitted_by,
        certificate_end=m.certificate_end, measures=dict(m.measures))


class Coordinator:
    """A connection to a running coordinator; connect() makes one.

    Every method raises Unreachable where nobody answers, LookupError where the
    coordinator has no run of that name, and PermissionError where this is not for
    everybody to do. No name means the oldest run that
    goes on, else the next in the queue, else the last that is over. Use it in a
    with statement, or close() it.
    """

    def __init__(self, address: str, tls: Tls | None, timeout: float) -> None:
        self._address = address
        self._timeout = timeout
        self._channel = dial(address, None if tls is None else tls.credentials())
        self._calls = Calls(self._channel)

    def submit(self, run: RunFile, *, sets: Mapping[str, object] | None = None,
               name: str | None = None, tags: Sequence[str] = ()) -> str:
        """Queues a run, and returns the name that it has there: NAME-N.

        run: the path of a run file; or the file's text (with a line break or a
            brace in it); or a parley.config.RunConfig, a dict of its fields, or
            load_run(...).config.
        sets: fields to change, as --set: {"stop.rounds": 5}.
        name: in place of the run file's, or of the file's own name.
        tags: beside those of the file, for finding the run in runs().

            coordinator = parley.connect("localhost:7070")
            for rate in (0.1, 0.2):
                coordinator.submit("mine.textproto", tags=["sweep"],
                                   sets={"aggregation.adam.step_size": rate})

        The data is read by the coordinator: relative paths start at the run
        file's folder (of text: at the current one), and must mean the same on
        the coordinator's machine. ValueError: all that is wrong with the run, a
        line each. RuntimeError: the coordinator has no queue, or it is full.
        OSError: the file cannot be read.
        """
        (text, path), here = run_text(run), pathlib.Path.cwd()
        request = _proto.SubmitRequest(text=text, folder=str(here),
                                       path=str(path or here / "run.textproto"),
                                       tags=list(tags))
        request.sets.extend(as_sets(sets))
        if name is not None:
            request.sets.append(f"name={name}")
        # However long it reads the data.
        reply = self._ask(self._calls.submit, request, timeout=None)
        if reply.errors:
            raise ValueError(reply.errors)
        return str(reply.run)

    def runs(self, tags: Sequence[str] = ()) -> list[RunStatus]:
        """All runs that are queued or go on, and the latest that are over, in the
        order in which they were submitted; with `tags`, those that have them all.
        They come without `clients`."""
        reply = self._ask(self._calls.list_runs, _proto.ListRunsRequest())
        return [_status(run) for run in reply.run if set(tags) <= set(run.tags)]

    def status(self, run: str = "") -> RunStatus:
        return _status(self._ask(self._calls.get_status, _proto.StatusRequest(run=run)))

    def watch(self, run: str = "") -> Iterator[RunStatus]:
        """The present status at once, then each change; ends when the run ends.

            for status in parley.connect("localhost:7070").watch():
                print(status.round, status.loss)
        """
        call = self._calls.watch(_proto.StatusRequest(run=run))
        try:
            for message in call:
                yield _status(message)
        except grpc.RpcError:
            raise self._error(call) from None
        finally:
            call.cancel()

    def run(self, run: str = "") -> Run:
        """What a run has measured and learnt so far, as load_run() tells it of a
        folder; the models come when they are asked for.

            parley.connect("localhost:7070").run("mine-1").parameters
        """
        status = self.status(run)
        name = status.run

        def fetch(kind: int) -> bytes:
            # However large the file is.
            call = self._calls.read_file(_proto.ReadFileRequest(run=name, file=kind))
            try:
                return b"".join(piece.data for piece in call)
            except grpc.RpcError:
                raise self._error(call) from None
            finally:
                call.cancel()

        try:
            metrics = fetch(_proto.RUN_FILE_METRICS).decode(errors="replace")
        except LookupError:  # before the first round is over
            metrics = ""
        return make_run(pathlib.Path(status.folder), fetch(_proto.RUN_FILE_CONFIG).decode(),
                        metrics, status.state, status.detail, _files.Remote(fetch))

    def stop(self, run: str = "", reason: str = "stopped from Python") -> str:
        """Ends a run after what is under way; one that is queued never begins.
        Returns its name."""
        return str(self._ask(self._calls.stop, _proto.StopRequest(run=run, reason=reason)).run)

    def close(self) -> None:
        self._channel.close()

    def __enter__(self) -> Coordinator:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _ask(self, call: Any, request: Any, **options: Any) -> Any:
        try:
            return call(request, **{"timeout": self._timeout, **options})
        except grpc.RpcError as error:
            raise self._error(error) from None

    def _error(self, error: Any) -> Exception:
        code, text = error.code(), (f"the coordinator at {self._address}: {error.details()}"
                                    f"{proxy_hint(self._address, error.details())}")
        if code in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
            return Unreachable(text)
        if code in (grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.UNAUTHENTICATED):
            return PermissionError(text)
        if code is grpc.StatusCode.UNIMPLEMENTED:
            return RuntimeError(f"the coordinator at {self._address} is of an older version, "
                                "which does not do this")
        return LookupError(text) if code is grpc.StatusCode.NOT_FOUND else RuntimeError(text)


def connect(address: str, *, tls: Tls | None = None, insecure: bool = False,
            timeout: float = 10.0) -> Coordinator:
    """A running coordinator, to submit runs to, to watch and to stop. Nothing is
    sent yet.

    timeout: seconds that one answer may take. ValueError: unencrypted beyond
    this machine without insecure=True.
    """
    check_address(address, tls, insecure)
    return Coordinator(address, tls, timeout)
