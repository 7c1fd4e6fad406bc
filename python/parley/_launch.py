"""What parley.run() and parley.serve() share: the run's settings, folder and result."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import logging
import pathlib
import shutil
import signal
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Union

from . import _proto
from ._adapter import Adapter, layout_params
from ._bridge import Call
from ._client import Client
from ._coordinator_process import CoordinatorProcess
from ._dial import Path
from ._job import protects_rows
from ._moments import can_share, with_moments, without_moments
from ._progress import Progress
from ._run_file import Asked, RunFile
from ._run_scope import advance_generation, run_scope
from ._run_state import RunState
from ._runs import Run, load_run
from ._scales import MOST_SLOW_CLIENTS, check_scales, is_guarded
from ._strategy import CoordinatorFunctions
from ._tensors import write_start
from .config import Message, as_sets

BestBy = Union[str, Message]


class Launch:
    """A run file, and the arguments that add to it. Raises ValueError for an invalid argument.

    Attributes:
        asked: The run file.
        gossips: Whether this is a gossip run.
        clients: The number of clients that the run file states, or 0.
    """

    def __init__(self, run: RunFile | None, sets: Mapping[str, object] | None,
                 functions: CoordinatorFunctions, *, rounds: int | None,
                 gossip: str | bool | None,
                 patience: int | None, best_by: BestBy | None, resume: bool) -> None:
        advance_generation()
        self.asked = Asked(run)
        config = self.asked.config
        self._functions, self._resume, self._sets = functions, resume, sets or {}
        self._rounds = rounds or int(config.stop.rounds)
        numbers: dict[str, object] = {"stop.rounds": rounds, "stop.patience": patience}
        self._arguments = {**{path: value for path, value in numbers.items() if value is not None},
                           **_gossip_sets(gossip), **_best_by_sets(best_by), **functions.sets()}
        strategy = config.aggregation.WhichOneof("strategy")
        replaced = strategy not in (None, "fed_avg", "pooled", "custom")
        if replaced and "aggregation.custom.name" in self._arguments:
            raise ValueError(f"the argument aggregate would replace the run file's "
                             f"aggregation.{strategy}; remove one of them")
        self.gossips = config.HasField("gossip") or any(
            path.split(".")[0] == "gossip" for path in (*self._arguments, *self._sets))
        self.clients: int = config.data.partition.parts if self.gossips else config.cohort.min

    def set_flags(self, sets: Mapping[str, object] | None = None) -> list[str]:
        """Returns the --set flags for `sets`, the arguments and the user's own overrides."""
        return [word for some in (sets, self._arguments, self._sets) for one in as_sets(some)
                for word in ("--set", one)]

    def check_scales(self, clients: Mapping[str, Client]) -> None:
        """Raises RuntimeError if the rows of these clients, by name, have different units."""
        adapters = {name: one for name, one in clients.items() if isinstance(one, Adapter)}
        config = self.asked.with_sets({**self._arguments, **self._sets})
        # Clients that divide one data set are alike.
        if len(set(map(id, adapters.values()))) > 1 and is_guarded(config):
            are_few = len(adapters) <= MOST_SLOW_CLIENTS
            check_scales({name: one.sample(are_few) for name, one in adapters.items()},
                         "gossip" if self.gossips else "aggregation")

    def own_model(self, folder: pathlib.Path, start: Mapping[str, Any] | None,
                  clients: int | None, evaluates: bool,
                  like: Sequence[Client] = ()) -> dict[str, object]:
        """Saves `start`, and returns the settings that clients `like` these need."""
        config = self.asked.with_sets({**self._arguments, **self._sets})
        adapters = [one for one in like if isinstance(one, Adapter)]
        client = adapters[0] if adapters else None
        only_adapters = bool(like) and len(adapters) == len(like)
        if client is not None and isinstance(start, Mapping):
            if not config.model.custom.spec.tensors:  # Otherwise the run file names the tensors.
                shares = only_adapters and can_share(config)
                learned = client.adaptive(config.local.HasField("adam_w")) if shares else ()
                start = with_moments(without_moments(start), learned)
        private: dict[str, object] = {}
        if client is not None and client.private is not None and protects_rows(config):
            private, start = client.private.complete_run(config, start)
        # An .npz has no room for a privacy label. A resumed run keeps the file that it has.
        notes = {} if (folder / "start.npz").exists() else self.asked.start_privacy
        file = None if start is None else folder / ("start.safetensors" if notes else "start.npz")
        if file is not None and start is not None and not (folder / "journal").exists():
            write_start(file, start, notes)
        sets = self.asked.sets(file, clients, self.gossips, evaluates)
        if only_adapters and all(one.chooses_steps for one in adapters):
            sets.update(_own_steps_sets(config, folder))
        if like and not any(one.corrects_drift for one in adapters):
            sets.update(_uncorrected_sets(config, folder))
        if client is not None:
            sets.update(self.asked.sgd_sets(client.sgd, self._sets))
            if self.asked.config.model.WhichOneof("kind") in (None, "custom"):
                sets.update((f"model.custom.params.{key}", json.dumps(value, ensure_ascii=False))
                            for key, value in client.model_params.items())
        return sets | private

    def layout_sets(self, folder: pathlib.Path, client: Adapter) -> dict[str, object]:
        """Returns the settings that require the client's columns and classes of all sites, because
        the result gets those names. A resumed run keeps the settings that it began with."""
        if self.asked.config.model.WhichOneof("kind") not in (None, "custom"):
            return {}
        stored = _stored_text(folder)
        return {f"model.custom.params.{key}": json.dumps(value)
                for key, value in layout_params(client.layout).items()
                if stored is None or key in stored}

    def coordinator(self, folder: pathlib.Path, flags: Sequence[str], sets: Mapping[str, object],
                    receive: Callable[[Call], None] | None = None,
                    **options: Any) -> CoordinatorProcess:
        """`options` are for CoordinatorProcess."""
        return CoordinatorProcess(
            ["--run-file", str(self.asked.save(folder)), "--dir", str(folder), *flags,
             *self.set_flags(sets), *["--resume"] * self._resume], self._functions, folder, receive,
            **options)

    @contextlib.contextmanager
    def running(self, folder: Path | None,
                progress: bool) -> Iterator[tuple[pathlib.Path, Progress]]:
        """Yields the run folder and its progress bar. If the block raises before the run has
        begun, a folder that was new or empty is removed."""
        if self._resume and folder is None:
            raise TypeError("the argument resume requires the argument folder")
        path = _make_folder(folder, self.asked.name)
        was_empty = not any(path.iterdir())
        if not (was_empty or self._resume):
            raise FileExistsError(f"the run folder {path} is not empty; use a new or empty folder, "
                                  "or pass resume=True to continue its run")
        try:
            with Progress(self.asked.name, path / "metrics.jsonl", self._rounds,
                          progress) as shown, run_scope(local=True):
                yield path, shown
        except BaseException:
            if was_empty and not (path / "run.textproto").exists():
                shutil.rmtree(path)
            raise

    @contextlib.contextmanager
    def deferring_interrupt(self, stop: Callable[[], None]) -> Iterator[None]:
        """In a gossip run, the first Ctrl-C only calls `stop`, because the peers must train on
        until they can average. KeyboardInterrupt is then raised at the end of the block."""
        if not (self.gossips and threading.current_thread() is threading.main_thread()
                and signal.getsignal(signal.SIGINT) is signal.default_int_handler):
            yield
            return
        interrupted = False

        def handle(*_: object) -> None:
            nonlocal interrupted
            interrupted = True
            signal.signal(signal.SIGINT, signal.default_int_handler)
            stop()
            logging.getLogger("parley").warning(
                "stopping once the peers have averaged their models; interrupt again to stop now")

        signal.signal(signal.SIGINT, handle)
        try:
            yield
        except Exception:
            if not interrupted:
                raise
            raise KeyboardInterrupt
        finally:
            signal.signal(signal.SIGINT, signal.default_int_handler)
        if interrupted:
            raise KeyboardInterrupt

    def result(self, folder: pathlib.Path, client: Client | None) -> Run:
        """Returns the ended run. Raises RuntimeError if it failed."""
        ended = load_run(folder)
        if ended.state is RunState.FAILED:
            raise RuntimeError(f"the run failed: {ended.reason}; its files are in {folder}")
        if isinstance(client, Adapter) and client.complete is not None:
            complete, tensors = client.complete, ended.config.model.custom.spec.tensors
            names = [tensor.name for tensor in tensors] or list(client._bench.initial or ())
            return dataclasses.replace(ended, _complete=lambda sent: complete(sent, names))
        return ended


