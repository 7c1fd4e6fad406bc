"""Use a scikit-learn estimator as a client."""

from __future__ import annotations

import collections
import copy
import functools
import hashlib
import inspect
import logging
import warnings
from collections.abc import Mapping
from typing import Any

import numpy as np
from scipy import special
from sklearn import base, utils

from ._adapter import Adapter, check_epochs, refuse_unsupported, require_measures, seed_of
from ._client import Client
from ._job import (CLASS_CORRELATION, FINAL_LOSS, Evaluation, Task, Update, class_correlation,
                   regression_means)
from ._missing_codes import find_codes, refuse_codes
from ._moments import SharedMoments, without_moments
from ._scales import MOST_ROWS, Sample
from ._seeds import derive, numpy_seed
from ._sklearn_drift import Passes, can_correct
from ._sklearn_measures import measure
from ._sklearn_network import forget_steps, is_network, train_network, uses_adam
from ._sklearn_refusals import unsupported
from ._sklearn_steps import has_step_size, prepare_round, train_linear
from ._wire import Parameters

# What estimators with partial_fit learn: linear ones, and the layers of an MLP.
LEARNT = ("coef_", "intercept_", "coefs_", "intercepts_")

_DEFAULT_HELD_OUT = 0.2
_ROWS_OF_FIRST_LOSS = 200  # This is the default size of an MLP's batch.


class _Result(dict[str, Any]):
    """A run's parameters, with what an estimator needs besides them in order to predict."""

    classes: Any = None
    columns: Any = None
    multilabel = False


