"""Runs a client's functions behind parley-client, which does everything else."""

from __future__ import annotations

import functools
import queue
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import numpy as np

from ._bridge import Bridge, Call, describe
from ._dial import Dismissed, Mismatch, Refused, Unreachable
from ._job import (CLASS_CORRELATION, FINAL_LOSS, DivergenceError, NoRows, Request, Shift,
                   Workbench)
from ._patience import Patience
from ._private import count_units, work_on_units
from ._shared_memory import Loan, store
from ._unknown_fields import config_refusal
from ._wire import Array, Parameters, Spec

_USAGE_ERROR = 2  # an exit code
_UNAVAILABLE = 14  # a status code


class NativeSession:
    """One parley-client process. Call run() once; stop() may be called from any thread."""

    def __init__(self, bench: Workbench, words: Sequence[str], retries: int | None) -> None:
        self._bench, self._words = bench, words
        self._runs: dict[int, Workbench] = {}
        self._patience = Patience(retries)
        self._bridge: Bridge | None = None
        self._stop_reason: str | None = None
        self._discreet = False  # A run has privacy.dp, so no error's text may leave the site.
        self._refusal = ""  # why the client last refused to count its units

    def run(self) -> None:
        """Answers the program's calls on this thread until the program ends."""
        calls: queue.SimpleQueue[Call | None] = queue.SimpleQueue()
        with Bridge(self._words, calls.put, self._patience.cancelled) as bridge:
            self._bridge = bridge
            if self._stop_reason is not None:
                bridge.stop(self._stop_reason)
            try:
                while (call := calls.get()) is not None:
                    self._answer(call)
            except BaseException:
                if self._discreet:
                    bridge.stop("the script has ended; with privacy.dp, the reason is only in "
                                "its own log")
                raise
            code = bridge.wait()
        if bridge.status is None:
            if self._stop_reason is not None or (code == 0 and not bridge.output()):
                return  # It was stopped, and did not wait for a function to end.
            if code in (0, _USAGE_ERROR):  # All codes are 0 if SIGCHLD is ignored.
                raise ValueError(bridge.output())
            raise RuntimeError(bridge.describe_end())
        if bridge.status.code == 0:
            return
        if bridge.status.code == _UNAVAILABLE:
            raise Unreachable(bridge.status.message)
        if self._refusal and bridge.status.dismissed:  # The coordinator's echo.
            raise Refused(self._refusal)
        kind = Dismissed if bridge.status.dismissed else Refused
        refused = kind(bridge.status.message.replace("--max-model-bytes", "max_model_bytes"))
        if self._patience.failure is not None:  # the cause, which the user can fix
            raise self._patience.failure from refused
        raise refused

    def stop(self, reason: str) -> None:
        self._stop_reason = reason
        if self._bridge is not None:
            self._bridge.stop(reason)

    def _answer(self, call: Call) -> None:
        if call.kind == "begin":
            self._begin(call, call.request.begin)
        elif call.kind == "end":
            self._runs.pop(call.request.end.run, None)
        elif call.kind == "count_units":
            self._count(call)
        elif call.kind in ("sum_gradients", "evaluate_units"):
            bench = self._runs[getattr(call.request, call.kind).task.run]
            self._attempt(call, functools.partial(work_on_units, bench, call))
        else:
            self._work(call, getattr(call.request, call.kind))

    def _count(self, call: Call) -> None:
        self._discreet = True
        try:
            if why := config_refusal(call.request.count_units.config):
                raise Refused(why)
            call.result(**count_units(self._bench, call))
        except (Refused, ValueError) as error:
            self._refusal = str(error)
            call.fail(self._refusal)

    def _begin(self, call: Call, begin: Any) -> None:
        self._discreet |= begin.config.privacy.HasField("dp")
        try:
            if why := config_refusal(begin.config):
                raise Refused(why)
            bench = self._bench.adopt(Spec.from_proto(begin.spec), begin.config, begin.state_folder)
        except (Refused, ValueError) as error:
            return call.fail(str(error) or type(error).__name__,
                             mismatch=isinstance(error, Mismatch))
        if call.memory:
            store(call.memory[0], bench.spec, bench.local)
        bench.local.clear()  # The program keeps them.
        self._runs[begin.run] = bench
        call.result()

    def _work(self, call: Call, task: Any) -> None:
        bench = self._runs[task.run]
        request = Request(task.round, task.client, dict(task.values), call.cancelled, call.progress,
                          task.state_round, task.keep_state_rounds, min_rows=task.min_rows)
        if task.HasField("shift_step_size"):
            request = request._replace(shift=Shift({}, task.shift_step_size))
        work = _train if call.kind == "train" else _evaluate
        # The program's own check is optional, and says nothing about the user's functions.
        self._attempt(call, functools.partial(work, bench, request, call.memory),
                      counts=CLASS_CORRELATION not in task.values)

    def _attempt(self, call: Call, work: Callable[[], Mapping[str, Any]],
                 counts: bool = True) -> None:
        failure = None
        try:
            with self._patience.working():
                ready = work()
        except NoRows:
            call.result()
        except Exception as error:
            cancelled = call.cancelled.is_set()
            call.fail(describe(error), isinstance(error, DivergenceError))
            if cancelled:
                return
            failure = error
        else:
            call.result(**ready)
        if counts:
            self._patience.ended(call.kind, failure)


