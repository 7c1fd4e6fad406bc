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
from ._programs import Program, find
from ._summary import Summary, summarize_file
from .config import as_sets

_log = logging.getLogger("parley")


def fit(formula: str, sites: Path | Iterable[Any] | Mapping[str, Any] | None = None, *,
        family: str | None = None, dataset: str | None = None, where: str | None = None,
        derive: Mapping[str, str] | None = None, weights: str | None = None,
        robust: bool = False, by_site: bool = False, term_tests: bool = False,
        hazards_test: str | None = None, secure_sum: bool = False, level: float = 0.95,
        only: Iterable[str] = (), clients: int | None = None,
        sets: Mapping[str, object] | None = None, folder: Path | None = None,
        tls: Tls | None = None, kit: Path | None = None, insecure: bool = False) -> Summary:
    """Fit a linear, logistic, Poisson or Cox regression to the rows of several sites.

        parley.fit("died ~ age + sex", ["a.csv", "b.csv"], family="binomial", where="age >= 18")
        parley.fit("Surv(months, died) ~ age * sex", "localhost:7070", dataset="cohort")

    Args:
        formula: The model, as in R. With Surv(), it is a Cox regression.
        sites: The address of a queue; or a list of CSV files, one for each site; or a list or
            dict of pandas.DataFrames. The first category of a categorical column is its
            reference. Default: the address in `kit`, or else that of `parley join`.
        family: "gaussian" (the default), "binomial" or "poisson".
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
    flags = [("family", family), ("dataset", dataset), ("where", where), ("weights", weights),
             ("hazards-test", hazards_test), ("level", level), ("clients", clients),
             ("dir", folder), ("kit", kit), *(("set", text) for text in as_sets(sets)),
             *(("site", name) for name in ([only] if isinstance(only, str) else only))]
    if tls is not None:
        flags += [("tls-ca", tls.ca), ("tls-cert", tls.cert), ("tls-key", tls.key)]
    switches = {"robust": robust, "by-site": by_site, "term-tests": term_tests,
                "secure-sum": secure_sum, "insecure": insecure, "json": True}
    with tempfile.TemporaryDirectory(prefix="parley-") as temporary:
        scratch = pathlib.Path(temporary)
        places, factors = _site_arguments(sites, formula, scratch)
        flags += [("derive", f"{name}={text}")
                  for name, text in [*factors.items(), *(derive or {}).items()]]
        _run([find("parley"), "fit",
              *(f"--{name}={value}" for name, value in flags if value is not None),
              *(f"--{name}" for name, given in switches.items() if given),
              "--", formula, *places], scratch / "summary.json")
        return summarize_file(scratch / "summary.json", level)


def _site_arguments(sites: Any, formula: str,
                    scratch: pathlib.Path) -> tuple[list[str], dict[str, str]]:
    """Return the command's arguments, and the derived columns that they need."""
    if sites is None:
        return [], {}
    if isinstance(sites, (str, os.PathLike)) or hasattr(sites, "to_csv"):
        sites = [sites]
    if not isinstance(sites, Mapping):
        sites = list(sites)
        if all(isinstance(site, (str, os.PathLike)) for site in sites):
            return [os.fspath(site) for site in sites], {}
        sites = {f"site-{number}": site for number, site in enumerate(sites, 1)}
    if not all(hasattr(frame, "to_csv") for frame in sites.values()):
        raise ValueError("sites must be an address, a list of files, or a list or dict of "
                         "DataFrames")

    # A CSV file cannot say that a column is categorical, or how its categories are ordered.
    levels: dict[str, list[str]] = {}
    for frame in sites.values():
        for column in frame.select_dtypes("category"):
            if re.search(rf"(?<![\w.]){re.escape(str(column))}(?![\w.])", formula):
                levels.setdefault(column, []).extend(map(str, frame[column].cat.categories))
    # A value that is not among the levels would count as missing.
    for column, names in levels.items():
        for frame in sites.values():
            if column in frame:
                names.extend(map(str, frame[column].astype("category").cat.categories))
    factors = {column: f"factor(`{column}`, levels = "
                       f"{json.dumps(list(dict.fromkeys(names)), ensure_ascii=False)})"
               for column, names in levels.items()}
    places = []
    for number, (name, frame) in enumerate(sites.items()):
        path = scratch / str(number) / (re.sub(r"[^\w.-]", "-", str(name)) + ".csv")
        path.parent.mkdir()
        frame.to_csv(path, index=False)
        places.append(f"csv:{path},header=yes,separator=comma,decimal_comma=no")
    return places, factors


def _run(words: list[str], output: pathlib.Path) -> None:
    """Run the command, and log its warnings as they come."""
    errors = []
    with output.open("wb") as file, Program(words, stdin=subprocess.DEVNULL, stdout=file,
                                            stderr=subprocess.PIPE, encoding="utf-8") as program:
        assert program.process.stderr is not None
        with program.process.stderr as lines:
            for line in lines:
                if line.startswith(("warning: ", "waiting: ")):
                    _log.warning("%s", line.rstrip())
                elif line.startswith("submitted run "):
                    _log.info("%s", line.rstrip())
                else:
                    errors.append(line)
        code = program.process.wait()
    if code != 0:
        message = "".join(errors).strip() or f"parley fit ended with exit code {code}"
        raise ValueError(message) if code == 2 else RuntimeError(message)
