#!/usr/bin/env python3
"""The guarantees of DuckDB queries. postgres_test.py checks their values.

usage: duckdb_test.py BIN_DIR, with a Python that has the extra `tables`
"""

import os
import pathlib
import subprocess
import sys
import unittest
import unittest.mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from query_sites import QuerySitesCase  # noqa: E402

os.environ["PARLEY_PYTHON"] = sys.executable
ROWS = "person_id,age,died,secret\n" + "".join(
    f"{i},{30 + i % 47},{'ft'[i % 3 == 0]},x{i}\n" for i in range(90))


class DuckDbTest(QuerySitesCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def query(self, sql, table=ROWS, options="", code=0):
        self.write("q.sql", sql)
        self.write("t.csv", table)
        done = subprocess.run(
            [self.bin / "parley", "data", "--duckdb=q.sql", f"csv:t.csv{options}"],
            cwd=self.cwd, text=True, capture_output=True)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr + done.stdout.replace("\u2060", "'")

    def refusal(self, site):
        self.write("s.textproto", site)
        return self.call(
            f"parley-client --server {self.address} --site-file s.textproto --state s").stdout

    def test_it_only_reads_the_offered_columns(self):
        for sql, error in (
                ("SELECT secret FROM t", "not found"), (f"FROM '{self.cwd}/t.csv'", "invalid SQL"),
                ("FROM read_text('t.csv')", "only the data sets"),
                ("FROM pg_settings", "invalid SQL"), ("COPY t TO 'out.csv'", "one SELECT"),
                ("SELECT 1; SELECT 2", "one SELECT"), ("SELECT random()", "not allowed"),
                ("SELECT current_timestamp", "not allowed"), ("FROM t USING SAMPLE 3", "allowed")):
            self.assertIn(error, self.query(sql, options=",ignore=secret", code=1))
        self.assertNotIn("x1", self.query("FROM t", options=",ignore=secret"))

    def test_limits(self):
        for limit, source in (
                ("rows: 5", 'duckdb: "FROM range(6)"'),
                ("minutes: 0.02", 'duckdb: "SELECT sum(range) FROM range(1e15::bigint)"'),
                ("megabytes: 30", 'duckdb: "SELECT count(DISTINCT range) FROM range(1e9::int)"'),
                ("megabytes: 1", 'command: "yes"')):
            self.assertIn("(max_query_" + limit.split(":")[0],
                          self.refusal(f'max_query_{limit} dataset {{ name: "d" {source} }}'))

    def test_a_missing_or_old_package_is_named_at_the_start(self):
        (self.cwd / "duckdb-1.4.dist-info").mkdir()
        self.write("duckdb-1.4.dist-info/METADATA", "Name: duckdb\nVersion: 1.4\n")
        for variables in ({"PARLEY_PYTHON": "absent"}, {"PYTHONPATH": str(self.cwd)}):
            with unittest.mock.patch.dict(os.environ, variables):
                self.assertIn("package duckdb", self.refusal(
                    'dataset { name: "d" duckdb: "SELECT 1" hidden: true }'))

    def test_a_site_may_offer_an_empty_table(self):
        self.write("death.csv", "person_id,day\n")
        self.write("s.textproto", 'dataset { name: "death" data: "csv:death.csv,header=yes" }')
        done = self.call(f"parley-client --server {self.address} --site-file s.textproto --check")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn("no rows", done.stdout)

    def test_offered_types_do_not_show_whether_anybody_has_a_flag(self):
        for site, rows in (("a", ROWS), ("b", ROWS.replace(",t,", ",f,"))):
            (self.cwd / site / "data").mkdir(parents=True)
            self.write(f"{site}/data/t.csv", rows)
            self.site(site, 'dataset { name: "t" data: "csv:data/t.csv" }')
        a, b = (site["datasets"] for site in self.lines(f"sites {self.address}"))
        self.assertIn("letter", str(a))
        self.assertEqual(a, b)

    def test_types(self):
        table = "day;x;code;sex\n31.01.2020;1.234,5;7;f\n01.03.2020;NA;8;f\n"
        self.assertIn("\n2020-02-01,1234.5,'7,f\n2020-03-02,NA,'8,f\n", self.query(
            "SELECT day + 1, x, code, sex FROM t", table, ",dates=day_first,type=code:text"))
        self.assertIn("declared type integer", self.query("FROM t", table, ",type=x:integer", 1))
        said = self.query("SELECT test, kind, seen FROM t", "test,kind,seen\nK,250.10,"
                          "2020-01-01 00:30:00+01\nNA,250.1,2020-07-01 00:30:00.000123+02\n")
        for text in ("such as NA", "count as equal", "2020-07-01 00:30:00.000123+02\n"):
            self.assertEqual(said.count(text), 1, said)
        self.assertIn("export it in UTC", self.query(
            "SELECT seen AT TIME ZONE 'UTC' FROM t", "seen\n2020-01-01 00:30:00+01\n", code=1))
        self.assertIn("durations", self.query("SELECT max(stay) FROM t", "stay\n3 days\n"))
        self.assertIn("as text", self.query("FROM t WHERE x = '10.0'", "x\n10\n2.5\n"))
        self.assertIn("by zero", self.query("SELECT age / 0.0 > 3 FROM t", code=1))
        self.assertIn("b,category,Grade,low,high", self.query(
            "SELECT a AS b FROM t", "#parley-column,a,category,Grade,low,high\na\nhigh\n"))

    def test_values_are_those_of_postgresql(self):
        stay = "a,b\n2024-03-30 23:30:00+01,2024-03-31 07:30:00+02\n"
        self.assertIn("\n7,2024-03-30,23\n", self.query(
            "SELECT extract(epoch FROM b - a) / 3600 AS hours, a::date AS day, "
            "extract(hour FROM a) AS hour FROM t", stay))
        self.assertIn("no single time zone", self.query(
            "SELECT b - a > interval '1 hour' FROM t", stay.replace("+02", "-05"), code=1))
        rises = "id,x,y\n" + "".join(f"{i},{i / 10},{(i + 3) / 10}\n" for i in range(5, 21))
        self.assertTrue(self.query(
            "SELECT count(*) AS n FROM (SELECT avg(y) - avg(x) AS rise FROM t GROUP BY id) "
            "WHERE rise >= 0.3", rises).endswith("\n16\n"))
        self.assertIn("ORDER BY", self.query(
            "SELECT string_agg(DISTINCT secret, '+') FROM t", code=1))
        self.assertIn("FROM", self.query(
            "SELECT count(x) FROM (SELECT generate_series(1, age) AS x FROM t)", code=1))
        with unittest.mock.patch.dict(os.environ, SLURM_CPUS_ON_NODE="512"):
            self.assertIn("90 rows", self.query("FROM t"))

    def test_warnings_reach_the_analyst(self):
        sql = "SELECT t.* FROM t JOIN concept ON age < years AND died IS NOT NULL"
        for site in "ab":
            (self.cwd / site / "data").mkdir(parents=True)
            self.write(f"{site}/data/t.csv", ROWS + "Total,4684,,\n")
            self.write(f"{site}/data/concept.csv", "years\n60\n99\n")
            self.site(site, f"""unit_column: "person_id"
                dataset {{ name: "t" data: "csv:data/t.csv,type=person_id:text,type=died:boolean" }}
                dataset {{ name: "concept" data: "csv:data/concept.csv" }}
                dataset {{ name: "cohort" duckdb: "{sql}" }}""")
        # A fit clusters a person's rows instead of warning of them.
        for command, of_persons in (("fit age~died", "180 clusters of person_id"),
                                    ("describe --column age", "several rows for one")):
            said = " ".join(self.parley(f"{command} {self.address} --dataset cohort").split())
            for text in ("sites a, b: t: left out 1 row of totals", of_persons):
                self.assertEqual(said.count(text), 1, said)
            self.assertNotIn("4684", said)
        self.assertIn("only a query can read it",
                      self.parley(f"fit years~1 {self.address} --dataset concept", 1))

    def test_totals_are_named_in_a_run_without_a_survey(self):
        table = "x,y\n" + "".join(f"{i},{i % 7}\n" for i in range(1, 41)) + "820,120\n"
        self.write("t.csv", table)
        for site in "ab":
            (self.cwd / site / "data").mkdir(parents=True)
            self.write(f"{site}/data/t.csv", table.replace("820,120\n", "") if site == "b"
                       else table)
            self.site(site, 'dataset { name: "t" data: "csv:data/t.csv,target=y" }')
        run = ("model { linear_regression {} features: 1 } stop { rounds: 2 } "
               "local { gd {} step_size { initial: 1e-6 } } ")
        self.write("own", run + 'data { dataset: "t" columns: "x" } cohort { min: 2 }')
        said = " ".join(self.parley(f"submit own {self.address} --watch").split())
        self.assertEqual(said.count("site a: left out 1 row of totals"), 1, said)
        self.write("parts", run + 'data { train { csv { path: "t.csv" target: "y" } } '
                                  'partition { parts: 2 } }')
        self.parley("simulate parts --dir out")
        self.assertIn("data.train: left out 1 row of totals",
                      (self.cwd / "out/report.html").read_text())


if __name__ == "__main__":
    unittest.main()
