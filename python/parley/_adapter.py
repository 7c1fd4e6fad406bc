"""What parley.torch.client and parley.sklearn.client have in common."""

from __future__ import annotations

import numbers
from collections.abc import Collection, Mapping
from typing import Any

from ._client import Client
from ._job import Evaluate, Train


class Adapter(Client):
    """A client that parley.torch.client or parley.sklearn.client created.

    No user code sees the run file, so this client applies or refuses each setting itself.
    """

    def __init__(self, train: Train, evaluate: Evaluate | None, options: Mapping[str, Any], *,
                 sgd: Mapping[str, int] | None = None, layout: Mapping[str, Any] | None = None,
                 **own: Any) -> None:
        """
        options, own: the user's and the adapter's arguments for Client.
        sgd: the values that parley.run uses for fields that `local.sgd` leaves out.
        layout: what the parameters mean, such as the classes. parley.run refuses clients
            that differ in an entry.
        """
        for name in ("data", "target", "features", "check"):
            if name in options:
                raise TypeError(f"the argument {name} is supported only by parley.Client, not by "
                                "parley.torch.client or parley.sklearn.client")
        super().__init__(train, evaluate, **own, **options)
        self.sgd = sgd or {}
        self.layout = layout or {}


def check_epochs(epochs: Any) -> None:
    if not isinstance(epochs, numbers.Integral) or int(epochs) < 1:
        raise ValueError(f"epochs is {epochs!r}; it must be an integer >= 1")


def refuse_unsupported(config: Any, who: str, paths: Collection[str],
                       round_values: Collection[str] = ()) -> None:
    """Raises ValueError if the run sets a field in `paths` or one that no adapter supports,
    or has a round value that is not in `round_values`."""
    for path in (*paths, "data.prepare", "data.held_out_by_column", "data.held_out_by_class",
                 "model.exported", "diagnostics.direction_gap", "gossip"):
        if _is_set(config, path):
            raise ValueError(f"the run file sets {path}, which {who} does not support")
    for value in config.round_values:
        if value.name not in round_values:
            raise ValueError(f'the run file sets "{value.name}" in round_values, which {who} '
                             'does not support')


def require_measures(config: Any, measured: Collection[str]) -> None:
    """Raises ValueError if the run depends on a measure of the clients' that is not in
    `measured`."""
    if config.evaluation.central or not config.evaluation.federated:
        return
    needed = {f"stop.{field.name}": field.name for field, _ in config.stop.ListFields()
              if field.name not in ("rounds", "wall_seconds")}
    if config.checkpoints.best_by:
        measures = config.checkpoints.DESCRIPTOR.fields_by_name["best_by"].enum_type
        if best := measures.values_by_number.get(config.checkpoints.best_by):
            needed["checkpoints.best_by"] = best.name.lower()
    if config.evaluation.measures:
        needed["evaluation.measures"] = "measures other than loss and accuracy"
    for path, name in needed.items():
        if name not in measured:
            raise ValueError(f"the run file's {path} needs {name}, but this client reports only "
                             f"{' and '.join(measured) or 'its number of rows'}")


def _is_set(message: Any, path: str) -> bool:
    for name in path.split("."):
        fields = {field.name: value for field, value in message.ListFields()}
        if name not in fields:
            return False
        message = fields[name]
    return True
