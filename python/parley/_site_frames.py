"""Passes DataFrames to the programs as sites, with their types and the order of categories."""

from __future__ import annotations

import os
import pathlib
import re
from collections.abc import Iterable, Mapping
from typing import Any

from ._command import warn
from ._frames import TEXT_MARK, csv_text, field, is_text
from ._own_data import CSV_FORM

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


def factor_columns(frames: Iterable[Any], formula: str, derived: list[tuple[str, str]], where: str,
                   inherited: str) -> dict[str, str]:
    """Return derived columns that give the categorical columns in use their order of levels.

    `inherited` has the expressions of earlier models.
    """
    columns = [item for frame in frames for item in frame.items()]
    factors = {}
    for name in dict.fromkeys(name for name, column in columns if column.dtype.name == "category"):
        word = _word(name)
        # A derived column that computes with the categories needs their values instead.
        others = " ".join(text for _, text in derived)
        computes = re.search(rf"[-+*/^<>]=?\s*{word}|{word}\s*[-+*/^<>]", others)
        if not re.search(word, formula) and (computes or not re.search(word, others)):
            continue
        if re.search(rf"as\.numeric\(\s*{word}\s*\)", f"{formula} {others}"):
            raise ValueError(f"as.numeric({name}) would give the positions of its categories; "
                             "convert the column with pandas.to_numeric, or use its .cat.codes")
        # A value that is not among the levels would count as missing.
        same = sorted((column for each, column in columns if each == name),
                      key=lambda column: bool(column.dtype.name != "category"))
        levels = [field(level) for column in same
                  for level in column.astype("category").cat.categories]
        is_outcome = re.match(rf"\s*{word}\s*~", formula)
        if is_outcome:  # As in R, an outcome has only its used levels.
            used = {field(value) for column in same for value in column.dropna().unique()}
            levels = [level for level in levels if level in used]
        if not any(map(is_text, same)):
            levels = [level.removesuffix(".0") for level in levels]
        if not is_outcome and name not in dict(derived):
            # The program refuses a comparison with an undeclared level, but new data may lack one.
            if absent := _absent_levels(word, levels, f"{formula}; {others}; {where}"):
                warn(f"no site has the level {', '.join(absent)} of {name}")
            levels += absent + _absent_levels(word, levels, inherited, references=True)
        # A model keeps the declaration, which makes the levels that new data add missing.
        tests = rf"""is\.na\({word}|{word}\s*([=!]=|%in%|in|not in)\s*(c?[(\[])?["']"""
        if not re.search(word, f"{formula} {re.sub(tests, '', others)}"):
            continue
        quoted = ('"' + re.sub(r'["\\]', r"\\\g<0>", level) + '"' for level in levels)
        factors[name] = f"factor(`{name}`, levels = c({', '.join(dict.fromkeys(quoted))}))"
    return factors


def _absent_levels(word: str, levels: list[str], expressions: str,
                   references: bool = False) -> list[str]:
    """Return the constants other than `levels` that the expressions compare a column with.

    With `references`, those that they give to relevel() count too.
    """
    constant = r""""[^"\\]*"|'[^'\\]*'""" + (r"|\d+" if all(map(str.isdigit, levels)) else "")
    operator = "[=!]=|%in%|in|not in" + (r"|\)?,(?:\s*ref\s*=)?" if references else "")
    lists = re.findall(rf"{word}\s*(?:{operator})\s*({constant}|c?[(\[](?:\s*(?:{constant}),?)+)",
                       expressions.replace(TEXT_MARK, ""))
    found = (one if one.isdigit() else one[1:-1] for one in re.findall(constant, " ".join(lists)))
    return [level for level in dict.fromkeys(found) if level not in levels]


def with_factors(derived: list[tuple[str, str]], factors: dict[str, str]) -> list[tuple[str, str]]:
    """Put the factors before the user's derived columns.

    A name can be derived only once, so a factor that the user replaces is written out instead,
    wherever the order of its levels matters.
    """
    columns = [item for item in factors.items() if item[0] not in dict(derived)]
    for i, (name, text) in enumerate(derived):
        for replaced in factors.keys() & dict(derived[i:]):
            word = _word(replaced)
            before = rf"^(?=\s*{word}\s*$)|relevel\((?:x\s*=)?|factor\((?=\s*{word}\s*\))"
            text = re.sub(rf"({before})\s*{word}", lambda found: found[1] + factors[replaced], text)
        columns.append((name, text))
    return columns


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
        places.append(f"csv:{path},{CSV_FORM}")
    return places
