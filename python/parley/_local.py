"""parley.run(): a coordinator and its clients on this machine."""

from __future__ import annotations

import contextlib
import logging
import pathlib
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from typing import Any

from . import _proto
from ._adapter import Adapter, default_start
from ._command import warn
from ._dial import Path
from ._fork_safety import fork_loses_cuda, prevents_fork
from ._job import Evaluate
from ._launch import BestBy, Launch
from ._members import Learner, Member, members_of
from ._pool import Pool
from ._programs import Program, find
from ._progress import Progress
from ._run_file import RunFile
from ._runs import Run
from ._strategy import Aggregate, CoordinatorFunctions, EvaluateCentral
from ._types import check_exact

TICK = 0.05  # seconds between looks at the program


def run(train: Learner | Sequence[Learner] | None = None, evaluate: Evaluate | None = None, *,
        start: Mapping[str, Any] | None = None, clients: int | None = None,
        rounds: int | None = None, run: RunFile | None = None,
        sets: Mapping[str, object] | None = None, folder: Path | None = None,
        simulate: bool = False, retries: int = 0, progress: bool = True,
        gossip: str | bool | None = None, aggregate: Aggregate | None = None,
        evaluate_central: EvaluateCentral | None = None, patience: int | None = None,
        best_by: BestBy | None = None, resume: bool = False,
        reproducible: bool | None = None) -> Run:
    """Train a model with a coordinator and several clients on this machine.

    One worker process for each core calls the clients' functions, and serves several clients in
    turn. A function must therefore keep what belongs to one client in task.state.

    Before each function call, the generators of random, NumPy and PyTorch are seeded from
    the run's seed, the client's name and the round; but see `reproducible`. Exceptions from
    your functions are re-raised here. Ctrl-C or a notebook's stop button ends all processes;
    load_run(folder) then reads the results so far. Gossip peers first finish a common round and
    save their average, unless you interrupt again.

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
            a dict. Default: an average in which every row counts once.
        sets: Run-file fields to override, such as {"aggregation.adam.step_size": 0.1}.
        folder: Run folder, which must be new or empty unless `resume` is true.
            Default: runs/NAME-N.
        simulate: Do not fork. The clients' functions are called one at a time on this
            thread, so they can use a debugger or a GPU. Built-in clients run in virtual time.
            Functions are always called this way once JAX, TensorFlow or CUDA has been used.
        retries: Number of consecutive failures of a client's function to tolerate.
        progress: Show a progress bar in a terminal or a notebook.
        gossip: True, or a topology such as "ring". The clients then average their models with
            their neighbours, and the result is the mean of their final models. With True, up to
            16 clients get the scores of a federated run.
        aggregate: Function (parameters, updates, round) that returns the next model, given the
            current one, a list of parley.ClientUpdate and a parley.Round.
        evaluate_central: Function (parameters, round) that evaluates the model at the
            coordinator and returns a dict of metrics.
        patience: Stop after this many evaluations in a row without a new best round.
        best_by: Name of the metric by which the best round is chosen, or a
            parley.config.BestByMetric if lower values of your own metric are better.
            Default: the loss.
        resume: Continue the run in `folder` from its last checkpoint, or start it if there is
            none. Pass the same arguments as before.
        reproducible: Whether the clients' random numbers follow from the run's seed. Pass False
            if their code adds noise to protect privacy. Default: True, except for a client that
            uses Opacus or Flower's LocalDpMod.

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
    launch = Launch(run, sets, CoordinatorFunctions(aggregate, evaluate_central), rounds=rounds,
                    gossip=gossip, patience=patience, best_by=best_by, resume=resume)
    if clients is not None and clients < 1:
        raise ValueError(f"clients is {clients}; it must be at least 1")
    if isinstance(train, Sequence) and clients not in (None, len(train)):
        raise ValueError(f"clients is {clients}, but train is a list of length {len(train)}")
    members = members_of(train, evaluate, clients or launch.clients or 4, reproducible)
    if members:
        if start is None:
            start = launch.asked.start(default_start([member.given for member in members]))
        if run is None and (start is None or rounds is None):
            raise TypeError(f"{'start' if start is None else 'rounds'} is missing; pass "
                            f"{'the initial model' if start is None else 'it'} as an "
                            "argument, or pass a run file that sets it")
    elif run is None or start is not None or evaluate is not None:
        raise TypeError("train is missing: pass a training function or a Client. To train a "
                        "built-in model instead, pass a run file and omit start and evaluate")
    elif retries or reproducible is not None:
        raise TypeError(f"the argument {'retries' if retries else 'reproducible'} requires the "
                        "argument train")
    elif simulate and (aggregate or evaluate_central or resume):
        raise TypeError("the simulator of built-in clients does not support aggregate, "
                        "evaluate_central or resume; remove simulate=True")
    with launch.running(folder, progress) as (path, shown):
        if members:
            _run_own(launch, path, members, start, simulate, retries, shown)
        elif aggregate or evaluate_central or resume:
            parts = {} if clients is None else {"data.partition.parts": clients}
            Pool([]).run(launch, path, parts, shown.update)
        else:
            _run_command(launch, path, clients, simulate, shown)
    ended = launch.result(path, members[0].given if members else None)
    for warning in ended.warnings:
        warn(warning)
    return ended


def _run_command(launch: Launch, folder: pathlib.Path, clients: int | None, simulate: bool,
                 shown: Progress) -> None:
    """Runs built-in clients with `parley run` or `parley simulate`."""
    with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryFile("w+") as said:
        words = [find("parley"), "simulate" if simulate else "run",
                 str(launch.asked.save(pathlib.Path(scratch))), "--dir", str(folder), "--json"]
        words += [] if clients is None else ["--clients", str(clients)]
        with Program([*words, *launch.set_flags()], stdout=subprocess.DEVNULL,
                     stderr=said) as program, launch.deferring_interrupt(program.interrupt):
            while program.process.poll() is None:
                shown.update()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    program.process.wait(TICK)
        said.seek(0)
        if program.process.returncode == 2:
            raise ValueError(said.read().strip())
        if program.process.returncode and not (folder / "status.json").exists():
            raise RuntimeError(said.read().strip())


def _run_own(launch: Launch, folder: pathlib.Path, members: Sequence[Member],
             start: Mapping[str, Any] | None, simulate: bool, retries: int,
             shown: Progress) -> None:
    """Runs a coordinator, and clients with functions of their own."""
    evaluates = any("evaluate" in member.functions for member in members)
    adapters = [member.given for member in members if isinstance(member.given, Adapter)]

    def check(config: Any) -> None:
        check_exact(start or {}, _proto.DType[config.precision].lower())
        if config.evaluation.held_out and not evaluates:
            raise ValueError("the run file asks for evaluation on held-out rows "
                             "(evaluation.held_out or data.held_out), but no client can evaluate; "
                             "give the clients an evaluate function or held-out data")
        if len(adapters) == len(members):
            if config.data.HasField("train"):
                raise ValueError("the run file sets data.train, but the clients have their own "
                                 "data; remove data.train")
            if config.data.HasField("test") and config.model.HasField("custom"):
                raise ValueError("the run file sets data.test, but the coordinator cannot evaluate "
                                 "a custom model; remove data.test, and evaluate on the clients "
                                 "or with evaluate_central")

    find("parley")  # for its errors
    launch.check_scales({member.name: member.given for member in members})
    sets = launch.own_model(folder, start, len(members), evaluates,
                            [member.given for member in members])
    if not simulate and (framework := _unforkable(members)):
        simulate = True
        logging.getLogger("parley").warning(
            "%s has been used in this process and does not survive a fork, so the clients take "
            "turns in this process, as with simulate=True", framework)
    Pool(members, in_process=simulate, retries=retries, check=check).run(
        launch, folder, sets, shown.update)


def _unforkable(members: Sequence[Member]) -> str:
    """Returns the name of a framework that these clients could not use after a fork, or ""."""
    if framework := prevents_fork():
        return framework
    stay_on_cpu = all(getattr(member.given, "device", None) == "cpu" for member in members)
    return "CUDA" if not stay_on_cpu and fork_loses_cuda() else ""