def _stored_text(folder: pathlib.Path) -> str | None:
    """Returns the settings of a run that has begun."""
    return (folder / "run.textproto").read_text() if (folder / "journal").exists() else None


def _own_steps_sets(config: Any, folder: pathlib.Path) -> dict[str, object]:
    """Returns the settings for clients that do not take equal steps."""
    if config.equal_steps:
        raise ValueError("the run file sets equal_steps, but the clients train for whole epochs, "
                         "because they have the argument epochs, Opacus or an estimator without "
                         "a step size; remove equal_steps")
    return _turned_off("equal_steps", folder)


def _uncorrected_sets(config: Any, folder: pathlib.Path) -> dict[str, object]:
    """Returns the settings for clients that cannot correct their drift."""
    if config.correct_drift:
        raise ValueError("the run file sets correct_drift, which among Python clients only "
                         "those for PyTorch and scikit-learn apply; remove correct_drift")
    return _turned_off("correct_drift", folder)


def _turned_off(setting: str, folder: pathlib.Path) -> dict[str, object]:
    stored = _stored_text(folder)  # A resumed run keeps the settings that it began with.
    return {setting: False} if stored is None or f"{setting}: false" in stored else {}


def _make_folder(asked: Path | None, name: str) -> pathlib.Path:
    if asked is not None:
        path = pathlib.Path(asked).absolute()
        path.mkdir(parents=True, exist_ok=True)
        return path
    number = 1
    while True:
        path = pathlib.Path.cwd() / "runs" / f"{name}-{number}"
        with contextlib.suppress(FileExistsError):
            path.mkdir(parents=True)
            return path
        number += 1


def _gossip_sets(topology: str | bool | None) -> dict[str, object]:
    if topology is None or isinstance(topology, bool):
        return {"gossip": "{}"} if topology else {}
    known = list(_proto.Topology.DESCRIPTOR.fields_by_name)
    if topology not in known:
        raise ValueError(f"gossip is {topology!r}; it must be True or one of {', '.join(known)}")
    return {f"gossip.topology.{topology}": "{}"}


def _best_by_sets(best_by: BestBy | None) -> dict[str, object]:
    if best_by is None:
        return {}
    if not isinstance(best_by, str):
        return {"checkpoints.best_by_metric": best_by}
    measures = _proto.Checkpoints.DESCRIPTOR.fields_by_name["best_by"].enum_type.values
    if best_by in (measure.name.lower() for measure in measures):
        return {"checkpoints.best_by": best_by.upper()}
    return {"checkpoints.best_by_metric.name": json.dumps(best_by, ensure_ascii=False)}
