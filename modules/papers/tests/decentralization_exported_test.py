#!/usr/bin/python3
"""parley study decentralization with an exported BatchNorm network."""

import csv
import json
import pathlib
import shutil
import subprocess
import sys
import unittest

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
MODELS = pathlib.Path(__file__).resolve().parents[3] / "tests/exported"
RUN = """
  model { exported { path: "picture.onnx" } }
  data {
    train { arrays { path: "rows.npz" } } test { arrays { path: "rows.npz" } }
    partition { parts: 4 }
  }
  start { random { per_peer: true } }
  stop { rounds: 12 }
"""
STUDY = f"""
run {{ {RUN} diagnostics {{ average_direction {{ every: 6 hutchinson_draws: 2 }} }} }}
decentralization {{
  arm {{ topology {{ ring {{}} }} }}
  arm {{ topology {{ ring {{}} }} noise: ISOTROPIC }}
  total_batch: 32 step_size: [0.2, 1e30] scaled_step_size: 0.1 repeats: 2 surface_points: 3
}}
"""


def tensors(path):
    """Read a .safetensors file of float32 tensors."""
    data = path.read_bytes()
    begin = 8 + int.from_bytes(data[:8], "little")
    return {name: np.frombuffer(data[begin:][slice(*t["data_offsets"])], "f4").reshape(t["shape"])
            for name, t in json.loads(data[8:begin]).items() if t.get("dtype") == "F32"}


class DecentralizationExportedTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        for name in ("picture.onnx", "numbers.onnx"):
            shutil.copy(MODELS / name, self.folder)
        rng = np.random.default_rng(3)
        y = rng.integers(0, 3, 200)
        self.x = rng.normal(size=(200, 1, 8, 8)).astype("f4")
        self.x[np.arange(200), 0, 2 * y, :] += 3  # The bright line gives the class.
        np.savez(self.folder / "rows.npz", x=self.x, y=y)
        (self.folder / "s.textproto").write_text(STUDY)
        (self.folder / "run.textproto").write_text(
            RUN + "local { sgd { steps: 1 } step_size { initial: 1e-30 } }")

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=200, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_comparison_takes_an_exported_model(self):
        (self.folder / "c.textproto").write_text("""
            run { %s local { sgd { steps: 2 batch_size: 8 } } }
            compare {
              method { label: "FedAvg" }
              method { label: "FedBN" set: "personal.batch_norm=true" }
              step_size: [0.2, 1e30] extensions: 0 repeats: 1
            }""" % RUN.replace("per_peer: true", ""))
        self.parley("study", "compare", "c.textproto")
        shared, personal = json.loads((self.folder / "studies/c/study.json").read_text())["methods"]
        self.assertEqual({shared["tuned"], personal["tuned"]}, {"local.step_size.initial=0.2"})
        self.assertGreater(min(shared["test"], personal["held_out"]), 0.6)
        self.assertIsNone(personal["test"])

    def test_statistics_are_recomputed_for_the_mean_model(self):
        self.assertIn("recomputed", self.parley("study", "decentralization", "s.textproto"))
        study = self.folder / "studies/s"
        for run in csv.DictReader((study / "study.csv").read_text().splitlines()):
            self.assertEqual(run["state"],
                             "diverged" if run["step_size"] == "1e+30" else "finished")
            if run["evaluated_on"] == "test":
                self.assertGreater(float(run["accuracy_percent"]), 80)
                self.assertGreater(float(run["largest_eigenvalue"]), 0)
        self.assertTrue((study / "figures/surface.svg").exists())

        cell = study / "cells/ring-B32-T12-eta0.1-seed2"
        model = tensors(cell / "model.safetensors")
        windows = np.lib.stride_tricks.sliding_window_view(
            np.pad(self.x[:, 0], ((0, 0), (1, 1), (1, 1))), (3, 3), (1, 2))
        z = np.einsum("nhwij,cij->nhwc", windows, model["0.weight"][:, 0]) + model["0.bias"]
        np.testing.assert_allclose(model["1.running_mean"], z.mean((0, 1, 2)), atol=1e-4)
        np.testing.assert_allclose(model["1.running_var"], z.var((0, 1, 2), ddof=1), rtol=1e-3)

        # The protocol averages the statistics, but computes the same weights.
        self.parley("simulate", cell / "written.textproto", "--dir", "protocol")
        for name, values in tensors(self.folder / "protocol/model.safetensors").items():
            is_statistic = "running" in name or "num_batches" in name
            self.assertEqual(np.array_equal(values, model[name]), not is_statistic, name)

    def test_peers_start_from_permutations_of_the_exported_weights(self):
        self.assertIn("start.random.per_peer requires gossip",
                      self.parley("simulate", "run.textproto", code=2))
        gossip = ("--set=gossip={topology {ring {}} keep_ensemble: true}", "--set=stop.rounds=1",
                  "--set=local.step_size.initial=1e-4")  # A run that changes no weight fails.
        self.parley("simulate", "run.textproto", "--dir", "common", *gossip,
                    "--set=start.random.per_peer=false")
        self.parley("run", "run.textproto", "--dir", "own", *gossip)
        self.parley("simulate", "run.textproto", "--dir", "simulated", *gossip)
        common, own, simulated = (tensors(self.folder / name / "model.safetensors")
                                  for name in ("common", "own", "simulated"))
        np.testing.assert_array_equal(own["5.weight"], simulated["5.weight"])
        np.testing.assert_allclose(own["1.weight"], 1, atol=1e-3)
        # The mean of four permutations keeps a tensor's sum, and has half of its deviation.
        self.assertAlmostEqual(own["5.weight"].sum(), common["5.weight"].sum(), places=3)
        self.assertAlmostEqual(own["5.weight"].std() / common["5.weight"].std(), 0.5, delta=0.1)

    def test_refusals(self):
        for word, reason in (("--processes", "BatchNorm statistics per peer"),
                             ("--set=decentralization.total_batch=[4]", "use at least 8"),
                             ("--set=run.model.exported.path=numbers.onnx", "must be a classifier"),
                             ("--set=run.model.exported.path=none.onnx", "none.onnx")):
            self.assertIn(reason,
                          self.parley("study", "decentralization", "s.textproto", word, code=2))


if __name__ == "__main__":
    unittest.main()
