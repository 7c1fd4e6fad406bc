"""What the parts of tests/bench/all share: which programs, how often, and tables."""

from __future__ import annotations

import dataclasses
import pathlib
import statistics
import sys
from collections.abc import Iterable, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests" / "support"))


@dataclasses.dataclass
class Setup:
    builds: dict[str, str]  # Folders of programs: "Parley", and perhaps "before".
    turns: int
    pfl: str | None  # a Python that has it
    flower: str | None  # likewise

    @property
    def bin(self) -> str:
        return self.builds["Parley"]


def row(*cells: object) -> None:
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def head(title: str, *cells: str) -> None:
    print(f"\n{title}\n")
    row(*cells)
    print("|---" * len(cells) + "|")


def ratio(figures: Iterable[float], baselines: Sequence[float]) -> float:
    """The median over turns: each figure is set against the baseline of its own."""
    return statistics.median(x / base for x, base in zip(figures, baselines, strict=True))
