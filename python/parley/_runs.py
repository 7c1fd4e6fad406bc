"""What a run leaves, in its folder or at its coordinator."""

from __future__ import annotations

import contextlib
import functools
import html
import io
import json
import os
import pathlib
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from google.protobuf import text_format

from . import _files, _proto
from ._command import RunWarning, warn, warnings_in
from ._dial import Path
from ._metrics import Metrics, read_metrics
from ._moments import without_moments
from ._run_state import RunState, state_of
from ._summary import Summary, summarize
from ._tensors import notes_in, read_notes, read_safetensors
from ._types import types_of
from ._wire import Parameters

# Fields with paths, which start at the run file's folder; as common/setup/load.cc.
_PATHS = ("path", "paths", "images", "labels", "file", "run")


@dataclass(frozen=True, repr=False)
class Run:
    """The results of a run, as returned by run(), load_run() and Coordinator.run().

    Attributes:
        folder: Run folder. For a remote run, this is a path on the coordinator's machine.
        name: Run name.
        metrics: One flat dict per round, with keys such as "round", "train_loss",
            "test_set.loss" (on data.test), "held_out.loss" (on the clients' held-out rows),
            "metrics.NAME", "bytes_up", "seconds.train" and "counted" (a list of client names).
            Only evaluated rounds have evaluation keys. metrics.plot() draws them.
        config: The run file with all defaults filled in, as a protobuf message.
        state: Whether the run has ended, and how.
        reason: Why the run ended.
        warnings: The doubts about the result, which run() has also issued as warnings.
    """

    folder: pathlib.Path
    name: str
    metrics: Metrics
    config: Any
    state: RunState = RunState.UNKNOWN
    reason: str = ""
    warnings: tuple[RunWarning, ...] = field(default=(), compare=False)
    _source: _files.Files = field(default=_files.Folder(pathlib.Path()), compare=False)
    _complete: Callable[[Parameters], Parameters] = field(default=dict, compare=False)

    @property
    def rounds(self) -> int:
        """The number of completed rounds."""
        return int(self.metrics[-1]["round"]) if self.metrics else 0

    @property
    def loss(self) -> float | None:
        """The test loss of `parameters`; without one, its held-out or else its training loss."""
        return self._until_result.loss

    @property
    def accuracy(self) -> float | None:
        """The test accuracy of `parameters`; without one, its held-out accuracy, or else None."""
        return self._until_result.accuracy

    @functools.cached_property
    def _until_result(self) -> Metrics:
        """The metrics up to the round whose model is the run's result."""
        if self._chooses_best():
            with contextlib.suppress(FileNotFoundError):  # No round has been evaluated yet.
                best = int(notes_in(io.BytesIO(self._source.read(_files.BEST)))["parley_round"])
                return Metrics(record for record in self.metrics if record["round"] <= best)
        return self.metrics

    def _chooses_best(self) -> bool:
        """As ChoosesBest in common/config/goals.cc."""
        checkpoints = self.config.checkpoints
        return bool(checkpoints.best if checkpoints.HasField("best") else (
            checkpoints.HasField("best_by_metric") or checkpoints.best_by != 0
            or self.config.stop.HasField("patience")))

    @property
    def parameters(self) -> Parameters:
        """The run's result, as a dict of arrays by tensor name.

        This is the best round's model if the run has `patience` or `best_by`, and otherwise the
        latest one.

        Raises:
            FileNotFoundError: If no model has been saved yet.
        """
        if self._chooses_best():
            with contextlib.suppress(FileNotFoundError):  # No round has been evaluated yet.
                return self._model(_files.BEST)
        return self.latest

    @property
    def latest(self) -> Parameters:
        """The model of the latest round. For a gossip run, it is the peers' final average.

        Raises:
            FileNotFoundError: If no model has been saved yet.
        """
        return self._model(_files.MODEL)

    @property
    def best(self) -> Parameters:
        """The model of the best round: by lowest loss, or by the score in `checkpoints.best_by`.

        Raises:
            FileNotFoundError: If no best round was chosen, because no evaluation had a measure
                to rank by, or if its model was not saved.
        """
        try:
            return self._model(_files.BEST)
        except FileNotFoundError as error:
            if self.config.HasField("gossip"):
                raise
            raise FileNotFoundError(
                f"the run {self.name} has no best model; run.parameters is its latest. Choosing "
                "one needs an evaluation that reports a measure such as the loss, or the metric "
                "that best_by names (checkpoints.best_by_metric in a run file). A large model "
                "also needs checkpoints { best: true }") from error

    @property
    def log(self) -> str:
        """The coordinator's log. Raises FileNotFoundError if it is not in the run folder."""
        return self._source.read(_files.LOG).decode(errors="replace")

    @property
    def report(self) -> str:
        """The run's report as HTML. Raises FileNotFoundError if the run has not ended."""
        return self._source.read(_files.REPORT).decode()

    def summary(self, level: float = 0.95) -> Summary:
        """Return the coefficients, intervals and p-values of an exact fit (`local.newton`).

        Args:
            level: Confidence level of the intervals.

        Raises:
            ValueError: If the run has no exact fit.
            FileNotFoundError: If a remote run has not ended.

        Example:
            frame = parley.load_run("runs/heart-1").summary().to_pandas()
        """
        return summarize(self.folder, self._source, level)

    def _model(self, name: str) -> Parameters:
        try:
            data = self._source.read(name)
        except FileNotFoundError as error:
            if not self.config.HasField("gossip") or isinstance(self._source, _files.Remote):
                raise  # A coordinator gives its own advice.
            best = name == _files.BEST
            raise FileNotFoundError(
                f"the run {self.name} has no {'best ' * best}model in {self.folder}. Gossip peers "
                "save it when the run finishes or is stopped"
                + ", if best_by, patience or checkpoints.best is set" * best
                + "; remote peers do not send it with gossip { send_result: false }") from error
        try:
            tensors = read_safetensors(data, types_of(self.config))
        except ValueError as error:
            raise ValueError(f"{self.folder / name} {error}") from None
        if self.config.local.HasField("newton") and self.state not in (RunState.FINISHED,
                                                                       RunState.UNKNOWN):
            warn(RunWarning(f"the exact fit {self.name} has not finished, so its parameters are "
                            "not estimates", "unfinished"))
        return self._complete(without_moments(tensors))

    def _summary(self) -> str:
        words = [f"{self.state.name.lower()} after {self.rounds} of "
                 f"{self.config.stop.rounds} rounds"]
        scored = self._until_result
        if len(scored) < len(self.metrics) and scored:
            words.append(f"best round {scored[-1]['round']}")
        return ", ".join(words + scored._quality())

    def __repr__(self) -> str:
        return f"<parley.Run {self.name}: {self._summary()}>"

    def _repr_html_(self) -> str:
        reason = f" ({html.escape(self.reason)})" if self.reason else ""
        return (f"<div><b>{html.escape(self.name)}</b>: {self._summary()}{reason}<br>"
                f"{self.metrics.chart()}<br><code>{html.escape(str(self.folder))}</code></div>")


