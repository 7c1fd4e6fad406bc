"""What to use instead of a scikit-learn estimator that cannot be averaged."""

from __future__ import annotations

from typing import Any

from sklearn import base

_TREES = "train gradient-boosted trees with model { trees {} } in a run file"
_BY_CLASS = {
    "LogisticRegression": 'use SGDClassifier(loss="log_loss"), or parley.fit for the exact fit',
    "LinearRegression": "use SGDRegressor(penalty=None), or parley.fit for the exact fit",
    "LinearSVC": 'use SGDClassifier(loss="hinge")',
    "LinearSVR": 'use SGDRegressor(loss="epsilon_insensitive")',
    "Ridge": 'use SGDRegressor(penalty="l2")',
    "Lasso": 'use SGDRegressor(penalty="l1")',
    "ElasticNet": 'use SGDRegressor(penalty="elasticnet")',
    "Pipeline": "transform x in the same way at all sites, and pass only the last step",
    "MLPClassifier": 'set solver="adam" or "sgd"',
    "MLPRegressor": 'set solver="adam" or "sgd"',
}


def unsupported(estimator: Any) -> ValueError:
    """Returns the error for an estimator without partial_fit, or without weights to average."""
    kind = type(estimator)
    names = [one.__name__ for one in kind.__mro__]
    advice = next((_BY_CLASS[name] for name in names if name in _BY_CLASS), "")
    if not advice and kind.__module__.startswith(("sklearn.ensemble", "sklearn.tree", "xgboost",
                                                  "lightgbm")):
        advice = _TREES
    elif not advice:
        role = "Regressor" if base.is_regressor(estimator) else "Classifier"
        advice = f"use SGD{role} or MLP{role}"
    return ValueError(f"{kind.__name__} is not supported, because Parley averages the weights of "
                      f"linear models and MLPs that have partial_fit; {advice}")
