"""Loss and accuracy of a scikit-learn estimator."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np
from scipy import special
from sklearn import base, metrics

# From scikit-learn's user guide, "Stochastic Gradient Descent", "Mathematical formulation".
# The losses of the margin y·f(x), with y = ±1:
_OF_MARGIN: dict[str, Callable[[Any], Any]] = {
    "hinge": lambda m: np.maximum(0, 1 - m),
    "squared_hinge": lambda m: np.maximum(0, 1 - m) ** 2,
    "perceptron": lambda m: np.maximum(0, -m),
    "modified_huber": lambda m: np.where(m > -1, np.maximum(0, 1 - m) ** 2, -4 * m),
}
# The losses of the error |y − f(x)| and the estimator's epsilon:
_OF_ERROR: dict[str, Callable[[Any, float], Any]] = {
    "squared_error": lambda e, _: e ** 2,  # not halved: the mean squared error
    "huber": lambda e, eps: np.where(e <= eps, e ** 2 / 2, eps * e - eps ** 2 / 2),
    "epsilon_insensitive": lambda e, eps: np.maximum(0, e - eps),
    "squared_epsilon_insensitive": lambda e, eps: np.maximum(0, e - eps) ** 2,
}


def measure(model: Any, x: Any, y: Any) -> dict[str, float]:
    """Returns a classifier's accuracy and, if its formula is known, the mean of the
    estimator's loss without penalty and class weights."""
    result = {}
    if (loss := _loss(model, x, y)) is not None:
        result["loss"] = float(np.mean(loss))
    if base.is_classifier(model):
        result["accuracy"] = metrics.accuracy_score(y, model.predict(x))
    return result


def _loss(model: Any, x: Any, y: Any) -> Any:
    name, epsilon = getattr(model, "loss", ""), getattr(model, "epsilon", 0.0)
    if not base.is_classifier(model):
        if name == "poisson":  # half of the deviance, as MLPRegressor defines it
            means = model.predict(x)
            return (special.xlogy(y, y / means) - y + means).reshape(len(y), -1).sum(axis=1)
        if name not in _OF_ERROR:
            return None
        return _OF_ERROR[name](np.abs(model.predict(x) - y), epsilon)
    if y.ndim == 2:  # Each label is a problem of its own.
        return y.shape[1] * metrics.log_loss(y.ravel(), model.predict_proba(x).ravel(),
                                             labels=[0, 1])
    if name in ("log_loss", "log"):
        return metrics.log_loss(y, model.predict_proba(x), labels=model.classes_)
    if name not in _OF_MARGIN and name not in _OF_ERROR:
        return None
    scores = model.decision_function(x).reshape(len(y), -1)
    if name == "hinge" and scores.shape[1] > 1:  # Crammer and Singer's
        return metrics.hinge_loss(y, scores, labels=model.classes_)
    # Each class stands against the rest; of two classes, only the second has a score.
    margins = np.where(y[:, None] == model.classes_[-scores.shape[1]:], scores, -scores)
    if name in _OF_MARGIN:
        return _OF_MARGIN[name](margins).sum(axis=1)
    return _OF_ERROR[name](np.abs(1 - margins), epsilon).sum(axis=1)