def client(estimator: Any, x: Any, y: Any, *, classes: Any = None, held_out: float | None = None,
           epochs: int | None = None, **options: Any) -> Client:
    """Create a client that trains a scikit-learn estimator with partial_fit.

    The run's seed and a row's values determine whether the row is held out. The seed and the
    estimator's random_state determine the shuffling. A run file with a `local` section is
    refused; configure the estimator instead.

    Args:
        estimator: A linear model or MLP, such as SGDClassifier, SGDRegressor, Perceptron or
            MLPClassifier. If it has been fitted when a run begins, the run starts from its
            weights. The estimator itself is not changed.
        x, y: This client's features and targets. An MLP may have several targets or labels in
            each row. parley.run(client, clients=4) divides the rows among the clients.
        classes: All class labels of all clients. Default: those of a fitted estimator, or else
            the labels in y.
        held_out: Fraction of the rows to use for evaluation instead of training. Default: the
            run file's data.held_out, or else 0.2.
        epochs: Number of passes over the rows per round. Default: 1, except that the MLPs of
            sites with unequal rows take equal steps from the second round on.
        **options: Further arguments for parley.Client, such as name.

    Returns:
        A parley.Client.

    Raises:
        ValueError: If the estimator is not supported, or an argument is invalid.

    Example:
        parley.sklearn.client(SGDClassifier(), x, y).run("localhost:7070")
    """
    if epochs is not None:
        check_epochs(epochs)
    if not hasattr(estimator, "partial_fit"):
        raise unsupported(estimator)
    if held_out is not None and not 0 <= held_out < 1:
        raise ValueError(f"held_out is {held_out}; it must be at least 0 and less than 1")
    layout = {"columns": list(map(str, x.columns))} if hasattr(x, "columns") else {}
    # As in scikit-learn, only strings are names of features.
    names = layout["columns"] if layout and list(x.columns) == layout["columns"] else None
    y = y.toarray() if hasattr(y, "toarray") else y
    several = np.ndim(y) == 2 and np.shape(y)[1] > 1
    if several and hasattr(y, "columns"):
        layout["targets"] = list(map(str, y.columns))
    x, y = utils.check_X_y(x, y, accept_sparse="csr", dtype=None, multi_output=several)
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "Got `batch_size`")  # the template is fitted to one row
        template, salt = _template(estimator, x, y, classes)
    if base.is_classifier(template):
        layout["classes"] = template.classes_.tolist()

    arrays = {"features": x} if base.is_classifier(template) else {"features": x, "targets": y}
    arrays = {what: values for what, values in arrays.items()
              if isinstance(values, np.ndarray) and values.dtype.kind in "fiu"}
    codes = functools.cache(functools.partial(find_codes, arrays))

    def check(config: Any) -> None:
        refuse_unsupported(config, "parley.sklearn.client", ["local", "aggregation.fed_nova"])
        if held_out is not None and config.data.held_out not in (0, held_out):
            raise ValueError(f"data.held_out is {config.data.held_out}, but the argument held_out "
                             f"is {held_out}; set it in only one place")
        for path, names, key in (("data.columns", config.data.columns, "columns"),
                                 ("model.class_names", config.model.class_names, "classes")):
            if names and key in layout and list(names) != list(map(str, layout[key])):
                raise ValueError(f"{path} is {list(names)} in the run file, but this client has "
                                 f"the {key} {layout[key]}")
        refuse_codes(config, codes)
        if held_out != 0:
            require_measures(config, ["loss", "accuracy"] if "classes" in layout else ["loss"])

    draws = functools.cache(functools.partial(_draws_by_content, x, y))

    def rows(task: Task) -> tuple[Any, Any]:
        """Return the indices of this client's training rows and of its held-out rows."""
        own = np.random.default_rng(task.config.seed).permutation(len(y))[task.part::task.parts]
        share = (task.config.data.held_out or _DEFAULT_HELD_OUT) if held_out is None else held_out
        if task.config.data.held_out_by_content and share > 0:
            chosen = draws(task.config.seed)[own] < share
            if chosen.all() and len(own):  # One row is left to train on.
                chosen[np.argmax(draws(task.config.seed)[own])] = False
            return own[~chosen], own[chosen]
        judges = round(share * len(own))
        return own[judges:], own[:judges]

    def model_of(parameters: Parameters) -> Any:
        """Return a fresh copy of the estimator with the given parameters."""
        model = copy.deepcopy(template)
        write(model, parameters)
        return model

    def train(parameters: Parameters, task: Task) -> Update:
        own, model = rows(task)[0], model_of(parameters)
        if CLASS_CORRELATION in task.values:
            if len(getattr(model, "classes_", ())) != 2 or several:
                return Update(parameters, len(own))
            classes = y[own] == model.classes_[1]
            return Update(parameters, len(own), class_correlation(_risks(model, x[own]), classes))
        if FINAL_LOSS in task.values:
            scores = measure(model, x[own], y[own])
            if base.is_regressor(model) and not several:
                scores |= regression_means(model.predict(x[own]), y[own])
            return Update(parameters, len(own), scores)
        # scikit-learn's own estimators only shuffle, but another may add noise for privacy.
        seed = seed_of(task, public=type(model).__module__.startswith("sklearn."))
        model.random_state = np.random.RandomState(numpy_seed(derive(seed, salt)))
        own_x, own_y = x[own], y[own]
        steps = prepare_round(model, own_x, task, epochs or 1)
        moments = SharedMoments(parameters, task.config)
        passes, task._rounds.classifies = Passes(model, task), base.is_classifier(model)
        if is_network(model):
            some = slice(None, None, 1 + len(own) // _ROWS_OF_FIRST_LOSS)
            first = measure(model, own_x[some], own_y[some]) if task.config.correct_drift else {}
            steps = train_network(model, own_x, own_y, task, epochs, moments, passes)
            metrics = measure(model, own_x, own_y)
            metrics |= {"first_loss": first["loss"]} if "loss" in first else {}
        else:
            metrics = train_linear(model, own_x, own_y, task, epochs or 1, passes)
        passes.remove_shift()
        return Update(read(model) | moments.tensors, examples=len(own), local_steps=steps,
                      metrics=metrics, step_size=passes.step_size)

    def evaluate(parameters: Parameters, task: Task) -> Evaluation:
        own = rows(task)[1]
        if not len(own):
            return Evaluation(0, {})
        metrics = measure(model_of(parameters), x[own], y[own])
        require_measures(task.config, metrics)
        return Evaluation(len(own), metrics)

    def complete(parameters: Parameters, _: object) -> Parameters:
        result = _Result(parameters)
        result.classes, result.columns = getattr(template, "classes_", None), names
        result.multilabel = several and base.is_classifier(template)
        return result

    def start(_: bool) -> Parameters:
        if hasattr(estimator, "t_"):  # The first steps of a new schedule would undo the fit.
            template.t_ = estimator.t_
        return _start(estimator, template, names)

    def sample(_: bool) -> Sample:
        rows = slice(None, None, 1 + len(y) // MOST_ROWS)
        return {what: values[rows].astype(float) for what, values in arrays.items()}

    first = start(False)
    follows_equal_steps = has_step_size(template) or (is_network(template) and epochs is None)
    return Adapter(train, None if held_out == 0 else evaluate, options, parameters=first,
                   start=start, check=check, layout=layout, complete=complete, device="cpu",
                   adaptive=lambda _: list(first) if uses_adam(template) else [], sample=sample,
                   chooses_steps=not follows_equal_steps, has_final_loss=True,
                   corrects_drift=follows_equal_steps and can_correct(template))


def _risks(model: Any, x: Any) -> Any:
    """Returns a binary classifier's belief in its second class, from 0 to 1."""
    if is_network(model):
        return model.predict_proba(x)[:, 1]
    return special.expit(model.decision_function(x))


def _start(estimator: Any, template: Any, columns: list[str] | None) -> Parameters:
    """Returns the estimator's weights if it has any, and otherwise new ones. Raises ValueError if
    it was fitted to other columns or classes than the template."""
    new = {name: np.zeros_like(values) if name in ("coef_", "intercept_") else values
           for name, values in read(template).items()}
    if not (fitted := read(estimator)):
        return new

    def shapes(parameters: Parameters) -> list[Any]:
        return [values.shape for values in parameters.values()]

    for what, theirs, ours in (
            ("classes", getattr(estimator, "classes_", None), getattr(template, "classes_", None)),
            ("columns", getattr(estimator, "feature_names_in_", None), columns),
            ("shapes", shapes(fitted), shapes(new))):
        if theirs is not None and ours is not None and list(theirs) != list(ours):
            theirs, ours = (np.array(one, object).tolist() for one in (theirs, ours))
            raise ValueError(f"a run starts from the fitted estimator's weights, but these have "
                             f"the {what} {theirs}, and this client needs {ours}; to start anew, "
                             "pass sklearn.base.clone(estimator)")
    return {name: values.astype(new[name].dtype) for name, values in fitted.items()}


def _draws_by_content(x: Any, y: Any, seed: int) -> Any:
    """Returns a uniform number in [0, 1) for each row, which depends only on the seed, the row's
    values and the number of equal rows before it."""
    copies: collections.Counter[bytes] = collections.Counter()
    draws = np.empty(len(y))
    for i, target in enumerate(y):
        columns, values = _nonzeros(x[i])
        key = hashlib.sha256(columns.astype("<i8").tobytes() + values.astype("<f8").tobytes()
                             + str(target).encode()).digest()
        digest = hashlib.sha256(key + f"{seed} {copies[key]}".encode()).digest()
        copies[key] += 1
        draws[i] = (int.from_bytes(digest[:8], "little") >> 11) / 2 ** 53
    return draws


def _nonzeros(row: Any) -> tuple[Any, Any]:
    """Returns the sorted columns and the values of a row's nonzero entries. A sparse row may have
    millions of columns, so it is never made dense."""
    if not hasattr(row, "tocoo"):
        values = np.ravel(row)
        return np.flatnonzero(values), values[values != 0]
    entries = row.tocoo(copy=True)
    entries.sum_duplicates()
    return entries.col[entries.data != 0], entries.data[entries.data != 0]


def _template(estimator: Any, x: Any, y: Any, classes: Any) -> tuple[Any, int]:
    """Returns a clone whose parameters have their shapes, and a number that stands for its
    random_state. Raises ValueError if the estimator cannot be trained this way."""
    model = base.clone(estimator)
    name, settings = type(model).__name__, model.get_params(deep=False)
    if settings.get("average"):
        raise ValueError(f"{name}'s option average is not supported: partial_fit would continue "
                         "from the estimator's own parameters instead of the run's")
    defaults = inspect.signature(type(model)).parameters
    for key in ("max_iter", "tol", "n_iter_no_change"):
        if key in settings and settings[key] != defaults[key].default:
            logging.getLogger("parley").warning(
                "%s's %s has no effect, because Parley trains with partial_fit; set the "
                "arguments epochs and rounds instead", name, key)
    model.random_state = settings.get("random_state") or 0
    salt = int(utils.check_random_state(model.random_state).randint(2 ** 31))
    if settings.get("warm_start"):
        model.warm_start = False  # Otherwise an MLP demands all classes in each partial_fit.
    if base.is_classifier(model):
        if classes is None:
            classes = getattr(estimator, "classes_", y if y.ndim == 1 else range(y.shape[1]))
        if y.ndim == 2 and (len(classes) != y.shape[1] or not np.isin(y, (0, 1)).all()):
            raise ValueError(f"y has {y.shape[1]} columns, so each must stand for one class, and "
                             "hold only 0 and 1")
        model.partial_fit(x[:1], y[:1], classes=np.unique(classes))
        if unknown := set(np.unique(y).tolist()) - set(model.classes_.tolist()):
            raise ValueError(f"y has the labels {sorted(unknown)}, which are not in classes; "
                             "list every label in the argument classes")
    elif classes is not None:
        raise ValueError(f"the argument classes is given, but {name} is not a classifier")
    elif base.is_regressor(model):
        model.partial_fit(x[:1], y[:1])
    if not read(model):
        raise unsupported(model)
    if hasattr(model, "_optimizer"):
        forget_steps(model)
    return model, salt


def _prepare(model: Any, parameters: Mapping[str, Any], classes: Any, multilabel: bool) -> None:
    """Gives a new estimator the attributes, besides its weights, that fitting would."""
    layers = sum(name.startswith("coefs_.") for name in parameters)
    if not layers and "coef_" not in parameters:
        raise ValueError(f"the parameters {list(parameters)} are not those of an estimator")
    first = np.asarray(parameters["coefs_.0" if layers else "coef_"])
    outputs = np.size(parameters[f"intercepts_.{layers - 1}" if layers else "intercept_"])
    if base.is_classifier(model):
        if classes is None:
            raise ValueError("the parameters do not name their classes; pass the class labels of "
                             "all clients as the argument classes")
        if len(classes) != max(2, outputs):
            raise ValueError(f"the parameters are for {max(2, outputs)} classes, but the argument "
                             f"classes has {len(classes)}")
    if not layers:
        model.n_features_in_ = first.shape[-1]
        if base.is_classifier(model):
            model.classes_ = classes
        return
    row = np.zeros((1, len(first)), first.dtype)
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "Got `batch_size`")
        if base.is_classifier(model):
            model.partial_fit(row, np.zeros((1, outputs), int) if multilabel else classes[:1],
                              classes=classes)
        else:
            model.partial_fit(row, np.zeros((1, outputs) if outputs > 1 else 1))
    del model._optimizer  # It has taken a step on that row.


def read(model: Any) -> Parameters:
    """Return a fitted estimator's parameters by name, such as "coef_" or "coefs_.0"."""
    parameters: Parameters = {}
    for name in LEARNT:
        values = getattr(model, name, None)
        if isinstance(values, list):
            parameters.update((f"{name}.{i}", layer.copy()) for i, layer in enumerate(values))
        elif values is not None:
            parameters[name] = np.array(values)
    return parameters


def write(model: Any, parameters: Mapping[str, Any], *, classes: Any = None,
          multilabel: bool | None = None) -> None:
    """Load parameters into an estimator, which can then predict.

    Args:
        model: An estimator with the settings of the run's. It need not have been fitted.
        parameters: Such as run.parameters, or the result of parley.load_parameters.
        classes: The class labels of all clients. Default: those of the run, if `parameters` come
            from the result of parley.run or parley.serve, or else those of a fitted classifier.
        multilabel: Whether a new MLPClassifier predicts several labels for each row. Default:
            as in the run, if `parameters` come from its result, or else False.

    Raises:
        ValueError: If a classifier's classes are unknown, or do not fit the parameters.
    """
    if classes is None:
        classes = getattr(parameters, "classes", None)
    classes = None if classes is None else np.unique(classes)
    if multilabel is None:
        multilabel = getattr(parameters, "multilabel", False)
    if not read(model):
        _prepare(model, parameters, classes, multilabel)
    elif classes is not None and not np.array_equal(classes, getattr(model, "classes_", classes)):
        raise ValueError(f"the estimator was fitted to the classes {model.classes_.tolist()}, but "
                         f"the parameters are for {classes.tolist()}; pass a new estimator")
    if (columns := getattr(parameters, "columns", None)) is not None:
        model.feature_names_in_ = np.array(columns, object)
    for name, values in without_moments(parameters).items():
        name, _, layer = name.partition(".")
        if layer:
            layers = getattr(model, name)
            layers[int(layer)] = np.array(values, layers[int(layer)].dtype)
        else:
            dtype = getattr(model, name).dtype if hasattr(model, name) else None
            setattr(model, name, np.array(values, dtype))
