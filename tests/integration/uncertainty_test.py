#!/usr/bin/python3
"""parley predict and evaluate with --ensemble, against numpy, SciPy and scikit-learn.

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
from scipy import optimize, special
from sklearn import metrics

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PEERS, FEATURES = 3, 4
ROWS = 1100  # more than are predicted at once
EVALUATE = "evaluate run rows.csv --target y --ensemble end"
POSTERIOR = f"{EVALUATE} --posterior"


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
    if p.shape[1] == 2:
        bins = np.maximum(np.ceil(15 * p[:, 1]).astype(int), 1)
        found["calibration_error"] = abs(np.bincount(bins, p[:, 1] - y)).sum() / len(y)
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
                rounding = 1e-7 if name == "calibration_error" else 0  # Of float32 bins.
                self.assertAlmostEqual(told[column][name], number, delta=tolerance + rounding,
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

    def hold_out(self, x: Any, y: Any) -> None:
        np.savetxt(self.folder / "held.csv", np.c_[x, y], "%.17g", ",", header="a,b,c,d,y",
                   comments="")

    def test_samples_have_the_peers_mean_and_scaled_covariance(self) -> None:
        self.make("linear_regression")
        words = "predict run odd.csv --alone --ensemble end --posterior --scale 3 --samples 1000"
        text = self.parley(words).stdout
        mean, deviation = np.loadtxt(text.splitlines()[1:], delimiter=",").T
        said = outputs("linear_regression", self.weights, self.odd)[..., 0]
        np.testing.assert_allclose(mean, said.mean(axis=0), atol=1e-9)
        # A standard deviation from 500 pairs has a standard error of 3 %.
        np.testing.assert_allclose(deviation, 3 * said.std(axis=0), rtol=0.12)
        self.assertEqual(self.parley(words).stdout, text)
        self.assertNotEqual(self.parley(f"{words} --seed 1").stdout, text)
        self.assertEqual(sorted(json.loads(self.parley(f"{POSTERIOR} --scale 1 --json").stdout)
                                ["fit"]), ["held_out_rows", "samples", "scale", "seed"])

    def test_scale_and_temperature_are_scipys_on_the_held_out_rows(self) -> None:
        self.make("logistic")
        rng = np.random.default_rng(2)
        # Overconfident models that differ in all directions, and noisier held-out labels.
        weights = 5 * self.weights.mean(axis=0) + 0.01 * rng.normal(size=(12, 1, FEATURES))
        for peer, weight in enumerate(weights):
            self.save(peer, "logistic", weight)
        x = rng.normal(size=(400, FEATURES))
        y = (x + rng.normal(size=x.shape)) @ self.weights.mean(axis=0)[0] > 0
        self.hold_out(x, y)
        nodes, shares = np.polynomial.hermite_e.hermegauss(150)

        def nll(x: Any, y: Any, scale: float = 0, temperature: float = 1) -> float:
            z = weights[:, 0] @ x.T * (2 * y - 1)
            logits = z.mean(axis=0) + scale * z.std(axis=0) * nodes[:, None]
            right = shares @ special.expit(logits / temperature) / shares.sum()
            return float(-np.log(right).mean())

        words = "--posterior --held-out held.csv --samples 1000"
        told = json.loads(self.parley(f"{EVALUATE} {words} --json").stdout)
        scale = optimize.minimize_scalar(lambda s: nll(x, y, scale=s), bounds=(1, 5000),
                                         method="bounded").x
        temperature = optimize.minimize_scalar(lambda t: nll(x, y, temperature=t),
                                               bounds=(0.1, 50), method="bounded").x
        self.assertAlmostEqual(told["fit"]["scale"] / scale, 1, delta=0.1)
        self.assertAlmostEqual(told["fit"]["temperature"], temperature, places=3)
        self.assertAlmostEqual(told["posterior"]["nll"], nll(self.x, self.y, scale), delta=0.02)
        self.assertAlmostEqual(told["temperature"]["nll"],
                               nll(self.x, self.y, temperature=temperature), places=5)
        self.assertIn(f"scale {told['fit']['scale']:.4g}, fitted on 400 held-out rows",
                      self.parley(f"predict run odd.csv --target y --ensemble end {words}").stderr)

    def test_peers_without_spread_give_the_mean_model(self) -> None:
        self.make("softmax", 32)
        self.hold_out(self.odd, np.arange(len(self.odd)) % 3)
        for peer in range(PEERS):
            self.save(peer, "softmax", self.weights[0], 32)
        told = json.loads(self.parley(f"{POSTERIOR} --held-out held.csv --json").stdout)
        self.assertEqual(told["fit"]["scale"], 0)
        self.assertAlmostEqual(told["posterior"]["nll"], told["mean_model"]["nll"], places=6)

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
        refused("predict run rows.csv --posterior --scale 1", "requires --ensemble", 2)
        refused(f"{EVALUATE} --seed 1", "require --posterior", 2)
        refused(POSTERIOR, "requires --held-out", 2)
        refused(f"{POSTERIOR} --scale -1", "got -1", 2)
        refused(f"{POSTERIOR} --scale 1 --samples 1001", "got 1001", 2)
        refused(f"{POSTERIOR} --held-out odd.csv", "--held-out: ")
        self.hold_out(self.x[100:200], self.y[100:200])
        for file in ("rows.csv", "held.csv"):
            refused(f"{POSTERIOR} --held-out {file}", "repeats the evaluated rows")
        (self.folder / "odd.csv").write_text("a,b,c,d\n")
        refused(f"{EVALUATE} --unfamiliar odd.csv", "odd.csv has no rows")
        self.save(1, "linear_regression", self.weights[1])
        refused(EVALUATE, "belong to different models")
        self.save(1, "logistic", np.nan * self.weights[1])
        refused(EVALUATE, "1.safetensors has parameters that are not finite")
        for peer in range(PEERS):
            self.save(peer, "linear_regression", np.full(FEATURES, 1e38), bits=32)
        refused(EVALUATE, "a prediction is not finite")
        self.hold_out(self.odd, self.odd[:, 0])
        refused(f"{POSTERIOR} --held-out held.csv", "only for a classifier")
        for peer in range(1, PEERS):
            (self.members / f"{peer}.safetensors").unlink()
        refused(EVALUATE, "copy the other peers' models")
        shutil.rmtree(self.members)
        refused(EVALUATE, "keep_ensemble: true")


if __name__ == "__main__":
    unittest.main()
