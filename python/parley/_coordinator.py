"""Submit, monitor and stop the runs of a coordinator."""

from __future__ import annotations

import pathlib
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import grpc

from . import _files, _proto
from ._command import RunWarning
from ._connection import Connection
from ._dial import Calls, Path, Tls, check_address
from ._kit import Kit, joined_kit
from ._run_file import RunFile, run_text
from ._run_state import RunState
from ._runs import Run, make_run
from .config import as_sets


@dataclass(frozen=True)
class ClientStatus:
    """The status of one client in a run.

    Attributes:
        name: Client name.
        state: Current activity, such as "idle", "training", "uploading" or "lost".
        reason: Why the client was last refused or lost.
        progress: Completed fraction of its task, from 0 to 1, or None if not reported.
        certificate_end: Expiry of its certificate as Unix time, or 0 if it has none.
    """

    name: str
    state: str
    reason: str
    progress: float | None
    certificate_end: int = 0


@dataclass(frozen=True)
class RunStatus:
    """A snapshot of a run's progress. Values that are not known are None.

    Attributes:
        run: Run name.
        state: Whether the run is queued, in progress or has ended.
        detail: Why the run failed or stopped, or what it is waiting for.
        round: Current round, or the last round if the run has ended.
        rounds: Planned number of rounds.
        phase: Phase of the round, such as "train", "evaluate" or "aggregate".
        asked, done: Number of clients that have a task in this phase, and that completed it.
        loss, accuracy: Latest result on the test set, or else on held-out rows.
        bytes_up, bytes_down: Bytes that clients have uploaded and downloaded.
        seconds, eta_seconds: Elapsed time and estimated remaining time.
        connected: Number of clients whose lease has not expired.
        folder: Run folder on the coordinator's machine.
        clients: Status of each client.
        tags: The run's tags.
        warnings: The warnings so far, or those in the report of a run that has ended.
        site_figures: With `loop`, the latest speed and losses of each site, by its name.
        advice: With `loop`, the settings that those figures suggest.
        direction_gap, log_loss: Gap to the reference direction, and natural logarithm of the
            loss. Requires diagnostics.direction_gap.
        consensus_distance: Gossip only. Mean squared distance of the peers' models from
            their average.
        contraction, expected_contraction: Gossip only. Factor by which one round of mixing
            shrinks the root of that distance, as measured and as the topology predicts.
        no_client_fits: True if clients have connected but none is compatible with the run.
        awaited: Number of additional clients that must join before the run can continue.
        models: Number of distinct final models if the peers of a gossip run ended with
            different ones; otherwise 0.
        submitted_by: Name in the submitter's certificate, or "" if there was none.
        certificate_end: Expiry of the coordinator's certificate as Unix time, or 0 if it is
            not reported.
        measures: Latest measures other than loss and accuracy, by name, such as "auc".
        blocked: True if refused, failed or lost clients keep the run from continuing.
        epsilon, delta: Privacy loss of the completed rounds, and the delta for which it holds.
            Requires privacy.dp.
        lost: Number of clients that have timed out and not returned.
        submit_time, end_time: When the run was submitted and when it ended, as Unix time, or 0
            if that is not known.
        study: For a run of a study, the study's "name", and the run's "question" and "where".
        fleet: With cohort.check_in_seconds, the numbers of "known" and "waiting" devices, and of
            their "check_ins".
        cause: Why the run has failed, as a code such as "DIVERGED" or "OTHER". It is "" for other
            runs.
    """

    run: str
    state: RunState
    detail: str
    round: int
    rounds: int
    phase: str
    asked: int
    done: int
    loss: float | None
    accuracy: float | None
    bytes_up: int
    bytes_down: int
    seconds: float
    eta_seconds: float | None
    connected: int
    folder: str
    clients: tuple[ClientStatus, ...]
    tags: tuple[str, ...]
    direction_gap: float | None
    log_loss: float | None
    consensus_distance: float | None
    contraction: float | None
    expected_contraction: float | None
    no_client_fits: bool = False
    awaited: int = 0
    models: int = 0
    submitted_by: str = ""
    certificate_end: int = 0
    measures: Mapping[str, float] = field(default_factory=dict)
    blocked: bool = False
    epsilon: float | None = None
    delta: float | None = None
    lost: int = 0
    submit_time: int = 0
    end_time: int = 0
    fleet: Mapping[str, int] | None = None
    study: Mapping[str, str] | None = None
    cause: str = ""
    warnings: tuple[str, ...] = ()
    site_figures: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    advice: str = ""


