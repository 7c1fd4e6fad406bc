"""What a run measured, round by round."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from ._chart import Lines, charts

Record = dict[str, Any]

# Where the loss and the accuracy of a model stand, the best source first: on the
# test set, else on held-out rows; and as Parley 0.1 called them.
EVALUATIONS = ("test_set", "central", "held_out", "peers", "federated")


class Metrics(list[Record]):
    """The metrics of a run, as a list with one flat dict per round.

    Use plot() to draw them, or to_pandas() to convert them to a DataFrame.
    """

    @property
    def loss(self) -> float | None:
        """The latest evaluation loss. Without one, it is the last model's loss on the training
        rows, or else the clients' own loss in that round, or None."""
        evaluated = self.latest("loss")
        if evaluated is not None or not self:
            return evaluated
        return self[-1].get("metrics.final_loss", self[-1].get("train_loss"))

    @property
    def accuracy(self) -> float | None:
        """The latest evaluation accuracy, or None."""
        return self.latest("accuracy")

    def latest(self, what: str) -> float | None:
        """Return the latest evaluated value of a measure, such as "loss" or "auc", or None."""
        for record in reversed(self):
            for evaluation in EVALUATIONS:
                value = record.get(f"{evaluation}.{what}")
                if value is not None:
                    return float(value)
        return None

    def _quality(self) -> list[str]:
        """Returns the latest loss and accuracy as text, each with two standard deviations of
        its noise if privacy.dp has added any."""
        words = []
        for what, value, form in (("loss", self.loss, ".4g"), ("accuracy", self.accuracy, ".1%")):
            if value is None:
                continue
            noise = next((record.get(f"held_out.{what}_dp_noise") for record in reversed(self)
                          if record.get(f"held_out.{what}") == value
                          and record.get(f"test_set.{what}") is None), None)
            words.append(f"{what} {value:{form}}" + (f" ± {2 * noise:{form}}" if noise else ""))
        return words

    def lines(self, what: str) -> Lines:
        """Return the (round, value) points of a measure, such as "loss", by metric name."""
        lines: Lines = {}
        names = ["train_loss"] * (what == "loss") + [f"{e}.{what}" for e in EVALUATIONS]
        for name in names:
            points = [(record["round"], record[name]) for record in self
                      if record.get(name) is not None]
            # `central` and `federated` repeat what stands under the new names.
            if points and points not in lines.values():
                lines[name] = points
        return lines

    def plot(self, *names: str, ax: Any = None) -> Any:
        """Plot metrics against the round number with matplotlib.

        Args:
            *names: Metrics to plot, such as "metrics.auc". Default: all losses, and all
                accuracies on a second axis on the right.
            ax: The matplotlib Axes to draw on. Default: those of a new figure.

        Returns:
            The Axes.

        Raises:
            KeyError: If no round has one of the named metrics.
        """
        try:
            from matplotlib import pyplot
        except ImportError:
            raise ImportError("plot() needs matplotlib: pip install matplotlib") from None
        if ax is None:
            ax = pyplot.subplots(constrained_layout=True)[1]
        chosen = {name: [(r["round"], r[name]) for r in self if r.get(name) is not None]
                  for name in names}
        if missing := [name for name, points in chosen.items() if not points]:
            known = sorted({key for record in self for key, x in record.items()
                            if isinstance(x, (int, float))})
            raise KeyError(f"unknown metric {', '.join(missing)}; available: {', '.join(known)}")
        drawn = [ax.plot(*zip(*points), label=name)[0]
                 for name, points in (chosen or self.lines("loss")).items()]
        ax.set_xlabel("round")
        ax.xaxis.get_major_locator().set_params(integer=True)
        top = ax
        if not names and (accuracies := self.lines("accuracy")):
            ax.set_ylabel("loss")
            top = ax.twinx()
            top.set_ylabel("accuracy")
            drawn += [top.plot(*zip(*points), "--", color=f"C{len(drawn) + i}", label=name)[0]
                      for i, (name, points) in enumerate(accuracies.items())]
        if drawn:
            top.legend(handles=drawn, loc="center right")
        return ax

    def to_pandas(self) -> Any:
        """Return a pandas.DataFrame with one row per round."""
        try:
            import pandas
        except ImportError:
            raise ImportError("to_pandas() needs pandas: pip install pandas") from None
        return pandas.DataFrame(list(self))

    def chart(self) -> str:
        """Return SVG charts of the losses and accuracies."""
        return charts({what: self.lines(what) for what in ("loss", "accuracy")})

    def _repr_html_(self) -> str | None:
        try:
            return str(self.to_pandas()._repr_html_())
        except ImportError:  # as Python shows a list
            return None


def read_metrics(text: str, name: str) -> Iterator[Record]:
    """Of a metrics.jsonl, whose last line may be being written. ValueError: it is
    damaged."""
    for number, line in enumerate(text.split("\n")[:-1], 1):
        try:
            yield _flat(json.loads(line))
        except ValueError as error:
            raise ValueError(f"{name}, line {number}: {error}") from None


def _flat(record: Record) -> Record:
    flat: Record = {}
    for name, value in record.items():
        if isinstance(value, dict):
            flat.update((f"{name}.{inner}", x) for inner, x in value.items())
        else:
            flat[name] = value
    return flat
