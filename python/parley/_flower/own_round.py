"""Runs a ServerApp whose stock strategy is replaced by Parley's own round."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NoReturn

import numpy as np
from flwr import common
from flwr.serverapp import strategy as strategies

from .._flower_app import (EVALUATION_NAMES, KEY_ARGUMENTS, LIST_LENGTH, ORIGINAL, TRAINING_NAMES,
                           read_arrays)
from .._run_state import RunState
from .._seeds import derive
from .._strategy import CoordinatorFunctions, Round
from .._types import check_exact
from .._wire import Parameters
from .host import Host, UsageError, say
from .internals import RunNotRunningException, aggregate_metricrecords, has_main
from .node import OWN_ROUND
from .project import SERVER_NODE_ID, enter_context
from .rounds import measured, reportable
from .strategies import own_code_of

# The run file's `aggregation` for each strategy whose formula Parley shares.
_AGGREGATIONS: dict[type, Callable[[Any], dict[str, Any]]] = {
    strategies.FedAvg: lambda _: {"fed_avg": {}},
    strategies.FedProx: lambda _: {"fed_avg": {}},
    strategies.FedAvgM: lambda own: {"fed_avg": {}, "momentum": {
        "step_size": own.server_learning_rate, "momentum": own.server_momentum}},
    strategies.FedMedian: lambda _: {"median": {}},
    strategies.FedTrimmedAvg: lambda own: {"trimmed_mean": {"trim": own.beta}},
}
_NO_METRICS = "no_metrics"  # The coordinator needs a number from each evaluation.


def _refusal_of(strategy: Any) -> str:
    """Returns why Parley's own round cannot replace the strategy, or "" if it can."""
    if type(strategy) not in _AGGREGATIONS:
        return (f"the app's strategy is {type(strategy).__name__}, and not exactly one of "
                f"{', '.join(kind.__name__ for kind in _AGGREGATIONS)}")
    if name := own_code_of(strategy):
        return f"the app has replaced its strategy's {name}"
    for name in ("train_metrics_aggr_fn", "evaluate_metrics_aggr_fn"):
        if getattr(strategy, name) is not aggregate_metricrecords:
            return f"the strategy's {name} needs each node's reply"
    return "" if strategy.fraction_train > 0 else "the strategy's fraction_train is 0"


@contextlib.contextmanager
def _intercept_strategies(function: Callable[..., Any]) -> Iterator[None]:
    """Makes strategy.start(...) call function(original start, strategy, ...)."""
    start = strategies.Strategy.start
    strategies.Strategy.start = lambda *arguments, **named: function(start, *arguments, **named)
    try:
        yield
    finally:
        strategies.Strategy.start = start


def run_own_round(host: Host, secure_sum: bool, compress: bool) -> None:
    """Raises UsageError if the app does not allow it, and otherwise as run_with_messages."""
    context = enter_context(derive(host.name), SERVER_NODE_ID, {}, host.run_config)
    app = host.project.load("serverapp")
    if not has_main(app):
        _refuse("the ServerApp has a server_fn, and not an @app.main() that starts a strategy")
    with _intercept_strategies(_OwnRound(host, secure_sum, compress).start):
        with contextlib.suppress(RunNotRunningException):
            app(_NoGrid(), context)
    if host.result is None:
        _refuse("the ServerApp started no strategy")


def _refuse(why: str) -> NoReturn:
    raise UsageError(f"Parley's own round cannot run this app, because {why}. Without "
                     "--own-round, --compress, --resume and settings for training, it runs its own "
                     "strategy, also with --secure-sum")


class _NoGrid:
    def __getattr__(self, name: str) -> NoReturn:
        _refuse(f"the ServerApp uses grid.{name} itself")


