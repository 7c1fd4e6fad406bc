"""parley.run(): a coordinator and its clients on this machine."""

from __future__ import annotations

import contextlib
import pathlib
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from typing import Any

from . import _proto
from ._adapter import Adapter
from ._dial import Path
from ._job import Evaluate
from ._members import Learner, Member, members_of, run_members
from ._programs import Program, find
from ._progress import Progress
from ._run_file import Asked, RunFile
from ._run_state import RunState
from ._runs import Run, load_run
from ._tensors import write_start
from ._types import check_exact
from .config import as_sets

TICK = 0.05  # seconds between looks at the program


def run(train: Learner | Sequence[Learner] | None = None, evaluate: Evaluate | None = None, *,
        start: Mapping[str, Any] | None = None, clients: int | None = None,
        rounds: int | None = None, run: RunFile | None = None,
        sets: Mapping[str, object] | None = None, folder: Path | None = None,
        simulate: bool = False, retries: int = 0, progress: bool = True) -> Run:
    """Train a model with a coordinator and several clients on this machine.

    Before each function call, the generators of random, NumPy and PyTorch are seeded from
    the run's seed, the client's name and the round. Exceptions from your functions are
    re-raised here. Ctrl-C or a notebook's stop button ends all processes; load_run(folder)
    then reads the results so far.

    Args:
        train: A train function as for parley.Client, or a Client, or a list with one of these
            per client. If None, built-in clients train the run file's model on its data.
        evaluate: An evaluate function as for parley.Client, used by all clients.
        start: Initial parameters, as a dict of arrays. Clients receive the same dtypes, and
            the run computes in float64 if any array is float64. Default: the run file's
            `start`, or else the Client's parameters.
        clients: Number of clients. All see the same data, and each uses its partition,
            rows[task.part::task.parts]. Default: from the run file, or else 4.
        rounds: Number of rounds. Default: the run file's stop.rounds.
        run: The run file, for all other settings: a path, text, a parley.config.RunConfig or
            a dict. Default: federated averaging.
        sets: Run-file fields to override, such as {"aggregation.adam.step_size": 0.1}.
        folder: Run folder, which must be new or empty. Default: runs/NAME-N.
        simulate: Do not start client processes. Functions are called one at a time on this
            thread, so they can use a debugger or a GPU. Built-in clients run in virtual time.
        retries: Number of consecutive failures of a client's function to tolerate.
        progress: Show a progress bar in a terminal or a notebook.

    Returns:
        A Run with the final model and the metrics.

    Raises:
        ValueError: If the run file or an argument is invalid.
        RuntimeError: If the run fails.
        FileNotFoundError: If Parley's programs are not installed.

    Example:
        run = parley.run(train, start={"w": np.zeros(3)}, clients=4, rounds=20)
        run.metrics.plot()
    """
    asked = Asked(run)
    planned = rounds or int(asked.config.stop.rounds)
    if clients is not None and clients < 1:
        raise ValueError(f"clients is {clients}; it must be at least 1")
    if isinstance(train, Sequence) and clients not in (None, len(train)):
        raise ValueError(f"clients is {clients}, but train is a list of length {len(train)}")
    members = members_of(train, evaluate, clients or asked.config.cohort.min or 4)
    if members:
        start = asked.start(members[0].given.parameters) if start is None else start
        if run is None and (start is None or rounds is None):
            raise TypeError(f"{'start' if start is None else 'rounds'} is missing; pass "
                            f"{'the initial model' if start is None else 'it'} as an "
                            "argument, or pass a run file that sets it")
    elif run is None or start is not None or evaluate is not None:
        raise TypeError("train is missing: pass a training function or a Client. To train a "
                        "built-in model instead, pass a run file and omit start and evaluate")
    elif retries:
        raise TypeError("the argument retries requires the argument train")
    path = _make_folder(folder, asked.name)
    try:
        with Progress(asked.name, path / "metrics.jsonl", planned, progress) as shown:
            if members:
                _run_own(asked, path, members, start, rounds, sets, simulate, retries, shown)
            else:
                _run_native(asked, path, clients, rounds, sets, simulate, shown)
    except BaseException:
        if not (path / "run.textproto").exists():  # nothing has begun
            shutil.rmtree(path)
        raise
    ended = load_run(path)
    if ended.state is RunState.FAILED:
        raise RuntimeError(f"the run failed: {ended.reason}; its files are in {path}")
    return ended


def _make_folder(asked: Path | None, name: str) -> pathlib.Path:
    if asked is not None:
        path = pathlib.Path(asked).absolute()
        path.mkdir(parents=True, exist_ok=True)
        if any(path.iterdir()):
            raise FileExistsError(f"the run folder {path} is not empty; use a new or empty folder")
        return path
    number = 1
    while True:
        path = pathlib.Path.cwd() / "runs" / f"{name}-{number}"
        with contextlib.suppress(FileExistsError):
            path.mkdir(parents=True)
            return path
        number += 1


def _words(*sets: Mapping[str, object] | None) -> list[str]:
    return [word for some in sets for one in as_sets(some) for word in ("--set", one)]


def _run_native(asked: Asked, folder: pathlib.Path, clients: int | None, rounds: int | None,
                sets: Mapping[str, object] | None, simulate: bool, shown: Progress) -> None:
    """Parley's own clients, by its own command."""
    with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryFile("w+") as said:
        words = [find("parley"), "simulate" if simulate else "run",
                 str(asked.save(pathlib.Path(scratch))), "--dir", str(folder), "--json"]
        words += [] if clients is None else ["--clients", str(clients)]
        words += _words({} if rounds is None else {"stop.rounds": rounds}, sets)
        with Program(words, stdout=subprocess.DEVNULL, stderr=said) as program:
            while program.process.poll() is None:
                shown.update()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    program.process.wait(TICK)
        said.seek(0)
        if program.process.returncode == 2:
            raise ValueError(said.read().strip())
        if program.process.returncode and not (folder / "status.json").exists():
            raise RuntimeError(said.read().strip())


def _run_own(asked: Asked, folder: pathlib.Path, members: Sequence[Member],
             start: Mapping[str, Any] | None, rounds: int | None,
             sets: Mapping[str, object] | None, simulate: bool, retries: int,
             shown: Progress) -> None:
    """A coordinator, and clients with functions of their own."""
    start_file = None if start is None else folder / "start.npz"
    if start_file is not None and start is not None:
        write_start(start_file, start)
    evaluates = any("evaluate" in member.functions for member in members)
    adapters = [member.given for member in members if isinstance(member.given, Adapter)]

    def check(config: Any) -> None:
        check_exact(start or {}, _proto.DType[config.precision].lower())
        if config.evaluation.federated and not evaluates:
            raise ValueError("the run file asks for evaluation on held-out rows "
                             "(evaluation.held_out or data.held_out), but no client can evaluate; "
                             "give the clients an evaluate function or held-out data")
        if len(adapters) == len(members):
            if config.data.HasField("train"):
                raise ValueError("the run file sets data.train, but the clients have their own "
                                 "data; remove data.train")
            if config.data.HasField("test") and config.model.HasField("custom"):
                raise ValueError("the run file sets data.test, but the coordinator cannot evaluate "
                                 "a custom model; remove data.test and evaluate on the clients")

    words = [find("parley-server"), "--run", str(asked.save(folder)), "--dir", str(folder),
             *_words(asked.sets(start_file, len(members), rounds, evaluates),
                     asked.sgd_sets(adapters[0].sgd if adapters else {}, sets), sets)]
    run_members(members, words, folder / "server.log", simulate, retries, check, shown.update)
