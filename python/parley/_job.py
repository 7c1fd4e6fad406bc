"""One task's numbers on a client: the model as it came, the update made of it."""

from __future__ import annotations

import dataclasses
import functools
import hashlib
import logging
import math
import secrets
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Optional, SupportsFloat, SupportsInt

import numpy as np
import xxhash

from . import _proto
from ._dial import Refused
from ._moments import is_moment, weight_of, without_moments
from ._own_data import OwnData, Rows
from ._seeds import Secret, derive
from ._task_state import TaskState
from ._types import cast, check_exact, types_of
from ._wire import (MAX_SPEC_BYTES, Array, Parameters, Sink, Spec, Tensor, chunks, encode,
                    number_size)

_log = logging.getLogger("parley")


class Cancelled(Exception):
    """Raised by task.check() if the task's result is no longer needed."""


class DivergenceError(ValueError):
    """Training has produced numbers that are not finite, or a loss that is far too high."""


class NoRows(Exception):
    """This client has nothing to evaluate on."""


class Shift(NamedTuple):
    """The correction of a site's drift, as in client/sdk/trainer.h."""

    tensors: Parameters
    step_size: float

    def share(self, step_size: float) -> float:
        """The rule is TrainTask::ShareOfShift."""
        return step_size / self.step_size if step_size < self.step_size else 1


@dataclass
class StateRounds:
    """A task's state_round, keep_state_rounds and shift, and what its answer says of them."""

    start: int = 0
    keep: Collection[int] = ()
    shift: Optional[Shift] = None
    lost: bool = False
    took_shift: bool = False
    classifies: bool = False


@dataclass(frozen=True)
class Task:
    """A request to train or evaluate, passed to a client's functions.

    Attributes:
        round: Round number, starting at 1.
        client: This client's name.
        values: The run file's round_values for this round, by name.
        config: The run file with all defaults filled in, as a protobuf message. Examples:
            task.config.seed, task.config.local.step_size.initial,
            task.config.model.custom.params["depth"].
        part, parts: Index (from 0) and count of the clients that share a data set. This
            client's partition is rows[task.part::task.parts]. Default: 0 and 1 (all rows).
        correction: SCAFFOLD's gradient correction by tensor name, or None in other runs. A
            client that lists the feature "aggregation.scaffold" adds it to the gradient of
            every step, and reports local_steps and step_size in its Update.
    """

    round: int
    client: str
    values: Mapping[str, float]
    config: Any
    _cancelled: threading.Event = field(repr=False, compare=False)
    _tell: Callable[[float], None] = field(repr=False, compare=False)
    part: int = 0
    parts: int = 1
    _rows: Optional[Callable[[], Rows]] = field(default=None, repr=False, compare=False)
    correction: Optional[Mapping[str, Array]] = field(default=None, repr=False, compare=False)
    _state: Callable[[], Any] = field(default_factory=lambda: functools.cache(lambda: {}),
                                      repr=False, compare=False)
    _secret: Callable[[], int] = field(default_factory=lambda: _new_secret(), repr=False,
                                       compare=False)
    # Whether adapters seed from secret_seed. parley.run decides that; None leaves it to them.
    _secretly: Optional[bool] = field(default=False, repr=False, compare=False)
    _store: TaskState = field(default_factory=TaskState, repr=False, compare=False)
    _rounds: StateRounds = field(default_factory=StateRounds, repr=False, compare=False)
    # Takes rows of predictions, as in bridge.proto, if an evaluation's are measured.
    _predict: Optional[Callable[[Array], None]] = field(default=None, repr=False, compare=False)
    # The site's rules forbid the result to reveal a smaller count of rows.
    _min_rows: int = field(default=1, repr=False, compare=False)

    @property
    def state(self) -> dict[str, Any]:
        """A dict that this client keeps from task to task in this run. It never leaves the client.

        Its values must be picklable. Changes are dropped if the task fails, and undone if the
        round is repeated. With Client.run(state=...), the dict survives a restart.
        """
        state: dict[str, Any] = self._state()
        return state

    @property
    def seed(self) -> int:
        """A 32-bit seed derived from the run's seed, the client's name and the round.

        The coordinator can compute it, so use secret_seed for privacy noise.
        """
        return derive(self.config.seed, self.client, self.round)

    @property
    def secret_seed(self) -> int:
        """A 256-bit seed that only this client knows, for np.random.default_rng.

        Every task has a new one, except that a secure sum can be repeated after a crash: there,
        a task with the same round, settings and parameters has the same seed. With
        Client.run(state=...), this also holds after a restart.
        """
        return self._secret()

    @property
    def rows(self) -> Rows:
        """The data passed as Client(data=...), prepared as the run file's data.prepare specifies.

        Raises:
            ValueError: If the client has no data, or the data cannot be read.
        """
        if self._rows is None:
            raise ValueError("task.rows is not available; pass data=... to parley.Client")
        return self._rows()

    @property
    def cancelled(self) -> bool:
        """True if the result is no longer needed, so the function may return early."""
        return self._cancelled.is_set()

    def check(self) -> None:
        """Raise Cancelled if the result is no longer needed. Cheap enough for every step."""
        if self.cancelled:
            raise Cancelled("the task was cancelled")

    def progress(self, fraction: SupportsFloat) -> None:
        """Report the completed fraction of the task, from 0 to 1.

        The value is sent with the next heartbeat. This is cheap enough for every step.
        """
        done = float(fraction)
        if not 0 <= done <= 1:
            raise ValueError(f"task.progress() needs a fraction from 0 to 1, got {fraction}")
        self._tell(done)


