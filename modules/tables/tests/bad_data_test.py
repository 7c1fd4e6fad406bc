#!/usr/bin/python3
"""Strong signs of bad data stop fits, Table 1 and predictions, and clean data passes in silence.

usage: bad_data_test.py BIN_DIR
"""

import datetime
import math
import pathlib
import random
import statistics
import sys
import unittest
from collections.abc import Callable
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests/support"))
from guards import GuardTest  # noqa: E402

Row = dict[str, Any]
Change = Callable[[Row, int], Any]
FORMULA = "y~age+marker+sbp+heat+cost+seen+sex+stage"
SITES = "a.csv b.csv c.csv"


def patients(seed: int, count: int, **changes: Change) -> list[Row]:
    """Each change computes a column from the row and its number."""
    draw = random.Random(seed)
    rows = []
    for i in range(count):
        seen = datetime.date(2020, 1, 1) + datetime.timedelta(draw.randrange(900))
        row = {"age": draw.randint(30, 85), "marker": round(math.exp(draw.gauss(0, 0.3)), 2),
               "sbp": round(draw.gauss(130, 15)), "heat": round(draw.gauss(37, 0.5), 1),
               "cost": round(math.exp(draw.gauss(7, 0.8))), "seen": seen, "sex": draw.choice("FM"),
               "stage": draw.choice(["I", "II", "III", "IV"]), "y": round(draw.gauss(0, 1), 4)}
        rows.append(row | {name: change(row, i) for name, change in changes.items()})
    return rows


def sometimes(column: str, value: Any, every: int = 10) -> dict[str, Change]:
    return {column: lambda row, i: value if i % every == 1 else row[column]}


def converted(column: str, convert: Callable[[Any], Any]) -> dict[str, Change]:
    return {column: lambda row, _: convert(row[column])}


SERIALS = converted("seen", lambda day: (day - datetime.date(1899, 12, 30)).days)
MICROMOLES = converted("marker", lambda x: round(88.4 * x))
FAHRENHEIT = converted("heat", lambda x: round(1.8 * x + 32, 1))
ARABIC = converted("stage", {"I": 1, "II": 2, "III": 3, "IV": 4}.get)
# Each fault with the advice that it must get.
FAULTS = [
    (sometimes("marker", -99), "replace=marker:-99=NA"),
    (sometimes("sex", -99), "replace=sex:-99=NA"),
    (sometimes("sbp", 0, 100), "replace=sbp:0=NA"),
    (sometimes("seen", "1899-12-30"), "replace=seen:1899-12-30=NA"),
    (sometimes("seen", "1900-01-00"), "replace=seen:"),
    (sometimes("seen", 0), "replace=seen:0=NA"),
    (sometimes("seen", 43900), "serial numbers"),
    (converted("cost", lambda x: f"{x:,}".replace(",", ".")), "separate thousands"),
    (SERIALS, "serial numbers"),
    (MICROMOLES, "scale=marker:"),
    (FAHRENHEIT, "(°F - 32) / 1.8"),
    (ARABIC, "replace=stage:")]


