"""The calls by which parley-client protects rows: BridgeCountUnits and BridgeUnits of bridge.proto.

A unit is what privacy.dp protects: a row, or all rows of one person.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from ._bridge import Call
from ._job import Task, Workbench, protects_rows
from ._shared_memory import Loan, store
from ._wire import Parameters


@dataclasses.dataclass(frozen=True)
class UnitTask(Task):
    """A task about single units, whose result leaves the site only with noise.

    Attributes:
        kind: The name of the call: "count_units", "sum_gradients" or "evaluate_units".
        units: Indices among this client's training units, or among its held-out units.
        clip_norm: The largest norm that one unit's gradient may have in the sum.
    """

    kind: str = "count_units"
    units: Sequence[int] = dataclasses.field(default=(), repr=False)
    clip_norm: float = 0


class PrivateWork(Protocol):
    """What an adapter provides if it can protect rows."""

    def __call__(self, parameters: Parameters, task: Task) -> Mapping[str, Any]:
        """Does a UnitTask, and returns the sums by tensor name, or else the fields of a
        BridgeResult. Counting raises ValueError to refuse the run."""

    def complete_run(self, config: Any, start: Mapping[str, Any] | None
                     ) -> tuple[dict[str, object], Mapping[str, Any] | None]:
        """Returns the settings that a run file lacks, and the part of `start` that travels."""


def count_units(bench: Workbench, call: Call) -> Mapping[str, Any]:
    """Raises ValueError if the client cannot protect its rows in this run."""
    config = call.request.count_units.config
    if bench.private is None or not protects_rows(config):
        raise ValueError("privacy.dp protects rows only in clients from parley.torch.client; any "
                         "other training code needs privacy.dp.unit: CLIENT")
    if bench.check is not None:
        bench.check(config)
    return bench.private({}, UnitTask(0, "", {}, config, call.cancelled, _withhold, *bench.part))


def work_on_units(bench: Workbench, call: Call) -> Mapping[str, Any]:
    """Answers sum_gradients or evaluate_units for a run that has begun."""
    assert bench.private is not None
    asked = getattr(call.request, call.kind)
    task = UnitTask(asked.task.round, asked.task.client, {}, bench.config, call.cancelled,
                    _withhold, *bench.part, kind=call.kind, units=list(asked.units),
                    clip_norm=asked.clip_norm)
    with Loan(call.memory[0], bench.spec, write_through=False) as model:
        result = bench.private(model.tensors(), task)
    if call.kind != "sum_gradients":
        return result
    store(call.memory[1], bench.spec, dict(result))
    return {}


def _withhold(fraction: float) -> None:
    """Progress within a batch would tell its size."""
