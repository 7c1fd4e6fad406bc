"""Fits a regression across sites in one call, through `parley fit`."""

from __future__ import annotations

import json
import logging
import os
import pathlib
import re
import subprocess
import tempfile
from collections.abc import Iterable, Mapping
from typing import Any

from ._dial import Path, Tls
from ._frames import TEXT_MARK, csv_text, field, is_text
from ._own_data import CSV_FORM
from ._programs import Program, find
from ._summary import Summary, summarize_file
from .config import as_sets

_log = logging.getLogger("parley")

_STRING = re.compile(r"""`(?:\\.|[^`\\])*`|(["'])((?:\\.|[^\\])*?)\1""")
# The texts that are missing in a CSV file; see IsMissingMark in common/data/csv/csv_number.cc.
_MISSING = re.compile(r"\s*(|\?|\.|#?N/?A|<NA>|-?NaN|null)\s*", re.IGNORECASE)


def fit(formula: str, sites: Path | Iterable[Any] | Mapping[str, Any] | None = None, *,
        family: str | None = None, dataset: str | None = None, where: str | None = None,
        derive: Mapping[str, str] | None = None, weights: str | None = None,
        robust: bool = False, by_site: bool = False, term_tests: bool = False,
        hazards_test: str | None = None, secure_sum: bool = False, level: float = 0.95,
        only: Iterable[str] = (), clients: int | None = None, study: Path | None = None,
        sets: Mapping[str, object] | None = None, folder: Path | None = None,
        tls: Tls | None = None, kit: Path | None = None, insecure: bool = False) -> Summary:
    """Fit a linear, logistic, Poisson or Cox regression to the rows of several sites.

        parley.fit("died ~ age + sex", ["a.csv", "b.csv"], family="binomial", where="age >= 18")
        parley.fit("Surv(months, died) ~ age * sex", "localhost:7070", dataset="cohort")

    Args:
        formula: The model, as in R. With Surv(), it is a Cox regression.
        sites: The address of a queue; or a list of table files, one for each site; or a list or
            dict of pandas.DataFrames, whose types, missing values and categories are kept.
            Default: the address in `kit`, or else that of `parley join`.
        family: "gaussian" (the default), "binomial" or "poisson".
        study: The file with the plan of the study that the fit belongs to.
        dataset: The data set of a queue's sites. Default: their --data.
        where: An expression that selects the rows.
        derive: Expressions for new columns, by name.
        weights: The column with each row's weight.
        robust: Use sandwich standard errors.
        by_site: Add each site's estimates, and their meta-analysis.
        term_tests: Add a likelihood-ratio test of each term.
        hazards_test: Test for proportional hazards, on the time scale "identity" or "log".
        secure_sum: Let the coordinator see only the sums over all sites.
        level: The confidence level of the intervals.
        only: The names of the queue's sites to use. Default: all that offer the data.
        clients: Wait until at least this many sites of the queue take part.
        sets: Run-file fields to override, such as {"local.newton.ridge": 0.01}.
        folder: With files or DataFrames, a new folder in which to keep the run and its report.
        tls, kit, insecure: As for connect().

    Raises:
        ValueError: If an argument is invalid.
        RuntimeError: If the model cannot be fitted, or a site refuses.
    """
    if isinstance(sites, (str, os.PathLike)) or hasattr(sites, "to_csv"):
        sites = [sites]
    elif not isinstance(sites, Mapping):
        sites = list(sites or ())
    frames = _frames(sites)
    derived = list((derive or {}).items())
    if frames:
        _check_zones(frames.values(), " ".join([formula, where or "", *dict(derived).values()]))
        derived = [(name, _mark_strings(text))
                   for name, text in [*_factors(frames.values(), formula, derived), *derived]]
        formula, where = _mark_strings(formula), where and _mark_strings(where)
    flags = [("family", family), ("dataset", dataset), ("where", where), ("weights", weights),
             ("hazards-test", hazards_test), ("level", level), ("clients", clients),
             ("study", study),
             ("dir", folder), ("kit", kit), *(("set", text) for text in as_sets(sets)),
             *(("derive", f"{name}={text}") for name, text in derived),
             *(("site", name) for name in ([only] if isinstance(only, str) else only))]
    if tls is not None:
        flags += [("tls-ca", tls.ca), ("tls-cert", tls.cert), ("tls-key", tls.key)]
    switches = {"robust": robust, "by-site": by_site, "term-tests": term_tests,
                "secure-sum": secure_sum, "insecure": insecure, "json": True, "events": True}
    with tempfile.TemporaryDirectory(prefix="parley-") as temporary:
        scratch = pathlib.Path(temporary)
        places = _write(frames, scratch) if frames else [os.fspath(site) for site in sites]
        _run([find("parley"), "fit",
              *(f"--{name}={value}" for name, value in flags if value is not None),
              *(f"--{name}" for name, given in switches.items() if given),
              "--", formula, *places], scratch / "summary.json")
        return summarize_file(scratch / "summary.json", level)


