#!/usr/bin/python3
"""parley summary and parley study cross-site, against NumPy and SciPy.

usage: site_results_test.py BIN_DIR
"""

import csv
import io
import itertools
import json
import os
import pathlib
import signal
import subprocess
import sys
import unittest

import numpy as np
from scipy import optimize, special

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from newton_rows import patients, write  # noqa: E402
from processes import Server  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
SITES = ["east", "north", "west"]
FILES = [f"{site}.csv" for site in SITES]
Z = special.ndtri(0.975)
STRANGE = '=1+1,"</script>\x1b[2J'


def run_file(model="logistic {}", target=None, columns=("age", "dose", "group"), more=""):
    """With a target, the sites are the partitions of all.csv."""
    train = (f'train {{ csv {{ path: "all.csv" target: "{target}" }} }} '
             'partition { by_column { column: "site" } }' if target else "")
    return (f"model {{ {model} }} local {{ newton {{}} }} {more} data {{ {train} "
            f"columns: {json.dumps(columns)} prepare {{ auto {{}} min_rows: 1 }} }}")


def design(rows, columns):
    return np.array([[1, *(row[name] for name in columns)] for row in rows], float)


def newcombe(auc, m, n):
    def excess(a):
        n_star = (m + n) / 2 - 1
        variance = (a * (1 - a) + n_star * (a / (2 - a) - a * a)
                    + n_star * (2 * a * a / (1 + a) - a * a)) / (m * n)
        return (auc - a) ** 2 - Z * Z * variance
    return [optimize.brentq(excess, 0, auc), optimize.brentq(excess, auc, 1)]