def _new_secret() -> Callable[[], int]:
    return functools.cache(lambda: Secret(secrets.randbits(256)))


@dataclass(frozen=True)
class Update:
    """The result of a client's train function.

    Attributes:
        parameters: The trained parameters, with the same names and shapes as those received.
        examples: Number of training examples, which is the update's weight in the average.
            Must be positive.
        metrics: Numbers by name. The run records their weighted means over the clients. NaN
            and infinite values are dropped with a warning.
        local_steps: Number of local steps taken. Optional.
        step_size: Size of those steps. Required only if task.correction was applied.
    """

    parameters: Mapping[str, Any]
    examples: SupportsFloat
    metrics: Mapping[str, SupportsFloat] = field(default_factory=dict)
    local_steps: SupportsInt = 0
    step_size: SupportsFloat = 0


@dataclass(frozen=True)
class Evaluation:
    """The result of a client's evaluate function.

    Attributes:
        examples: Number of examples evaluated. If 0, the client is excluded from the run's
            evaluations.
        metrics: Means over those examples, by name. Reports and stop conditions use "loss",
            "accuracy" and the other measures of the run file's `stop`, such as "auc". Any
            other metric is recorded under its name.
    """

    examples: SupportsFloat
    metrics: Mapping[str, SupportsFloat]


# As kFinalLoss in common/model/shared_loss.h.
FINAL_LOSS = "final_loss"
CLASS_CORRELATION = "class_correlation"
_REGRESSION_MEANS = ("target_mean", "target_square", "squared_error")


def class_correlation(risks: Array, classes: Array) -> dict[str, float]:
    """Answers the task of that name in common/model/shared_loss.h, if there are two classes."""
    if classes.min() == classes.max() or not np.isfinite(risks).all():
        return {}
    return {CLASS_CORRELATION: float(np.corrcoef(risks, classes)[0, 1]) if np.ptp(risks) else 0,
            "class_gap": float(risks[classes > 0].mean() - risks[classes == 0].mean())}


def regression_means(predictions: Array, targets: Array) -> dict[str, float]:
    """Returns the metrics from which the coordinator gets the R² of a run's last model."""
    targets = np.asarray(targets, float)
    values = (targets, targets ** 2, (predictions - targets) ** 2)
    return {name: float(np.mean(each)) for name, each in zip(_REGRESSION_MEANS, values)}

Train = Callable[[Parameters, Task], Update]
Evaluate = Callable[[Parameters, Task], Evaluation]


def protects_rows(config: Any) -> bool:
    """Returns whether the run has differential privacy for rows or persons."""
    privacy = config.privacy
    return bool(privacy.HasField("dp") and privacy.dp.unit != privacy.dp.CLIENT)


def aims_at_pooled(config: Any) -> bool:
    """Returns whether the run should end at the pooled model. Others follow their papers."""
    return bool(config.aggregation.HasField("pooled") or config.equal_steps
                or config.gossip.weights == config.gossip.ROWS)


