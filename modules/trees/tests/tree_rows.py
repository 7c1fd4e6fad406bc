"""Rows for the tests of boosted trees, with gaps, text and an outcome of each kind."""

from __future__ import annotations

import csv
import pathlib
import random
from collections.abc import Iterable

SITES = ["east", "north", "south", "west"]
COLUMNS = ["age", "dose [mg] <5", "ward", "visits"]
Row = dict[str, object]


def patients(count: int = 600, seed: int = 1) -> list[Row]:
    draw = random.Random(seed)
    rows: list[Row] = []
    for number in range(count):
        site = number % len(SITES)
        age, dose = round(draw.gauss(50 + 5 * site, 12), 1), round(draw.expovariate(0.1), 3)
        ward, visits = draw.choice(["A", "B", 'C "x"', ""]), draw.randrange(6)
        missing = draw.random() < 0.2
        risk = ((age > 55) == (ward == "B")) + (1 if missing else dose / 20) + draw.gauss(0, 0.3)
        rows.append({"site": SITES[site], "age": age, COLUMNS[1]: "" if missing else dose,
                     "ward": ward, "visits": visits, "ill": "yes" if risk > 1.3 else "no",
                     "stage": max(0, min(3, int(risk * 1.5))), "cost": round(3 * risk + 7, 3)})
    return rows


def write(path: pathlib.Path, rows: Iterable[Row]) -> None:
    rows = list(rows)
    with open(path, "w", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]))
        writer.writeheader()
        writer.writerows(rows)