class BadData(GuardTest):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def save(self, name: str, rows: list[Row]) -> None:
        lines = [rows[0], *(row.values() for row in rows)]
        self.write(name, "".join(",".join(map(str, line)) + "\n" for line in lines))

    def sites(self, **changes: Change) -> None:
        """Only the last site has the changes. It is larger than the others together."""
        self.save("a.csv", patients(1, 120))
        self.save("b.csv", patients(2, 120))
        self.save("c.csv", patients(3, 300, **changes))

    def parley(self, command: str, code: int = 0) -> str:
        done = self.call(f"parley {command}")
        self.assertEqual(done.returncode, code, done.stdout)
        return " ".join(done.stdout.split())

    def test_faults_stop_a_fit_and_a_table(self) -> None:
        for changes, advice in FAULTS:
            self.sites(**changes)
            for command in (f"fit {FORMULA}", "describe"):
                for flag in ("", "--secure-sum"):
                    with self.subTest(advice=advice, command=command, flag=flag):
                        self.assertIn(advice, self.parley(f"{command} {SITES} {flag}", 1))

    def test_a_unit_shows_through_a_logarithm_and_a_code_through_a_factor(self) -> None:
        self.sites(**MICROMOLES)
        self.assertIn("different units", self.parley(f"fit y~log(marker) {SITES}", 1))
        self.save("a.csv", patients(1, 200, ward=lambda _, i: [1, 2, 3, -99][i % 4]))
        self.assertIn("replace=ward:-99=NA", self.parley("fit y~factor(ward) a.csv", 1))

    def test_faults_stop_every_kind_of_prediction(self) -> None:
        self.sites()
        self.parley(f"fit {FORMULA} {SITES} --dir fit")
        for changes, advice in FAULTS:
            self.save("new.csv", patients(4, 300, **changes))
            for command in ("predict fit new.csv", "predict fit new.csv --type link",
                            "evaluate fit new.csv", "validate fit new.csv"):
                with self.subTest(advice=advice, command=command):
                    said = self.parley(command, 1)
                    self.assertIn(advice, said)
                    self.assertNotIn("prediction", said)
        self.save("new.csv", patients(4, 3, **MICROMOLES))
        self.assertIn("confirm=marker", self.parley("predict fit new.csv", 1))
        self.parley("predict fit csv:new.csv,confirm=marker")
        self.parley("predict fit csv:new.csv,scale=marker:1/88.4")

    def test_unusual_rows_and_unknown_outcomes_are_predicted(self) -> None:
        self.sites()
        self.parley(f"fit {FORMULA} {SITES} --dir fit")
        unusual = {"age": 99, "marker": 7.5, "sbp": 250, "heat": 41.5, "seen": "2031-01-05"}
        rows = patients(4, 200, **sometimes("y", -99))
        for new in ([rows[0] | unusual], [row | unusual for row in rows[:3]] + rows):
            self.save("new.csv", new)
            for flag in ("", "--type response"):
                said = self.parley(f"predict fit new.csv --alone {flag}")
                self.assertEqual(len(said.partition("prediction")[2].split()), len(new))

    def test_the_training_rows_are_not_far_from_themselves(self) -> None:
        self.save("a.csv", patients(1, 2000, **sometimes("cost", 150_000, 2000)))
        self.parley("fit y~cost a.csv --dir fit")
        self.assertNotIn("cost", self.parley("evaluate fit a.csv"))

    def test_the_odd_site_is_named_even_if_it_is_the_largest(self) -> None:
        for changes in (MICROMOLES, ARABIC, converted("sex", str.lower),
                        converted("sex", {"F": "W", "M": "M"}.get)):
            self.sites(**changes)
            for command in (f"fit {FORMULA}", "describe"):
                with self.subTest(changes=list(changes), command=command):
                    said = self.parley(f"{command} {SITES}", 1)
                    self.assertRegex(said, r"column \w+ at c ")
                    self.assertNotRegex(said, r"column \w+ at [ab] ")
                    self.assertNotRegex(self.parley(f"{command} {SITES} --secure-sum", 1),
                                        r"\b[ab]\b(:| cannot)")
        self.sites(**{name: lambda row, _, name=name: 1000 * row[name]
                      for name in ("age", "marker", "sbp")})
        self.assertIn("as large at c as at a", self.parley(f"fit y~age+marker+sbp {SITES}", 1))

    def test_sites_that_merely_differ_cause_no_warning(self) -> None:
        draw = random.Random(5)
        for seed, (site, towns) in enumerate({"a": ["Bonn", "Essen", "Hamm"],
                                              "b": ["Kiel", "Ulm", "Mainz"],
                                              "c": ["Jena", "Gera", "Suhl"]}.items()):
            diagnoses = ["asthma", "copd", "sepsis" if site == "c" else "flu"]
            self.save(f"{site}.csv", patients(
                seed, 240, town=lambda *_: draw.choice(towns),
                diagnosis=lambda *_: draw.choice(diagnoses),
                packs=lambda *_: 0 if draw.random() < 0.4 else round(draw.uniform(18, 42), 1)))
        for command in ("fit y~town+diagnosis+packs", "describe"):
            for flag in ("", "--secure-sum"):
                self.assertNotIn("column ", self.parley(f"{command} {SITES} {flag}"))

    def test_no_among_other_words_is_no_number(self) -> None:
        self.save("a.csv", patients(1, 90, view=lambda _, i: ["No", "No", "Good"][i % 3]))
        self.assertNotIn("warning", self.parley("data a.csv"))

    def test_only_the_cholesterol_of_the_heart_data_is_doubted(self) -> None:
        files = sorted(ROOT.glob("examples/data/heart/*.csv"))
        self.assertIn("replace=chol:0=NA", self.parley(f"describe {' '.join(map(str, files))}", 1))
        self.parley("describe " + " ".join(f"csv:{file},replace=chol:0=NA" for file in files))

    def test_rows_of_means_and_counts_are_no_patients(self) -> None:
        columns = ("age", "marker", "heat", "y")
        for count in (60, 3000):
            rows = [{"name": f"P{i}"} | {name: row[name] for name in columns}
                    for i, row in enumerate(patients(1, count))]
            means = {name: statistics.mean(row[name] for row in rows) for name in columns}
            for last in (means, {name: f"{x:.2f}" for name, x in means.items()},
                         dict.fromkeys(columns, count)):
                with self.subTest(count=count, last=last):
                    self.save("t.csv", [*rows, {"name": "Summary"} | last])
                    self.assertIn("totals=yes", self.parley("fit y~age t.csv", 1))
                    self.assertIn(f": {count} rows", self.parley("data csv:t.csv,totals=yes"))


if __name__ == "__main__":
    unittest.main()
