#!/usr/bin/python3
"""Writes four hospitals' made-up patients to CSV files, for docs/hospital-study.md.

The true hazard ratios are 1.04 per year of age, 1.8 for smokers and 0.6 for the new treatment.
"""

import csv
import random


def patient(rng: random.Random, mean_age: int) -> list[object]:
    age = round(rng.gauss(mean_age, 10))
    smoker, treated = rng.random() < 0.3, rng.random() < 0.4
    hazard = 0.012 * 1.04 ** (age - 60) * 1.8 ** smoker * 0.6 ** treated
    death, last_visit = rng.expovariate(hazard), rng.uniform(24, 72)
    return [age, rng.choice("FM"), "yes" if smoker else "no", "new" if treated else "usual",
            round(min(death, last_visit) + 0.1, 1), int(death < last_visit)]


def main() -> None:
    for name, rows, mean_age in (("north", 400, 58), ("south", 300, 66), ("east", 250, 61),
                                 ("west", 150, 63)):
        rng = random.Random(name)
        with open(f"{name}.csv", "w", newline="") as file:
            writer = csv.writer(file, lineterminator="\n")
            writer.writerow(["age", "sex", "smoker", "treatment", "months", "died"])
            writer.writerows(patient(rng, mean_age) for _ in range(rows))


if __name__ == "__main__":
    main()
