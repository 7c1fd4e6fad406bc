#!/usr/bin/python3
"""Gossip diagnostics and the posterior of an exported BatchNorm CNN, against numpy.

usage: exported_peers_test.py BIN_DIR
"""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import unittest

import numpy as np

TESTS = pathlib.Path(__file__).resolve().parents[3] / "tests"
sys.path.insert(0, str(TESTS / "support"))
from folders import TestFolder  # noqa: E402
from processes import rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """
model { exported { path: "picture.onnx" } }
data { train { arrays { path: "train.npz" } } test { arrays { path: "test.npz" } }
       partition { parts: 4 } }
local { sgd { batch_size: 16 steps: 2 } step_size { initial: 0.2 } }
gossip { topology { ring {} } keep_ensemble: true }
stop { rounds: 3 }
"""
MEASURE = ("--set", "diagnostics.average_direction={every: 3 draws: 1 lanczos_steps: 4 "
           "hutchinson_draws: 2}")
POSTERIOR = ("run", "arrays:test.npz", "--ensemble", "end", "--posterior")
HELD_OUT = ("--held-out", "arrays:held_out.npz")


def tensors_in(path):
    data = path.read_bytes()
    start = 8 + int.from_bytes(data[:8], "little")
    return {name: np.frombuffer(data[start:][slice(*entry["data_offsets"])], "<f4")
            .reshape(entry["shape"]).astype(float)
            for name, entry in json.loads(data[8:start]).items() if name != "__metadata__"}


def probabilities(w, x, statistics_from, ddof):
    """Of picture.onnx, normalized by the statistics of the pictures `statistics_from`."""
    def convolve(pictures):
        padded = np.pad(pictures[:, 0], ((0, 0), (1, 1), (1, 1)))
        windows = np.lib.stride_tricks.sliding_window_view(padded, (3, 3), (1, 2))
        return np.einsum("nhwij,cij->nhwc", windows, w["0.weight"][:, 0]) + w["0.bias"]

    seen = convolve(statistics_from).reshape(-1, 4)
    z = (convolve(x) - seen.mean(0)) / np.sqrt(seen.var(0, ddof=ddof) + 1e-5)
    z = np.maximum(z * w["1.weight"] + w["1.bias"], 0).reshape(-1, 4, 2, 4, 2, 4).max((2, 4))
    odds = np.exp(z.transpose(0, 3, 1, 2).reshape(-1, 64) @ w["5.weight"].T + w["5.bias"])
    return odds / odds.sum(1, keepdims=True)


@unittest.skipUnless(any(pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none")).glob("*.so*")),
                     "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
class ExportedPeersTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        shutil.copy(TESTS / "exported/picture.onnx", self.folder)
        (self.folder / "run.textproto").write_text(RUN)
        rng = np.random.default_rng(3)
        self.x, self.y = {}, {}
        for name in ("train", "test", "held_out"):
            y = self.y[name] = rng.integers(0, 3, 120)
            x = self.x[name] = rng.normal(size=(120, 1, 8, 8)).astype("f4")
            x[np.arange(120), 0, 2 * y, :] += 0.5
            np.savez(self.folder / f"{name}.npz", x=x, y=y)

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=300, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def peers(self):
        """Returns each peer's learned tensors, and their mean."""
        peers = [{name: tensor for name, tensor in tensors_in(path).items()
                  if name.endswith(("weight", "bias"))}
                 for path in sorted(self.folder.glob("run/ensemble/end/*"))]
        return peers, {name: np.mean([peer[name] for peer in peers], 0) for name in peers[0]}

    def nll(self, p):
        return -np.log(p[np.arange(len(p)), self.y["test"]]).mean()

    def test_diagnostics_use_learned_parameters_in_training_mode(self):
        self.parley("run", "run.textproto", "--dir", "run", *MEASURE)
        self.parley("simulate", "run.textproto", "--dir", "simulated", *MEASURE)
        found, simulated = (rounds_of(self.folder / name)[-1]["average_direction"]
                            for name in ("run", "simulated"))
        self.assertEqual(found, simulated)
        peers, mean = self.peers()
        x = self.x["test"]
        loss, *of_peers = (self.nll(probabilities(w, x, x, 0)) for w in (mean, *peers))
        self.assertAlmostEqual(found["loss"], loss, places=5)
        self.assertAlmostEqual(found["gap_peers"], np.mean(of_peers) - loss, places=5)
        self.assertAlmostEqual(
            found["accuracy"], np.mean(probabilities(mean, x, x, 1).argmax(1) == self.y["test"]))
        self.assertAlmostEqual(found["consensus"], sum(
            np.var([peer[name] for peer in peers], 0).sum() for name in mean), places=9)
        self.assertCountEqual([layer["name"] for layer in found["layers"]], mean)
        self.assertAlmostEqual(found["gap_hessian"] / found["gap_sampled"], 1, delta=0.5)
        one_row = self.parley("simulate", "run.textproto", "--dir", "one", *MEASURE, "--set",
                              "diagnostics.average_direction.rows=1", code=1)
        self.assertIn("at least 2 rows", one_row.stderr)

    def test_each_sample_gets_its_own_statistics_from_the_held_out_rows(self):
        self.parley("simulate", "run.textproto", "--dir", "run")
        for path in sorted(self.folder.glob("run/ensemble/end/*"))[2:]:
            path.unlink()
        (first, _), mean = self.peers()

        def predicted(distance):
            w = {name: mean[name] + distance * (first[name] - mean[name]) for name in mean}
            return probabilities(w, self.x["test"], self.x["held_out"], 1)

        words = (*POSTERIOR, *HELD_OUT, "--scale", "40", "--samples", "2")
        found = json.loads(self.parley("evaluate", *words, "--json").stdout)
        self.assertAlmostEqual(found["mean_model"]["nll"], self.nll(predicted(0)), places=5)
        # The samples of two peers lie on the line through them, at some distance ±d.
        lines = self.parley("predict", *words).stdout.splitlines()
        p = np.loadtxt(lines[1:], delimiter=",")[:, 1:4]
        self.assertAlmostEqual(found["posterior"]["nll"], self.nll(p), places=4)
        best = 8
        for step in 4 / 2 ** np.arange(20):
            best = min((best - step, best, best + step),
                       key=lambda d: ((predicted(d) + predicted(-d) - 2 * p) ** 2).sum())
        self.assertGreater(abs(best), 0.1)
        np.testing.assert_allclose(p, (predicted(best) + predicted(-best)) / 2, atol=1e-4)
        self.assertIn("BatchNorm",
                      self.parley("predict", *POSTERIOR, "--scale", "1", code=1).stderr)


if __name__ == "__main__":
    unittest.main()
