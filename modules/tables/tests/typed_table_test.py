#!/usr/bin/python3
"""Generates tables from seeds, and requires the same types and rows in all commands.

usage: typed_table_test.py BIN_DIR
"""

from __future__ import annotations

import csv
import datetime
import json
import pathlib
import random
import re
import subprocess
import sys
import unittest
from typing import Any, Iterator

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from guards import GuardTest  # noqa: E402

SEEDS = range(8)
HEADER = ["patient", "age", "dose", "seen", "smoker", "postcode", "town", "stay"]
FEATURES = HEADER[1:-1]
TOWNS = ["Gdańsk", "Radom", "Łódź"]
CODES = ["0420", "1100", "1200"]
EPOCH = datetime.date(1970, 1, 1)


class Table:
    """Patients, and one of the ways in which an export could write them."""

    def __init__(self, seed: int) -> None:
        draw = random.Random(seed)
        count = draw.choice([150, 900, 2500])
        # The first leading zero may come after the rows from which the layout is found.
        first_zero = 1500 if count > 1500 else 0
        self.rows: list[list[Any]] = [
            [f"P{i}", draw.randrange(30, 90), round(draw.uniform(1, 9), 2),
             EPOCH + datetime.timedelta(draw.randrange(18000, 19000)), draw.random() < 0.3,
             draw.choice(CODES[i < first_zero:]), draw.choice(TOWNS), draw.randrange(1, 30)]
            for i in range(count)]
        self.separator = draw.choice(",;\t")
        self.mark = draw.choice(".,") if self.separator != "," else "."
        self.truths = draw.choice([("FALSE", "TRUE"), ("false", "true"), ("False", "True")])
        self.dates = draw.choice(["%Y-%m-%d", "%d %b %Y"])
        self.encoding = draw.choice(["utf-8", "utf-8-sig", "utf-16", "windows-1250"])
        cut = draw.randrange(50, count - 50)
        above, below = self.rows[:cut], self.rows[cut:]
        subtotals = self.totals("Oddział A", above, "")
        between: list[list[Any]] = draw.choice([[], [HEADER], [subtotals]])
        # The label of the totals may stand in any column without a sum.
        labels = draw.choice([("Total", ""), ("", "Razem"), ("", "")])
        self.lines = [HEADER, *above, *between, *below,
                      self.totals(labels[0], self.rows, labels[1])]

    @staticmethod
    def totals(patient: str, rows: list[list[Any]], postcode: str) -> list[Any]:
        age, dose, stay = (sum(row[i] for row in rows) for i in (1, 2, 7))
        return [patient, age, round(dose, 2), "", "", postcode, "", stay]

    def field(self, value: Any) -> str:
        if isinstance(value, bool):
            return self.truths[value]
        if isinstance(value, datetime.date):
            return value.strftime(self.dates)
        return str(value).replace(".", self.mark)

    def save(self, path: pathlib.Path) -> None:
        text = "".join(self.separator.join(map(self.field, line)) + "\n" for line in self.lines)
        path.write_bytes(text.encode(self.encoding))

    def stated_encoding(self) -> str:
        return self.encoding if self.encoding == "windows-1250" else ""

    def design(self) -> Any:
        return np.array([[1, age, dose, (seen - EPOCH).days - 18500, smoker,
                          *(postcode == code for code in CODES[1:]),
                          *(town == name for name in TOWNS[1:])]
                         for _, age, dose, seen, smoker, postcode, town, _ in self.rows], float)

    def least_squares(self) -> Any:
        return np.linalg.lstsq(self.design(), [row[-1] for row in self.rows], rcond=None)[0]


