#!/usr/bin/python3
"""Exact fits with local.newton, beside the pooled fits in newton_expected.json.

usage: newton_test.py BIN_DIR
"""

import csv
import json
import math
import pathlib
import subprocess
import sys
import unittest

from newton_rows import SITES, patients, write

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[2] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from waiting import suspend, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
EXPECTED = json.loads((HERE / "newton_expected.json").read_text())
ROWS = patients()
COLUMNS = ["age", "dose", "group"]
AUTO = "prepare { auto {} }"
SECURE = "privacy { secure_sum {} }"
BY_SITE = "intercept_per_site: true"
MODELS = {"logistic": ("logistic {}", "ill"), "linear": ("linear_regression {}", "value"),
          "rates": ('poisson { exposure: "years" }', "cases"), "counts": ("poisson {}", "cases"),
          "cox": ('cox { time: "days" }', "died"),
          "no intercept": ("logistic { bias: false }", "ill")}


def run_file(model="logistic", newton="", columns=COLUMNS, data=AUTO, rest="", source=""):
    kind, target = MODELS[model]
    return (f'model {{ {kind} }} local {{ newton {{ {newton} }} }} {rest} data {{ '
            f'train {{ csv {{ path: "rows.csv" target: "{target}" {source} }} }} {data} '
            f'partition {{ by_column {{ column: "site" }} }} columns: {json.dumps(columns)} }}')


class NewtonTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.runs = 0
        self.use(ROWS)

    def use(self, rows, **columns):
        """Writes rows.csv, with further columns that are functions of a row and its number."""
        write(self.folder / "rows.csv",
              [row | {name: value(row, i) for name, value in columns.items()}
               for i, row in enumerate(rows)])

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, text=True,
                              capture_output=True, timeout=PATIENCE)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.said = done.stdout + done.stderr
        return done.stdout

    def simulate(self, text, code=0):
        self.runs += 1
        self.run_folder = self.folder / f"run-{self.runs}"
        (self.folder / "x.textproto").write_text(text)
        self.parley("simulate", "x.textproto", "--threads", "1", "--dir", self.run_folder,
                    code=code)
        self.assertEqual((self.run_folder / "fit.json").exists(), code == 0)
        return self.said if code else self.fit()

    def fit(self):
        return json.loads((self.run_folder / "fit.json").read_text())

    def predict(self):
        lines = self.parley("predict", self.run_folder, "rows.csv").splitlines()
        return [float(row["prediction"]) for row in csv.DictReader(lines)]

    def assert_fit(self, fit, name):
        expected, terms = EXPECTED[name], fit["terms"]
        self.assertEqual([term["name"] for term in terms], expected["names"])
        errors = [math.sqrt(row[i]) for i, row in enumerate(expected["covariance"])]
        for i, term in enumerate(terms):
            self.assertAlmostEqual(term["coefficient"], expected["coefficients"][i],
                                   delta=1e-6 * errors[i])
            self.assertAlmostEqual(term["standard_error"], errors[i], delta=1e-7 * errors[i])
            for j, covariance in enumerate(term["covariance"]):
                self.assertAlmostEqual(covariance, expected["covariance"][i][j],
                                       delta=1e-7 * errors[i] * errors[j])
        for key in expected.keys() - {"names", "coefficients", "covariance", "c_index"}:
            self.assertAlmostEqual(fit[key], expected[key], delta=1e-6, msg=key)
        self.assertLessEqual(fit["rounds"], 10)

    def test_fits_equal_the_pooled_ones(self):
        for model in ("logistic", "linear", "rates", "counts", "cox"):
            with self.subTest(model):
                fit = self.simulate(run_file(model))
                self.assert_fit(fit, model)
                self.assertEqual((fit["rows"], len(fit["sites"]), fit["model_degrees"]),
                                 (400, 4, 4))
                self.assertEqual(fit["positive_class"], "sick" if model == "logistic" else "")
                self.assertIn("bit for bit", self.parley("replay", self.run_folder))
        for model in ("logistic", "linear", "rates"):
            with self.subTest(model + " by site"):
                self.assert_fit(self.simulate(run_file(model, BY_SITE)), model + " by site")
        self.assert_fit(self.simulate(run_file(newton="ridge: 0.05")), "ridge")
        self.assert_fit(self.simulate(run_file("no intercept", columns=COLUMNS[:2], data="")),
                        "no intercept")

    def test_secure_sums_give_the_same_bits(self):
        for model, newton in (("cox", ""), ("logistic", BY_SITE)):
            # Without statistics, the survey is the same too.
            plain, secure = (
                (self.simulate(run_file(model, newton, COLUMNS[:2], "held_out: 0.2", rest)),
                 rounds_of(self.run_folder)[-1]) for rest in ("", SECURE))
            self.assertEqual(plain[0], secure[0])
            measure = "c_index" if model == "cox" else "accuracy"
            self.assertAlmostEqual(plain[1]["held_out"][measure], secure[1]["held_out"][measure])
            self.assertIn("bit for bit", self.parley("replay", self.run_folder))

    def test_references_logarithms_and_missing_values(self):
        prepare = ('prepare { auto {} column { name: "dose" number { log: true indicator: true } } '
                   'column { name: "group" text { %s } } }')
        for text in ('reference: "a"', 'categories: ["a", "c", "b"]'):
            self.assert_fit(self.simulate(run_file(data=prepare % text)), "log")
        self.assertIn("a, b, c", self.simulate(run_file(data=prepare % 'reference: "z"'), code=1))
        gappy = ["age", "dose", "gappy"]
        fit = self.simulate(run_file(columns=gappy))
        self.assert_fit(fit, "missing")
        self.assertEqual(fit["imputed_rows"], 45)
        self.assertIn("45 of the fit's 400 rows", self.said)
        fit = self.simulate(run_file(columns=gappy, source="skip_missing: true"))
        self.assert_fit(fit, "complete")
        self.assertEqual((fit["rows"], fit["imputed_rows"]), (355, 0))

    def test_predictions_and_the_c_index(self):
        write(self.folder / "test.csv", patients(2, 1500))
        test = 'test { csv { path: "test.csv" target: "died" } }'
        self.simulate(run_file("cox", data=AUTO + test))
        expected = EXPECTED["cox"]["c_index"]
        self.assertAlmostEqual(rounds_of(self.run_folder)[-1]["test_set"]["c_index"], expected)
        self.assertIn(f"{expected:.9f}"[:8],
                      self.parley("evaluate", self.run_folder, "test.csv", "--json"))
        self.use([{"age": age, "dose": 0, "group": "b"} for age in (50, 51)])
        younger, older = self.predict()
        self.assertAlmostEqual(math.log(older / younger), EXPECTED["cox"]["coefficients"][0])

        # At the optimum, the expected counts add up to the observed ones.
        self.use(ROWS)
        self.simulate(run_file("rates"))
        self.assertAlmostEqual(sum(self.predict()), sum(row["cases"] for row in ROWS), places=5)
        self.simulate(run_file("linear", BY_SITE))
        self.assertAlmostEqual(sum(self.predict()) / 400, sum(row["value"] for row in ROWS) / 400,
                               places=5)

    def test_gradient_descent_approaches_the_poisson_fit(self):
        self.simulate(run_file("counts"))
        exact = self.predict()
        (self.folder / "gd.textproto").write_text(run_file("counts").replace(
            "newton {  } }", "gd {} step_size { initial: 0.4 } } stop { rounds: 100 }"))
        self.run_folder = self.folder / "gd"
        self.parley("simulate", "gd.textproto", "--dir", "gd")
        self.assertLess(max(abs(a / b - 1) for a, b in zip(self.predict(), exact)), 0.02)

    def test_separation_and_collinearity_name_the_column(self):
        def sick(row):
            return row["ill"] == "sick"

        self.use(ROWS, complete=lambda row, i: sick(row) * 10 + i % 7,
                 quasi=lambda row, i: int(sick(row) and i % 20 == 0),
                 level=lambda row, i: "usual" if sick(row) or i % 9 else "rare",
                 spared=lambda row, i: int(not row["died"] and i % 3 == 0),
                 months=lambda row, _: 12 * row["age"] + 6, constant=lambda *_: 0.1,
                 beds=lambda row, _: 0.1 * SITES.index(row["site"]))
        for model, newton, column, words in (
                ("logistic", "", "complete", 'separation.* by "complete"'),
                ("logistic", "", "quasi", 'separation.* by "quasi",  ?so'),
                ("logistic", BY_SITE, "quasi", 'separation.* by "quasi",  ?so'),
                ("logistic", "", "level", 'separation.* by "level: rare'),
                ("cox", "", "spared", 'separation.* by "spared",  ?so'),
                ("linear", "", "months", '"months" is a linear combination of "age", or'),
                ("logistic", "", "constant", '"constant" has the same value'),
                ("rates", BY_SITE, "beds", '"beds" is constant within every site'),
                ("cox", "", "beds", '"beds" is constant within every site')):
            with self.subTest(model=model, column=column):
                columns = [*COLUMNS, column]
                self.assertRegex(self.simulate(run_file(model, newton, columns), code=1), words)
                self.simulate(run_file(model, newton + " ridge: 0.01", columns))

    def test_hard_data_converges(self):
        self.use(ROWS, outlier=lambda row, i: 10 ** 6 if i == 0 else i % 5,
                 cases=lambda row, i: row["cases"] * 10 ** 6 + (row["group"] == "a") * 10 ** 9,
                 value=lambda row, _: 3 * row["age"] - 2,
                 ill=lambda row, _: "sick" if row["site"] == "east" else row["ill"])
        self.simulate(run_file(columns=[*COLUMNS, "outlier"]))
        self.simulate(run_file("rates"))
        self.assertAlmostEqual(self.simulate(run_file("linear"))["terms"][1]["coefficient"], 3)
        self.simulate(run_file(newton=BY_SITE))
        self.assertIn("at 1 of the sites, all rows have the same outcome", self.said)
        self.assertIn("not converged", self.simulate(run_file(rest="stop { rounds: 3 }"), code=1))

    def test_invalid_outcomes_are_refused_with_their_line(self):
        for model, column, value in (("cox", "died", 2), ("cox", "days", -1), ("cox", "days", ""),
                                     ("rates", "cases", -1), ("rates", "years", 0)):
            self.use(ROWS, **{column: lambda row, i: value if i == 5 else row[column]})
            self.assertIn(f"rows.csv:7: column {column}", self.simulate(run_file(model), code=2))
        self.use(ROWS, died=lambda row, _: "yes" if row["died"] else "no")
        self.assert_fit(self.simulate(run_file("cox")), "cox")

    def client(self, server, site, *flags):
        write(self.folder / f"{site}.csv", [row for row in ROWS if row["site"] == site] or ROWS)
        process = subprocess.Popen(
            [BIN / "parley-client", "--name", site, "--server", server.address, "--data",
             f"csv:{site}.csv,target=died", "--log", f"{site}.log", *flags], cwd=self.folder)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def serve(self, rest, *flags):
        self.run_folder = self.folder / "run"
        (self.folder / "x.textproto").write_text(
            f'model {{ cox {{ time: "days" }} }} local {{ newton {{}} }} cohort {{ min: 4 }} '
            f'data {{ {AUTO} columns: {json.dumps(COLUMNS)} }} {rest}')
        return self.enterContext(Server(BIN, self.folder / "x.textproto", self.run_folder,
                                        "--log", self.folder / "server.log", *flags))

    def await_status(self, server, *parts):
        def shows_all():
            status = self.parley("ls", server.address, "--json")
            return all(part in status for part in parts)

        wait_until(shows_all, f"a status with {parts}", logs=self.folder)

    def check_resuming_with_a_lost_site(self, privacy):
        # The run fails at its cap, which leaves a checkpoint in the middle of the fit.
        server = self.serve(privacy + "stop { rounds: 3 }")
        clients = [self.client(server, site) for site in SITES]
        self.assertNotEqual(server.wait(), 0)
        self.assertEqual(len(server.rounds()), 2)
        for client in clients:
            client.kill()
        server = self.serve(privacy + "stop { rounds: 50 }", "--resume")
        north = self.client(server, "north")
        for site in ("south", "west", "other"):
            self.client(server, site)
        self.await_status(server, '"clients":4', "waiting for east, because")

        # A site that is lost in the middle of a round is waited for too.
        suspend(north)
        self.client(server, "east")
        self.await_status(server, '"clients":5')
        north.kill()
        north.wait()
        self.assertEqual(len(server.rounds()), 2)
        self.client(server, "north")
        self.assertEqual(server.wait(), 0)
        self.assert_fit(self.fit(), "cox")
        self.assertEqual(self.fit()["sites"], SITES)
        self.assertIn("does not use other", (self.folder / "server.log").read_text())

    def test_a_resumed_fit_waits_for_its_own_sites(self):
        self.check_resuming_with_a_lost_site("")

    def test_a_resumed_secure_fit_waits_for_its_own_sites(self):
        self.check_resuming_with_a_lost_site(SECURE)

    def test_a_site_refuses_too_many_terms(self):
        server = self.serve("")
        for site in SITES[1:]:
            self.client(server, site)
        (self.folder / "site.textproto").write_text("min_rows_per_term: 50")
        east = self.client(server, "east", "--site-file", "site.textproto")
        self.assertNotEqual(east.wait(PATIENCE), 0)
        self.assertIn("min_rows_per_term", (self.folder / "east.log").read_text())
        self.assertEqual(server.rounds(), [])
        (self.folder / "site.textproto").write_text("min_rows_per_term: 10")
        self.client(server, "east", "--site-file", "site.textproto")
        self.assertEqual(server.wait(), 0)
        self.assert_fit(self.fit(), "cox")


if __name__ == "__main__":
    unittest.main()
