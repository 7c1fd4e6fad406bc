#!/usr/bin/python3
"""parley predict and evaluate with --ensemble, against numpy and scikit-learn.

usage: uncertainty_test.py BIN_DIR
"""

from __future__ import annotations

import json
import pathlib
import shutil
import subprocess
import sys
import unittest
from typing import Any

import numpy as np
from sklearn import metrics

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PEERS, FEATURES = 3, 4
ROWS = 1100  # more than are predicted at once
EVALUATE = "evaluate run rows.csv --target y --ensemble end"


def outputs(kind: str, weights: Any, x: Any) -> Any:
    """Of linear models, by model and row: probabilities, or a number."""
    z = x @ weights.transpose(0, 2, 1)
    if kind == "linear_regression":
        return z
    odds = np.exp(np.concatenate([0 * z, z], axis=2) if kind == "logistic" else z)
    return odds / odds.sum(axis=2, keepdims=True)


def scores(said: Any) -> dict[str, Any]:
    def entropy(p: Any) -> Any:
        return -(p * np.log(p)).sum(axis=-1)

    if said.shape[2] == 1:
        found = {"disagreement": said.std(axis=0)[:, 0]}
    else:
        total = entropy(said.mean(axis=0))
        found = {"entropy": total, "disagreement": total - entropy(said).mean(axis=0)}
    if len(said) == 1:
        del found["disagreement"]
    return found


def measures(said: Any, y: Any, said_of_odd: Any) -> dict[str, float]:
    p = said.mean(axis=0)
    if p.shape[1] == 1:
        error = abs(p[:, 0] - y)
        wrong = error > np.percentile(error, 90)
        found = {"rmse": metrics.mean_squared_error(y, p) ** 0.5, "r2": metrics.r2_score(y, p)}
    else:
        wrong, confidence = p.argmax(axis=1) != y, p.max(axis=1)
        bins = np.ceil(15 * confidence).astype(int)
        found = {"accuracy": 1 - wrong.mean(), "nll": metrics.log_loss(y, p),
                 "ece": abs(np.bincount(bins, confidence - ~wrong)).sum() / len(y),
                 "brier": metrics.brier_score_loss(y, p[:, 1]) if p.shape[1] == 2 else
                 ((p - np.eye(p.shape[1])[y]) ** 2).sum(axis=1).mean()}
    for name, score in scores(said).items():
        odd = scores(said_of_odd)[name]
        found |= {name: score.mean(), f"{name}_unfamiliar": odd.mean(),
                  f"{name}_auc_wrong": metrics.roc_auc_score(wrong, score),
                  f"{name}_auc_unfamiliar": metrics.roc_auc_score(
                      [0] * len(score) + [1] * len(odd), [*score, *odd])}
    return found


