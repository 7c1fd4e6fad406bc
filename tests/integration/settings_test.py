#!/usr/bin/python3
"""Every section of a run file takes effect or is refused, with every kind of native client.

usage: settings_test.py BIN_DIR

python/tests has the same table for Python clients.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

import numpy as np

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "support"))
from folders import TestFolder  # noqa: E402
from processes import rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
HAS_RUNTIME = any(pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none")).glob("*.so*"))
RUN = """
data {
  train { arrays { path: "rows.npz" } } test { arrays { path: "rows.npz" } }
  partition { parts: 2 } held_out: 0.2
}
local { sgd { batch_size: 8 } step_size { initial: 0.05 } }
stop { rounds: 3 }
"""
BUILT_IN = "model { mlp { hidden: 4 } }"
EXPORTED = 'model { exported { path: "forgetful.onnx" } }'
GOSSIP = "gossip { topology { ring {} } }"


def model(folder):
    """The trained numbers, without the file's header."""
    data = (folder / "model.safetensors").read_bytes()
    return data[8 + int.from_bytes(data[:8], "little"):]


def files(folder):
    return sorted(path.name for path in folder.iterdir())


def reported(folder):
    """Which values each round reports."""
    def paths(value, prefix):
        if isinstance(value, dict):
            return [path for key in value for path in paths(value[key], f"{prefix}.{key}")]
        return [] if value is None else [prefix]
    return [paths(record, "") for record in rounds_of(folder)]


def stored(file, pattern):
    return lambda folder: re.findall(pattern, (folder / file).read_text())


ALL = ("built-in", "exported", "gossip", "exported gossip")
EXPORTS, GOSSIPS = ALL[1::2], ALL[2:]
WARNING = "warning"  # The run goes ahead, and says that the setting has no effect.

# A setting, what it changes, and the kinds of client with which it is refused instead.
SETTINGS = [
    ('name="other"', stored("status.json", '"run":"other"'), ()),
    ('tags=["a"]', stored("run.textproto", 'tags: "a"'), ()),
    ("equal_steps=false", stored("run.textproto", "equal_steps: false"), ()),
    ("correct_drift=false", stored("run.textproto", "correct_drift: false"), ()),
    ("model.features=7", None, ALL),
    ("model.classes=3", model, EXPORTS),
    ('model.positive_class="0"', model, EXPORTS),
    ("data.partition.shards={}", model, ()),
    ("data.held_out=0.5", model, ()),
    ("data.held_out_by_class=true", model, ()),
    ('data.held_out_by_column="a"', None, ALL),
    ("data.prepare={auto {}}", None, ALL),
    ("local.gd={}", model, ()),
    ("local.sgd.batch_size=4", model, ()),
    ("local.sgd.epochs=2", model, ()),
    ("local.sgd.steps=1", model, ()),
    ("local.exact_prox={}", None, ALL),
    ("local.newton={}", None, ALL),
    ("local.lbfgs={}", None, ALL),  # It takes no step size.
    ("local.step_size.initial=0.01", model, ()),
    ("local.step_size.over_steps={}", model, ()),
    ("local.step_size.over_rounds={}", model, ()),
    ("local.step_size.step_decay={at_rounds: 1}", model, ()),
    ("local.step_size.warmup_rounds=2", model, ()),
    ("local.step_size.loss_normalised={}", None, ALL),
    ("local.momentum=0.5", model, ()),
    ("local.weight_decay=0.1", model, ()),
    ("local.proximal=0.5", model, ()),
    ("local.class_weight=BALANCED", model, EXPORTS),
    ("local.pooled_classes=true", None, ALL),  # It requires BALANCED.
    ("local.class_weights=[1, 3]", model, EXPORTS),
    ("local.clip_norm=0.01", model, ()),
    ("local.adam_w={}", model, ()),
    ("local.keep_optimizer_state=true", None, ALL),  # Plain steps have no state.
    ("personal.ditto={}", reported, GOSSIPS),
    ('personal.tensors=["*.bias"]', model, GOSSIPS),
    ("aggregation.momentum={}", model, GOSSIPS),
    ("cohort.fraction=0.5", model, GOSSIPS),
    ("evaluation.every=2", reported, ()),
    ("evaluation.test_set=false", reported, ()),
    ("evaluation.held_out=false", reported, ()),
    ("evaluation.measures=false", reported, ()),
    ("stop.rounds=2", model, ()),
    ("start.zeros={}", model, ()),
    ("seed=2", model, ()),
    ("precision=FLOAT64", model, EXPORTS),
    ("wire.up=ENCODING_BFLOAT16", model, GOSSIPS),
    ("wire.down=ENCODING_BFLOAT16", model, GOSSIPS),
    ("wire.compress={}", model, GOSSIPS),
    ("wire.overlap=true", model, GOSSIPS),
    ('round_values=[{name: "step_size" initial: 0.2}]', model, GOSSIPS),
    ('round_values=[{name: "noise" initial: 0.2}]', WARNING, GOSSIPS),
    ("checkpoints={best: false keep: 2}", files, GOSSIPS),
    ("limits.clients=1", None, ALL),
    ("limits.max_weight=1", WARNING, ALL[:2]),
    ("diagnostics.direction_gap={}", None, ALL),
    ("diagnostics.average_direction={}", reported, ("built-in", "exported")),
    ("privacy.secure_sum={}", None, ALL),  # Two clients are too few.
    ("privacy.dp.epsilon=3", model, ALL[1::2]),
    ("describe={}", None, ALL),  # It needs CSV files.
    ("loop.steps=2", None, ALL),  # It needs a training script.
    ("study={}", None, ALL),  # It needs named sites.
    ("purpose=ours", stored("run.textproto", 'purpose: "ours"'), ()),
    ("no_secure_sum=ours", stored("run.textproto", 'no_secure_sum: "ours"'), ()),
    ('site_files=["a.csv"]', WARNING, ()),
    ("choice.name=ours", stored("run.textproto", 'name: "ours"'), ()),
    ("messages={}", None, ALL),  # It needs an app.
    ("gossip.d_sgd.momentum=0.5", model, ()),
    ("faults={clients: 1 flip_signs {}}", model, ()),
    ("faults={clients: 1 flip_labels {}}", model, ()),
]


