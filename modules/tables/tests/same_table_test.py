#!/usr/bin/python3
"""All commands read a file as its owner means it, and refuse data that is evidently wrong.

usage: same_table_test.py BIN_DIR
"""

import math
import pathlib
import random
import re
import subprocess
import sys
import unittest

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from query_sites import QuerySitesCase  # noqa: E402

HEADER = ["patient", "age", "dose", "postcode", "town", "stay"]
TOWNS = ["Gdańsk", "Radom", "Łódź"]
CODES = ["0420", "0431", "1200"]
FORMULA = "stay~age+dose+postcode+town"


def patients(draw, count):
    return [[f"P{i}", draw.randrange(30, 90), round(draw.uniform(1, 9), 2), draw.choice(CODES),
             draw.choice(TOWNS), draw.randrange(1, 20)] for i in range(count)]


def totals(label, rows):
    age, dose, stay = (sum(row[i] for row in rows) for i in (1, 2, 5))
    return [label, age, round(dose, 2), "", "", stay]


def least_squares(rows):
    x = [[1, row[1], row[2], *(row[3] == code for code in CODES[1:]),
          *(row[4] == town for town in TOWNS[1:])] for row in rows]
    x = np.array(x, dtype=float)
    beta = np.linalg.lstsq(x, [row[5] for row in rows], rcond=None)[0]
    return beta, x @ beta