class Request(NamedTuple):
    """The parts of a Task that change from call to call."""

    round: int
    client: str
    values: Mapping[str, float]
    cancelled: threading.Event
    progress: Callable[[float], None]
    state_round: int = 0
    keep_state_rounds: Collection[int] = ()
    predict: Optional[Callable[[Array], None]] = None
    shift: Optional[Shift] = None
    min_rows: int = 1


@dataclass(frozen=True)
class Workbench:
    """What stays with a client from task to task."""

    train: Optional[Train]
    evaluate: Optional[Evaluate]
    initial: Optional[Mapping[str, Any]]  # the client's own model, as it began
    spec: Spec = Spec("float32", ())
    config: Any = None
    local: Parameters = field(default_factory=dict)  # LOCAL tensors, as trained last
    types: Mapping[str, np.dtype[Any]] = field(default_factory=dict)  # types_of the run
    part: tuple[int, int] = (0, 1)  # which of how many
    data: Optional[OwnData] = None
    rows: Optional[Callable[[], Rows]] = None  # of data, for this run
    check: Optional[Callable[[Any], None]] = None  # raises ValueError to refuse a run file
    # Returns the client's model for a run with these tensors, in place of `initial`.
    select: Optional[Callable[[Collection[str]], Mapping[str, Any]]] = None
    state: TaskState = field(default_factory=TaskState)
    # Takes the place of train and evaluate if the run protects rows (see _private.py).
    private: Optional[Callable[[Parameters, Task], Mapping[str, Any]]] = None
    # Whether `train` only measures the "loss" on its rows if task.values has FINAL_LOSS.
    has_final_loss: bool = False

    def adopt(self, spec: Spec, config: Any, state_folder: str = "") -> Workbench:
        """For a run. Refused: its model is not this client's. ValueError: its settings
        do not suit this client."""
        names, initial = [tensor.name for tensor in spec.tensors], self.initial
        if initial is not None and protects_rows(config):  # Buffers do not travel.
            initial = {name: initial[name] for name in names if name in initial}
        elif self.select is not None:
            initial = self.select([name for name in names if not is_moment(name)])
        if initial is not None:  # Whether the moments travel is up to the run.
            weights = without_moments(initial)
            initial = weights | {name: weights[weight_of(name)] for name in names
                                 if is_moment(name) and weight_of(name) in weights}
        if initial is not None and (wrong := spec.difference(initial)):
            raise Refused(f"this client's model does not match the run's model: {wrong}")
        check_exact(initial or {}, spec.dtype)
        local = {}
        for tensor in spec.tensors:
            if tensor.merge == "local":
                begin = None if initial is None else initial[tensor.name]
                local[tensor.name] = (np.zeros(tensor.shape, spec.dtype) if begin is None
                                      else np.array(begin, spec.dtype))
        if self.check is not None:
            self.check(config)
        rows = None if self.data is None else functools.cache(
            functools.partial(self.data.rows, config))
        return dataclasses.replace(self, spec=spec, config=config, local=local,
                                   types=types_of(config), rows=rows, state=TaskState(state_folder))

    def given(self, tensor: Tensor, values: Array) -> Array:
        """As the user's functions get them: of the type that the run's start had."""
        dtype = self.types.get(tensor.name)
        return values if dtype is None else cast(values, dtype)

    def run_evaluate(self, parameters: Parameters, request: Request) -> dict[str, Any]:
        """Calls the evaluate function, and returns the fields of a BridgeResult. Raises NoRows,
        the function's exception, or an error that says what is wrong with its result."""
        assert self.evaluate is not None
        with self.state.use(None) as state:
            told = self.evaluate(without_moments(parameters),
                                 self._task("evaluate", request, parameters, None, state))
            _expect(told, Evaluation, "evaluate")
            if float(told.examples) == 0:
                raise NoRows("this client has no rows to evaluate on")
            return _result(told.examples, told.metrics)

    def run_final_loss(self, parameters: Parameters, request: Request) -> dict[str, Any]:
        """The same for the loss of a run's last model on the training rows."""
        if self.train is None or not self.has_final_loss:
            raise NoRows
        with self.state.use(None) as state:
            told = self.train(parameters, self._task("evaluate", request, parameters, None, state))
        if CLASS_CORRELATION in request.values:
            return _result(told.examples, told.metrics)
        if "loss" not in told.metrics:
            raise NoRows
        loss = float(told.metrics["loss"])
        if not math.isfinite(loss):
            raise DivergenceError(f"the loss of the last model is {loss}; try a smaller step size")
        means = {name: told.metrics[name] for name in _REGRESSION_MEANS if name in told.metrics}
        return _result(told.examples, {FINAL_LOSS: loss} | means)

    def run_train(self, parameters: Parameters, request: Request,
                  correction: Parameters | None = None) -> tuple[dict[str, Any], Parameters]:
        """The same for the train function. Also returns its tensors, in the run's precision."""
        assert self.train is not None
        checkpoints = request.keep_state_rounds if self.config.HasField("gossip") else None
        with self.state.use(request.round, checkpoints) as state:
            task = self._task("train", request, parameters, correction, state)
            update = self.train(parameters, task)
            task.check()
            _expect(update, Update, "train")
            result = _result(update.examples, update.metrics)
            result.update(local_steps=int(update.local_steps), step_size=float(update.step_size),
                          state_lost=task._rounds.lost)
            if task._rounds.took_shift:
                result.update(took_shift=True, classifies=task._rounds.classifies)
            if correction is not None and not (result["local_steps"] > 0 < result["step_size"]):
                raise ValueError("in a run with aggregation.scaffold, train must apply "
                                 "task.correction, and report local_steps and step_size")
            if self.config.aggregation.HasField("fed_nova") and result["local_steps"] < 1:
                raise ValueError("in a run with aggregation.fed_nova, train must report "
                                 "local_steps")
            # A function of one's own need not know of the moments.
            moments = {name: values for name, values in parameters.items() if is_moment(name)}
            return result, self._checked({**moments, **update.parameters})

    def _task(self, kind: str, request: Request, parameters: Parameters,
              correction: Parameters | None, state: Callable[[], dict[str, Any]]) -> Task:
        added = request.shift.tensors if request.shift else correction
        secret = (self._repeatable_secret(kind, request, parameters, added or {})
                  if self.config.privacy.HasField("secure_sum") else _new_secret())
        task = Task(request.round, request.client, request.values, self.config, request.cancelled,
                    request.progress, *self.part, self.rows, correction, state, secret, None,
                    self.state,
                    StateRounds(request.state_round, request.keep_state_rounds, request.shift),
                    request.predict, request.min_rows)
        task.check()
        return task

    def _repeatable_secret(self, kind: str, request: Request,
                           *payloads: Parameters) -> Callable[[], int]:
        # The seed depends on all that the coordinator chooses. Otherwise it could get two
        # different results with the same noise, and subtract them.
        config = _proto.RunConfig.FromString(self.config.SerializeToString())
        config.ClearField("stop")  # A resumed run may have more rounds.
        digest = hashlib.sha256(repr((
            kind, request.round, request.client, sorted(request.values.items()),
            config.SerializeToString(deterministic=True))).encode())
        for payload in payloads:
            for values in payload.values():
                digest.update(np.ascontiguousarray(values).data)
        return lambda: Secret.of(self.state.secret() + digest.digest())

    def _checked(self, trained: Mapping[str, Any]) -> Parameters:
        if wrong := self.spec.difference(trained):
            raise ValueError(f"train returned parameters that do not match the model: {wrong}")
        check_exact(trained, self.spec.dtype)
        new = {name: np.asarray(values, self.spec.dtype) for name, values in trained.items()}
        for name, values in new.items():
            with np.errstate(all="ignore"):  # The sum is the faster test, but may overflow.
                finite = np.isfinite(values.sum()) or np.isfinite(values).all()
            if not finite:
                raise DivergenceError(f"training diverged: {name} contains NaN or infinite "
                                      "values; try a smaller step size")
        return new