def _evaluate(bench: Workbench, request: Request, memory: Sequence[int]) -> dict[str, Any]:
    if FINAL_LOSS in request.values:
        with Loan(memory[0], bench.spec, write_through=False) as loan:
            return bench.run_final_loss(_given(bench, loan), request)
    if bench.evaluate is None:  # Gossip peers are asked even so.
        raise NoRows
    predicted: dict[str, int] = {}

    def predict(rows: Array) -> None:
        with open(memory[1], "wb", closefd=False) as file:
            file.seek(0)
            file.write(np.ascontiguousarray(rows, np.float64).data)
        predicted.update(prediction_rows=len(rows), prediction_width=rows.shape[1] - 1)

    if len(memory) > 1:
        request = request._replace(predict=predict)
    with Loan(memory[0], bench.spec, write_through=False) as loan:
        return bench.run_evaluate(_given(bench, loan), request) | predicted


def _train(bench: Workbench, request: Request, memory: Sequence[int]) -> dict[str, Any]:
    correction = _correction(bench, memory[1:])
    if request.shift is not None and correction is not None:
        request = request._replace(shift=request.shift._replace(tensors=correction))
        correction = None
    with Loan(memory[0], bench.spec, write_through=True) as loan:
        ready, changed = _train_in_place(bench, request, loan, correction)
    # Only now, because the function may have kept the arrays that it received.
    store(memory[0], bench.spec, changed)
    return ready


def _train_in_place(bench: Workbench, request: Request, loan: Loan,
                    correction: Parameters | None) -> tuple[dict[str, Any], Parameters]:
    """Returns the answer, and the trained tensors that are not in the shared memory yet."""
    ready, trained = bench.run_train(_given(bench, loan), request, correction)
    shared, changed = loan.tensors(), {}
    for tensor in bench.spec.tensors:
        old, new = shared[tensor.name], trained[tensor.name]
        if tensor.merge == "mean" and tensor.name in bench.types:
            # The function started from a rounded value, and the rounding is not an update.
            changed[tensor.name] = new + (old - bench.given(tensor, old))
        elif not (loan.write_through and _same_memory(old, new)):
            changed[tensor.name] = new
    return ready, changed


def _same_memory(a: Array, b: Array) -> bool:
    return bool(a.ctypes.data == b.ctypes.data and a.strides == b.strides)


def _given(bench: Workbench, loan: Loan) -> Parameters:
    tensors = loan.tensors()
    return {tensor.name: bench.given(tensor, tensors[tensor.name]) for tensor in bench.spec.tensors}


def _correction(bench: Workbench, memory: Sequence[int]) -> Parameters | None:
    if not memory:
        return None
    with Loan(memory[0], bench.spec, write_through=False) as loan:
        return loan.tensors()
