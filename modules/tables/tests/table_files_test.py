#!/usr/bin/env python3
"""Parquet, Excel, SQLite, SPSS, Stata and SAS files in place of CSV files, beside R.

usage: table_files_test.py BIN_DIR, with a Python that has the extra `tables` and openpyxl
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import csv
import datetime
import decimal
import io
import json
import os
import pathlib
import shutil
import sqlite3
import subprocess
import sys
import unittest
from typing import Any

import openpyxl
import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from query_sites import QuerySitesCase  # noqa: E402
from r_reference import run_r  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
FORMULA, WHERE = "low ~ age + kg + race", 'seen > "2020-01-20"'
REFERENCE = f"""
library(haven)
races <- c(black = 1, other = 2, white = 3)
code <- replace(c(3, 1, 2)[MASS::birthwt$race], 30:33, NA)
d <- with(MASS::birthwt, data.frame(low, age = replace(age, 40:44, NA), kg = lwt / 2.2046))
d <- transform(d, race = names(races)[code], seen = as.Date("2020-01-01") + 1:189)
write.csv(d, "a.csv", row.names = FALSE)
write_xpt(d, "a.xpt")
fill <- function(x, with) replace(x, is.na(x), with)
write_sav(transform(d, race = labelled_spss(fill(code, 9), c(races, refused = 9), na_values = 9),
                    age = labelled_spss(fill(age, 999), na_range = c(900, 999))), "a.sav")
write_dta(transform(d, race = labelled(fill(code, tagged_na("a")),
                                       c(races, refused = tagged_na("a")))), "a.dta")
odd <- data.frame(kg = c(1, 5, 2), part = labelled(1:3, c(low = 1L, high = 3L)),
                  same = labelled(1:3, c(None = 1L, x = 2L, x = 3L)), text = c("NA", "", "01"),
                  at = as.POSIXct("2020-01-02 03:04:05", tz = "UTC"))
write_sav(odd, "odd.sav")
write_sav(data.frame(far = labelled(c(1:7, 77), c("Refused by the relatives" = 77)),
                     both = labelled(1:8, c("Don't know / refused" = 8L)),
                     near = labelled(1:8, c("Missing teeth" = 8L))), "answers.sav")