def _frames(sites: Iterable[Any]) -> Mapping[Any, Any]:
    """Return the sites' DataFrames by name, or none if the sites are files or an address."""
    if not isinstance(sites, Mapping):
        if all(isinstance(site, (str, os.PathLike)) for site in sites):
            return {}
        sites = {f"site-{number}": site for number, site in enumerate(sites, 1)}
    if not all(hasattr(frame, "to_csv") for frame in sites.values()):
        raise ValueError("sites must be an address, a list of files, or a list or dict of "
                         "DataFrames")
    return sites


def _mark_strings(expression: str) -> str:
    """Mark the strings of an expression that would otherwise stand for missing values."""
    return _STRING.sub(
        lambda found: found[0][0] + TEXT_MARK + found[0][1:]
        if found[1] and _MISSING.fullmatch(found[2]) else found[0], expression)


def _word(name: Any) -> str:
    """Return a pattern that finds a column's name in an expression."""
    return rf"`?(?<![\w.]){re.escape(str(name))}(?![\w.])`?"


def _check_zones(frames: Iterable[Any], expressions: str) -> None:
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


def _factors(frames: Iterable[Any], formula: str,
             derived: list[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return derived columns that give the categorical columns in use their order of levels."""
    columns = [item for frame in frames for item in frame.items()]
    factors = []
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
        if re.match(rf"\s*{word}\s*~", formula):  # As in R, an outcome has only its used levels.
            used = {field(value) for column in same for value in column.dropna().unique()}
            levels = [level for level in levels if level in used]
        if not any(map(is_text, same)):
            levels = [level.removesuffix(".0") for level in levels]
        quoted = ('"' + re.sub(r'["\\]', r"\\\g<0>", level) + '"' for level in levels)
        factors.append((name, f"factor(`{name}`, levels = c({', '.join(dict.fromkeys(quoted))}))"))
    return factors


def _write(frames: Mapping[Any, Any], scratch: pathlib.Path) -> list[str]:
    """Write a file for each frame, and return the command's arguments for them."""
    texts = {name for frame in frames.values() for name, column in frame.items() if is_text(column)}
    places = []
    for number, (name, frame) in enumerate(frames.items()):
        path = scratch / str(number) / (re.sub(r"[^\w.-]", "-", str(name)) + ".csv")
        path.parent.mkdir()
        path.write_text(csv_text(frame, texts, row_name=""), encoding="utf-8")
        places.append(f"csv:{path},{CSV_FORM}")
    return places


def _run(words: list[str], output: pathlib.Path) -> None:
    """Run the command, and log its events as they come. Its other messages are the error."""
    errors = []
    with output.open("wb") as file, Program(words, stdin=subprocess.DEVNULL, stdout=file,
                                            stderr=subprocess.PIPE, encoding="utf-8") as program:
        assert program.process.stderr is not None
        with program.process.stderr as lines:
            for line in lines:
                if (event := _event(line)) is None:
                    errors.append(line)
                elif event["event"] == "submitted":
                    _log.info("submitted run %s", event["run"])
                else:
                    _log.warning("%s: %s", event["event"], event["message"])
        code = program.process.wait()
    if code != 0:
        message = "".join(errors).strip() or f"parley fit ended with exit code {code}"
        raise ValueError(message) if code == 2 else RuntimeError(message)


def _event(line: str) -> dict[str, str] | None:
    """Return the event in a line of `parley fit --events`, or None if the line is plain text."""
    try:
        event = json.loads(line)
    except ValueError:
        return None
    return event if isinstance(event, dict) and {"event", "message"} <= event.keys() else None
