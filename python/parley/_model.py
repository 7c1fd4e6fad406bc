"""Prediction with a trained built-in model."""

from __future__ import annotations

import csv
import io
import math
import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from ._command import warn_of_lines
from ._dial import Path
from ._frames import csv_text
from ._own_data import CSV_FORM
from ._programs import find

# The column of row numbers. It stands in for the target, so it is not taken for a feature.
_ROW = "(row number)"
# The program writes this apostrophe before a name that looks like a spreadsheet's formula.
_FORMULA_GUARD = re.compile("^'(?=[-=+@])")


def load(source: Path, best: bool = False) -> Model:
    """Load a trained built-in model for prediction.

    Args:
        source: A run folder, or a .safetensors file that a run has written.
        best: Load the best round's model even if the run has not chosen that as its result.

    Raises:
        FileNotFoundError: If `source` does not exist.
    """
    if not os.path.exists(source):
        raise FileNotFoundError(f"{source}: no such run folder or model file")
    return Model(os.fspath(source), best)


class Model:
    """A trained model, as returned by load(). It preprocesses rows as its run did.

    The methods take a pandas DataFrame or a dict of columns. Values are numbers or strings,
    with None or NaN for missing values. Columns that the model does not use are ignored.
    """

    def __init__(self, source: str, best: bool) -> None:
        self._source = source
        self._best = ["--best"] if best else []

    def predict(self, frame: Any) -> npt.NDArray[Any]:
        """Return the predicted value or class of each row.

        Classes are integers, floats or booleans if all labels are written as such. Otherwise
        they are strings, such as "01" and "02". The array has the order of the rows.
        """
        header, rows = self._ask(frame)
        said = [row[0] for row in rows]
        names = [name[2:-1] for name in header[1:]]
        if not names:
            return np.array(said, float)
        place = {name: i for i, name in enumerate(names)}
        return _labels(names)[[place[name if name in place else name[1:]] for name in said]]

    def probabilities(self, frame: Any) -> dict[str, npt.NDArray[np.float64]]:
        """Return a dict that maps each class name to an array with each row's probability.

        The keys are strings. A label as predict() returns it, such as 1 or True, works too.
        """
        names, rows = self._ask(frame)
        table = np.array([row[1:] for row in rows], float).reshape(len(rows), len(names) - 1)
        return _ByClass((name[2:-1], table[:, i]) for i, name in enumerate(names[1:]))

    def features(self, frame: Any) -> Any:
        """Return the features that boosted trees compute from the rows, as a DataFrame.

        It is the input of the model's export for xgboost and shap: it has the export's
        columns, NaN for a missing number, and the index of `frame`. This needs pandas.

        Raises:
            ValueError: If the model is not boosted trees, or the rows do not fit it.
        """
        import pandas

        names, rows = self._ask(frame, "--features")
        table = np.array([[cell or "nan" for cell in row] for row in rows], float)
        return pandas.DataFrame(table.reshape(len(rows), len(names)),
                                index=getattr(frame, "index", None),
                                columns=[_FORMULA_GUARD.sub("", name) for name in names])

    def _ask(self, frame: Any, *flags: str) -> tuple[list[str], list[list[str]]]:
        data = f"csv:/dev/stdin,{CSV_FORM},target={_ROW}"
        done = subprocess.run(
            [find("parley"), "predict", self._source, data, "--alone", *self._best, *flags],
            input=_as_csv(frame), capture_output=True, check=False, encoding="utf-8")
        if done.returncode != 0:
            raise ValueError(done.stderr.strip())
        warn_of_lines(done.stderr.splitlines())
        names, *rows = csv.reader(io.StringIO(done.stdout))
        return names, rows


class _ByClass(dict[str, npt.NDArray[np.float64]]):
    """Arrays by class name, which can also be looked up by label."""

    def __missing__(self, key: Any) -> npt.NDArray[np.float64]:
        for name, label in zip(self, _labels(list(self)).tolist()):
            if label == key:
                return self[name]
        raise KeyError(key)


def _labels(names: list[str]) -> npt.NDArray[Any]:
    """Convert the names of all classes to the type of the labels that they stand for."""
    if sorted(name.lower() for name in names) == ["false", "true"]:
        return np.array([name.lower() == "true" for name in names])
    if all(re.fullmatch("0|-?[1-9][0-9]{0,17}", name) for name in names):
        return np.array([int(name) for name in names], np.int64)
    if all(map(_is_plain_number, names)) and len(set(map(float, names))) == len(names):
        return np.array(names, float)
    return np.array(names, str)


def _is_plain_number(name: str) -> bool:
    """Whether a float stands for the name without loss."""
    try:
        number = float(name)
    except ValueError:
        return False
    return math.isfinite(number) and name in (repr(number), f"{number:.0f}", f"{number:g}")


def _as_csv(frame: Any) -> str:
    # By its number a row is one, whatever else is missing in it.
    if hasattr(frame, "to_csv"):
        return csv_text(frame, row_name=_ROW)
    if not isinstance(frame, Mapping):
        raise TypeError(f"frame must be a pandas DataFrame or a dict of columns, not "
                        f"{type(frame).__name__}")
    columns: list[Sequence[Any]] = [list(column) for column in frame.values()]
    text = io.StringIO()
    writer = csv.writer(text)
    if len({len(column) for column in columns}) > 1:
        raise ValueError("the columns of the argument frame have different lengths")
    writer.writerow([_ROW, *frame])
    writer.writerows(zip(range(len(columns[0]) if columns else 0), *columns))
    return text.getvalue()
