#!/usr/bin/python3
"""parley study decentralization, as a user runs it."""

import csv
import gzip
import json
import os
import pathlib
import shutil
import subprocess
import sys
import unittest
from xml.etree import ElementTree

import numpy as np
import scipy.stats

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "examples/python"))
import decentralization_abstract as abstract  # noqa: E402
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SMALL = """
run {
  model { mlp { hidden: 6 } }
  data {
    train { mixture { rows: 400 features: 5 classes: 3 separation: 1.5 } }
    test { mixture { rows: 500 features: 5 classes: 3 separation: 1.5 } }
    partition { parts: 4 }
  }
  stop { rounds: 20 }
}
decentralization {
  arm { label: "ring" topology { ring {} } d_sgd { adaptive_consensus {} } }
  arm { label: "shaped" topology { ring {} } d_sgd { adaptive_consensus {} } noise: SHAPED }
  total_batch: [8, 16]
  step_size: [0.001, 0.3, 1e30]
  repeats: 4
}
"""


class DecentralizationTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)
        (self.cwd / "s.textproto").write_text(SMALL)

    def study(self, *words):
        try:
            done = subprocess.run(
                [BIN / "parley", "study", "decentralization", "s.textproto", *words],
                cwd=self.cwd, capture_output=True, text=True, check=False, timeout=240)
        except subprocess.TimeoutExpired as late:
            # With --processes, cells run one at a time, so the newest logs are those that matter.
            logs = sorted(self.cwd.glob("**/cells/*/*.log"), key=os.path.getmtime)[-6:]
            said = ((late.stdout or b"") + (late.stderr or b"")).decode(errors="replace")
            self.fail(f"{late}\n{said}" + "".join(
                f"\n{log}:\n{log.read_text(errors='replace')[-20000:]}" for log in logs))
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def runs(self, folder, **wanted):
        rows = csv.DictReader((self.cwd / folder / "study.csv").read_text().splitlines())
        return [row for row in rows if wanted.items() <= row.items()]

    def test_tunes_compares_and_goes_on(self):
        summary = json.loads(self.study("--dir", "a", "--json"))
        self.assertEqual({run["state"] for run in self.runs("a", step_size="1e+30")}, {"diverged"})
        seeds = self.runs("a", evaluated_on="test")
        self.assertEqual({run["step_size"] for run in seeds}, {"0.3"})
        self.assertEqual(len({run["hash"] for run in seeds}), 3 * 3 * 4)

        def column(arm, name):
            return [float(run[name]) for run in self.runs(
                "a", arm=arm, evaluated_on="test", total_batch="16", steps="20")]

        self.assertEqual(column("shaped", "mean_consensus"), column("ring", "mean_consensus"))
        paired = scipy.stats.ttest_rel(column("ring", "accuracy_percent"),
                                       column("c_sgd", "accuracy_percent")).confidence_interval()
        told = summary["answers"][0]["evidence"]["ring over C-SGD"]
        self.assertAlmostEqual(told["low"], paired.low, places=6)
        self.assertAlmostEqual(told["high"], paired.high, places=6)
        figures = [ElementTree.parse(path) for path in (self.cwd / "a/figures").iterdir()]
        self.assertEqual(len(figures), 7)

        before = (self.cwd / "a/study.json").read_text()
        for run in seeds[-2:]:
            shutil.rmtree(self.cwd / "a/cells" / run["cell"])
        self.study("--dir", "a", "--cells", seeds[-1]["cell"])
        lines = self.study("--dir", "a").splitlines()
        self.assertEqual([line.split()[2] for line in lines if line.startswith("run ")],
                         [seeds[-2]["cell"]])
        self.assertEqual((self.cwd / "a/study.json").read_text(), before)

    def test_linear_scaling_shares_runs_with_tuning(self):
        summary = json.loads(self.study(
            "--dir", "a", "--json", "--set=decentralization.scaled_step_size=0.15",
            "--set=decentralization.surface_points=3"))
        scaled = self.runs("a", protocol="linear scaling")
        self.assertEqual({(run["total_batch"], run["step_size"], run["state"]) for run in scaled},
                         {("8", "0.15", "finished"), ("16", "0.3", "finished")})
        tuned = self.runs("a", protocol="tuned", evaluated_on="test", total_batch="16")
        self.assertEqual([run["hash"] for run in scaled if run["total_batch"] == "16"],
                         [run["hash"] for run in tuned])
        small, large = ([float(run["accuracy_percent"]) for run in scaled
                         if (run["arm"], run["total_batch"], run["steps"]) == ("c_sgd", b, "20")]
                        for b in ("8", "16"))
        low, high = scipy.stats.ttest_rel(large, small).confidence_interval()
        self.assertIn(f"[{low:+.2f}, {high:+.2f}]".replace("-", "−"),
                      summary["claims"][1]["measurement"])
        self.assertIn("ring, batch 16, step size 0.3",
                      (self.cwd / "a/figures/surface.svg").read_text())

    def test_quick_says_how_little_it_shows(self):
        self.assertIn("do not rely on its results. After 2 steps", self.study("--quick"))
        self.assertEqual({run["seed"] for run in self.runs("studies/s-quick")}, set("1234"))

    def test_processes_make_the_same_models(self):
        less = [f"--set=decentralization.{field}"
                for field in ("total_batch=[8]", "repeats=2", "step_size=[0.3, 1e30]")]
        self.study("--dir", "a", *less)
        self.study("--dir", "b", "--processes", *less)
        for one, other in zip(self.runs("a"), self.runs("b"), strict=True):
            logs = list((self.cwd / "b/cells" / other["cell"]).glob("client*.log"))
            self.assertEqual(len(logs), 0 if other["arm"] == "shaped" else 4)
            exact, sketched = (float(run.pop("mean_consensus") or 0) for run in (one, other))
            self.assertAlmostEqual(exact, sketched, delta=0.2 * exact)
            self.assertEqual(one, other)

    def test_the_abstracts_script_agrees_with_the_diagnostics(self):
        # The rows repeat, so that the first 1,000 have the same loss as all of them.
        rng = np.random.default_rng(1)
        labels = rng.integers(10, size=100, dtype=np.uint8)
        pictures = rng.integers(200, size=(100, 784), dtype=np.uint8) + 5 * labels[:, None]
        for name, copies in (("train", 100), ("t10k", 1)):
            for kind, header, data in (("images-idx3", 16, pictures), ("labels-idx1", 8, labels)):
                (self.cwd / f"{name}-{kind}-ubyte.gz").write_bytes(
                    gzip.compress(bytes(header) + copies * data.tobytes(), 0))

        def run(*words):
            done = subprocess.run(words, cwd=self.cwd, capture_output=True, text=True, check=False,
                                  env=os.environ | {"PATH": f"{BIN}:{os.environ['PATH']}"})
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

        run(sys.executable, abstract.__file__, "out", "--data=.", "--set=run.stop.rounds=3",
            "--set=run.model.mlp.hidden=[3]", "--set=run.data.partition.parts=4",
            "--set=run.diagnostics.average_direction.rows=50", "--set=decentralization.repeats=2")
        out = self.cwd / "out"
        ElementTree.parse(out / "penalty.svg")
        run("parley", "simulate", "out/eta0.8/cells/ring-B1024-T3-eta0.8-seed2/run.textproto",
            "--dir=all", *(f"--set=diagnostics.average_direction.{field}"
                           for field in ("rows=10000", "lanczos_steps=40")))
        told = abstract.diagnostics(self.cwd / "all")[-1]
        seeds = json.loads((out / "seeds.json").read_text())["0.8"]
        self.assertAlmostEqual(seeds[0]["curvature"] / told["largest_eigenvalue"], 1, places=4)
        differing = out / "shards-eta0.8/cells/ring-B8192-T3-eta0.8-seed2"
        self.assertIn("shards", (differing / "run.textproto").read_text())
        self.assertEqual(seeds[0]["differing ring 8192"],
                         abstract.late_mean(differing, "gap_peers"))
        train = np.load(out / "train.npz")
        mean = abstract.weights(self.cwd / "all/model.safetensors")
        self.assertAlmostEqual(np.linalg.norm(abstract.gradient(mean, train["x"], train["y"])),
                               told["gradient_norm"], places=5)
        ends = scipy.stats.ttest_1samp(np.log([seed["nll"] for seed in seeds]), 0)
        self.assertIn("[{:.3f}, {:.3f}]".format(*np.exp(ends.confidence_interval())),
                      (out / "table.md").read_text("utf-8"))

    def test_the_abstracts_formulas(self):
        # The Hessian of −Σ cos wᵢ is diagonal, with entries cos wᵢ.
        points = np.array([[3.0, 1, 2], [2.5, -1, 0]])
        self.assertAlmostEqual(abstract.curvature(np.sin, points),
                               abs(np.cos(points).mean(0)).max(), places=6)
        # Sampling B of N rows without replacement has variance (N − B)/(N − 1) · σ²/B.
        rng = np.random.default_rng(2)
        w, x, y = rng.normal(size=36), rng.normal(size=(12, 2)), rng.integers(10, size=12)
        variance = np.var([abstract.gradient(w, x[[i]], y[[i]]) for i in range(12)], axis=0).sum()
        self.assertAlmostEqual(abstract.batch_penalty(w, x, y, 4, 0.8, draws=2000)
                               / (0.8 / 4 * 8 / 11 * variance / 4), 1, delta=0.05)


if __name__ == "__main__":
    unittest.main()