class TypedTable(GuardTest):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def tables(self) -> Iterator[tuple[int, Table, str]]:
        """Writes each table to t.csv, and yields it with its seed and its data source."""
        for seed in SEEDS:
            table = Table(seed)
            table.save(self.cwd / "t.csv")
            encoding = table.stated_encoding()
            yield seed, table, "csv:t.csv,ignore=patient" + (encoding and f",encoding={encoding}")

    def parley(self, *words: str) -> str:
        done = subprocess.run([self.bin / "parley", *words], cwd=self.cwd, encoding="utf-8",
                              capture_output=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def assert_predicts(self, table: Table, model: str, source: str, *flags: str) -> None:
        lines = self.parley("predict", model, source, "--alone", *flags).replace(",", ".").split()
        np.testing.assert_allclose(np.array(lines[1:], dtype=float),
                                   table.design() @ table.least_squares(), rtol=1e-5)

    def test_data_and_describe(self) -> None:
        for seed, table, source in self.tables():
            with self.subTest(seed=seed):
                profile = self.parley("data", source)
                self.assertIn(f": {len(table.rows)} rows", profile)
                self.assertEqual(
                    [re.findall(rf"(?m)^# {name} +(\w+)", profile) for name in FEATURES],
                    [["numbers"], ["numbers"], ["dates"], ["boolean"], ["text"], ["text"]])
                described = self.parley("describe", source)
                self.assertIn("of totals", described)
                means = re.findall(r"mean \(SD\) +(\S+)", described)
                np.testing.assert_allclose(np.array(means[:2], dtype=float),
                                           table.design()[:, 1:3].mean(axis=0), atol=0.05)
                self.assertRegex(means[2], r"^20\d\d-\d\d-\d\d")
                for column, level in ((4, True), (5, "0420"), (6, "Łódź")):
                    rows = sum(row[column] == level for row in table.rows)
                    self.assertRegex(described, rf"{table.field(level)} +{rows} ")

    def test_fit_and_predict(self) -> None:
        for seed, table, source in self.tables():
            with self.subTest(seed=seed):
                fit = json.loads(self.parley("fit", "stay ~ " + " + ".join(FEATURES), source,
                                             "--dir", f"fit{seed}", "--json").splitlines()[-1])
                self.assertEqual(fit["rows"], len(table.rows))
                slopes = [term["coefficient"] for term in fit["terms"]
                          if "intercept" not in term["name"].lower()]
                np.testing.assert_allclose(slopes, table.least_squares()[1:], rtol=1e-6)
                self.assert_predicts(table, f"fit{seed}", source)
                self.assert_predicts(table, f"fit{seed}", source, "--type", "response")

    def test_training_and_predict(self) -> None:
        for seed, table, source in self.tables():
            with self.subTest(seed=seed):
                encoding = table.stated_encoding()
                self.write("run.textproto", f"""
                    model {{ linear_regression {{}} }} precision: FLOAT64 start {{ zeros {{}} }}
                    data {{ train {{ csv {{ path: "t.csv" target: "stay" ignore: "patient"
                                         {encoding and f'encoding: "{encoding}"'} }} }}
                           partition {{ parts: 2 }} prepare {{ auto {{}} }} }}
                    local {{ gd {{ steps: 1 }} step_size {{ initial: 0.4 }} }}
                    aggregation {{ momentum {{ momentum: 0.6 }} }} stop {{ rounds: 120 }}""")
                self.parley("simulate", "run.textproto", "--threads", "1", "--dir", f"run{seed}")
                self.assert_predicts(table, f"run{seed}", source)

    def test_sql(self) -> None:
        types = ", ".join(f"typeof(min({name})) AS {name}_type" for name in FEATURES)
        self.write("q.sql", f"SELECT count(*) AS n, sum(dose) AS doses, max(seen) AS latest, "
                            f"min(postcode) AS code, {types} FROM t")
        for seed, table, source in self.tables():
            with self.subTest(seed=seed):
                lines = self.parley("data", "--duckdb", "q.sql", f"t={source}").splitlines()
                count, doses, latest, code, *found = next(csv.reader(lines[-1:]))
                self.assertEqual(int(count), len(table.rows))
                self.assertAlmostEqual(float(doses), sum(row[2] for row in table.rows))
                self.assertEqual(latest, str(max(row[3] for row in table.rows)))
                self.assertEqual(code.lstrip("\u2060"), "0420")
                self.assertEqual([name.split("(")[0] for name in found],
                                 ["INTEGER", "DECIMAL", "DATE", "BOOLEAN", "VARCHAR", "VARCHAR"])


if __name__ == "__main__":
    unittest.main()
