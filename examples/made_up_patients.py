#!/usr/bin/python3
"""Writes four hospitals' made-up patients to CSV files, for docs/hospital-study.md.

The true hazard ratios of death are 1.04 per year of age, 1.8 for smokers and 0.6 for the new
treatment. The true odds ratios of an infection are 1.08 per unit of the body mass index, and for
the new treatment 1 in women and 3 in men.
"""

import csv
import random


def patient(rng: random.Random, mean_age: int) -> dict[str, object]:
    age = round(rng.gauss(mean_age, 12))
    male, smoker, treated = rng.random() < 0.5, rng.random() < 0.3, rng.random() < 0.4
    height, bmi = rng.gauss(1.77 if male else 1.64, 0.07), rng.gauss(27, 4)
    odds = 0.25 * 1.08 ** (bmi - 27) * 3 ** (treated and male)
    hazard = 0.012 * 1.04 ** (age - 60) * 1.8 ** smoker * 0.6 ** treated
    death, last_visit = rng.expovariate(hazard), rng.uniform(24, 72)
    return {"age": age, "sex": "M" if male else "F",
            "smoker": "yes" if smoker else "no", "height": round(height, 2),
            "weight": "" if rng.random() < 0.04 else round(bmi * height ** 2),
            "stage": rng.choices((1, 2, 3, 4), (3, 3, 3, 1))[0],
            "treatment": "new" if treated else "control",
            "infection": int(rng.random() < odds / (1 + odds)),
            "months": round(min(death, last_visit) + 0.1, 1), "died": int(death < last_visit)}


def main() -> None:
    for name, count, mean_age in (("north", 800, 58), ("south", 600, 66), ("east", 500, 61),
                                  ("west", 400, 63)):
        rng = random.Random(name)
        rows = [patient(rng, mean_age) for _ in range(count)]
        with open(f"{name}.csv", "w", newline="") as file:
            writer = csv.DictWriter(file, rows[0], lineterminator="\n")
            writer.writeheader()
            writer.writerows(rows)


if __name__ == "__main__":
    main()
