#!/usr/bin/python3
"""Data reaches a model unchanged or is refused, and its measures are right."""

import json
import os
import pathlib
import struct
import subprocess
import sys
import unittest

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
MODELS = pathlib.Path(__file__).resolve().parents[3] / "tests/exported"
ARRAYS = 'train { arrays { path: "rows.npz" } } test { arrays { path: "rows.npz" } } ' \
         "partition { parts: 2 }"
CSV = ARRAYS.replace('arrays { path: "rows.npz"', 'csv { path: "rows.csv" target: "y"')
CNN = "cnn { conv { channels: 2 kernel: 1 pool: 1 } %s }"
CLASS_WEIGHTS = np.array([1, 2, 0.5, 8])  # of next_token.onnx


def exported(name):
    return f'exported {{ path: "{MODELS / name}.onnx" }}'


def cross_entropy(logits, y, weights):
    """Returns the loss as torch.nn.CrossEntropyLoss documents it, and the accuracy."""
    logits, y = logits[y != -100].astype("f8"), y[y != -100]
    losses = np.log(np.exp(logits).sum(-1)) - logits[np.arange(len(y)), y]
    return np.average(losses, weights=weights[y]), np.mean(logits.argmax(-1) == y)


@unittest.skipUnless(any(pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none")).glob("*.so*")),
                     "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
class ExportedDataTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.rng = np.random.default_rng(1)
        self.runs = 0

    def parley(self, *words, fails=False):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=200)
        self.assertEqual(done.returncode != 0, fails, done.stdout + done.stderr)
        return done.stderr if fails else done.stdout

    def write(self, model, data, more="", **arrays):
        np.savez(self.folder / "rows.npz", **arrays)
        (self.folder / "run.textproto").write_text(
            f"model {{ {model} }} data {{ {data} }} {more} "
            "local { sgd { batch_size: 1 } step_size { initial: 3e-7 } } stop { rounds: 1 }")

    def simulate(self, model, data=ARRAYS, more="", **arrays):
        """Returns the record of a round that hardly moves the model."""
        self.write(model, data, more, **arrays)
        self.runs += 1
        self.run_folder = self.folder / f"run{self.runs}"
        self.parley("simulate", "run.textproto", "--dir", self.run_folder)
        return rounds_of(self.run_folder)[-1]

    def refusal(self, model, data=ARRAYS, *flags, **arrays):
        self.write(model, data, **arrays)
        return self.parley("simulate", "run.textproto", *flags, fails=True)

    def parameters(self):
        self.parley("model", "export", self.run_folder, self.run_folder / "w.npz")
        return np.load(self.run_folder / "w.npz")

    def assert_measures(self, found, loss, accuracy):
        self.assertAlmostEqual(found["loss"], loss, places=5)
        self.assertAlmostEqual(found["accuracy"], accuracy, places=9)

    def test_ignored_targets_do_not_count(self):
        x, y = self.rng.integers(0, 4, (2, 600, 4))
        y[self.rng.random(y.shape) < 0.3], y[256:512], y[:50, 1:] = -100, -100, 3
        found = self.simulate(exported("next_token"), x=x, y=y)
        logits = self.parameters()["weight"][x]
        expected = cross_entropy(logits[:, :-1], y[:, 1:], CLASS_WEIGHTS)
        self.assert_measures(found["test_set"], *expected)
        # Each step has one row, and rows without targets add nothing to the mean.
        by_row = [cross_entropy(z[:-1], t[1:], CLASS_WEIGHTS)[0]
                  for z, t in zip(logits, y) if (t[1:] != -100).any()]
        self.assertAlmostEqual(found["train_loss"], np.mean(by_row), delta=0.01)
        alone = json.loads(self.parley("evaluate", self.run_folder, "arrays:rows.npz", "--json"))
        self.assert_measures(alone, *expected)
        self.assertEqual(alone["rows"], 600)
        found = self.simulate(exported("next_token"), more="gossip {}",
                              x=np.asfortranarray(x), y=np.asfortranarray(y))
        self.assert_measures(found["test_set"], *expected)
        self.assertIn("skip (ignore_index) every label in it",
                      self.refusal(exported("next_token"), x=x, y=np.full_like(y, -100)))

    def train_at_sites(self, model, sites, more, fails=False):
        """Each site is a table whose last column is the target."""
        files = [f"site{i}.csv" for i in range(len(sites))]
        for file, rows in zip(files, sites):
            header = ",".join("abcdefg"[:rows.shape[1] - 1] + "y")
            np.savetxt(self.folder / file, rows, "%.4g", ",", header=header, comments="")
        (self.folder / "run.textproto").write_text(f"model {{ {exported(model)} }} {more}")
        self.runs += 1
        self.run_folder = self.folder / f"run{self.runs}"
        return self.parley("run", "run.textproto", *files, "--target", "y",
                           "--dir", self.run_folder, fails=fails)

    def test_class_weights_count_although_each_site_has_one_class(self):
        """With one symbol as input, the best prediction is the classes' share of the weights."""
        counts = np.array([60, 30, 40, 10])
        sites = [np.hstack([np.zeros((rows, 4)), np.full((rows, 4), label)])
                 for label, rows in enumerate(counts)]
        steps = "local { gd { steps: 1 } step_size { initial: 2 } } stop { rounds: 60 } "
        for more in ("", "gossip {}", "privacy { secure_sum {} }"):
            with self.subTest(more):
                self.train_at_sites("next_token", sites, steps + more)
                odds = np.exp(self.parameters()["weight"][0])
                np.testing.assert_allclose(odds / odds.sum(), counts * CLASS_WEIGHTS / 220,
                                           atol=0.01)

    def test_batch_norm_is_refused_at_a_site_with_one_class(self):
        mixed, ill = (np.column_stack([self.rng.normal(size=(80, 3)), y])
                      for y in (np.arange(80) % 2, np.ones(80)))
        steps = "local { sgd {} step_size { initial: 0.1 } } stop { rounds: 2 } "
        for more in ("", "gossip {}"):
            self.train_at_sites("centred", [mixed, ill], steps + more, fails=True)
            self.assertIn("have one class", (self.run_folder / "site1.log").read_text())
        self.train_at_sites("centred", [mixed, ill[:20]], steps)
        self.assertIn("correct_drift: true", (self.run_folder / "run.textproto").read_text())

    def test_a_site_with_unscaled_pixels_is_refused(self):
        sites = [np.column_stack([scale * self.rng.integers(1, 17, (40, 3)), np.arange(40) % 2])
                 for scale in (1 / 16, 1 / 16, 2)]
        steps = "local { sgd {} step_size { initial: 0.1 } } stop { rounds: 2 } "
        for more in ("", "privacy { secure_sum {} }"):
            self.train_at_sites("centred", sites, steps + more, fails=True)
            self.assertIn("different units", (self.run_folder / "status.json").read_text())

    def test_one_ignored_target_a_row_in_a_file_without_a_record(self):
        x, y = self.rng.normal(size=(90, 2)).round(2), self.rng.choice([-100, 0, 1], 90)
        np.savetxt(self.folder / "rows.csv", np.c_[x, y], "%g", ",", header="a,b,y", comments="")
        found = self.simulate(exported("forgetful"), CSV)["test_set"]
        w = self.parameters()
        logits = (x @ w["0.weight"].T + w["0.bias"]) @ w["2.weight"].T + w["2.bias"]
        self.assert_measures(found, *cross_entropy(logits, y, np.ones(2)))
        counted = self.simulate(exported("forgetful"), x=x[y >= 0], y=y[y >= 0])["test_set"]
        self.assertEqual(found["confusion"], counted["confusion"])
        said = self.parley("predict", self.run_folder, "csv:rows.csv,target=y")
        self.assertEqual([int(line.split(",")[3]) for line in said.splitlines()[1:]],
                         list(logits.argmax(1)))

    def test_a_site_brings_ignored_targets_and_its_own_columns(self):
        rows = "".join(f"{i},1,{(-100, 0, 1)[i % 3]}\n" for i in range(30))
        (self.folder / "rows.csv").write_text("b,a,y\n" + rows)
        self.write(exported("forgetful"), 'columns: ["b", "a"] held_out: 0.5', "cohort { min: 1 }")
        with Server(BIN, self.folder / "run.textproto", self.folder / "run") as server:
            subprocess.run([BIN / "parley-client", "--server", server.address, "--data",
                            "csv:rows.csv,target=y"], cwd=self.folder, check=True, timeout=200)
            self.assertEqual(server.wait(), 0)
        self.assertIn("accuracy", rounds_of(self.folder / "run")[-1]["held_out"])

    def test_a_sites_columns_keep_their_order(self):
        (self.folder / "rows.csv").write_text("b,a,y\n1,2,0\n3,4,1\n")
        self.write(exported("forgetful"), "held_out: 0", "cohort { min: 1 }")
        with Server(BIN, self.folder / "run.textproto", self.folder / "run") as server:
            subprocess.run([BIN / "parley-client", "--server", server.address, "--data",
                            "csv:rows.csv,target=y"], cwd=self.folder, check=True, timeout=200)
            self.assertEqual(server.wait(), 0)
        self.assertRegex((self.folder / "run/run.textproto").read_text(),
                         r'columns: "b"\s+columns: "a"')

    def test_soft_labels_have_a_loss_but_no_accuracy(self):
        x, y = self.rng.normal(size=(300, 3)), self.rng.integers(0, 2, 300).astype("f4")
        hard = self.simulate(exported("binary"), x=x, y=y)["test_set"]
        z = x @ self.parameters()["weight"][0] + self.parameters()["bias"]
        self.assert_measures(hard, np.mean(np.logaddexp(0, z) - y * z), np.mean((z > 0) == y))
        self.assertIn("auc", hard)
        y[-1] = 0.25
        soft = self.simulate(exported("binary"), x=x, y=y)["test_set"]
        self.assertEqual([name for name, value in soft.items() if value is not None], ["loss"])
        self.assertAlmostEqual(soft["loss"], np.mean(np.logaddexp(0, z) - y * z), places=5)

    def test_targets_are_not_renumbered(self):
        x = np.zeros((4, 2))
        for y, why in (([1, 2, 1, 2], "a target is 2"), ([0, 255, 0, 0], "a target is 255"),
                       ([-1, 1, 1, 1], "a target is -1"), ([0, 0.5, 1, 1], "expects integers")):
            self.assertIn(why, self.refusal(exported("forgetful"), x=x, y=y))
        np.savez(self.folder / "test.npz", x=x, y=[0, 1, -1, 0])
        self.assertIn("a target is -1", self.refusal(
            exported("forgetful"), ARRAYS.replace('test { arrays { path: "rows',
                                                  'test { arrays { path: "test'),
            x=x, y=[0, 1, 0, 1]))
        named = self.simulate(exported("forgetful") + ' class_names: ["1", "2"]', x=x,
                              y=[1, 2, 2, 2])
        self.assertEqual(named["test_set"],
                         self.simulate(exported("forgetful"), x=x, y=[0, 1, 1, 1])["test_set"])

    def test_settings_that_do_not_fit_the_model_are_refused(self):
        for change, why in (("data.prepare={auto {}}", "would alter the integer inputs"),
                            ("stop.auc=0.9", "auc is not measured"),
                            ('model.class_names=["a","b","c","d"]', "takes numeric targets")):
            self.assertIn(why, self.refusal(exported("next_token"), CSV, "--set", change))

    def test_layouts_are_kept_or_refused(self):
        x, y = self.rng.normal(size=(8, 1, 8, 8)), np.arange(8) % 3

        def loss(x):
            self.write(exported("picture"), ARRAYS, x=x, y=y)
            line = self.parley("simulate", "run.textproto", "--json", "--set",
                               "local.sgd.batch_size=4", "--set",
                               "local.step_size.initial=0.01").splitlines()[0]
            return json.loads(line)["test_set"]["loss"]
        for same in (x[:, 0], x.reshape(8, 64), np.asfortranarray(x)):
            self.assertEqual(loss(same), loss(x))
        self.assertIn("x has the shape [rows, 4, 4, 4], but the model takes input as "
                      "[rows, 1, 8, 8]",
                      self.refusal(exported("picture"), x=x.reshape(8, 4, 4, 4), y=y))
        self.assertIn("little-endian", self.refusal(exported("picture"), x=x.astype(">f4"), y=y))
        # The widths add up to the model's features, but the targets would start too early.
        self.assertIn("x has the shape [rows, 3]", self.refusal(
            exported("next_token"), x=np.zeros((4, 3)), y=np.zeros((4, 5))))

    def test_built_in_models_refuse_layouts_that_they_would_misread(self):
        x, y = self.rng.normal(size=(8, 6, 5, 3)), np.arange(8) % 2
        self.assertIn("looks like channels last", self.refusal(CNN % "", x=x, y=y))
        self.simulate(CNN % "channels: 6 height: 5 width: 3", x=x, y=y)
        (self.folder / "x.idx").write_bytes(struct.pack(">5I", 0x804, *x.shape) + bytes(x.size))
        (self.folder / "y.idx").write_bytes(struct.pack(">2I", 0x801, 8) + bytes(y.astype("u1")))
        self.assertIn("transpose it", self.refusal(
            CNN % "channels: 3 height: 6 width: 5",
            'train { idx { images: "x.idx" labels: "y.idx" } } partition { parts: 2 }'))
        self.assertIn("one target per row", self.refusal("softmax {}", x=x, y=np.eye(2)[y]))
        np.savez(self.folder / "test.npz", x=x.transpose(0, 3, 1, 2), y=y)
        self.assertIn("the test set's x has the shape [rows, 3, 6, 5]", self.refusal(
            "softmax {}", ARRAYS.replace('test { arrays { path: "rows',
                                         'test { arrays { path: "test'), x=x, y=y))


if __name__ == "__main__":
    unittest.main()