write_sav(odd[rep(1:3, 10), ], "long.sav")
fit <- function(d) results(glm({FORMULA}, binomial, d, subset = {WHERE}, control = exact_glm))
list(one = fit(d), three = fit(rbind(d, d, d)))
"""
EXPECTED: dict[str, Any] = {}


def write_workbook(path: str, **sheets: list[list[Any]]) -> None:
    book = openpyxl.Workbook()  # Its first sheet stays empty.
    for name, rows in sheets.items():
        sheet = book.create_sheet(name)
        for row in rows:
            sheet.append(row)
    book.save(path)


def parley(*words: str, fails: bool = False,
           python: str = sys.executable) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([BIN / "parley", *words], capture_output=True, encoding="utf-8",
                          timeout=120, env={**os.environ, "PARLEY_PYTHON": python})
    assert (done.returncode != 0) == fails, done.stdout + done.stderr
    return done


def columns_of(data: str) -> dict[str, list[str]]:
    """Returns the table as `parley predict` repeats it."""
    rows = csv.reader(io.StringIO(parley("predict", "model", data).stdout))
    return {name: cells for name, *cells in zip(*rows) if name not in ("kg", "prediction")}


def setUpModule() -> None:
    unittest.enterModuleContext(contextlib.chdir(unittest.enterModuleContext(TestFolder())))
    EXPECTED.update(run_r(REFERENCE, "."))
    table = pyarrow.csv.read_csv(
        "a.csv", convert_options=pyarrow.csv.ConvertOptions(strings_can_be_null=True))
    races = pa.array(["black", "other", "white"])
    codes = [x and races.index(x).as_py() for x in table["race"].to_pylist()]
    pyarrow.parquet.write_table(
        table.set_column(3, "race", pa.DictionaryArray.from_arrays(codes, races)), "a.parquet", 50)
    rows = [list(row.values()) for row in table.to_pylist()]
    write_workbook("a.xlsx", births=[["Births", "export"], [], table.column_names, *rows])
    with contextlib.closing(sqlite3.connect("a.db")) as db, db:
        db.execute("CREATE TABLE births(low, age, kg, race, seen)")
        db.executemany("INSERT INTO births VALUES (?, ?, ?, ?, ?)",
                       [(*row[:4], str(row[4])) for row in rows])
        db.execute("CREATE VIEW again AS SELECT * FROM births")
    pathlib.Path("pyreadstat.py").write_text("raise SystemExit('imported the working folder')")
    parley("fit", "age ~ kg", "a.csv", "--dir", "model")


class TableFilesTest(unittest.TestCase):
    def assert_fit(self, expected: dict[str, Any], *files: str) -> None:
        terms = json.loads(parley("fit", FORMULA, "--family", "binomial", "--where", WHERE,
                                  "--json", *files).stdout)["terms"]
        self.assertEqual(len(terms), len(expected["coefficients"]))
        for term in terms:
            name = term["name"].split(" (vs")[0].replace(": ", "").replace("(i", "(I")
            self.assertAlmostEqual(term["coefficient"], expected["coefficients"][name], 6)
            self.assertAlmostEqual(term["standard_error"], expected["errors"][name], 6)

    def test_each_format_gives_the_fit_of_r(self) -> None:
        for file in ("a.csv", "a.parquet", "a.xlsx", "table:a.db,table=births", "a.sav", "a.dta",
                     "a.xpt"):
            with self.subTest(file):
                self.assert_fit(EXPECTED["one"], file)

    def test_sites_may_have_different_formats_or_share_a_file(self) -> None:
        self.assert_fit(EXPECTED["three"], "a.csv", "a.parquet", "a.sav")
        self.assert_fit(EXPECTED["three"], "a.csv", "csv:a.db,table=births", "csv:a.db,table=again")

    def test_descriptions_and_run_files(self) -> None:
        self.assertIn("white", parley("describe", "table:a.db,table=again").stdout)
        run = parley("data", "table:a.db,table=again", "--target", "low").stdout
        pathlib.Path("run.textproto").write_text(run)
        parley("simulate", "run.textproto")

    def test_yes_is_the_event_whatever_its_code(self) -> None:
        words = ("fit", "race ~ kg", "--family", "binomial", "table:a.sav,replace=race:black=Yes,"
                 "replace=race:other=No,replace=race:white=No")
        done = parley(*words)
        self.assertIn("positive class: Yes", done.stdout)

    def test_labels(self) -> None:
        self.assertEqual(columns_of("odd.sav"), {
            "part": ["1", "2", "3"], "same": ["None", "x (2)", "x (3)"], "text": ["NA", "", "01"],
            "at": ["2020-01-02 03:04:05"] * 3})
        warnings = parley("fit", "kg ~ part", "long.sav").stdout
        self.assertEqual(warnings.count("column part has labels"), 1)
        self.assertNotIn("column same", warnings)

    def test_parquet_types(self) -> None:
        pyarrow.parquet.write_table(pa.table({
            "kg": [1, 2], "id": [2**53 + 1, None], "single": pa.array([0.1, float("nan")], "f4"),
            "price": [decimal.Decimal("1.50"), None], "text": ['a,"b"\n', "NA"],
            "flag": [True, None], "stay": [datetime.timedelta(minutes=1), None],
            "at": pa.array([0, None], pa.timestamp("ms", "Europe/Berlin")),
            "nested": [[1], []], "binary": [b"\xff", b""]}), "odd*.parquet")
        self.assertEqual(columns_of("odd*.parquet"), {
            "id": ["9007199254740993", ""], "single": ["0.1", ""], "price": ["1.50", ""],
            "text": ['a,"b"\n', "NA"], "flag": ["TRUE", ""], "stay": ["60", ""],
            "at": ["1970-01-01 01:00:00.000+0100", ""]})

    def test_sheets_and_cells(self) -> None:
        write_workbook("odd.xlsx", notes=[["none"]], rows=[
            ["kg", 2020, "land"], [1, 1.5, "NA"], [], [2, "#DIV/0!", None], [3, "NA", "DE"]])
        self.assertIn("'notes', 'rows'", parley("data", "odd.xlsx", fails=True).stderr)
        self.assertEqual(columns_of("table:odd.xlsx,table=rows"),
                         {"2020": ["1.5", "", ""], "land": ["NA", "", "DE"]})

    def test_headers_and_stray_cells(self) -> None:
        rows = [[1, 2, "x"], ["NA", "NA", "y", "a remark"], [3, 4, "z"]]
        write_workbook("h.xlsx", rows=[["Ward 3"], ["kg", 2020, "land"], *rows])
        self.assertRegex(parley("data", "h.xlsx").stdout, "(?s)3 rows.*option header=2")
        self.assertNotIn("warning", parley("data", "table:h.xlsx,header=2").stdout)
        write_workbook("m.xlsx", rows=[["Author", "Bob"], [], ["a", "b"], ["kg", "cm"],
                                       *[[1, "2"]] * 9])
        self.assertRegex(parley("data", "table:m.xlsx,type=b:number,replace=b:cm=NA").stdout,
                         "(?s)row 3 as the header.*row 4 is read as data.* b +numbers")
        pathlib.Path("h.csv").write_text("a,b\nkg,day\n1,2020-01-31\n")
        self.assertRegex(parley("data", "csv:h.csv,header=2").stdout, "day +dates +- +2020-01-31")
        book = openpyxl.load_workbook("h.xlsx")
        book["rows"].cell(60001, 1001, "x")
        book.save("h.xlsx")
        self.assertIn("stray cell", parley("data", "h.xlsx", fails=True).stderr)

    def test_totals_are_left_out_or_refused(self) -> None:
        rows = [[f"P{i}", 40 + i, i * i % 7] for i in range(20)]
        for before, after, said in (
                ([], [["Mean", 49.5, 2]], "totals=yes"), ([["All", 990, 41]], [], "totals=no"),
                ([], [[None, 990, None]], "20 used"), (rows + [["Ward A", 990, 41]], [], "40 used"),
                (rows * 150, [["All", 990 * 151, None]], "3020 used")):
            write_workbook("t.xlsx", rows=[["id", "age", "stay"], *before, *rows, *after])
            done = parley("fit", "stay ~ age", "t.xlsx", fails="totals" in said)
            self.assertIn(said, done.stdout + done.stderr)
        # Excel declares its Total Row, which need not have sums.
        write_workbook("t.xlsx", rows=[["id", "age", "stay"], *rows, ["Largest", 59, 4]])
        book = openpyxl.load_workbook("t.xlsx")
        book["rows"].add_table(openpyxl.worksheet.table.Table(
            displayName="Patients", ref="A1:C22", totalsRowCount=1))
        book.save("t.xlsx")
        self.assertIn("20 used", parley("fit", "stay ~ age", "t.xlsx").stdout)

    def test_longer_labels_for_no_answer(self) -> None:
        said = parley("data", "answers.sav").stdout
        for name, values in (("far", "12.5 % +1 to 7"), ("both", "12.5 % +1 to 7"),
                             ("near", "- +1 to 8")):
            self.assertRegex(said, f"{name} +numbers +{values},")

    def test_a_few_lists_in_a_sheet_are_no_decimals(self) -> None:
        write_workbook("t.xlsx", rows=[["answers", "dose"], *[["1", "1,5"], ["2", "2,25"]] * 10,
                                       ["1,3", "3"]])
        said = parley("data", "t.xlsx").stdout
        self.assertRegex(said, r"answers +text .* 1,3 ")
        self.assertRegex(said, r"dose +numbers +- +1.5 to 3,")

    def test_parquet_folders(self) -> None:
        table = pyarrow.parquet.read_table("a.parquet")
        table = table.append_column("zip", [["007"] * 189]).append_column(
            "at", pa.array([0] * 189, pa.timestamp("ms", "+05:30")))
        pyarrow.parquet.write_to_dataset(table, "parts", ["low", "zip"])
        pathlib.Path("parts/_SUCCESS").touch()
        self.assert_fit(EXPECTED["one"], "parts/")
        columns = columns_of("parts")
        self.assertEqual({*columns["zip"], *columns["at"]}, {"007", "1970-01-01 05:30:00+05:30"})
        part = next(pathlib.Path("parts").rglob("*.parquet"))
        shutil.copy(part, f"{part}.bak")
        self.assertIn("backup copies", parley("data", "parts").stdout)
        pathlib.Path("parts/_delta_log").mkdir()
        self.assertIn("deleted rows", parley("data", "parts", fails=True).stderr)

    def test_the_booleans_and_codes_of_psql(self) -> None:
        results = []
        for no, yes, code in ("false", "true", "NB"), ("f", "t", "NA"):
            pathlib.Path("p.csv").write_text("test,days,died,seen\n" + "".join(
                f"{code if i % 2 else 'K'},{i + 1},{yes if i % 3 else no},{yes if i % 7 else no}\n"
                for i in range(60)))
            results.append(json.loads(parley("fit", "Surv(days, died) ~ test", "--where", "seen",
                                             "csv:p.csv,missing=empty", "--json").stdout))
            shutil.copy("p.csv", f"{yes}.csv")
        self.assertEqual(*(result["log_likelihood"] for result in results))
        words = "fit", "days ~ died", "--where", 'seen == "t"', "true.csv"
        self.assertIn("type=died:boolean", parley(*words, "t.csv", fails=True).stderr)
        self.assertIn("102 used", parley(*words, "csv:t.csv,type=died:boolean").stdout)

    def test_truncated_files_give_no_rows(self) -> None:
        for file in ("a.parquet", "a.xlsx", "a.db", "a.sav", "a.dta", "a.xpt"):
            with self.subTest(file):
                pathlib.Path("cut").write_bytes(pathlib.Path(file).read_bytes()[:-1001])
                data = "table:cut,table=births" if file == "a.db" else "cut"
                self.assertIn("cut: cannot read", parley("data", data, fails=True).stderr)

    def test_a_missing_converter_is_named(self) -> None:
        bare = pathlib.Path("bare")
        bare.write_text(f'#!/bin/sh\nexec "{sys.executable}" -I -S "$@"\n')
        bare.chmod(0o755)
        for file, package in (("a.parquet", "pyarrow"), ("a.xlsx", "python-calamine"),
                              ("a.dta", "pyreadstat")):
            for python in ("./bare", "./absent"):
                self.assertIn(package, parley("data", file, fails=True, python=python).stderr)


class SitesTest(QuerySitesCase):
    bin = BIN
    assert_fit = TableFilesTest.assert_fit

    def test_a_sheets_first_row_is_not_offered(self) -> None:
        os.environ["PARLEY_PYTHON"] = sys.executable
        (self.cwd / "a/data").mkdir(parents=True)
        for name, first in ("bare", ["Secret", 57]), ("named", ["Surname", "Age"]):
            book = openpyxl.Workbook()
            for row in first, ["Miller", 40], ["Smith", 41]:
                book.active.append(row)
            book.save(self.cwd / f"a/data/{name}.xlsx")
        self.site("a", 'dataset { name: "bare" data: "table:data/bare.xlsx" } '
                       'dataset { name: "named" data: "table:data/named.xlsx" }')
        offers = self.parley(f"sites {self.address}")
        self.assertIn("Surname, Age", offers)
        self.assertNotIn("Secret", offers)

    def test_a_new_empty_part_is_noticed(self) -> None:
        os.environ["PARLEY_PYTHON"] = sys.executable
        (self.cwd / "a/data/t/old").mkdir(parents=True)
        shutil.copy("a.parquet", self.cwd / "a/data/t/old")
        self.site("a", 'dataset { name: "t" data: "table:data/t" }')
        self.assert_fit(EXPECTED["one"], self.address, "--dataset", "t")
        self.write("a/data/t/old/b.parquet", "")
        self.assertIn("cannot read", self.parley(f"fit age~kg {self.address} --dataset t", 1))

    def test_postgres_gives_the_same_fit_also_beside_files(self) -> None:
        self.start_postgres()
        self.psql("a", "CREATE SCHEMA a; CREATE TABLE t(low int, age int, kg float, race text, "
                  f"seen date);\n\\copy t FROM '{os.getcwd()}/a.csv' CSV HEADER NULL 'NA'")
        self.site("a", 'dataset { name: "t" command: ["psql", "service=a", "--csv", "-cTABLE t"] }')
        self.assert_fit(EXPECTED["one"], self.address, "--dataset", "t")

        os.environ["PARLEY_PYTHON"] = sys.executable
        for site, file in ("b", "a.sav"), ("c", "a.dta"):
            (self.cwd / site / "data").mkdir(parents=True)
            shutil.copy(file, self.cwd / site / "data/t")
        self.site("b", 'approval {} dataset { name: "t" data: "table:data/t" }')
        self.site("c", 'dataset { name: "raw" data: "table:data/t" hidden: true } '
                       'dataset { name: "t" duckdb: "SELECT * FROM raw" }')
        self.assertRegex(self.parley(f"sites {self.address} --dataset t"),
                         r"  c +category +\[black \| other \| white\]")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            fit = pool.submit(self.assert_fit, EXPECTED["three"], self.address, "--dataset", "t")
            self.approve("b", "fit-2")
            fit.result()


if __name__ == "__main__":
    unittest.main()