def fields_of(message):
    schema = (TOP / "proto/parley/v1/run.proto").read_text()
    body = re.search(rf"^message {message} {{\n(.*?)^}}", schema, re.S | re.M).group(1)
    return re.findall(r"^ +(?:optional |repeated )?\w+ (\w+) = \d+\b", body, re.M)


class SettingsTest(unittest.TestCase):
    def check(self, kind, text):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        folder = pathlib.Path(temp.name)
        shutil.copy(TOP / "tests/exported/forgetful.onnx", folder)
        x = np.random.default_rng(1).normal(size=(80, 2)).astype("f4")
        np.savez(folder / "rows.npz", x=x, y=(x[:, 0] > 0.5).astype("i8"))
        (folder / "run.textproto").write_text(text + RUN)

        def simulate(name, *words):
            return subprocess.run(
                [BIN / "parley", "simulate", "run.textproto", "--dir", name, *words], cwd=folder,
                capture_output=True, text=True, timeout=300, check=False)

        for name in ("base", "again"):
            done = simulate(name)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertNotIn("no effect", done.stderr)
        for number, (setting, effect, refused) in enumerate(SETTINGS):
            with self.subTest(setting):
                done = simulate(str(number), "--set", setting)
                path = setting.partition("=")[0]
                self.assertEqual(done.returncode != 0, kind in refused, done.stderr)
                if kind in refused:
                    self.assertIn(path.partition(".")[0], done.stderr)
                elif effect is WARNING:
                    self.assertRegex(done.stderr, rf"{path}.* has no effect")
                else:
                    self.assertEqual(effect(folder / "base"), effect(folder / "again"))
                    self.assertNotEqual(effect(folder / "base"), effect(folder / str(number)))

    def test_the_table_is_complete(self):
        paths = [re.split("[.=]", setting)[:2] for setting, _, _ in SETTINGS]
        self.assertEqual({path[0] for path in paths}, set(fields_of("RunConfig")))
        self.assertEqual({path[1] for path in paths if path[0] == "local"},
                         set(fields_of("LocalAlgorithm")))

    def test_built_in(self):
        self.check("built-in", BUILT_IN)

    def test_gossip(self):
        self.check("gossip", BUILT_IN + GOSSIP)

    @unittest.skipUnless(HAS_RUNTIME, "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
    def test_exported(self):
        self.check("exported", EXPORTED)

    @unittest.skipUnless(HAS_RUNTIME, "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
    def test_exported_gossip(self):
        self.check("exported gossip", EXPORTED + GOSSIP)


if __name__ == "__main__":
    unittest.main()
