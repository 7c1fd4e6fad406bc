#!/usr/bin/python3
"""Queries beside a PostgreSQL server, and the OMOP example of docs/databases.md beside R.

usage: postgres_test.py BIN_DIR
"""

import csv
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from manual import Page  # noqa: E402
from query_sites import QuerySitesCase  # noqa: E402

SITE, SQL, TRIAL, STUDY = (block.text for block in Page("docs/databases.md").blocks)
PERIODS = Page("modules/tables/FORMAT.md").block("WITH RECURSIVE").text
SITES = "abc"
TABLES = {
    "person": "year_of_birth int",
    "observation_period": "observation_period_end_date date",
    "condition_occurrence": "condition_source_value text, condition_start_date date",
    "drug_exposure": "drug_source_value text, drug_exposure_start_date date"}
R = """
set.seed(1); n <- 900; zero <- as.Date("2015-01-01")
events <- function(codes) data.frame(person_id = sample(n, 4 * n, TRUE),
  code = sample(codes, 4 * n, TRUE), day = zero + sample(2000, 4 * n, TRUE))
p <- data.frame(person_id = 1:n, year_of_birth = sample(1930:1970, n, TRUE),
                last_day = zero + 2000 + sample(300, n, TRUE))
co <- events(c("I48.0", "I48.91", "I63.9", "E11")); dr <- events(c("B01AF02", "C07AB02"))
save <- function(x, name) write.csv(x, paste0(name, ".csv"), row.names = FALSE)
save(p, "person"); save(setNames(co, c("person_id", "icd", "day")), "conditions")
save(setNames(dr, c("person_id", "atc", "day")), "drugs")
for (i in 1:4) save(list(p[1:2], p[-2], co, dr)[[i]], i)
days_of <- function(x, i, prefix) x$day[x$person_id == i & startsWith(x$code, prefix)]
d <- do.call(rbind, lapply(unique(co$person_id[startsWith(co$code, "I48")]), function(i) {
  start <- min(days_of(co, i, "I48")); later <- Filter(function(x) x > start, days_of(co, i, "I63"))
  data.frame(age = as.numeric(format(start, "%Y")) - p$year_of_birth[i], stroke = length(later) > 0,
    treated = any(days_of(dr, i, "B01A") <= start), site = i %% 3,
    days = as.numeric(min(c(p$last_day[i], later)) - start))
}))
library(survival)
fit <- coxph(Surv(days, stroke) ~ treated + age + strata(site), d, eps = 1e-11)
cat(sprintf("%.15g", c(nrow(d), coef(fit), sqrt(diag(vcov(fit))))))
"""