class _OwnRound:
    def __init__(self, host: Host, secure_sum: bool, compress: bool) -> None:
        self._host, self._secure_sum, self._compress = host, secure_sum, compress

    def start(self, _: object, strategy: Any, grid: Any, initial_arrays: Any, num_rounds: int = 3,
              timeout: float = 3600, train_config: Any = None, evaluate_config: Any = None,
              evaluate_fn: Callable[[int, Any], Any] | None = None) -> Any:
        """Takes the place of Strategy.start, and returns its Result."""
        host, result = self._host, strategies.Result()
        if why := _refusal_of(strategy) or (host.result and "it starts a second strategy"):
            _refuse(str(why))
        start = _as_floats(read_arrays(initial_arrays))
        run = self._run_file(strategy, start, num_rounds, timeout,
                             dict(train_config or {}), dict(evaluate_config or {}))

        def record(parameters: Parameters) -> Any:
            return common.ArrayRecord({key: common.Array(np.asarray(parameters[key]))
                                       for key in start})

        def settings(arrays: Any) -> object:
            return ([repr(vars(strategy)), repr(train_config), repr(evaluate_config)],
                    [array.data for array in arrays.values()])

        def evaluate(number: int, arrays: Any) -> dict[str, float]:
            before = settings(arrays)
            metrics = evaluate_fn(number, arrays) if evaluate_fn else None
            if settings(arrays) != before:
                _refuse("its evaluate_fn changes the strategy, a config or the arrays")
            if metrics is not None:
                result.evaluate_metrics_serverapp[number] = metrics
            return measured(reportable(metrics or {}), EVALUATION_NAMES) or {_NO_METRICS: 1}

        def evaluate_central(parameters: Parameters, round_: Round) -> dict[str, float]:
            return evaluate(round_.number, record(parameters))

        if host.resume:
            host.find_run_to_resume()
        if host.folder is None or not (host.folder / "journal").exists():
            evaluate(0, initial_arrays)
        elif not (host.folder / "start.npz").exists():
            raise UsageError(f"the run in {host.folder} cannot be resumed, because it did not use "
                             "Parley's own round; choose a new folder with --dir")
        functions = CoordinatorFunctions(None, evaluate_central if evaluate_fn else None)
        with host.coordinate(run, functions, start) as process:
            host.follow(process)
        if host.result is None or host.result.state is not RunState.FINISHED:
            raise RunNotRunningException
        result.arrays = record(host.result.parameters)
        for row in host.result.metrics:
            training = {**row, "metrics.loss": row.get("train_loss")}
            for by_round, metrics in (
                    (result.train_metrics_clientapp, _part(training, "metrics.", TRAINING_NAMES)),
                    (result.evaluate_metrics_clientapp, _part(row, "held_out.", EVALUATION_NAMES)),
                    (result.evaluate_metrics_serverapp, _part(row, "test_set.", EVALUATION_NAMES))):
                if metrics:
                    by_round.setdefault(row["round"], common.MetricRecord(metrics))
        say(f"the strategy's result:\n{result}")
        return result

    def _run_file(self, strategy: Any, start: Parameters, rounds: int, timeout: float,
                  train: dict[str, Any], evaluate: dict[str, Any]) -> dict[str, Any]:
        """Also says which round the run takes, and how that differs from Flower's."""
        nodes = self._host.clients
        trained = max(int(nodes * strategy.fraction_train), strategy.min_train_nodes)
        evaluated = max(int(nodes * strategy.fraction_evaluate), strategy.min_evaluate_nodes)
        if (needed := max(trained, strategy.min_available_nodes)) > nodes:
            raise UsageError(f"the strategy needs {needed} nodes, but --clients is {nodes}")
        if isinstance(strategy, strategies.FedProx):
            train["proximal-mu"] = strategy.proximal_mu
        # An earlier release may have begun such a run.
        begun = self._host.folder is not None and (self._host.folder / "journal").exists()
        if getattr(strategy, "server_opt", False) and not begun and any(
                key.endswith(("running_mean", "running_var")) for key in start):
            _refuse("FedAvgM applies its step to running means and variances, and Parley does not")
        run = self._host.run_file()
        try:
            run["model"]["custom"]["params"][OWN_ROUND] = json.dumps({
                "keys": {name: getattr(strategy, name) for name in KEY_ARGUMENTS},
                "train": train, "evaluate": evaluate})
        except TypeError:
            _refuse("train_config or evaluate_config contains bytes")
        run["cohort"].update(max=trained if trained < nodes else 0, deadline_seconds=timeout or 0,
                             quorum=0.5)
        aggregation = _AGGREGATIONS[type(strategy)](strategy)
        aggregation["leave_out_outliers"] = False
        if "trimmed_mean" in aggregation and strategy.beta * trained < 1:
            aggregation["trimmed_mean"]["trim"] = 0  # Flower then trims nothing.
        run.update(aggregation=aggregation, equal_steps=False, stop={"rounds": rounds},
                   evaluation={"held_out": evaluated > 0}, checkpoints={"every": 1})
        if self._secure_sum:
            run["privacy"] = {"secure_sum": {}}
        if self._compress:
            run["wire"] = {"compress": {"direction": "DOWN" if self._secure_sum else "BOTH"}}
        extras = ["a secure sum"] * self._secure_sum + [
            "compressed downloads" if self._secure_sum else "compression"] * self._compress
        say(f"Parley's own round replaces {type(strategy).__name__}"
            + (f", with {' and '.join(extras)}" if extras else ""))
        if evaluated not in (0, trained):
            say(f"the {trained} nodes that train also evaluate; Flower would draw {evaluated}")
        return run


def _as_floats(arrays: Parameters) -> Parameters:
    """Flower averages integer arrays into floats."""
    dtype = "float64" if any(a.dtype == np.float64 for a in arrays.values()) else "float32"
    check_exact(arrays, dtype)
    return {key: a if a.dtype.kind == "f" else a.astype(dtype) for key, a in arrays.items()}


def _part(row: Mapping[str, Any], prefix: str, names: Mapping[str, str]) -> dict[str, Any]:
    """Returns the app's metrics in a row of metrics.jsonl, without Parley's copies of them."""
    metrics: dict[str, Any] = reportable({
        key.removeprefix(prefix): value for key, value in row.items()
        if key.startswith(prefix) and key != prefix + _NO_METRICS})
    for measure, pattern in names.items():
        if any(name != measure and re.fullmatch(pattern, name) for name in metrics):
            metrics.pop(measure, None)
        if ORIGINAL + measure in metrics:
            metrics[measure] = metrics.pop(ORIGINAL + measure)
    for key in [key for key in metrics if key.startswith(LIST_LENGTH)]:
        name = key.removeprefix(LIST_LENGTH)
        metrics[name] = [metrics.pop(f"{name}.{i}") for i in range(round(metrics.pop(key)))]
    return metrics
