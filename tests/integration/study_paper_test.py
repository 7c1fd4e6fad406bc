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

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402

PARLEY = pathlib.Path(sys.argv.pop(1)).resolve() / "parley"
DIGITS = pathlib.Path(__file__).resolve().parents[2] / "examples" / "data"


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

    def on_rows(self, x, y, model, algorithm, rounds):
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
        self.study("s.textproto")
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
        self.assertIn("Left out: leukemia", found["notes"][0])
        for name in ("separable-gap", "separable-inverse-gap", "modified-lambda", "batches-end",
                     "heterogeneity-heterogeneity", "regression-distance", "not-separable-bias",
                     "last-layer-predictions"):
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