class Base(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.rows = [row for row in patients() if row["site"] in SITES]

    def write(self, text):
        (self.folder / "x.textproto").write_text(text)
        write(self.folder / "all.csv", self.rows)
        for site in SITES:
            write(self.folder / f"{site}.csv", self.rows_of(site))

    def rows_of(self, site):
        return [row for row in self.rows if row["site"] == site]

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.errors = done.stderr
        return done.stderr if code else done.stdout

    def start(self, *words, **options):
        process = self.enterContext(subprocess.Popen(words, cwd=self.folder, text=True, **options))
        self.addCleanup(process.kill)
        return process

    def client(self, server, site, *flags):
        self.start(BIN / "parley-client", "--server", server.address, "--name", site, "--log",
                   f"{site}.log", "--data", f"csv:{site}.csv,target=ill", *flags)


class SummaryTest(Base):
    def fit(self, text, *flags):
        self.write(text)
        self.parley("simulate", "x.textproto", "--dir", "run", *flags)

    def assert_terms(self, summary, **expected):
        for key, values in expected.items():
            np.testing.assert_allclose([term[key] for term in summary["terms"]], values, 1e-6)

    def test_logistic_regression_has_odds_ratios(self):
        self.fit(run_file(target="ill", columns=["age", "dose"]))
        x = design(self.rows, ["age", "dose"])
        y = np.array([row["ill"] == "sick" for row in self.rows])
        b = np.zeros(3)
        for _ in range(20):
            p = special.expit(x @ b)
            covariance = np.linalg.inv(x.T * (p * (1 - p)) @ x)
            b += covariance @ x.T @ (y - p)
        error, z = np.sqrt(np.diag(covariance)), special.ndtri(0.95)
        summary = json.loads(self.parley("summary", "run", "--level", "0.9", "--json"))
        self.assert_terms(summary, coefficient=b, standard_error=error, statistic=b / error,
                          p_value=2 * special.ndtr(-abs(b / error)), low=b - z * error,
                          ratio=np.exp(b), ratio_high=np.exp(b + z * error))
        self.assertEqual([summary[key] for key in ("rows", "events", "positive_class")],
                         [len(y), y.sum(), "sick"])
        text = self.parley("summary", "run")
        for fact in ("odds ratio", "95 %", "positive class: sick", f"{len(y)} rows", "3 sites"):
            self.assertIn(fact, text)
        self.assertNotIn("Caution", text)
        for source in ("run/fit.json", "run/report.html"):
            self.assertEqual(self.parley("summary", source), text)
        self.assertIn("--level", self.parley("summary", "run", "--level", "95", code=2))

    def test_linear_regression_has_t_intervals(self):
        self.rows = self.rows[:25]
        self.fit(run_file("linear_regression {}", "dose", ["age"]))
        x, y = design(self.rows, ["age"]), [row["dose"] for row in self.rows]
        b, (squares,), _, _ = np.linalg.lstsq(x, y, rcond=None)
        error = np.sqrt(np.diag(np.linalg.inv(x.T @ x)) * squares / 23)
        summary = json.loads(self.parley("summary", "run", "--json"))
        self.assert_terms(summary, high=b + special.stdtrit(23, 0.975) * error,
                          p_value=2 * special.stdtr(23, -abs(b / error)))
        self.assertNotIn("ratio", self.parley("summary", "run", "--csv"))

    def test_caveats_are_given_and_names_stay_text(self):
        for i, row in enumerate(self.rows):
            row[STRANGE] = row["age"] if i % 10 else ""
        self.fit(run_file('cox { time: "days" }', "died", [STRANGE, "group"]).replace(
            "\\u001b", "\\033"), "--set", "local.newton.ridge=0.5")
        text = self.parley("summary", "run")
        for fact in ("hazard ratio", "ridge penalty of 0.5", "(vs b)",
                     f"filled in for {len(self.rows[::10])} "):
            self.assertIn(fact, text)
        self.assertNotIn("\x1b", text)
        table = csv.DictReader(io.StringIO(self.parley("summary", "run", "--csv")))
        self.assertIn("'" + STRANGE.replace("\x1b", "\\u001b"),
                      [row["name"] for row in table])
        summary = json.loads(self.parley("summary", "run/report.html", "--json"))
        self.assertIn(STRANGE, [term["name"] for term in summary["terms"]])

    def test_a_run_without_a_fit_says_how_to_get_one(self):
        self.fit(run_file(target="ill", more="stop { rounds: 1 }").replace(
            "newton {}", "gd {} step_size { initial: 1 }"))
        self.assertIn("local { newton {} }", self.parley("summary", "run", code=1))


class CrossSiteTest(Base):
    def study(self, *words):
        found = json.loads(self.parley("study", "cross-site", "x.textproto", "--json", *words))
        self.verdicts = {one["site"]: one["verdict"] for one in found["verdicts"]}
        return {(one["model"], one["model_site"], one["site"], one["measure"]): one
                for one in found["scores"]}

    def test_all_models_are_scored_on_the_same_unseen_rows(self):
        self.rows = [row for site in SITES for row in self.rows_of(site)[:10]]

        def rmse(train, test):
            b = np.linalg.lstsq(design(train, ["age"]), [r["dose"] for r in train], rcond=None)[0]
            return np.sqrt(np.mean((design(test, ["age"]) @ b - [r["dose"] for r in test]) ** 2))

        for target, words in (("dose", []), (None, [*FILES, "--target", "dose"])):
            self.write(run_file("linear_regression {}", target, ["age"]))
            scores = self.study(*words)
            # Only one choice of held-out rows explains a site's own score.
            train, test = {}, {}
            for site in SITES:
                rows, own = self.rows_of(site), scores["own", site, site, "rmse"]["value"]
                splits = [([row for row in rows if row not in held], held)
                          for count in range(1, 9) for held in itertools.combinations(rows, count)]
                (train[site], test[site]), = [s for s in splits if abs(rmse(*s) / own - 1) < 1e-7]
            self.assertEqual(len(scores), 7 * 3)
            for (model, whose, site, _), score in scores.items():
                used = [row for one in SITES if (one == whose) == (model == "own")
                        for row in train[one]]
                count = len(test[site])
                factors = np.sqrt(count / special.chdtri(count, [0.025, 0.975]))
                np.testing.assert_allclose([score[key] for key in ("value", "low", "high")],
                                           rmse(used, test[site]) * np.array([1, *factors]), 1e-6)

    def test_classifiers_have_intervals_verdicts_and_impossible_models(self):
        self.rows = [row for row in patients(rows=1200) if row["site"] in SITES]
        for i, row in enumerate(self.rows):
            noise = (i * 37 % 21) - 10
            sick = {"east": False, "north": row["age"] + noise < 60,
                    "west": row["age"] + noise > 65}[row["site"]]
            row.update(ill="sick" if sick else "fine",
                       group=row["site"] if i % 2 and row["site"] != "east" else "common")
        self.write(run_file(target="ill", columns=["age"]))
        scores = self.study()
        self.assertEqual(self.verdicts["east"], "no_own_model")
        self.assertEqual(self.verdicts["north"], "worse")
        self.assertIn(scores["own", "east", "west", "auc"]["reason"].split("\n")[0],
                      self.parley("study", "cross-site", "x.textproto"))
        self.assertNotIn("training", self.errors)
        self.assertIsNone(scores["federated", None, "east", "auc"]["value"])
        # Nobody is sick at east, so a model from elsewhere overstates every risk there.
        self.assertGreater(scores["without", "east", "east", "calibration_error"]["value"], 0.3)
        hits = scores["federated", None, "north", "accuracy"]
        p, n = hits["value"], hits["rows"]
        half = Z * np.sqrt(p * (1 - p) / n + Z * Z / (4 * n * n))
        np.testing.assert_allclose([hits["low"], hits["high"]], (
            p + Z * Z / (2 * n) + np.array([-half, half])) / (1 + Z * Z / n))

        # The stratified split tells the class counts. Both sites have a category of their own.
        self.write(run_file(target="ill", columns=["age", "group"]))
        auc = self.study("--set", "data.held_out_by_class=true")["own", "north", "west", "auc"]
        sick = 0.3 * sum(row["ill"] == "sick" for row in self.rows_of("west"))
        self.assertTrue(any(
            np.allclose([auc["low"], auc["high"]], newcombe(auc["value"], m, auc["rows"] - m))
            for m in (np.floor(sick), np.ceil(sick))), auc)

    def test_cox_models_of_two_sites(self):
        for row in self.rows:
            row["died"] = 1
        self.write(run_file('cox { time: "days" }'))
        scores = self.study(*FILES[:2], "--target", "died")
        self.assertNotIn("without", self.errors)
        own = scores["own", "east", "north", "c_index"]
        self.assertEqual(scores["without", "north", "north", "c_index"]["value"], own["value"])
        np.testing.assert_allclose([own["low"], own["high"]],
                                   newcombe(own["value"], own["rows"], own["rows"]))

    def test_refusals(self):
        self.write("model { logistic {} } local { gd {} step_size { initial: 1 } } "
                   "data { train { separable { rows: 90 features: 2 } } } stop { rounds: 2 }")
        for words, fact in ((["--set", "privacy.secure_sum={}"], "secure sum hides"),
                            (["--set", "privacy.dp={epsilon: 1 unit: CLIENT}"], "budget"),
                            (["--set", "stop.patience=1", "--set", "data.held_out=0.2"], "judge"),
                            ([*FILES, "--target", "ill"], "one way")):
            self.assertIn(fact, self.parley("study", "cross-site", "x.textproto", *words, code=2))
        self.assertIn("other files",
                      self.parley("study", "cross-site", "x.textproto", "--dir", ".", code=1))

    def test_a_queue_gives_the_same_matrix_after_an_interruption(self):
        self.write(run_file(more="cohort { min: 3 }"))
        local = self.study(*FILES, "--target", "ill", "--dir", "local")
        server = self.enterContext(
            Server(BIN, None, os.path.relpath(self.folder / "queue"), "--data-root", self.folder,
                   "--log", self.folder / "server.log"))
        for site in SITES:
            self.client(server, site)
        first = self.start(BIN / "parley", "study", "cross-site", "x.textproto",
                           server.address, stderr=subprocess.PIPE)
        self.assertIn("training: only north\n", first.stderr)
        first.send_signal(signal.SIGINT)
        first.wait(PATIENCE)
        self.assertEqual(self.study(server.address), local)
        self.assertEqual(len(list(self.folder.glob("queue/*/run.textproto"))), 2 * 7)
        remote = self.parley("summary", server.address, "--run", "x-federated-1")
        self.assertEqual(remote, self.parley("summary", "queue/x-federated-1"))
        self.assertIn(", ".join(SITES), remote)

    def test_a_site_with_too_few_rows_does_not_hold_up_a_queue(self):
        self.rows = self.rows_of("north") + self.rows_of("west") + self.rows_of("east")[:5]
        self.write(run_file(more="cohort { min: 2 }").replace("min_rows: 1", ""))
        server = self.enterContext(
            Server(BIN, None, self.folder / "queue", "--log", self.folder / "server.log"))
        for site in ("east", "north"):
            self.client(server, site)
        scores = self.study(server.address)
        self.assertEqual(self.verdicts["east"], "no_own_model")
        self.assertTrue(scores["own", "east", "east", "accuracy"]["reason"])
        self.assertIsNotNone(scores["own", "north", "east", "accuracy"]["value"])


if __name__ == "__main__":
    unittest.main()
