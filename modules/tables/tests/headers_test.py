#!/usr/bin/python3
"""A site does not send the first row of a table without a header as its column names.

usage: headers_test.py BIN_DIR
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from query_sites import QuerySitesCase  # noqa: E402


def table(first, row):
    return first + "\n" + "".join(row.format(
        n=30 + i, name="N" + "abcdefgh"[i % 8] + "aeiou"[i % 5], sex="FM"[i % 2],
        illness=("flu", "cold", "gout")[i % 3]) + "\n" for i in range(40))


BARE = {
    "codes": table("Secret1,F20.0,2021-03-14,57", "P{n},I48.{n},2020-01-10,{n}"),
    "text": table("Secret,F,flu", "{name},{sex},{illness}"),
    "rare": table("Secret,leprosy", "{name},{illness}"),
    "missing": table("Secret,NA,unknown,\\N", "{name},{n},{n},{n}"),
    "remark": table("Secret,pending,57", "{name},{n},{n}"),
    "sparse": table("Secret,,,", "Secret{name},{n},{sex},{illness}"),
    "counted": table("Secret,0,1,2", "{name},{n},{n},{n}"),
    "born": table("Secret,1950,2010", "{name},19{n},20{n}"),
    "psql": table(" Secret | 57 | F", " {name} | {n} | {sex}"),
    "column": table("Secret", "{name}"),
    "row": "Secret,F,flu\n"}
NAMED = {
    "Country,1990,2000": "{name},{n},{n}", "x1,x2": "{n},{n}", "TP53,BRCA1": "{n}.5,{n}",
    "0,1,2": "{n},{n},{n}", "Name,Age": "{name},{n}", "sex,illness": "{sex},{illness}",
    "id,icd": "P{n},I48.{n}", "name,age": "{n},{name},{n}"}


class HeadersTest(QuerySitesCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def file(self, name, text, options="", more=""):
        """Returns the data set of a new file."""
        (self.cwd / "a/data").mkdir(parents=True, exist_ok=True)
        self.write(f"a/data/{name}", text)
        return f'dataset {{ name: "{name}" data: "csv:data/{name}{options}" {more} }}\n'

    def assert_refused(self, command, reason):
        self.assertIn(reason, said := self.parley(command, 1))
        self.assertNotIn("Secret", said + self.read("server.log"))

    def test_no_row_is_offered(self):
        self.site("a", "".join(
            self.file(name, text)
            + f'dataset {{ name: "cat_{name}" command: ["cat", "data/{name}"] }}'
            + f'dataset {{ name: "sql_{name}" duckdb: "SELECT * FROM cat_{name}" }}'
            for name, text in BARE.items()))
        self.assertNotIn("Secret", self.parley(f"sites {self.address} --json"))
        self.assertEqual(self.read("a.log").count("offered without its header"), 3 * len(BARE))
        for name in "text", "cat_text", "sql_text":
            self.assert_refused(f"describe {self.address} --dataset {name}", "its own log")

    def test_evident_and_confirmed_headers_are_offered(self):
        unclear = table("First,Last", "{name},{name}")
        self.site("a", "".join(self.file(f"t{i}", table(*t)) for i, t in enumerate(NAMED.items()))
                  + self.file("yes", unclear, ",header=yes")
                  + self.file("target", unclear, ",target=Last")
                  + self.file("listed", unclear, more='columns: ["First", "Last"]')
                  + self.file("raw", unclear, more="hidden: true")
                  + 'dataset { name: "sql" duckdb: "SELECT First, Last FROM raw" }')
        offers = self.parley(f"sites {self.address}")
        for header in NAMED:
            self.assertIn(header.replace(",", ", "), offers)
        # The query's input has an unconfirmed header, so its columns are not offered.
        self.assertEqual(offers.count("First, Last"), 3, offers)

    def test_a_header_that_disappears_is_in_no_answer_or_error(self):
        dataset = self.file("t", "name,sex,illness\n" + BARE["text"])
        self.site("a", dataset, f"--data csv:{self.cwd}/a/data/t")
        self.file("t", BARE["text"])
        self.assert_refused(f"describe {self.address} --dataset t", "its own log")
        for command in "describe", "fit sex~illness", "fit flu~x":
            self.assert_refused(f"{command} {self.address}", "may have no header")

    def test_levels_are_not_offered_where_runs_need_approval(self):
        text = "#parley-column,x,category,,gout\nx\n" + "gout\n" * 40
        self.site("a", self.file("open", text)
                  + self.file("held", text, more="limits { approval {} }"))
        self.assertIn("gout", self.parley(f"sites {self.address} --dataset open"))
        self.assertNotIn("gout", self.parley(f"sites {self.address} --dataset held"))


if __name__ == "__main__":
    unittest.main()
