#!/usr/bin/python3
"""parley study implicit-bias against numpy, and its --paper."""

import csv
import json
import pathlib
import subprocess
import sys
import unittest
from xml.etree import ElementTree

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402

PARLEY = pathlib.Path(sys.argv.pop(1)).resolve() / "parley"
DIGITS = pathlib.Path(__file__).resolve().parents[3] / "examples" / "data"


def logistic(x, y, w):
    return -x.T @ (y / (1 + np.exp(y * (x @ w)))) / len(y)


def squared(x, y, w):
    return x.T @ (x @ w - y) / len(y)


def local_gd(gradient, x, y, clients, rounds, anchored=False):
    """Eight steps of 0.05 a round; client i has every so many rows from the ith on."""
    w = np.zeros(x.shape[1])
    for k in range(1, rounds + 1):
        own = [w] * clients
        for _ in range(8):
            own = [v - 0.05 * gradient(x[i::clients], y[i::clients], v) for i, v in enumerate(own)]
        w = np.mean(own, axis=0) * (k / (k + 1) if anchored else 1)
    return w


def modified_local_gd(z, strength, steps):
    """Ten rounds on three clients, with steps of 0.05 or, if `steps` is 0, Newton's method."""
    w = np.zeros(z.shape[1])
    for k in range(1, 11):
        own = []
        for rows in (z[i::3] for i in range(3)):
            v = w.copy()
            for _ in range(steps or 50):
                losses = np.exp(-rows @ v)
                gradient = strength * (v - w) - rows.T @ losses
                if steps:
                    v -= 0.05 * gradient / len(rows)
                else:
                    v -= np.linalg.solve(rows.T * losses @ rows + strength * np.eye(len(v)),
                                         gradient)
            own.append(v)
        w = np.mean(own, axis=0) * k / (k + 1)
    return w


def distance(w, to):
    return np.linalg.norm(w - to) / np.linalg.norm(to)


class StudyPaperTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)
        self.rng = np.random.default_rng(1)

    def study(self, *words, code=0):
        done = subprocess.run([PARLEY, "study", "implicit-bias", "--dir", "out", *words],
                              cwd=self.cwd, capture_output=True, text=True, timeout=250)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def found(self):
        return json.loads((self.cwd / "out/study.json").read_text())

    def on_rows(self, x, y, model, algorithm, rounds, *words):
        """Three clients train on the first 12 rows; all are the test set."""
        np.savez(self.cwd / "train.npz", x=x[:12], y=y[:12])
        np.savez(self.cwd / "test.npz", x=x, y=y)
        (self.cwd / "parts").write_text("0\n1\n2\n" * 4)
        (self.cwd / "s.textproto").write_text("""
            run { model { %s {} } stop { rounds: %d }
                  data { train { arrays { path: "train.npz" } } test { arrays { path: "test.npz" } }
                         partition { index_file { path: "parts" } } } }
            implicit_bias { algorithm { %s {} } local_steps: 8 step_size { fixed: 0.05 } }
            """ % (model, rounds, algorithm))
        self.study("s.textproto", *words)
        return self.found()["cells"][0]["columns"]

    def test_regression_ends_at_the_interpolator_of_least_norm(self):
        x, y = self.rng.normal(size=(12, 60)), self.rng.normal(size=12)
        columns = self.on_rows(x, y, "linear_regression", "local_gd", 300)
        w, v = local_gd(squared, x, y, 3, 5), local_gd(squared, x, y, 1, 5)
        least = np.linalg.pinv(x) @ y
        for name, value in (("round", 5), ("distance", distance(w, least)),
                            ("centralized_steps_distance", distance(w, v)),
                            ("centralized_steps_reference_distance", distance(v, least)),
                            ("log_loss", np.log(np.mean((x @ w - y) ** 2) / 2))):
            self.assertAlmostEqual(columns[name][4], value, 12, name)
        self.assertLess(columns["distance"][-1], 1e-13)
        self.assertRegex(self.found()["verdict"][1], "is below 1e-1[3-5] in every seed")

    def test_anchored_steps_and_their_predictions(self):
        x = self.rng.normal(size=(500, 20))
        y = np.sign(x[:, 0])
        columns = self.on_rows(x, y, "logistic", "anchored_local_gd", 20)
        w = local_gd(logistic, x[:12], y[:12], 3, 20, anchored=True)
        v = local_gd(logistic, x[:12], y[:12], 1, 20)
        for name, value in (("centralized_steps_distance", distance(w, v)),
                            ("accuracy", np.mean(np.sign(x @ w) == y)),
                            ("centralized_steps_accuracy", np.mean(np.sign(x @ v) == y)),
                            ("centralized_steps_agreement", np.mean((x @ w) * (x @ v) > 0))):
            self.assertAlmostEqual(columns[name][-1], value, 12, name)
        self.assertLess(columns["centralized_steps_agreement"][-1], 1)

    def test_modified_steps_approach_the_exact_solve(self):
        x = self.rng.normal(size=(12, 20))
        y = np.sign(x[:, 0])
        self.on_rows(x, y, "logistic", "local_gd", 10,
                     "--set", "implicit_bias.local_steps=[8, 64, 4096]", "--set",
                     "implicit_bias.algorithm=[{modified_local_gd {log_lambda: [-3, -1]}},"
                     "{modified_steps {log_lambda: -1 rows_per_client: 4}}]")
        found = self.found()
        few, more, many = ({name: of["mean"] for name, of in arm["numbers"].items()}
                           for arm in found["arms"][2:])
        z = x * y[:, None]
        exact = modified_local_gd(z, np.exp(-1), 0)
        for steps, numbers in ((8, few), (64, more)):
            w = modified_local_gd(z, np.exp(-1), steps)
            self.assertAlmostEqual(numbers["norm"], np.linalg.norm(w), 12)
            self.assertAlmostEqual(numbers["exact_distance"], distance(w, exact), 9)
        gaps = [np.array(cell["columns"]["gap"]) for cell in found["cells"]]
        self.assertAlmostEqual(few["exact_curve_distance"], max(abs(gaps[2] - gaps[1])), 12)
        self.assertGreater(few["exact_distance"], 2 * more["exact_distance"])
        self.assertLess(max(many["exact_distance"], many["exact_curve_distance"]), 1e-8)
        self.assertIn("our reconstruction", found["arms"][2]["findings"][0]["words"])
        self.assertIn("rows_per_client", self.study(
            "s.textproto", "--set", "implicit_bias.algorithm=[{modified_steps {log_lambda: -1}}]",
            code=2))

    def test_true_models_are_fitted_by_their_own_clients(self):
        """One exact local fit per client: the clients drift apart only if their models differ."""
        (self.cwd / "s.textproto").write_text("""
            run { model { linear_regression {} } stop { rounds: 1 }
                  data { train { regression { rows: 203 features: 3 noise: 0 true_models: 4 } }
                         partition { parts: 4 consecutive {} } } }
            implicit_bias { algorithm { local_gd {} } local_steps: 200 step_size { fixed: 0.5 } }
            """)

        def drift(*words):
            self.study("s.textproto", *words)
            return self.found()["cells"][0]["columns"]["drift_share"][0]

        self.assertLess(drift("--set", "run.data.train.regression.true_models=1"), 1e-10)
        self.assertGreater(drift(), 3 * drift("--set", "run.data.partition={parts: 4 iid {}}"))
        self.assertIn("at most the number of rows, 203", self.study(
            "s.textproto", "--set", "run.data.train.regression.true_models=204", code=2))

    def test_one_command_makes_every_figure(self):
        data = self.cwd / "data/below"
        data.mkdir(parents=True)
        self.assertIn("none of the data sets", self.study("--paper", "--data", "data", code=2))
        self.assertIn("either FILE or --paper", self.study(code=2))
        self.assertIn("--data requires --paper", self.study("s", "--data", "data", code=2))
        # Small stand-ins, under the names of the real ones.
        for rows in ("train", "t10k"):
            for kind in ("images-idx3", "labels-idx1"):
                (data / f"{rows}-{kind}-ubyte.gz").symlink_to(DIGITS / f"digits-{kind}-ubyte.gz")
        (data / "colon.std.svm").write_text("".join(f"{i % 2} {i}:{i}\n" for i in range(1, 25)))
        words = ["--paper", "--data", "data", "--set", "run.stop.rounds=10", "--set",
                 "implicit_bias.repeats=2", "--set", "implicit_bias.local_steps=[2, 4]"]
        self.assertIn("skipping the rcv1 study", self.study(*words))
        found = self.found()
        self.assertEqual(len(found["verdict"]), 5)
        for sentence in found["verdict"]:
            self.assertRegex(sentence, r"2 seeds\): .* \[.+, .+\]")
        # Ten rounds cannot reach the exact fit.
        self.assertEqual(found["claims"][-1]["verdict"], "contradicted")
        for claim in found["claims"]:
            self.assertRegex(claim["measurement"], r"\[.+, .+\] \(threshold")
            self.assertIn(f"{claim['measurement']} | {claim['verdict']} |",
                          (self.cwd / "out/claims.md").read_text())
        self.assertIn("Left out: leukemia", found["notes"][0])
        for name in ("separable-gap", "separable-inverse-gap", "modified-lambda", "batches-end",
                     "heterogeneity-heterogeneity", "regression-distance", "not-separable-bias",
                     "last-layer-predictions", "steps-steps", "true-models-distance"):
            figure = ElementTree.parse(self.cwd / f"out/figures/{name}.svg")
            self.assertTrue(figure.findall(".//{*}path"))
        self.assertIn("colon: Local-GD", (self.cwd / "out/report.html").read_text())
        table = (self.cwd / "out/study.csv").read_text()
        accuracies = [float(row["mean"]) for row in csv.DictReader(table.splitlines())
                      if (row["part"], row["number"]) == ("last-layer", "accuracy")]
        self.assertGreater(max(accuracies), 0.85)
        self.assertNotIn(" finished after ", self.study(*words))
        self.assertEqual((self.cwd / "out/study.csv").read_text(), table)


if __name__ == "__main__":
    unittest.main(verbosity=2)
