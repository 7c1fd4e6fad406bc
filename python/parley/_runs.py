"""What a run leaves, in its folder or at its coordinator."""

from __future__ import annotations

import html
import pathlib
from dataclasses import dataclass, field
from typing import Any

from google.protobuf import text_format

from . import _files, _proto
from ._dial import Path
from ._metrics import Metrics, read_metrics
from ._run_state import RunState, state_of
from ._tensors import read_safetensors
from ._types import types_of
from ._wire import Parameters


@dataclass(frozen=True, repr=False)
class Run:
    """A run, as run(), load_run() and connect(...).run() give it.

    folder: where its files are; of a remote one, on the coordinator's machine.
    state, reason: whether and how it ended. A run that was stopped before its
        first round has a model too: the one that it started from.
    metrics: a flat dict a round, in their order: "round", "train_loss",
        "test_set.loss", "test_set.auc" (on data.test), "held_out.loss" (on
        the clients' held-out rows), "metrics.NAME", "bytes_up", "seconds.train",
        "counted" (a list of names), and so on. Evaluations are in the rows of
        rounds that had one. metrics.plot() draws them.
    config: the run file with all defaults filled in, a protobuf message.
    """

    folder: pathlib.Path
    name: str
    metrics: Metrics
    config: Any
    state: RunState = RunState.UNKNOWN
    reason: str = ""
    _source: _files.Files = field(default=_files.Folder(pathlib.Path()), compare=False)

    @property
    def rounds(self) -> int:
        """That are over."""
        return int(self.metrics[-1]["round"]) if self.metrics else 0

    @property
    def loss(self) -> float | None:
        """The latest on the test set, else on held-out rows, else of the training."""
        return self.metrics.loss

    @property
    def accuracy(self) -> float | None:
        return self.metrics.accuracy

    @property
    def parameters(self) -> Parameters:
        """The model that the run ended with, by tensor; of one that goes on at a
        coordinator the latest. FileNotFoundError: there is none yet."""
        return self._model(_files.MODEL)

    @property
    def best(self) -> Parameters:
        """The model of the round with the lowest loss,
        or as `checkpoints.best_by` in the run file says. Where no round was
        evaluated it is `parameters`. FileNotFoundError: it was not kept, which
        `checkpoints { best: true }` in the run file changes."""
        evaluated = (self.metrics.latest("loss"), self.metrics.latest("accuracy"))
        chosen = evaluated != (None, None) or self.config.checkpoints.best_by
        return self._model(_files.BEST if chosen else _files.MODEL)

    @property
    def log(self) -> str:
        """The coordinator's. FileNotFoundError: it went elsewhere."""
        return self._source.read(_files.LOG).decode(errors="replace")

    @property
    def report(self) -> str:
        """A page of charts, as HTML. FileNotFoundError: the run has not ended."""
        return self._source.read(_files.REPORT).decode()

    def _model(self, name: str) -> Parameters:
        data = self._source.read(name)
        try:
            return read_safetensors(data, types_of(self.config))
        except ValueError as error:
            raise ValueError(f"{self.folder / name} {error}") from None

    def _summary(self) -> str:
        words = [f"{self.state.name.lower()} after {self.rounds} of "
                 f"{self.config.stop.rounds} rounds"]
        if self.loss is not None:
            words.append(f"loss {self.loss:.4g}")
        if self.accuracy is not None:
            words.append(f"accuracy {self.accuracy:.1%}")
        return ", ".join(words)

    def __repr__(self) -> str:
        return f"<parley.Run {self.name}: {self._summary()}>"

    def _repr_html_(self) -> str:
        reason = f" ({html.escape(self.reason)})" if self.reason else ""
        return (f"<div><b>{html.escape(self.name)}</b>: {self._summary()}{reason}<br>"
                f"{self.metrics.chart()}<br><code>{html.escape(str(self.folder))}</code></div>")


def load_run(folder: Path) -> Run:
    """Reads a run's folder, also while the run goes on.

        run = parley.load_run("runs/fashion_fedavg-1")
        run.metrics.plot("test_set.accuracy")

    FileNotFoundError: the folder has no run. ValueError: a damaged file.
    """
    path = pathlib.Path(folder)
    text = (path / "run.textproto").read_text(encoding="utf-8")
    try:
        metrics = (path / _files.METRICS).read_text(encoding="utf-8")
    except FileNotFoundError:  # before the first round is over
        metrics = ""
    state, reason = state_of(path)
    return make_run(path, text, metrics, state, reason, _files.Folder(path))


def make_run(folder: pathlib.Path, text: str, metrics: str, state: RunState, reason: str,
             files: _files.Files) -> Run:
    """Of a run file's and a metrics.jsonl's text. ValueError: one is damaged."""
    config = _proto.RunConfig()
    try:
        text_format.Parse(text, config, allow_unknown_field=True)
    except text_format.ParseError as error:
        raise ValueError(f"{folder / 'run.textproto'}: {error}") from None
    rounds = Metrics(read_metrics(metrics, str(folder / _files.METRICS)))
    return Run(folder, config.name, rounds, config, state, reason, files)