class PostgresTest(QuerySitesCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def test_the_manuals_omop_study_equals_coxph(self):
        expected = subprocess.check_output(["Rscript", "-"], input=R, text=True, cwd=self.cwd)
        self.start_postgres()
        for i, site in enumerate(SITES):
            self.psql(site, f"CREATE SCHEMA {site};" + "".join(
                f"CREATE TABLE {table}(person_id int, {columns});\n"
                f"\\copy {table} FROM {k}.csv CSV HEADER WHERE person_id % 3 = {i}\n"
                for k, (table, columns) in enumerate(TABLES.items(), 1)))
            self.site(site, SITE.replace("service=omop", f"service={site}"))
        self.write("cohort.sql", SQL)
        subprocess.run(["sh", "-ec", TRIAL], cwd=self.cwd, check=True,
                       env=os.environ | {"PATH": f"{self.bin}:{os.environ['PATH']}"})
        self.write("periods.sql", PERIODS)
        self.write("periods.csv",
                   self.parley("data --duckdb periods.sql cohort.csv").split("\n", 1)[1])
        self.assertAlmostEqual(*(self.lines(f"fit {words}")[0]["log_likelihood"] for words in (
            "Surv(start,stop,stroke)~treated periods.csv", "Surv(days,stroke)~treated cohort.csv")))
        self.write("plan.textproto", self.read("plan.textproto") + 'name: "af" purpose: "A test." '
                   f'analysts: "" sites: {list(SITES)} end_date: "2999-01-01" secure_sum: true')
        study = " ".join(word.replace(" ", "") for word in [*shlex.split(STUDY), self.address])
        self.write("wrong.textproto", self.read("plan.textproto").replace("d.day <=", "atc <="))
        self.assertIn("would fail at site a: invalid SQL in line 6", self.parley(
            study.removeprefix("parley").replace("plan.", "wrong."), 2))
        self.write("wrong.textproto", self.read("plan.textproto").replace("person_id, ext", "ext"))
        self.assertIn("the result must have person_id", self.parley(
            study.removeprefix("parley").replace("plan.", "wrong."), 2))
        self.assertEqual(self.lines("approve --dir a/state"), [])
        process = self.start("fit.log", f"{study} --json")
        for site in SITES:
            self.approve(site, "af")
        self.assertEqual(process.wait(300), 0, self.read("fit.log"))
        fit = json.loads(re.search(r"(?m)^\{.*", self.read("fit.log"))[0])
        found = [term[key] for key in ("coefficient", "standard_error") for term in fit["terms"]]
        for ours, theirs in zip([fit["rows"], *found], expected.split(), strict=True):
            self.assertAlmostEqual(ours, float(theirs), delta=1e-7)

        self.psql("b", "ALTER TABLE person RENAME TO p; CREATE VIEW person AS "
                       "SELECT * FROM p WHERE 1 / (person_id - 700) < 9")
        refused = self.parley(study.removeprefix("parley"), 1)
        self.assertIn("b: this site cannot read its data set", refused)
        self.assertNotIn("division by zero", refused)
        self.assertIn("division by zero", self.read("b.log"))

    def ask(self, sql):
        return subprocess.check_output(["psql", "service=a", "-X", "--csv", "-c", sql], text=True)

    def test_cohort_queries_give_the_same_rows_or_an_error(self):
        def value(field):
            try:
                return f"{float(field):.10g}"
            except ValueError:
                return {"NA": "", "TRUE": "t", "FALSE": "f"}.get(field, field)

        def rows(text):
            lines = [x for x in text.splitlines() if not x.startswith("#")]
            return sorted(list(map(value, row)) for row in csv.reader(lines))

        schema, *queries = pathlib.Path(__file__).with_name("cohorts.sql").read_text().split("\n\n")
        self.start_postgres()
        self.psql("a", schema)
        tables = re.findall(r"CREATE TABLE (\w+)", schema)
        for table in tables:
            self.write(f"{table}.csv", self.ask("TABLE " + table))
        for query in queries:
            with self.subTest(query):
                self.write("q.sql", query)
                expected = rows(self.ask(query))
                self.assertGreater(len(expected), 1)
                done = subprocess.run(
                    [self.bin / "parley", "data", "--duckdb", "q.sql",
                     *(f"csv:{table}.csv,missing=empty" for table in tables)],
                    cwd=self.cwd, text=True, capture_output=True)
                if error := re.match("-- Error: (.*)", query):
                    self.assertEqual((done.returncode, done.stdout), (1, ""))
                    self.assertIn(error[1], done.stderr)
                else:
                    self.assertEqual(done.returncode, 0, done.stderr)
                    self.assertEqual(rows(done.stdout.replace("\u2060", "")), expected)

    def test_a_stopped_command_cancels_its_query(self):
        self.start_postgres()
        self.write("s.textproto", 'max_query_minutes: 0.03 dataset { name: "d" command: '
                   '["psql", "service=a", "-c", "SELECT pg_sleep(999)"] }')
        done = self.call(f"parley-client --server {self.address} --site-file s.textproto --state s")
        self.assertIn("max_query_minutes", done.stdout)
        self.wait_until(lambda: "PgSleep" not in self.ask("TABLE pg_stat_activity"))


if __name__ == "__main__":
    unittest.main()
