"""Made-up patients of four sites, for newton_test.py and newton_expected.py."""

import csv
import math
import random

SITES = ["east", "north", "south", "west"]


def patients(seed=1, rows=400):
    """Uses only random(), whose sequence is the same in every version of Python."""
    uniform = random.Random(seed).random
    table = []
    for i in range(rows):
        site = min(int(uniform() * 5), 3)
        age, dose = 30 + int(uniform() * 55) + 3 * site, round(500 * uniform() ** 2, 1)
        group = "bbbacc"[int(uniform() * 6)]
        score = (0.03 * (age - 60) + 0.002 * dose + {"a": 0.5, "b": 0, "c": -0.6}[group]
                 + 0.3 * site - 0.7)
        years = round(1000 + 90000 * uniform())
        days, censored = (-10 * math.log(1 - uniform()) / rate for rate in (math.exp(score), 0.6))
        table.append({
            "site": SITES[site], "age": age, "dose": dose, "group": group,
            "ill": "sick" if uniform() < 1 / (1 + math.exp(-score)) else "fine",
            # The offset would cancel most digits of a variance from sums of squares.
            "value": round(1e7 + score + uniform() + uniform(), 3),
            "cases": sum(uniform() < years * 1e-6 * math.exp(score) for _ in range(30)),
            "years": years, "died": int(days < censored), "days": int(min(days, censored)),
            "gappy": "" if i % 9 == 0 else group})
    return table


def write(path, table):
    with open(path, "w", newline="") as file:
        writer = csv.DictWriter(file, list(table[0]))
        writer.writeheader()
        writer.writerows(table)
