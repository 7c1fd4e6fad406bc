#!/usr/bin/python3
"""Compares exact fits of real data with statsmodels and lifelines: exact_fits.py BIN HEART BRCA

HEART is a CSV file of the training rows of FLamby's Fed-Heart-Disease, with the columns `disease`
and `site`. BRCA is FLamby's folder fed_tcga_brca. Run it with a Python that has both packages.
"""

from __future__ import annotations

import json
import pathlib
import subprocess
import sys
import tempfile
from typing import Any

import lifelines
import pandas as pd
import statsmodels.api as sm
from lifelines.utils import concordance_index

from tables import head, row


def fit(bin_dir: str, settings: str, target: str, train: pd.DataFrame,
        test: pd.DataFrame) -> tuple[pd.DataFrame, dict[str, Any]]:
    """Returns the terms by name, and the last round's metrics."""
    with tempfile.TemporaryDirectory() as temp:
        folder = pathlib.Path(temp)
        train.to_csv(folder / "train.csv", index=False)
        test.drop(columns="site").to_csv(folder / "test.csv", index=False)
        (folder / "fit.textproto").write_text(f"""{settings} data {{
            train {{ csv {{ path: "train.csv" target: "{target}" }} }}
            test {{ csv {{ path: "test.csv" target: "{target}" }} }}
            partition {{ by_column {{ column: "site" }} }} prepare {{ auto {{}} }} }}""")
        subprocess.run([f"{bin_dir}/parley", "simulate", "fit.textproto", "--dir", "run"],
                       cwd=folder, check=True, capture_output=True)
        terms = json.loads((folder / "run/fit.json").read_text())["terms"]
        last = (folder / "run/metrics.jsonl").read_text().splitlines()[-1]
    return pd.DataFrame(terms).set_index("name"), json.loads(last)


def gaps(terms: pd.DataFrame, coefficients: pd.Series, errors: pd.Series) -> list[str]:
    return [f"{(terms[column] - theirs).abs().max(skipna=False):.0e}"
            for column, theirs in (("coefficient", coefficients), ("standard_error", errors))]


def main() -> None:
    bin_dir, heart_file, brca_folder = (pathlib.Path(word).resolve() for word in sys.argv[1:])
    head("Largest differences", "Fit", "Rounds", "Coefficient", "Standard error", "C-index")
    heart = pd.read_csv(heart_file)
    x = heart.drop(columns=["disease", "site"]).assign(**{"(intercept)": 1.0})
    pooled = sm.Logit(heart.disease, x).fit(disp=0)
    for privacy in ("", "privacy { secure_sum {} }"):
        terms, last = fit(str(bin_dir), f"model {{ logistic {{}} }} local {{ newton {{}} }} "
                          f"{privacy}", "disease", heart, heart)
        row(f"heart {privacy}", last["round"], *gaps(terms, pooled.params, pooled.bse), "")

    brca = pd.read_csv(brca_folder / "brca.csv").merge(
        pd.read_csv(brca_folder / "train_test_split.csv"))
    brca["site"] = brca.fold2.str[-1]
    train, test = (brca[brca.fold == fold].drop(columns=["pid", "fold", "fold2"])
                   for fold in ("train", "test"))
    for ridge in (0.001, 0.01, 0.1):
        terms, last = fit(str(bin_dir), 'model { cox { time: "T" } } '
                          f"local {{ newton {{ ridge: {ridge} }} }}", "E", train, test)
        # lifelines standardizes with n - 1.
        cox = lifelines.CoxPHFitter(penalizer=ridge * (len(train) - 1) / len(train)).fit(
            train, "T", "E", strata="site", fit_options={"precision": 1e-14, "r_precision": 1e-20})
        theirs = concordance_index(test["T"], -(test[cox.params_.index] @ cox.params_), test.E)
        row(f"TCGA-BRCA, ridge {ridge}", last["round"],
            *gaps(terms, cox.params_, cox.standard_errors_),
            f"{last['test_set']['c_index']:.3f} (lifelines {theirs:.3f})")


if __name__ == "__main__":
    main()