class Job:
    """sink() and a download, then work() once, then source() as often as needed."""

    def __init__(self, task: Any, bench: Workbench) -> None:
        self.task = task
        self.name = task.task  # by which its transfers go
        self.cancelled = threading.Event()
        self.chunks = 0  # moved by the task's transfers
        self.fraction: float | None = None  # of the work, while the function says so
        self._bench = bench
        self._sink: Sink | None = None
        self._update = b""

    def sink(self) -> Sink:
        """The same one again when a download is gone on with. WireError."""
        if self._sink is None:
            self._sink = Sink(self._bench.spec.travelling, self.task.payloads)
        return self._sink

    def source(self, header: Any, offset: int) -> Iterator[Any]:
        for chunk in chunks(header, self._update, offset):
            yield chunk
            self.chunks += 1

    def work(self) -> Any:
        """An UpdateReady without task and version; or what the user's function
        raised, or that it gave back what cannot be."""
        assert self._sink is not None
        base, self._sink = self._sink.values, None
        request = Request(self.task.task.round, self.task.task.client, dict(self.task.values),
                          self.cancelled, lambda fraction: setattr(self, "fraction", fraction),
                          self.task.state_round, self.task.keep_state_rounds)
        if self.task.kind == _proto.EVALUATE:
            return _ready(self._bench.run_evaluate(self._parameters(base), request))
        encoding = self.task.update_encoding
        size = number_size(encoding)
        result, trained = self._bench.run_train(self._parameters(base), request)
        ready = _ready(result)
        change = self._change(base, trained)
        if (request.round % 16 == 0 or 16 % request.round == 0) and change.any():  # fingerprint.h
            ready.fingerprint = xxhash.xxh3_64_intdigest(change.data)
        self._update = encode(change, encoding)
        payload = ready.payloads.add()
        payload.CopyFrom(self.task.payloads[0])  # its name, spec and hash
        if payload.spec.ByteSize() > MAX_SPEC_BYTES:
            payload.ClearField("spec")
        payload.encoding = encoding
        payload.bytes = payload.elements * size
        return ready

    def _parameters(self, base: Array) -> Parameters:
        """All tensors in the spec's order: copies, the user's to change."""
        travelled = self._bench.spec.travelling.split(base.copy())
        return {tensor.name: self._bench.given(
                    tensor, self._bench.local[tensor.name].copy()
                    if tensor.merge == "local" else travelled[tensor.name])
                for tensor in self._bench.spec.tensors}

    def _change(self, base: Array, new: Parameters) -> Array:
        """New minus old; the new value itself of COPY tensors."""
        spec = self._bench.spec
        change = np.empty_like(base)
        old, out = spec.travelling.split(base), spec.travelling.split(change)
        for tensor in spec.tensors:
            name = tensor.name
            if tensor.merge == "mean":
                # From what it got, which may be coarser than what the run has.
                np.subtract(new[name], self._bench.given(tensor, old[name]), out=out[name])
            elif tensor.merge == "copy":
                out[name][...] = new[name]
            else:
                self._bench.local[name] = new[name].copy()
        return change


