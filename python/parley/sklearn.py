"""A scikit-learn estimator as a client."""

from __future__ import annotations

import copy
import inspect
import logging
import warnings
from typing import Any

import numpy as np
from sklearn import base, utils

from ._adapter import Adapter, check_epochs, refuse_unsupported, require_measures
from ._client import Client
from ._job import Evaluation, Task, Update
from ._seeds import derive
from ._sklearn_measures import measure
from ._wire import Parameters

# What estimators with partial_fit learn: linear ones, and the layers of an MLP.
LEARNT = ("coef_", "intercept_", "coefs_", "intercepts_")

_DEFAULT_HELD_OUT = 0.2


def client(estimator: Any, x: Any, y: Any, *, classes: Any = None, held_out: float | None = None,
           epochs: int = 1, **options: Any) -> Client:
    """Trains by partial_fit: SGDClassifier, SGDRegressor, Perceptron, MLPClassifier...

        parley.sklearn.client(SGDClassifier(), x, y).run("localhost:7070")

    estimator: is cloned, so only its settings count, not what it has been fitted to.
    x, y: this client's rows. With parley.run(client, clients=4) they are dealt out.
    classes: all labels that any client has. Default: those in y.
    held_out: the share of the rows that evaluates the model and does not train it.
        Default: the run file's data.held_out, else 0.2.
    epochs: over the rows, a round.
    options: for parley.Client, such as name.

    The run's seed decides the held-out rows and, with the estimator's random_state, the
    shuffling. A run with `local` is refused, as the estimator has its own settings.
    """
    check_epochs(epochs)
    if held_out is not None and not 0 <= held_out < 1:
        raise ValueError(f"held_out is {held_out}; it must be at least 0 and less than 1")
    layout = {"columns": list(map(str, x.columns))} if hasattr(x, "columns") else {}
    x, y = utils.check_X_y(x, y, accept_sparse="csr", dtype=None)
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "Got `batch_size`")  # the template is fitted to one row
        template, salt = _template(estimator, x, y, classes)
    if base.is_classifier(template):
        layout["classes"] = template.classes_.tolist()

    def check(config: Any) -> None:
        refuse_unsupported(config, "parley.sklearn.client", ["local"])
        if held_out is not None and config.data.held_out not in (0, held_out):
            raise ValueError(f"data.held_out is {config.data.held_out}, but the argument held_out "
                             f"is {held_out}; set it in only one place")
        for path, names, key in (("data.columns", config.data.columns, "columns"),
                                 ("model.class_names", config.model.class_names, "classes")):
            if names and key in layout and list(names) != list(map(str, layout[key])):
                raise ValueError(f"{path} is {list(names)}, but this client has {layout[key]}")
        if held_out != 0:
            require_measures(config, ["loss", "accuracy"] if "classes" in layout else ["loss"])

    def rows(task: Task) -> tuple[Any, Any]:
        """To train on, and held out."""
        own = np.random.default_rng(task.config.seed).permutation(len(y))[task.part::task.parts]
        share = (task.config.data.held_out or _DEFAULT_HELD_OUT) if held_out is None else held_out
        judges = round(share * len(own))
        return own[judges:], own[:judges]

    def model_of(parameters: Parameters) -> Any:
        """Returns a new model, so that no task leaves state behind for another client's."""
        model = copy.deepcopy(template)
        write(model, parameters)
        return model

    def train(parameters: Parameters, task: Task) -> Update:
        own, model = rows(task)[0], model_of(parameters)
        model.random_state = np.random.RandomState(derive(task.seed, salt))
        _advance(model, (task.round - 1) * epochs * len(own))
        for _ in range(epochs):
            task.check()
            model.partial_fit(x[own], y[own])
        return Update(read(model), examples=len(own), metrics=measure(model, x[own], y[own]))

    def evaluate(parameters: Parameters, task: Task) -> Evaluation:
        own = rows(task)[1]
        if not len(own):
            return Evaluation(0, {})
        metrics = measure(model_of(parameters), x[own], y[own])
        require_measures(task.config, metrics)
        return Evaluation(len(own), metrics)

    start = {name: np.zeros_like(values) if name in ("coef_", "intercept_") else values
             for name, values in read(template).items()}
    return Adapter(train, None if held_out == 0 else evaluate, options, parameters=start,
                   check=check, layout=layout)


def _template(estimator: Any, x: Any, y: Any, classes: Any) -> tuple[Any, int]:
    """Returns a clone whose parameters have their shapes, and a number that stands for its
    random_state. Raises ValueError if the estimator cannot be trained this way."""
    model = base.clone(estimator)
    name, settings = type(model).__name__, model.get_params(deep=False)
    if settings.get("average"):
        raise ValueError(f"{name}'s average is not supported: with it, partial_fit continues from "
                         "its own parameters instead of the run's")
    defaults = inspect.signature(type(model)).parameters
    for key in ("max_iter", "tol", "n_iter_no_change"):
        if key in settings and settings[key] != defaults[key].default:
            logging.getLogger("parley").warning(
                "%s's %s has no effect on partial_fit; use epochs and rounds", name, key)
    model.random_state = settings.get("random_state") or 0
    salt = int(utils.check_random_state(model.random_state).randint(2 ** 31))
    if base.is_classifier(model):
        model.partial_fit(x[:1], y[:1], classes=np.unique(y if classes is None else classes))
        if unknown := set(np.unique(y).tolist()) - set(model.classes_.tolist()):
            raise ValueError(f"y has the labels {sorted(unknown)}, which are not in classes")
    elif classes is not None:
        raise ValueError(f"classes is given, but {name} is not a classifier")
    elif base.is_regressor(model):
        model.partial_fit(x[:1], y[:1])
    if not read(model):
        raise ValueError(f"{name} is not supported: it is not a linear model or an MLP for "
                         "classification or regression")
    return model, salt


def _advance(model: Any, rows: int) -> None:
    """Moves the schedule of the step size on by the rows of earlier rounds."""
    if hasattr(model, "t_"):
        model.t_ += rows
    if hasattr(model, "_optimizer"):  # an MLP keeps its step size there
        model._optimizer.iteration_ends(model.t_)


def read(model: Any) -> Parameters:
    """What a fitted model has learnt, by name: "coef_", or "coefs_.0" of lists."""
    parameters: Parameters = {}
    for name in LEARNT:
        values = getattr(model, name, None)
        if isinstance(values, list):
            parameters.update((f"{name}.{i}", layer.copy()) for i, layer in enumerate(values))
        elif values is not None:
            parameters[name] = np.array(values)
    return parameters


def write(model: Any, parameters: Parameters) -> None:
    """Puts it into a fitted model."""
    for name, values in parameters.items():
        name, _, layer = name.partition(".")
        if layer:
            layers = getattr(model, name)
            layers[int(layer)] = np.asarray(values, layers[int(layer)].dtype)
        else:
            dtype = getattr(model, name).dtype if hasattr(model, name) else None
            setattr(model, name, np.asarray(values, dtype))