def _status(m: Any) -> RunStatus:
    def known(name: str) -> float | None:
        return getattr(m, name) if m.HasField(name) else None

    causes = {code.number: code.name
              for code in m.cause.DESCRIPTOR.enum_types_by_name["Code"].values}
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
        certificate_end=m.certificate_end, measures=dict(m.measures),
        epsilon=known("epsilon"), delta=m.delta or None, lost=m.lost,
        submit_time=m.submit_time, end_time=m.end_time,
        cause=causes.get(m.cause.code, "OTHER") if m.cause.code else "",
        fleet={name: getattr(m.fleet, name) for name in ("known", "waiting", "check_ins")}
        if m.HasField("fleet") else None,
        study={name: getattr(m.study, name) for name in ("name", "question", "where")}
        if m.HasField("study") else None,
        warnings=tuple(one.text for one in m.warnings), advice=m.advice,
        site_figures={site.name: dict(site.figures) for site in m.site_figures})


class Coordinator:
    """A connection to a running coordinator, as returned by connect().

    Use it in a with statement, or call close(). If a method's run name is omitted, it applies
    to the oldest active run, or else the next queued run, or else the last run that ended.

    Methods raise Unreachable if the coordinator does not respond, LookupError if it has no
    run of that name, and PermissionError if the caller is not authorized. If the kit has
    several addresses, they first wait up to 30 seconds for a standby to take over.
    """

    def __init__(self, address: str | Sequence[str], credentials: Any, timeout: float) -> None:
        self._timeout = timeout
        self._connection = Connection([address] if isinstance(address, str) else address,
                                      credentials, timeout)

    def submit(self, run: RunFile, *, sets: Mapping[str, object] | None = None,
               name: str | None = None, tags: Sequence[str] = ()) -> str:
        """Add a run to the coordinator's queue.

        The coordinator reads the run's data, so paths must be valid on its machine. Relative
        paths are resolved against the run file's folder, or against the current folder if
        `run` is not a path.

        Args:
            run: The run file, as a path, as text (a string with a line break or a brace), as
                a parley.config.RunConfig, as a dict of its fields, or as load_run(...).config.
            sets: Fields to override, as with --set, such as {"stop.rounds": 5}.
            name: Run name. Default: the run file's `name` field, or else its file name.
            tags: Tags to add to the run file's. runs() can filter by them.

        Returns:
            The name that the coordinator assigned to the run, of the form NAME-N.

        Raises:
            ValueError: If the run file is invalid. The message has one line per error.
            RuntimeError: If the coordinator has no queue, or the queue is full.
            OSError: If the run file cannot be read.

        Example:
            coordinator = parley.connect("localhost:7070")
            for rate in (0.1, 0.2):
                coordinator.submit("mine.textproto", tags=["sweep"],
                                   sets={"aggregation.adam.step_size": rate})
        """
        (text, path), here = run_text(run), pathlib.Path.cwd()
        request = _proto.SubmitRequest(text=text, folder=str(here),
                                       path=str(path or here / "run.textproto"),
                                       tags=list(tags))
        request.sets.extend(as_sets(sets))
        if name is not None:
            request.sets.append(f"name={name}")
        with self._connection.calls() as calls:
            reply = calls.submit(request)  # However long it reads the data.
        if reply.errors:
            raise ValueError(reply.errors)
        return str(reply.run)

    def runs(self, tags: Sequence[str] = ()) -> list[RunStatus]:
        """Return the queued, active and recently ended runs, in order of submission.

        If `tags` is given, only runs that have all of these tags are returned. The `clients`
        attribute of each status is empty.
        """
        reply = self._connection.query(
            lambda calls: calls.list_runs(_proto.ListRunsRequest(), timeout=self._timeout))
        return [_status(run) for run in reply.run if set(tags) <= set(run.tags)]

    def status(self, run: str = "") -> RunStatus:
        """Return the current status of a run."""
        return _status(self._connection.query(
            lambda calls: calls.get_status(_proto.StatusRequest(run=run), timeout=self._timeout)))

    def watch(self, run: str = "") -> Iterator[RunStatus]:
        """Yield a run's current status, then each change, until the run ends.

        If the coordinator is lost, this waits up to two minutes for a restart or a takeover. The
        resumed run may repeat some rounds.

        Example:
            for status in parley.connect("localhost:7070").watch():
                print(status.round, status.loss)
        """
        for message in self._connection.watch(run):
            yield _status(message)

    def run(self, run: str = "") -> Run:
        """Return a run's results so far, as load_run() does for a local folder.

        Models are downloaded when they are accessed.

        Example:
            parley.connect("localhost:7070").run("mine-1").parameters
        """
        message = self._connection.query(lambda calls: calls.get_status(
            _proto.StatusRequest(run=run), timeout=self._timeout))
        status = _status(message)
        name = status.run
        warnings = tuple(RunWarning(one.text, one.code, one.subject) for one in message.warnings)

        def fetch(kind: int) -> bytes:
            return bytes(self._read_file(name, kind, b"".join))

        try:
            metrics = fetch(_proto.RUN_FILE_METRICS).decode(errors="replace")
        except LookupError:  # before the first round is over
            metrics = ""
        return make_run(pathlib.Path(status.folder), fetch(_proto.RUN_FILE_CONFIG).decode(),
                        metrics, status.state, status.detail, warnings, _files.Remote(fetch))

    def _read_file(self, run: str, kind: int, take: Callable[[Iterator[bytes]], Any]) -> Any:
        def download(calls: Calls) -> Any:  # However large the file is.
            call = calls.read_file(_proto.ReadFileRequest(run=run, file=kind))
            try:
                return take(piece.data for piece in call)
            finally:
                call.cancel()

        return self._connection.query(download)

    def stop(self, run: str = "", reason: str = "stopped from Python") -> str:
        """Stop a run after its current work, or cancel a queued run. Return the run's name."""
        with self._connection.calls() as calls:
            reply = calls.stop(_proto.StopRequest(run=run, reason=reason), timeout=self._timeout)
        return str(reply.run)

    def remove(self, run: str) -> None:
        """Delete a run that has ended, with all its files, as `parley rm` does.

        Raises:
            RuntimeError: If the run has not ended, or an unfinished run starts from its model.
        """
        with self._connection.calls() as calls:
            for pause in (0.05, 0.25, 1, 5, 20, None):
                try:
                    calls.remove(_proto.RemoveRequest(run=run))
                    return
                except grpc.RpcError as error:
                    # A run that has just ended may still be closing its files.
                    if error.code() != grpc.StatusCode.ABORTED or pause is None:
                        raise
                    time.sleep(pause)

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def __enter__(self) -> Coordinator:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def connect(address: str = "", *, tls: Tls | None = None, kit: Path | None = None,
            insecure: bool = False, timeout: float = 10.0) -> Coordinator:
    """Open a connection to a coordinator, to submit, monitor and stop runs.

    After `parley join`, no argument is needed: that coordinator is the default, and its
    certificate is renewed if that is due. Otherwise nothing is sent until a method is called.

    Args:
        address: Coordinator address as "host:port". Default: whichever address in `kit`
            responds.
        tls: TLS files. Required for other machines, unless `insecure` is true.
        kit: Credentials file from `parley certs kit`, in place of `tls`. If NAME.kit has no
            private key, NAME.key beside it provides one.
        insecure: Allow unencrypted connections to other machines.
        timeout: Maximum seconds to wait for a reply. Does not limit submit(), watch() or
            downloads.

    Raises:
        ValueError: If the address is not local and none of `tls`, `kit` and `insecure` is given,
            or if the kit is damaged.
    """
    if kit is not None and tls is not None:
        raise ValueError("kit cannot be combined with tls: the kit already contains those files")
    if kit is None and tls is None and not insecure:
        kit = joined_kit(address, timeout)
    keys = tls if kit is None else Kit(kit)
    credentials = keys and keys.credentials()
    addresses = [address] if address else keys.servers if isinstance(keys, Kit) else []
    if not addresses:
        raise ValueError("the coordinator's address is missing; pass it, or a kit that has one")
    if kit is None:
        check_address(address, tls, insecure)
    return Coordinator(addresses, credentials, timeout)
