"""The table of an exact fit."""

import dataclasses
import subprocess

import numpy as np
import pandas
import pytest
from conftest import BIN

import parley

RUN = """
model { linear_regression {} } local { newton {} }
data { train { csv { path: "rows.csv" target: "y" } } partition { parts: 2 }
       prepare { auto {} min_rows: 1 } }
"""


class ReportOnly:
    """Stands for a coordinator, which serves no fit.json."""

    def __init__(self, folder):
        self.folder = folder

    def read(self, name):
        assert name == "report.html"
        return (self.folder / name).read_bytes()


def test_summary_is_a_table_and_a_frame(tmp_path):
    x = np.arange(30.0)
    y = 2 * x + np.sin(x)
    pandas.DataFrame({"<b>": x, "y": y}).to_csv(tmp_path / "rows.csv", index=False)
    (tmp_path / "run.textproto").write_text(RUN)
    subprocess.run([f"{BIN}/parley", "simulate", "run.textproto", "--dir", "ours"], cwd=tmp_path,
                   check=True, capture_output=True)
    run = parley.load_run(tmp_path / "ours")
    summary = run.summary(level=0.9)
    (slope, _), covariance = np.polyfit(x, y, 1, cov=True)
    term = summary.to_pandas().loc["<b>"]
    assert [term.coefficient, term.standard_error] == pytest.approx([slope, covariance[0, 0]**0.5])
    assert summary.fit["rows"] == 30 and "90 %" in str(summary)
    assert summary.fit["provenance"]["flow"]["used"] == 30 and "Outcome: y" in str(summary)
    assert "<b>" not in summary._repr_html_()
    remote = dataclasses.replace(run, folder=tmp_path / "away", _source=ReportOnly(run.folder))
    assert remote.summary(0.9) == summary
    with pytest.warns(UserWarning, match="not finished"):
        assert dataclasses.replace(run, state=parley.RunState.STOPPED).parameters
    with pytest.raises(ValueError, match="level"):
        run.summary(95)
    (run.folder / "fit.json").unlink()
    with pytest.raises(ValueError, match="newton"):
        run.summary()
