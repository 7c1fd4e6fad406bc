"""Writes pandas DataFrames as CSV for the programs, without losing what the frames know."""

from __future__ import annotations

import csv
import datetime
import decimal
import io
import numbers
from collections.abc import Collection, Iterable
from typing import Any

import numpy as np

# Tells the programs that a field is text, whatever it looks like; see common/base/text_mark.h.
TEXT_MARK = "\u2060"
_NATIVE_NUMBERS = ("float64", "int64", "int32", "bool")


def field(value: Any) -> str:
    """Return a value that is not missing as a CSV field. A duration becomes a number of days."""
    if isinstance(value, str):
        return value
    if isinstance(value, (bool, np.bool_)):
        return str(bool(value))
    if isinstance(value, datetime.timedelta):
        return repr(value / datetime.timedelta(days=1))
    if isinstance(value, numbers.Integral):
        return str(int(value))
    if isinstance(value, np.floating):
        return str(value)  # The fewest digits, so that a float32 of 0.7 satisfies x >= 0.7.
    if isinstance(value, (numbers.Real, decimal.Decimal)):
        return repr(float(value))
    if isinstance(value, datetime.datetime):
        # An offset with seconds, as zones had before standard time, is not ISO 8601.
        if (offset := value.utcoffset()) is not None and offset.seconds % 60:
            value = value.astimezone(datetime.timezone.utc)
        return value.isoformat(" ")
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)


def is_text(column: Any) -> bool:
    """Return whether a Series has values other than numbers, truth values, dates and durations."""
    if column.dtype.name == "category":
        return is_text(column.cat.categories.to_series())
    if column.dtype.kind in "biufmM":
        return False
    quantities = (numbers.Real, decimal.Decimal, np.bool_, datetime.date, datetime.timedelta)
    return not all(value is None or isinstance(value, quantities) for value in _values(column))


def csv_text(frame: Any, texts: Collection[Any] = (), row_name: str | None = None) -> str:
    """Return a DataFrame as CSV, with the columns in `texts` marked as text.

    With `row_name`, a first column of that name numbers the rows, so that a row counts even if
    all its values are missing. The programs skip that column if its name is empty.
    """
    columns: list[Iterable[Any]] = [] if row_name is None else [[row_name, *range(len(frame))]]
    for name, column in frame.items():
        mark = TEXT_MARK if name in texts else ""
        if not mark and column.dtype.name in _NATIVE_NUMBERS:
            columns.append([name, *_native_numbers(column)])
            continue
        if column.dtype.kind == "M" and _has_only_dates(column):
            column = column.dt.date
        fields = ("" if value is None else mark + field(value) for value in _values(column))
        columns.append([name, *fields])
    # Quotes preserve the spaces around a text.
    quoting = csv.QUOTE_ALL if texts else csv.QUOTE_MINIMAL
    text = io.StringIO()
    csv.writer(text, quoting=quoting).writerows(zip(*columns))
    return text.getvalue()


def _native_numbers(column: Any) -> list[Any]:
    """Return Python's own numbers, which the module csv formats several times as fast."""
    values: list[Any] = column.to_numpy().tolist()
    for row in np.flatnonzero(column.isna()).tolist():
        values[row] = None
    return values


def _values(column: Any) -> list[Any]:
    """Return the values of a Series, with None for each missing one."""
    # A list is faster to iterate over, but would turn a float32 into a float.
    values = column.tolist() if column.dtype.name in ("str", "string") else column.array
    # pandas.read_stata(convert_missing=True) keeps Stata's missing values as objects.
    return [None if missing or type(value).__name__ == "StataMissingValue" else value
            for value, missing in zip(values, column.isna().tolist())]


def _has_only_dates(column: Any) -> bool:
    """Return whether a column of datetimes has no zone, and no time but midnight."""
    return all(value is None or not isinstance(value, datetime.datetime)
               or (value.tzinfo is None and value.time() == datetime.time())
               for value in _values(column))
