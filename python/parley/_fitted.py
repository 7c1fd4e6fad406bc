"""The models that fit(), trees() and train() return."""

from __future__ import annotations

import csv
import html
import pathlib
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt

from . import _plots
from ._command import flag_words, run_parley
from ._site_frames import site_name, write_frames
from ._summary import Summary


class SavedModel:
    """The contents of a model's files, so that it outlives its run and can be pickled.

    Attributes:
        run: The name of its run, if that is a queue's.
    """

    def __init__(self, source: list[str], run: str | None, summary: pathlib.Path) -> None:
        """`source` has the arguments that name the run, and `summary` is its saved --json."""
        self.run, self._failure = run, ""
        self._files = {"fit.json": summary.read_bytes()}
        model = summary.with_name("model.safetensors")
        try:
            run_parley(["model", "export", *source, str(model)], summary.with_name("log"),
                       quiet=True)
            self._files[model.name] = model.read_bytes()
        except (RuntimeError, ValueError) as error:  # The summary is useful without the model.
            self._failure = str(error)

    def write(self, scratch: pathlib.Path) -> pathlib.Path:
        """Return a new folder with the model. Sites see its name, after "the model"."""
        if self._failure:
            raise RuntimeError(f"the model could not be read, so fit it again: {self._failure}")
        folder = pathlib.Path(tempfile.mkdtemp(dir=scratch), self.run or "of the analyst")
        folder.mkdir()
        for name, contents in self._files.items():
            (folder / name).write_bytes(contents)
        return folder


@dataclass(frozen=True)
class Prediction:
    """A derived column that the sites compute with an earlier model."""

    saved: SavedModel
    options: Mapping[str, object]


class FittedModel:
    """A model that predicts here, with predict(), or at the sites, as a value of `derive`."""

    saved: SavedModel
    _classes = 0

    def predict(self, frame: Any, type: str = "response", *, horizon: float | None = None,
                site: str | None = None) -> npt.NDArray[np.float64]:
        """Return each row's probability, mean or relative hazard, in the order of the rows.

        A regression predicts NaN for a row with a missing value or an unknown category. With more
        than two classes, the result has a column for each of them.

        Args:
            frame: A pandas.DataFrame with the raw columns.
            type: "response", or "link" for the linear predictor.
            horizon: For a Cox model, predict the risk of an event by this time. fit() must have
                had it too.
            site: The name of the rows' site, if the formula has site() or the model an
                intercept for each site.
        """
        if not hasattr(frame, "to_csv"):
            raise TypeError("frame must be a pandas DataFrame")
        if not (site is None or isinstance(site, str)):
            raise TypeError("site must be one name, so predict for each site's rows in turn")
        by_class = self._classes > 2 and type == "response" and horizon is None
        with tempfile.TemporaryDirectory(prefix="parley-") as temporary:
            scratch = pathlib.Path(temporary)
            data = write_frames({"frame": frame}, scratch)[0]
            data += f",site={site_name(site)}" if site else ""
            flags = flag_words({"alone": True, "type": not by_class and type, "horizon": horizon})
            run_parley(["predict", str(self.saved.write(scratch)), data, *flags],
                       scratch / "output")
            with (scratch / "output").open(encoding="utf-8", newline="") as file:
                _, *rows = csv.reader(file)
        if by_class:
            return np.array([row[1:] for row in rows], float).reshape(len(rows), self._classes)
        return np.array([row[0].replace("NA", "nan") for row in rows], float)

    def column(self, type: str = "response", *, horizon: float | None = None,
               label: object = None) -> Prediction:
        """Return a value for `derive`, with the options of predict(). `label` chooses a class."""
        return Prediction(self.saved, {"type": type, "horizon": horizon and float(horizon),
                                       "class": None if label is None else str(label)})


class Fit(Summary, FittedModel):
    """A regression: its Summary, and its model. fit["cross_validation"] has the folds' results."""

    def __init__(self, fit: dict[str, Any], saved: SavedModel) -> None:
        super().__init__(fit, fit["text"].rstrip())
        self.saved = saved


class Printed:
    """A result that print() shows as the command line does.

    Attributes:
        result: The output of the command's --json.
    """

    def __init__(self, result: dict[str, Any], text: str) -> None:
        self.result, self._text = result, text

    def __repr__(self) -> str:
        return self._text

    def _repr_html_(self) -> str:
        return f"<pre>{html.escape(self._text)}</pre>"


class Chosen(Printed, FittedModel):
    """The model that train() has chosen.

    Attributes:
        kind: "linear" or "trees".
        classes: The labels of the classes. With two, predict() gives the second's probability.
        scores: The measures on held-out rows, of each candidate and of each site alone.
    """

    def __init__(self, result: dict[str, Any], saved: SavedModel) -> None:
        super().__init__(result, result["text"].rstrip())
        self.saved = saved
        self.kind: str = result["model"]
        self.classes: list[str] = result["classes"] or []
        self._classes = len(self.classes)
        self.scores: dict[str, dict[str, float]] = result["scores"]


class Forest(Printed, FittedModel):
    """Boosted trees.

    Attributes:
        classes: The labels of the classes, in the order of the columns of predict().
        importance: The gain of each column's splits.
    """

    def __init__(self, result: dict[str, Any], saved: SavedModel) -> None:
        super().__init__(result, result["text"].rstrip())
        self.saved = saved
        self.classes: list[str] = result["classes"] or []
        self._classes = len(self.classes)
        self.importance: dict[str, float] = {
            one["column"]: one["gain"] for one in result["trees"]["importance"]}

    def plot(self, ax: Any = None) -> Any:
        """Draw the 20 most important columns with matplotlib, and return the figure."""
        return _plots.draw({"importance": _plots.importance}, None, self.importance, ax)