class UncertaintyTest(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        self.members = self.folder / "run/ensemble/end"
        self.members.mkdir(parents=True)

    def parley(self, words: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run([str(BIN / "parley"), *words.split()], cwd=self.folder, text=True,
                              capture_output=True, timeout=300, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def save(self, peer: int, kind: str, weight: Any, bits: int = 64, after: int = 7) -> None:
        data = weight.astype(f"<f{bits // 8}").tobytes()
        classes = f"classes: {len(weight)}" if kind == "softmax" else ""
        model = (f"model {{ {kind} {{ bias: false }} features: {FEATURES} {classes} }} "
                 f"data {{ columns: ['a', 'b', 'c', 'd'] }} precision: FLOAT{bits}")
        head = json.dumps({
            "__metadata__": {"model": model, "parley_round": str(after)},
            "weight": {"dtype": f"F{bits}", "shape": weight.squeeze().shape,
                       "data_offsets": [0, len(data)]}}).encode()
        (self.members / f"{peer}.safetensors").write_bytes(
            len(head).to_bytes(8, "little") + head + data)

    def make(self, kind: str, bits: int = 64) -> None:
        rng = np.random.default_rng(1)
        truth = rng.normal(size=(1, 3 if kind == "softmax" else 1, FEATURES))
        self.weights = truth + 0.4 * rng.normal(size=(PEERS, *truth.shape[1:]))
        self.x, self.odd = rng.normal(size=(ROWS, FEATURES)), rng.normal(1, 2, (300, FEATURES))
        said = outputs(kind, truth, self.x + 0.5 * rng.normal(size=self.x.shape))[0]
        self.y = said[:, 0] if kind == "linear_regression" else said.argmax(axis=1)
        for peer, weight in enumerate(self.weights):
            self.save(peer, kind, weight, bits)
        for file, header, rows in (("rows.csv", "a,b,c,d,y", np.c_[self.x, self.y]),
                                   ("odd.csv", "a,b,c,d", self.odd)):
            np.savetxt(self.folder / file, rows, "%.17g", ",", header=header, comments="")

    def check_evaluate(self, kind: str, tolerance: float) -> None:
        def of(weights: Any) -> dict[str, float]:
            return measures(outputs(kind, weights, self.x), self.y,
                            outputs(kind, weights, self.odd))

        told = json.loads(self.parley(f"{EVALUATE} --unfamiliar odd.csv --json").stdout)
        keys = ("moment", "rounds", "peers", "rows", "unfamiliar_rows")
        self.assertEqual([told[key] for key in keys], ["end", [7], PEERS, ROWS, len(self.odd)])
        each = [of(weight[None]) for weight in self.weights]
        for column, expected in (
                ("ensemble", of(self.weights)),
                ("mean_model", of(self.weights.mean(axis=0, keepdims=True))),
                ("single_peer", {k: sum(one[k] for one in each) / PEERS for k in each[0]})):
            for name, number in expected.items():
                self.assertAlmostEqual(told[column][name], number, delta=tolerance,
                                       msg=f"{column} {name}")
        self.assertRegex(self.parley(EVALUATE).stdout,
                         rf"\ndisagreement +{told['ensemble']['disagreement']:.4g} +- +-\n")

    def check_predict(self, kind: str) -> None:
        done = self.parley("predict run rows.csv --ensemble end")
        self.assertIn("3 peers at the end of the run, after round 7.", done.stderr)
        header, *lines = done.stdout.splitlines()
        self.assertRegex(header, r"^a,b,c,d,y,prediction,(p\(\d\),)*disagreement$")
        said = outputs(kind, self.weights, self.x)
        p = said.mean(axis=0)
        answer = p if kind == "linear_regression" else np.c_[p.argmax(axis=1), p]
        np.testing.assert_allclose(
            np.loadtxt(lines, delimiter=","),
            np.c_[self.x, self.y, answer, scores(said)["disagreement"]], rtol=1e-5, atol=1e-6)

    def test_numbers_are_those_of_numpy_and_scikit_learn(self) -> None:
        for kind in ("softmax", "logistic", "linear_regression"):
            for bits, tolerance in ((64, 1e-9), (32, 1e-4)):
                with self.subTest(kind=kind, bits=bits):
                    self.make(kind, bits)
                    self.check_evaluate(kind, tolerance)
                    self.check_predict(kind)

    def test_unfamiliar_rows_may_have_unknown_classes(self) -> None:
        self.make("softmax")
        np.savez(self.folder / "odd.npz", x=self.odd, y=np.arange(len(self.odd)))
        self.assertEqual(self.parley(f"{EVALUATE} --unfamiliar arrays:odd.npz").stdout,
                         self.parley(f"{EVALUATE} --unfamiliar odd.csv").stdout)

    def test_identical_overconfident_models(self) -> None:
        self.make("softmax")
        for peer in range(PEERS):
            self.save(peer, "softmax", 1e3 * self.weights[0], bits=32, after=5 + peer)
        self.assertIn("different rounds, from 5 to 7; they are identical",
                      self.parley(EVALUATE).stdout)
        told = json.loads(self.parley(f"{EVALUATE} --json").stdout)["ensemble"]
        self.assertEqual((told["disagreement"], told["disagreement_auc_wrong"]), (0, 0.5))
        self.assertLess(told["nll"], (1 - told["accuracy"]) * np.log(1e30))

    def test_errors_name_the_cause(self) -> None:
        def refused(words: str, reason: str, code: int = 1) -> None:
            self.assertIn(reason, self.parley(words, code).stderr)

        self.make("logistic")
        refused("predict run rows.csv --ensemble start", "must be before_decay or end", 2)
        refused(f"{EVALUATE} --best", "cannot be combined with --best", 2)
        refused("evaluate run rows.csv --unfamiliar odd.csv", "requires --ensemble", 2)
        refused("predict rows.csv rows.csv --ensemble end", "needs the folder")
        refused("predict run rows.csv --ensemble before_decay", "use --ensemble end")
        (self.folder / "odd.csv").write_text("a,b,c,d\n")
        refused(f"{EVALUATE} --unfamiliar odd.csv", "odd.csv has no rows")
        self.save(1, "linear_regression", self.weights[1])
        refused(EVALUATE, "belong to different models")
        self.save(1, "logistic", np.nan * self.weights[1])
        refused(EVALUATE, "1.safetensors has parameters that are not finite")
        for peer in range(PEERS):
            self.save(peer, "linear_regression", np.full(FEATURES, 1e38), bits=32)
        refused(EVALUATE, "a prediction is not finite")
        for peer in range(1, PEERS):
            (self.members / f"{peer}.safetensors").unlink()
        refused(EVALUATE, "copy the other peers' models")
        shutil.rmtree(self.members)
        refused(EVALUATE, "keep_ensemble: true")


if __name__ == "__main__":
    unittest.main()