def _expect(given: Any, kind: type, function: str) -> None:
    if not isinstance(given, kind):
        raise TypeError(f"{function} must return a parley.{kind.__name__}, "
                        f"not {type(given).__name__}")


def _ready(result: Mapping[str, Any]) -> Any:
    return _proto.UpdateReady(weight=result["examples"], scalars=result["metrics"],
                              local_steps=result.get("local_steps", 0),
                              state_lost=result.get("state_lost", False))


def _result(examples: SupportsFloat, metrics: Mapping[str, SupportsFloat]) -> dict[str, Any]:
    weight = float(examples)
    if not (math.isfinite(weight) and weight > 0):
        raise ValueError(f"examples is {examples}; it must be the number of rows that were used "
                         "for training or evaluation, and greater than 0")
    scalars = {}
    for name, given in metrics.items():
        if not isinstance(name, str):
            raise TypeError(f"a metric is named {name!r:.60}; names must be strings")
        try:
            value = float(given)
        except (TypeError, ValueError, RuntimeError):  # the last is PyTorch's
            raise TypeError(f"the metric {name} is {given!r:.60}, of type "
                            f"{type(given).__name__}; it must be a number") from None
        if math.isfinite(value):
            scalars[name] = value
        else:
            _log.warning("ignoring the metric %s because its value is %s", name, value)
    return {"examples": weight, "metrics": scalars}
