"""Passes DataFrames to the programs as sites, with their types and the order of categories."""

from __future__ import annotations

import json
import os
import pathlib
import re
from collections.abc import Iterable, Mapping
from typing import Any

from ._frames import TEXT_MARK, csv_text, field, is_text
from ._own_data import form_of

_STRING = re.compile(r"""`(?:\\.|[^`\\])*`|(["'])((?:\\.|[^\\])*?)\1""")
# The texts that are missing in a CSV file; see IsMissingMark in common/data/csv/csv_number.cc.
_MISSING = re.compile(r"\s*(|\?|\.|#?N/?A|<NA>|-?NaN|null|none)\s*", re.IGNORECASE)


def frames_by_name(sites: Iterable[Any]) -> Mapping[Any, Any]:
    """Return the sites' DataFrames by name, or none if the sites are files or an address."""
    if not isinstance(sites, Mapping):
        if all(isinstance(site, (str, os.PathLike)) for site in sites):
            return {}
        sites = {f"site-{number}": site for number, site in enumerate(sites, 1)}
    if not all(hasattr(frame, "to_csv") for frame in sites.values()):
        raise ValueError("sites must be an address, a list of files, or a list or dict of "
                         "DataFrames")
    return sites


def mark_strings(expression: str) -> str:
    """Mark the strings of an expression that would otherwise stand for missing values."""
    return _STRING.sub(
        lambda found: found[0][0] + TEXT_MARK + found[0][1:]
        if found[1] and _MISSING.fullmatch(found[2]) else found[0], expression)


def _word(name: Any) -> str:
    """Return a pattern that finds a column's name in an expression."""
    return rf"`?(?<![\w.]){re.escape(str(name))}(?![\w.])`?"


def check_zones(frames: Iterable[Any], expressions: str) -> None:
    """Raise ValueError if a column in use has a time zone at only some sites."""
    zoned: dict[Any, set[bool]] = {}
    for frame in frames:
        for name, column in frame.items():
            if column.dtype.kind == "M" and column.notna().any():
                zoned.setdefault(name, set()).add(getattr(column.dtype, "tz", None) is not None)
    for name, kinds in zoned.items():
        if len(kinds) > 1 and re.search(_word(name), expressions):
            raise ValueError(f"the column {name} has a time zone at only some sites; give it one "
                             "at the others with .dt.tz_localize")


def write_factors(frames: Iterable[Any], formula: str, derived: str, where: str,
                  scratch: pathlib.Path) -> pathlib.Path:
    """Return a file with the categorical columns in use; see frame_factors.h."""
    columns = [item for frame in frames for item in frame.items()]
    factors = []
    for name in dict.fromkeys(name for name, column in columns if column.dtype.name == "category"):
        word = _word(name)
        # A derived column that computes with the categories needs their values instead.
        computes = re.search(rf"[-+*/^<>]=?\s*{word}|{word}\s*[-+*/^<>]", derived)
        declare = (True if re.search(word, formula)
                   else None if re.search(word, derived) and not computes else False)
        if declare is False and not re.search(word, f"{derived} {where}"):
            continue
        if declare is not False and re.search(rf"as\.numeric\(\s*{word}\s*\)", formula + derived):
            raise ValueError(f"as.numeric({name}) would give the positions of its categories; "
                             "convert the column with pandas.to_numeric, or use its .cat.codes")
        # A value that is not among the levels would count as missing.
        same = sorted((column for each, column in columns if each == name),
                      key=lambda column: bool(column.dtype.name != "category"))
        levels = [field(level) for column in same
                  for level in column.astype("category").cat.categories]
        if re.match(rf"\s*{word}\s*~", formula):  # As in R, an outcome has only its used levels.
            used = {field(value) for column in same for value in column.dropna().unique()}
            levels = [level for level in levels if level in used]
        if not any(map(is_text, same)):
            if declare is False:
                continue
            levels = [level.removesuffix(".0") for level in levels]
        factors.append({"name": str(name), "levels": [*dict.fromkeys(levels)], "declare": declare})
    path = scratch / "factors.json"
    path.write_text(json.dumps(factors, ensure_ascii=False), encoding="utf-8")
    return path


def site_name(name: Any) -> str:
    return re.sub(r"[^\w.-]", "-", str(name))


def write_frames(frames: Mapping[Any, Any], scratch: pathlib.Path) -> list[str]:
    """Write a file for each frame, and return the command's arguments for them."""
    texts = {name for frame in frames.values() for name, column in frame.items() if is_text(column)}
    places = []
    for number, (name, frame) in enumerate(frames.items()):
        path = scratch / str(number) / f"{site_name(name)}.csv"
        path.parent.mkdir()
        path.write_text(csv_text(frame, texts, row_name=""), encoding="utf-8")
        places.append(f"csv:{path},{form_of(frame)}")
    return places
