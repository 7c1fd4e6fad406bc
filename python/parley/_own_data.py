"""Rows of a client's own, which Parley's program reads and prepares as it does for
native clients."""

from __future__ import annotations

import logging
import pathlib
import subprocess
import tempfile
from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt
from google.protobuf import text_format

from . import _proto
from ._frames import csv_text, is_text
from ._programs import environment, find

# How this package writes CSV files, so that the programs do not have to guess.
CSV_FORM = "separator=comma,decimal_comma=no,header=yes"

Numbers = npt.NDArray[np.float64]


def form_of(frame: Any) -> str:
    """Returns the options for a frame's file, with the columns whose values it confirms."""
    names = frame.attrs.get("confirm", [])
    names = [names] if isinstance(names, str) else names
    return CSV_FORM + "".join(f",confirm={name}" for name in names)


@dataclass(frozen=True)
class Rows:
    """A client's data after preprocessing, as returned by task.rows.

    Attributes:
        x: Training features, with one row per example.
        y: Training targets: class indices, -1 and +1 for `logistic`, or real numbers.
        held_out_x, held_out_y: Features and targets of the held-out rows.
    """

    x: Numbers
    y: Numbers
    held_out_x: Numbers
    held_out_y: Numbers


class OwnData:
    def __init__(self, data: Any, target: str | None) -> None:
        """`data` as --data of parley-client has it, or a DataFrame and the name of
        the column with the answers."""
        self._file = None
        self._texts: set[str] = set()
        if isinstance(data, str):
            if target is not None:
                raise ValueError("the argument target is only for a DataFrame; if data is a "
                                 "string, name the target in it: csv:FILE,target=COLUMN")
            self.word = data
            return
        if target is None or not hasattr(data, "to_csv"):
            raise TypeError("data must be a string such as csv:FILE,target=COLUMN, or a "
                            "DataFrame with the argument target")
        self._file = tempfile.NamedTemporaryFile(suffix=".csv")  # as long as the client
        pathlib.Path(self._file.name).write_text(csv_text(data), encoding="utf-8")
        self._texts = {name for name, column in data.items()
                       if (column.dtype.name == "category" or is_text(column))
                       and column.dropna().astype(str).str.fullmatch(r"[\d.]+").any()}
        self.word = f"csv:{self._file.name},{form_of(data)},target={target}"

    def summary(self, config: Any) -> Any:
        """What the run wants to know of it. ValueError: it does not go with the run."""
        with tempfile.TemporaryDirectory() as folder:
            summary = text_format.Parse(self._ask(folder, config, "--told"), _proto.DataSummary())
        # The run's other sites may have CSV files, so the survey decides each column's type.
        declared = {column.name for column in config.data.prepare.column}
        for column in summary.column:
            if column.name in self._texts - declared and column.numbers > 0 and not column.texts:
                logging.getLogger("parley").warning(
                    'column %s holds strings or categories, but is read as numbers; if they are '
                    'codes, add column { name: "%s" text {} } to data.prepare',
                    column.name, column.name)
        return summary

    def rows(self, config: Any) -> Rows:
        with tempfile.TemporaryDirectory() as folder:
            out = pathlib.Path(folder, "rows.npz")
            self._ask(folder, config, "--out", str(out), "--rows")
            with np.load(out) as arrays:
                return Rows(arrays["x"], arrays["y"], arrays["x_held_out"], arrays["y_held_out"])

    def _ask(self, folder: str, config: Any, *flags: str) -> str:
        run = pathlib.Path(folder, "run.textproto")
        stated = type(config)()
        stated.CopyFrom(config)
        # If the field were unset, the command would split the rows as for a new run.
        stated.data.held_out_by_content = config.data.held_out_by_content
        run.write_text(text_format.MessageToString(stated, as_utf8=True), encoding="utf-8")
        done = subprocess.run([find("parley"), "data", self.word, *flags, str(run)],
                              capture_output=True, encoding="utf-8", check=False, env=environment())
        if done.returncode != 0:
            raise ValueError(done.stderr.strip())
        for line in done.stderr.splitlines():
            _, is_warning, text = line.partition(" W ")
            if is_warning:
                logging.getLogger("parley").warning("%s", text)
        return done.stdout
