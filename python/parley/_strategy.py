"""A coordinator's functions in Python: aggregation and central evaluation.

BridgeAggregate and BridgeEvaluateCentral in bridge.proto describe the calls.
"""

from __future__ import annotations

import types
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import IO, Any, SupportsFloat, Union

import numpy as np

from ._bridge import Call, describe
from ._job import Evaluation
from ._moments import without_moments
from ._seeds import derive
from ._shared_memory import Loan, store
from ._strategy_state import read_state, write_state
from ._types import cast, types_of
from ._wire import Parameters, Spec, Tensor

_STRATEGY = "python"  # The name in aggregation.custom.


@dataclass(frozen=True)
class ClientUpdate:
    """One client's result of a round, passed to `aggregate`.

    Attributes:
        client: The client's name.
        parameters: The client's trained parameters, not their differences.
        examples: The number of examples that it trained on.
        metrics: The numbers that it reported, by name.
        local_steps: The number of its local steps, or 0 if it did not report them.
    """

    client: str
    parameters: Parameters = field(repr=False)
    examples: float
    metrics: Mapping[str, float] = field(default_factory=dict)
    local_steps: int = 0


@dataclass(frozen=True)
class Round:
    """The current round, passed to `aggregate` and `evaluate_central`.

    Attributes:
        number: The round's number, starting at 1.
        config: The run file with all defaults filled in, as a protobuf message.
        state: What `aggregate` keeps from round to round: NumPy arrays, numbers and strings,
            in dicts, lists and tuples. It starts empty, and is saved in checkpoints.
            `evaluate_central` can only read it.
    """

    number: int
    config: Any = field(repr=False)
    state: dict[str, Any] = field(default_factory=dict, repr=False)

    @property
    def seed(self) -> int:
        """A 32-bit seed derived from the run's seed and the round.

        Clients can compute it, so do not use it for privacy noise.
        """
        return derive(self.config.seed, self.number)


Aggregate = Callable[[Parameters, list[ClientUpdate], Round], Mapping[str, Any]]
EvaluateCentral = Callable[[Parameters, Round], Union[Mapping[str, SupportsFloat], Evaluation]]


