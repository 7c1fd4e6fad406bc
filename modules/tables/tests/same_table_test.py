#!/usr/bin/python3
"""All commands read a file as its owner means it, and refuse data that is evidently wrong.

usage: same_table_test.py BIN_DIR
"""

import math
import pathlib
import random
import re
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from query_sites import QuerySitesCase  # noqa: E402


class SameTable(QuerySitesCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def save(self, name, rows, encoding="utf-8", separator=","):
        text = "".join(separator.join(map(str, row)) + "\n" for row in rows)
        (self.cwd / name).write_bytes(text.encode(encoding))

    def terms(self, command):
        return {term["name"]: term["coefficient"] for term in self.lines(command)[-1]["terms"]}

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
        self.assertEqual(self.lines("fit y~x a.csv b.csv --dir fit")[-1]["rows"], 40)
        self.assertIn("b.csv is a copy", self.parley("summary fit"))
        self.assertIn("b.csv is a copy", str(self.lines("describe a.csv b.csv")[-1]))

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
        tables = ("describe", "describe --secure-sum")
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
             "replace=arm:New=new,replace=arm:Old=old", (fit, secure, *tables)),
            (lambda i, x, arm, y: [x, "alt" if arm == "old" else arm, y], "arm",
             "replace=arm:alt=old", (fit, secure, *tables)),
            (lambda i, x, arm, y: [x, arm, 0 if i < 15 else y], "sbp",
             "replace=sbp:0=NA", (fit, secure, *tables)),
            (lambda i, x, arm, y: [x, {"new": "A", "old": "B"}[arm], y], "arm",
             "replace=arm:A=new,replace=arm:B=old",
             (fit, secure, *tables, """fit sbp~treated --derive=treated=arm=="new" """)),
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

    def sites(self, header, row):
        """Writes three tables, whose rows are row(site, i)."""
        for site in "abc":
            self.save(f"{site}.csv", [header, *([*row(site, i), i % 11 + ord(site)]
                                                for i in range(240))])

    def verdicts(self, formula, code):
        """Returns what a fit and Table 1 say, without and with a secure sum."""
        return [" ".join(self.parley(f"{command} a.csv b.csv c.csv {flag}", code).split())
                for command in (f"fit {formula}", "describe") for flag in ("", "--secure-sum")]

    def test_garbled_text_is_no_further_category(self):
        towns = ["Bonn", "Kiel", "Mainz", "Trier", "Ulm", "Köln"]
        for garbled in ("KÃ¶ln", "K\ufffdln", "K?ln"):
            self.sites(["town", "y"], lambda site, i: [
                garbled if site == "c" and i % 6 == 5 else towns[i % 6]])
            for said in self.verdicts("y~town", 1):
                self.assertRegex(said, "garbled.*replace=town:")

    def test_a_site_whose_measurements_are_all_zero_is_stopped(self):
        self.sites(["chol", "y"], lambda site, i: [0 if site == "c" else 180 + i % 97])
        for said in self.verdicts("y~chol", 1):
            self.assertIn("replace=chol:0=NA", said)

    def test_times_have_a_zone_at_all_sites_or_at_none(self):
        def times(zones):
            self.sites(["at", "y"], lambda site, i: [
                f"2020-03-{1 + i % 28:02} {i % 24:02}:30{zones.get(site, '')}"])

        times({"c": "+09:00"})
        for said in self.verdicts("y~at", 1):
            self.assertIn("time zone at c, but without one at a", said)
        for zones in ({}, {"a": "Z", "b": "+01:00", "c": "+09:00"}):
            times(zones)
            for said in self.verdicts("y~at", 0):
                self.assertNotIn("zone", said)

    def test_sites_that_merely_differ_are_not_stopped(self):
        def row(site, i):
            stay = round((6 if site == "c" else 1) * math.exp(draw.gauss(1, 0.7)), 1)
            return [stay, 2019 + (site == "b") + i // 7 % 2,
                    ["I", "II", "III"][i % 2 + (site == "c")],
                    0 if i % 3 else 100 + i % 17, [0, 80, 100][i % 3],
                    ("ABEF" if site == "c" else "ABGH")[i // 2 % 4]]

        draw = random.Random(3)
        self.sites(["stay", "year", "stage", "garage", "dose", "field", "y"], row)
        self.verdicts("y~stay+factor(year)+stage+garage+dose+field", 0)

    def test_subtotals_above_their_groups_are_no_patients(self):
        def total(rows):
            return ["Ward", *(sum(row[i] for row in rows) for i in (1, 2))]

        rows = [["P", 50 + i * i % 17, 100 + 7 * (i % 13)] for i in range(40)]
        for size in (3, 20):
            groups = [rows[i:i + size] for i in range(0, len(rows), size)]
            lines = [line for group in groups for line in (total(group), *group)]
            for top in ([], [total(rows)]):
                self.save("t.csv", [["name", "age", "cost"], *top, *lines])
                self.assertRegex(self.parley("data t.csv", 1), "t.csv:2: .*subtotals")

    def test_a_range_confirms_only_the_values_within_it(self):
        self.save("t.csv", [["x", "y"], *([999 if i < 12 else i % 50, i % 7] for i in range(90))])
        for high, code in ((100, 1), (1000, 0)):
            self.write("r.textproto", f"""model {{ linear_regression {{}} }} stop {{ rounds: 1 }}
                data {{ train {{ csv {{ path: "t.csv" target: "y" }} }} partition {{ parts: 2 }}
                  prepare {{ column {{ name: "x" number {{ low: 0 high: {high} }} }} }} }}
                local {{ gd {{ steps: 1 }} step_size {{ initial: 0.1 }} }}""")
            said = self.parley(f"simulate r.textproto --dir r{high}", code)
            self.assertEqual("state their range" in said, code != 0, said)

    def test_amounts_with_a_sign_are_no_categories(self):
        self.save("t.csv", [["cost", "y"], *([f"${10 + i % 20}.50", i % 7] for i in range(400))])
        self.assertRegex(self.parley("fit y~cost t.csv", 1), r"(?s)cost.*\$10.50")

    def test_a_suggested_run_keeps_the_stated_types(self):
        self.save("t.csv", [["ward", "y"], *([1 + i % 3, i % 2] for i in range(90))])
        self.assertIn("type=ward:text", self.parley("data csv:t.csv,type=ward:text --target y"))

    def test_a_postcode_is_not_taken_for_a_persons_identifier(self):
        for name, code in (("postcode", 0), ("record", 1)):
            (self.cwd / name / "data").mkdir(parents=True)
            self.save(f"{name}/data/t.csv", [[name, "x", "y"], *(
                [f"D{10115 + i % 20}", i % 13, i % 7] for i in range(200))])
            self.site(name, f'disclosure {{}} dataset {{ name: "{name}" data: "csv:data/t.csv" }}')
            said = self.parley(f"fit y~x {self.address} --dataset {name}", code)
            self.assertEqual("several rows for each person" in " ".join(said.split()), code != 0)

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