class SameTable(QuerySitesCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def save(self, name, rows, encoding="utf-8", separator=","):
        text = "".join(separator.join(map(str, row)) + "\n" for row in rows)
        (self.cwd / name).write_bytes(text.encode(encoding))

    def terms(self, command):
        return {term["name"]: term["coefficient"] for term in self.lines(command)[-1]["terms"]}

    def test_all_commands_have_the_same_rows_and_types(self):
        for seed in range(8):
            draw = random.Random(seed)
            rows = patients(draw, draw.choice([150, 900, 5000]))
            cut = draw.randrange(50, len(rows) - 50)
            between = draw.choice([[], [HEADER], [totals("Oddział A", rows[:cut])]])
            label = draw.choice(["Total", "Razem", ""])
            encoding, option = draw.choice([("utf-8", ""), ("utf-8-sig", ""), ("utf-16", ""),
                                            ("cp1250", ",encoding=windows-1250")])
            self.save("t.csv", [HEADER, *rows[:cut], *between, *rows[cut:], totals(label, rows)],
                      encoding, draw.choice(",;\t"))
            source = f"csv:t.csv,ignore=patient{option}"
            with self.subTest(seed=seed):
                profile = self.parley(f"data {source}")
                self.assertIn(f": {len(rows)} rows", profile)
                self.assertRegex(profile, r"postcode +text")
                table = self.parley(f"describe {source}")
                mean = float(re.search(r"mean \(SD\) +(\S+)", table)[1])
                self.assertAlmostEqual(mean, np.mean([row[1] for row in rows]), delta=0.05)
                self.assertRegex(table, r"(?s)0431.*Łódź")
                self.assertIn("of totals", table)
                beta, predictions = least_squares(rows)
                terms = self.terms(f"fit {FORMULA} {source} --dir fit{seed}")
                self.assertEqual(len(terms), len(beta))
                np.testing.assert_allclose([terms["age"], terms["dose"]], beta[1:3], rtol=1e-6)
                lines = subprocess.check_output(
                    [self.bin / "parley", "predict", f"fit{seed}", source, "--alone"], cwd=self.cwd)
                np.testing.assert_allclose(np.array(lines.split()[1:], dtype=float), predictions,
                                           rtol=1e-5)

    def test_text_in_another_encoding_is_refused_with_its_line(self):
        self.save("t.csv", [["town", "y"], ["Radom", 1], ["Łódź", 2]], "cp1250")
        self.assertRegex(self.parley("data t.csv", 1), "t.csv:3: .*not valid UTF-8.*encoding=")
        self.assertIn("unknown encoding", self.parley("data csv:t.csv,encoding=ascii//IGNORE", 1))

    def test_one_columns_chance_equality_proves_nothing(self):
        rows = [[50 + i % 7, 20 + i % 9, 6] for i in range(8)] + [[51, 22, 48]]
        self.save("t.csv", [["a", "b", "c"], *rows])
        said = self.parley("data t.csv")
        self.assertIn(": 9 rows", said)
        self.assertNotIn("totals", said)

    def test_a_row_that_may_be_totals_needs_the_option(self):
        self.save("t.csv", [["name", "x"], *([f"P{i}", 5 + i] for i in range(10)), ["Z", 95]])
        self.assertRegex(self.parley("data t.csv", 1), "t.csv:12: .*totals=yes")
        self.assertIn(": 10 rows", self.parley("data csv:t.csv,totals=yes"))
        self.assertIn(": 11 rows", self.parley("data csv:t.csv,totals=no"))

    def test_a_chance_sum_is_no_row_of_totals(self):
        rows = [[f"P{i}", 5 + i] for i in range(10)]
        self.save("t.csv", [["name", "x"], *rows, ["Z", 95], *rows])
        self.assertIn(": 21 rows", self.parley("data csv:t.csv,totals=yes"))
        self.save("t.csv", [["age", "a", "b"], [50, 1, 2], [60, 1, 1], [70, 1, 2], ["", 3, 5]])
        self.assertIn("totals=no", self.parley("data t.csv", 1))

    def test_small_subtotals_and_stale_totals_are_no_patients(self):
        rows = [["A", 50 + i, 100 + 7 * i] for i in range(12)]

        def total(part):
            return ["Total", *(sum(row[i] for row in part) for i in (1, 2))]

        for lines in ([*rows[:3], total(rows[:3]), *rows[3:], total(rows[3:]), total(rows)],
                      [*rows, total(rows[:-1])]):
            self.save("t.csv", [["ward", "age", "cost"], *lines])
            self.assertIn("totals=yes", self.parley("data t.csv", 1))
            self.assertIn(": 12 rows", self.parley("data csv:t.csv,totals=yes"))

    def test_an_unused_column_settles_the_decimal_mark(self):
        rows = [[f"{1 + i % 7}.500", "30,2", 2 * (i % 7) + i % 2] for i in range(56)]
        self.save("t.csv", [["count", "bmi", "y"], *rows], separator=";")
        self.assertAlmostEqual(self.terms("fit y~count t.csv")["count"], 0.002)

    def test_a_row_may_equal_a_header_of_numbers(self):
        self.save("t.csv", [[0, 1], [1, 0], [0, 1], [1, 1]])
        self.assertIn(": 3 rows", self.parley("data csv:t.csv,header=yes"))

    def test_a_postcode_is_no_number_even_if_its_first_zero_comes_late(self):
        codes = [f"{1000 + 7 * (i % 8)}" for i in range(1200)] + ["0420"] * 40
        self.save("t.csv", [["zip", "y"], *([code, i % 11] for i, code in enumerate(codes))])
        self.assertEqual(len(self.terms("fit y~zip t.csv")), 9)
        self.assertRegex(self.parley("describe t.csv"), r"0420 +40 ")

    def test_a_repeated_header_leaves_a_postcode_a_category(self):
        rows = "zip,y\n" + "".join(f"0{100 + i % 2},{i}\n" for i in range(40))
        for text in (rows + "\ufeff" + rows, rows + "zip,y\n"):
            (self.cwd / "a.csv").write_text(text, encoding="utf-8")
            self.assertIn("zip: 0101", self.parley("fit y~zip a.csv"))

    def test_files_that_cannot_be_used_name_the_cause(self):
        (self.cwd / "t.txt").write_text("age dose y\n" + "50 1.5 1\n60 2.5 0\n" * 10)
        for command in ("data t.txt", "data t.txt --target y"):
            self.assertIn("separated by spaces", self.parley(command, 1))
        for name in ("a.csv", "b.csv"):
            self.save(name, [["x", "y"], *([i, i % 7] for i in range(40))])
        self.assertIn("b.csv is a copy of a.csv", self.parley("fit y~x a.csv b.csv"))
        self.assertEqual(self.lines("fit y~x a.csv b.csv")[-1]["rows"], 40)

    def test_a_code_in_few_rows_is_not_named(self):
        self.hospitals(lambda i, x, arm, y: [999 if i == 7 else x, arm, y])
        said = self.parley("fit sbp~creatinine a.csv b.csv c.csv", 1)
        self.assertIn("replace=creatinine:CODE=NA", said)

    def test_a_repeated_name_is_numbered_and_hidden_with_its_first(self):
        self.save("t.csv", [["x", "id", "x", "id", "y", "y"],
                            *([i % 5, i, i % 3, i, i % 2, i % 2] for i in range(40))])
        said = self.parley("data csv:t.csv,ignore=id --target y")
        self.assertEqual(re.findall(r"(?m)^# (\S+) +numbers", said), ["x", "x.1"])

    def test_a_header_in_another_order_is_refused(self):
        self.save("t.csv", [["a", "b"], [1, 2], ["b", "a"], [3, 4]])
        self.assertRegex(self.parley("data t.csv", 1), "t.csv:3: .*another order")

    def hospitals(self, change):
        """Writes three tables, and applies `change` to each row of the last one."""
        draw = random.Random(2)
        for site in "abc":
            rows = []
            for i in range(300):
                creatinine = round(math.exp(draw.gauss(0, 0.3)), 2)
                arm = draw.choice(["new", "old"])
                row = [creatinine, arm, round(130 + 10 * creatinine + draw.gauss(0, 5))]
                rows.append(change(i, *row) if site == "c" else row)
            self.save(f"{site}.csv", [["creatinine", "arm", "sbp"], *rows])

    def test_a_strong_sign_stops_the_run_until_it_is_corrected_or_confirmed(self):
        fit, secure = "fit sbp~creatinine+arm", "fit sbp~creatinine+arm --secure-sum"
        signs = (
            (lambda i, x, arm, y: [x, arm, -1 if i < 15 else y], "sbp",
             "replace=sbp:-1=NA", (fit,)),
            (lambda i, x, arm, y: [-99 if i == 7 else x, arm, y], "creatinine",
             "replace=creatinine:-99=NA", (fit, secure, "describe")),
            (lambda i, x, arm, y: [round(x * 88.4), arm, y], "creatinine",
             "scale=creatinine:1/88.4", (fit, secure, "describe", "describe --secure-sum")),
            (lambda i, x, arm, y: [round(x * 10, 2), arm, y], "creatinine",
             "scale=creatinine:0.1", (secure, "describe --secure-sum")),
            (lambda i, x, arm, y: [-99 + i % 2 if i < 6 else x, arm, y], "creatinine",
             "replace=creatinine:-99=NA,replace=creatinine:-98=NA", (fit, "describe")),
            (lambda i, x, arm, y: [x, arm.title(), y], "arm",
             "replace=arm:New=new,replace=arm:Old=old", (fit, secure)),
            (lambda i, x, arm, y: [x, {"new": "A", "old": "B"}[arm], y], "arm",
             "replace=arm:A=new,replace=arm:B=old",
             (fit, secure, """fit sbp~treated --derive=treated=arm=="new" """)),
            (lambda i, x, arm, y: ["<0.4" if i < 30 else x, arm, y], "creatinine",
             "replace=creatinine:<0.4=0.3", ("describe",)))
        for change, column, remedy, commands in signs:
            self.hospitals(change)
            for command in commands:
                with self.subTest(remedy=remedy, command=command):
                    said = " ".join(self.parley(f"{command} a.csv b.csv c.csv", 1).split())
                    self.assertIn(f"confirm={column}", said)
                    self.parley(f"{command} a.csv b.csv csv:c.csv,{remedy}")
                    confirmed = " ".join(f"csv:{site}.csv,confirm={column}" for site in "abc")
                    self.assertIn("are confirmed", " ".join(
                        self.parley(f"{command} {confirmed}").split()))

    def test_a_run_may_handle_a_code_itself(self):
        self.hospitals(lambda i, x, arm, y: [-99 if i < 20 else x, arm, y])
        terms = self.terms("fit sbp~creatinine a.csv b.csv c.csv --where=creatinine>0")
        self.assertAlmostEqual(terms["creatinine"], 10, delta=2)

    def test_different_outcomes_are_not_pooled(self):
        self.hospitals(lambda i, *row: row)
        self.assertIn("different outcomes", self.parley(
            "describe csv:a.csv,target=sbp csv:b.csv,target=creatinine", 1))

    def test_a_model_keeps_the_meaning_of_a_padded_number(self):
        rows = [[f"{i % 24:02}", 3 + 2 * (i % 24) + i % 5] for i in range(120)]
        self.save("t.csv", [["hour", "y"], *rows])
        self.assertEqual(len(self.terms("fit y~hour csv:t.csv,type=hour:number --dir fit")), 2)
        self.assertEqual(self.parley("predict fit t.csv --alone"),
                         self.parley("predict fit csv:t.csv,type=hour:number --alone"))


if __name__ == "__main__":
    unittest.main()