class CoordinatorFunctions:
    """Answers the calls of one parley-server with the user's functions."""

    def __init__(self, aggregate: Aggregate | None = None,
                 evaluate_central: EvaluateCentral | None = None) -> None:
        """Raises TypeError if an argument is not a function."""
        for name, function in (("aggregate", aggregate), ("evaluate_central", evaluate_central)):
            if function is not None and not callable(function):
                raise TypeError(f"{name} must be a function, not {type(function).__name__}")
        self._aggregate, self._evaluate_central = aggregate, evaluate_central
        self._config: Any = None
        self._spec = Spec("float32", ())

    def sets(self) -> dict[str, object]:
        """Returns the --set values with which the run uses the functions."""
        sets: dict[str, object] = {}
        if self._aggregate is not None:
            sets["aggregation.custom.name"] = _STRATEGY
        if self._evaluate_central is not None:
            sets["evaluation.custom"] = True
        return sets

    def answer(self, call: Call) -> None:
        """Answers one call. If that raises an exception, the call fails and it is re-raised.

        After KeyboardInterrupt or SystemExit the run counts as stopped, not as failed.
        """
        try:
            metrics = {}
            if call.kind == "begin":
                self._begin(call.request.begin)
            elif call.kind == "aggregate":
                self._answer_aggregate(call.request.aggregate, *call.memory)
            elif call.kind == "evaluate_central":
                metrics = self._answer_evaluate(call.request.evaluate_central, *call.memory)
            else:
                raise RuntimeError(f"parley-server made the unknown call {call.kind}; use the "
                                   "same version of the package and the programs")
        except Exception as error:
            call.fail(describe(error))
            raise
        except BaseException as error:
            call.result(interrupted=type(error).__name__)
            raise
        call.result(metrics=metrics)

    def _begin(self, begin: Any) -> None:
        config = begin.config
        for name, function, setting, wanted in (
                ("aggregate", self._aggregate, f'aggregation.custom.name: "{_STRATEGY}"',
                 config.aggregation.custom.name == _STRATEGY),
                ("evaluate_central", self._evaluate_central, "evaluation.custom: true",
                 config.evaluation.custom)):
            if wanted and function is None:
                raise ValueError(f"the run has {setting}, so it needs the argument {name}")
            if function is not None and not wanted:
                raise ValueError(f"{name} would never be called, because the run does not have "
                                 f"{setting}; remove the setting that overrides it")
        self._config, self._spec = config, Spec.from_proto(begin.spec)

    def _answer_aggregate(self, request: Any, models: int, result: int, state: int,
                          next_state: int) -> None:
        with _open(state, "rb") as file:
            round = Round(request.round, self._config, read_state(file))
        shape = (len(request.updates) + 1, self._spec.elements)
        block = Spec(self._spec.dtype, [Tensor("models", shape, "mean")])
        with Loan(models, block, write_through=False) as loan:
            self._write_model(result, self._call_aggregate(loan.tensors()["models"],
                                                           request.updates, round))
            with _open(next_state, "wb") as file:
                write_state(file, round.state)
            del round  # The loan would copy the memory if the state still referred to it.

    def _call_aggregate(self, models: Any, updates: Sequence[Any], round: Round) -> Any:
        def averaged(numbers: Any) -> Parameters:
            tensors = self._spec.split(numbers)
            return {t.name: tensors[t.name] for t in self._spec.tensors if t.merge != "copy"}

        given = [ClientUpdate(update.client, averaged(trained), update.examples,
                              dict(sorted(update.metrics.items())), update.local_steps)
                 for update, trained in zip(updates, models[1:])]
        given.sort(key=lambda update: update.client)
        assert self._aggregate is not None
        # A copy, so that keeping the model does not keep all updates in memory.
        return self._aggregate(averaged(models[0].copy()), given, round)

    def _write_model(self, descriptor: int, parameters: Any) -> None:
        if not isinstance(parameters, Mapping):
            raise TypeError("aggregate must return the new parameters as a dict of arrays by "
                            f"name, not {type(parameters).__name__}")
        expected = Spec(self._spec.dtype, [t for t in self._spec.tensors if t.merge != "copy"])
        if wrong := expected.difference(parameters):
            raise ValueError("aggregate returned parameters that do not match those that it "
                             f"received: {wrong}")
        store(descriptor, self._spec, _checked(parameters, self._spec.dtype))

    def _answer_evaluate(self, request: Any, model: int, state: int) -> dict[str, float]:
        with _open(state, "rb") as file:
            read_only: Any = types.MappingProxyType(read_state(file))
        dtypes = types_of(self._config)
        assert self._evaluate_central is not None
        with Loan(model, self._spec, write_through=False) as loan:
            return _metrics_of(self._evaluate_central(
                {name: cast(values, dtypes[name]) if name in dtypes else values
                 for name, values in without_moments(loan.tensors()).items()},
                Round(request.round, self._config, read_only)))


def _open(descriptor: int, mode: str) -> IO[bytes]:
    """Opens a block of shared memory at its start. Earlier calls may have moved its offset."""
    file = open(descriptor, mode, closefd=False)
    file.seek(0)
    return file


def _checked(parameters: Mapping[str, Any], dtype: str) -> Parameters:
    out = {}
    for name, given in parameters.items():
        values = np.asarray(given)
        if values.dtype.kind not in "fiub":
            raise TypeError(f"aggregate returned {name} with the dtype {values.dtype}; expected "
                            "real numbers")
        with np.errstate(over="ignore"):
            out[name] = values.astype(dtype, copy=False)
        if not np.isfinite(out[name]).all():
            raise ValueError(f"aggregate returned NaN or infinite values in {name}, in the "
                             f"run's precision ({dtype})")
    return out


def _metrics_of(result: Any) -> dict[str, float]:
    """The coordinator checks the names and the values' ranges."""
    metrics = result.metrics if isinstance(result, Evaluation) else result
    if not isinstance(metrics, Mapping):
        raise TypeError("evaluate_central must return a dict of numbers by name, such as "
                        f"{{'loss': 0.3}}, or a parley.Evaluation, not {type(metrics).__name__}")
    numbers = {}
    for name, given in metrics.items():
        if not isinstance(name, str):
            raise TypeError(f"evaluate_central returned a metric named {name!r}; names must be "
                            "strings")
        try:
            numbers[name] = float(given)
        except (TypeError, ValueError, RuntimeError):  # The last is PyTorch's.
            raise TypeError(f"evaluate_central returned {given!r:.60} for the metric {name}; it "
                            "must be a number") from None
    return numbers
