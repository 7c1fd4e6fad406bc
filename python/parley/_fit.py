"""Fits a regression or boosted trees across sites in one call, through `parley fit`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NoReturn

from ._command import as_list
from ._dial import Path, Tls
from ._fitted import Chosen, Fit, Forest
from ._question import Derived, Question, Sites


def fit(formula: str, sites: Sites = None, *,
        family: str | None = None, dataset: str | None = None, where: str | None = None,
        derive: Mapping[str, Derived] | None = None, weights: str | None = None,
        robust: bool = False, by_site: bool = False, term_tests: bool = False,
        hazards_test: str | None = None, secure_sum: bool = False, level: float = 0.95,
        only: Iterable[str] = (), clients: int | None = None, study: Path | None = None,
        sets: Mapping[str, object] | None = None, folder: Path | None = None,
        tls: Tls | None = None, kit: Path | None = None, insecure: bool = False,
        cluster: str | None = None, horizon: float | Iterable[float] | None = None,
        lacking: str | None = None, folds: int | str | None = None,
        tune: Mapping[str, Iterable[object]] | None = None, intercept_per_site: bool = False,
        **unknown: NoReturn) -> Fit:
    """Fit a linear, logistic, Poisson or Cox regression to the rows of several sites.

        parley.fit("died ~ age + sex", ["a.csv", "b.csv"], family="binomial", where="age >= 18")
        parley.fit("Surv(months, died) ~ age * sex", "localhost:7070", dataset="cohort")

    Args:
        formula: The model, as in R, or with patsy's C(). With Surv(), it is a Cox regression.
        sites: The address of a queue; or a list of table files, one for each site; or a list or
            dict of pandas.DataFrames, whose types, missing values and categories are kept.
            Default: the address in `kit`, or else that of `parley join`.
        family: "gaussian" (the default), "binomial" or "poisson".
        study: The file with the plan of the study that the fit belongs to.
        dataset: The data set of a queue's sites. Default: their --data.
        where: An expression that selects the rows.
        derive: New columns by name: expressions, or earlier models for their predictions.
        weights: The column with each row's weight.
        robust: Use sandwich standard errors.
        cluster: Use sandwich standard errors for the rows that share this column.
        intercept_per_site: Give each site its own intercept, also in predictions.
        by_site: Add each site's estimates, and their meta-analysis.
        lacking: With `by_site`, if a site lacks a covariate: "omit-term" or "omit-site".
        horizon: The times at which a Cox model can then predict absolute risks.
        folds: Cross-validate in this many folds, or with "site" by leaving out each site.
        tune: With `folds`, values to choose from, such as {"local.newton.ridge": [0, 0.1]}.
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
    if intercept_per_site:
        sets = {**(sets or {}), "local.newton.intercept_per_site": True}
    question = Question(sites, dataset=dataset, where=where, derive=derive, secure_sum=secure_sum,
                        only=only, clients=clients, study=study, sets=sets, folder=folder, tls=tls,
                        kit=kit, insecure=insecure, **unknown)
    return Fit(*question.fit(formula, {
        "family": family, "weights": weights, "hazards-test": hazards_test, "level": level,
        "robust": bool(robust), "by-site": bool(by_site), "term-tests": bool(term_tests),
        "cluster": cluster, "horizon": as_list(horizon), "lacking": lacking, "folds": folds,
        "tune": _grid(tune or {})}))


def trees(formula: str, sites: Sites = None, *, family: str | None = None, trees: int = 100,
          depth: int | None = None, learning_rate: float | None = None,
          patience: int | None = None, increasing: Iterable[str] = (),
          decreasing: Iterable[str] = (), weights: str | None = None, cluster: str | None = None,
          folds: int | str | None = None, tune: Mapping[str, Iterable[object]] | None = None,
          sets: Mapping[str, object] | None = None, **options: Any) -> Forest:
    """Grow boosted trees on the rows of several sites, as XGBoost does on the pooled rows.

        parley.trees("died ~ age + ward", frames, family="binomial", patience=10,
                     folds=5, tune={"depth": [2, 4]})

    Args:
        formula: The outcome and the columns. Rows may lack values of the columns.
        family: "gaussian" (the default) for a quantity, or "binomial" for two or more classes.
        trees: The largest number of trees.
        depth, learning_rate: As in XGBoost. Default: 6 and 0.3.
        patience: Hold out a fifth of the rows, and stop if this many trees do not improve on them.
        increasing, decreasing: The columns with a monotone constraint.
        cluster: A column, such as a patient ID, whose rows are held out together.
        tune: As for fit(). A name without a dot is a field of `model.trees`.

    The other arguments and the errors are those of fit(), except for a regression's own.
    """
    fields = {"model.trees.depth": depth, "model.trees.learning_rate": learning_rate,
              "stop.patience": patience, "model.trees.increasing": as_list(increasing) or None,
              "model.trees.decreasing": as_list(decreasing) or None}
    given = {name: value for name, value in fields.items() if value is not None}
    grid = {name if "." in name else f"model.trees.{name}": values
            for name, values in (tune or {}).items()}
    return Forest(*Question(sites, sets={**given, **(sets or {})}, **options).fit(formula, {
        "family": family, "trees": trees, "weights": weights, "cluster": cluster, "folds": folds,
        "tune": _grid(grid)}))


def train(target: str, sites: Sites = None, *, family: str | None = None, gossip: bool = False,
          **options: Any) -> Chosen:
    """Train a model that predicts one column of several sites' tables from the others.

        model = parley.train("ill", {"north": north, "south": south})
        model.predict(new_rows)

    It compares a linear model with boosted trees on held-out rows, and trains the better one on
    all rows.

    Args:
        target: The column to predict.
        family: "gaussian" for a quantity, or "binomial" for two or more classes. Default: classes
            if the target has text, or at most 20 whole numbers.
        gossip: Train the linear model by gossip between the sites.

    The other arguments and the errors are those of fit(), except for a regression's own.
    """
    return Chosen(*Question(sites, **options).fit(
        None, {"target": target, "family": family, "gossip": bool(gossip)}))


def _grid(tune: Mapping[str, Iterable[object]]) -> list[str]:
    return [f"{name}={','.join(map(str, as_list(values)))}" for name, values in tune.items()]