def load_run(folder: Path) -> Run:
    """Read the results in a run folder. The run may still be in progress.

    Raises:
        FileNotFoundError: If the folder does not contain a run.
        ValueError: If a file in the folder is damaged.

    Example:
        run = parley.load_run("runs/fashion_fedavg-1")
        run.metrics.plot("test_set.accuracy")
    """
    path = pathlib.Path(folder)
    text = (path / "run.textproto").read_text(encoding="utf-8")
    try:
        metrics = (path / _files.METRICS).read_text(encoding="utf-8")
    except FileNotFoundError:  # before the first round is over
        metrics = ""
    state, reason, warnings = state_of(path)
    return make_run(path, text, metrics, state, reason, warnings, _files.Folder(path))


def load_parameters(path: Path) -> Parameters:
    """Read a model file that Parley wrote, such as the one of Client.run's save_model.

    All tensors have the run's precision. Raises ValueError if the file is damaged.
    """
    try:
        parameters = read_safetensors(pathlib.Path(path).read_bytes(), {})
    except ValueError as error:
        raise ValueError(f"{path} {error}") from None
    notes = read_notes(path)
    if unfinished := notes.get("parley.unfinished"):
        warn(RunWarning(unfinished, "unfinished"))
    for warning in warnings_in(json.loads(notes.get("parley.warnings", "[]"))):
        warn(warning)
    return without_moments(parameters)


def parse_stored_run(text: str) -> Any:
    """Return the RunConfig in a run folder's run.textproto, which any release may have written."""
    for old, new in (("central", "test_set"), ("federated", "held_out")):  # Until Parley 0.6.
        text = text.replace(f"\n  {old}: ", f"\n  {new}: ")
    return text_format.Parse(text, _proto.RunConfig(), allow_unknown_field=True)


def make_run(folder: pathlib.Path, text: str, metrics: str, state: RunState, reason: str,
             warnings: tuple[RunWarning, ...], files: _files.Files) -> Run:
    """Build a Run from the text of its run file and metrics. Raises ValueError if damaged."""
    try:
        config = parse_stored_run(text)
    except text_format.ParseError as error:
        raise ValueError(f"{folder / 'run.textproto'}: {error}") from None
    make_absolute(config, lambda path: path if os.path.isabs(path)
                  else os.path.normpath(folder.resolve() / path))
    rounds = Metrics(read_metrics(metrics, str(folder / _files.METRICS)))
    return Run(folder, config.name, rounds, config, state, reason, warnings, files)


def make_absolute(message: Any, resolve: Callable[[str], object]) -> None:
    for field, value in message.ListFields():
        is_list = hasattr(value, "extend")
        many = value if is_list else [value]
        if field.message_type is not None:
            if not field.message_type.GetOptions().map_entry:
                for part in many:
                    make_absolute(part, resolve)
        elif field.name in _PATHS and isinstance(many[0], str):
            absolute = [str(resolve(path)) for path in many]
            if is_list:
                value[:] = absolute
            else:
                setattr(message, field.name, absolute[0])
