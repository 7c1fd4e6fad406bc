"""The table of an exact fit, as `parley summary` computes it."""

from __future__ import annotations

import html
import json
import math
import pathlib
import subprocess
import tempfile
from typing import Any

from . import _files, _plots
from ._command import warn, warn_of_lines, warnings_in
from ._programs import find


class Summary(list[dict[str, Any]]):
    """The terms of an exact fit, as a list with one dict per term. print() shows the table.

    The keys are "name", "column", "intercept", "coefficient", "standard_error", "low" and "high"
    (the coefficient's interval), "statistic" (z or t) and "p_value". Except in linear regression,
    there are also "ratio", "ratio_low" and "ratio_high". A number that is not finite is None.
    "r_name" is the name that R would use, and "group" the formula's term. A fit by site adds
    "by_site" and "meta_analysis". A term that only a ridge penalty determines has a "failure".
    Its "coefficient" is then no estimate, and is NaN in `coefficients` and to_pandas().

    Attributes:
        fit: The other facts, such as "rows", "events", "sites", "log_likelihood", "covariance",
            "term_tests", "hazards_tests", "provenance" (the rows used) and "notes".
    """

    def __init__(self, fit: dict[str, Any], text: str) -> None:
        super().__init__(fit["terms"])
        self.fit = {key: value for key, value in fit.items() if key not in ("terms", "text")}
        self._text = text

    def to_pandas(self) -> Any:
        """Return a pandas.DataFrame with one row per term, indexed by the terms' names."""
        try:
            import pandas
        except ImportError:
            raise ImportError("to_pandas() needs pandas: pip install pandas") from None
        return pandas.DataFrame([{**term, "coefficient": _estimate(term)} for term in self]
                                ).set_index("name")

    @property
    def coefficients(self) -> dict[str, float]:
        """The coefficients by their names in R, such as "sexM:age"."""
        return {term["r_name"]: _estimate(term) for term in self}

    def plot(self, ax: Any = None) -> Any:
        """Draw a forest plot with matplotlib, and return its figure."""
        return _plots.draw({"terms": _plots.terms}, None, {**self.fit, "terms": self}, ax)

    def __repr__(self) -> str:
        return self._text

    def _repr_html_(self) -> str:
        return f"<pre>{html.escape(self._text)}</pre>"


def _estimate(term: dict[str, Any]) -> Any:
    return math.nan if term.get("failure") else term["coefficient"]


def summarize(folder: pathlib.Path, files: _files.Files, level: float) -> Summary:
    """Summarize a run's fit. Raises ValueError if there is none or the level is invalid."""
    if isinstance(files, _files.Folder):
        return summarize_file(folder, level)
    with tempfile.TemporaryDirectory() as temporary:
        report = pathlib.Path(temporary, _files.REPORT)
        report.write_bytes(files.read(_files.REPORT))
        return summarize_file(report, level)


def summarize_file(source: pathlib.Path, level: float) -> Summary:
    """Summarize the fit in a folder or file that `parley summary` can read."""
    if not 0 < level < 1:
        raise ValueError(f"level must be between 0 and 1, such as 0.95, got {level}")
    done = subprocess.run(
        [find("parley"), "summary", str(source.absolute()), "--level", str(level), "--json"],
        capture_output=True, check=False, encoding="utf-8")
    if done.returncode != 0:
        raise ValueError(done.stderr.strip())
    fit = json.loads(done.stdout)
    warn_of_lines(done.stderr.splitlines(), [one["text"] for one in fit["warnings"]])
    for warning in warnings_in(fit["warnings"]):
        warn(warning)
    return Summary(fit, fit["text"].rstrip())
