#!/usr/bin/python3
"""A private run is explained beforehand, and its epsilon appears wherever its results do.

usage: epsilon_test.py BIN_DIR
"""

import json
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """
model { softmax {} }
data { train { mixture { rows: 6000 features: 4 } } partition { parts: 3 } held_out: 0.25 }
local { sgd { batch_size: 150 steps: 1 } step_size { initial: 1 } }
stop { rounds: 8 }
privacy { dp { epsilon: 3 } }
"""


class EpsilonTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        (self.folder / "run.textproto").write_text(RUN)

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr if code else done.stdout

    def json(self, *words):
        return json.loads(self.parley(*words, "--json"))

    def test_the_explained_noise_gives_the_reported_epsilon(self):
        plan = self.json("explain", "run.textproto")["privacy"]["dp"]
        self.assertEqual((plan["rows"], plan["sampling_rate"]), (1500, 0.1))
        self.parley("simulate", "run.textproto", "--dir", "runs/a")
        rounds = rounds_of(self.folder / "runs/a")
        priced = self.json("privacy", "epsilon", "--sampling-rate", "0.1", "--steps", "5",
                           "--noise", str(plan["noise_multiplier"]), "--delta", "1e-5")
        self.assertAlmostEqual(rounds[4]["epsilon"], priced["epsilon"])
        self.assertTrue(2.97 < rounds[-1]["epsilon"] <= 3, rounds[-1])
        self.assertGreater(rounds[-1]["held_out"]["accuracy"], 0.75)
        self.assertEqual((rounds[-1]["train_loss"], rounds[-1]["evaluations"]), (None, []))
        self.assertIn("privacy.dp", self.parley("replay", "runs/a", code=1))

    def test_a_run_that_stops_early_reports_what_it_has_used(self):
        printed = self.parley("simulate", "run.textproto", "--dir", "runs/a", "--set",
                              "evaluation.every=2", "--set", "stop.accuracy=0.1")
        used = rounds_of(self.folder / "runs/a")[-1]["epsilon"]
        self.assertTrue(0 < used < 2.5, used)
        self.assertRegex(printed, r"accuracy [\d.]+ ± [\d.]+ %  ε ")
        status = json.loads((self.folder / "runs/a/status.json").read_text())
        self.assertEqual((status["epsilon"], status["delta"]), (used, 1e-5))
        self.assertEqual(self.json("ls")["epsilon"], used)
        self.assertRegex(self.parley("ls"), rf"± [\d.]+ % +{used:.4f}")
        self.parley("model", "export", "runs/a", "out.safetensors")
        for source, epsilon in (("runs/a", used), ("out.safetensors", used),
                                ("runs/a/best.safetensors", 3),
                                ("runs/a/model.safetensors", used)):
            with self.subTest(source):
                shown = self.json("model", "show", source)
                self.assertEqual((shown["dp_epsilon"], shown["dp_unit"]), (epsilon, "row"))

    def test_the_label_covers_the_initial_model_or_says_that_it_does_not(self):
        def label(name, *settings, run="run.textproto"):
            sets = [word for one in ("stop.rounds=1", *settings) for word in ("--set", one)]
            self.parley("simulate", run, "--dir", name, *sets)
            return self.json("model", "show", name)

        (self.folder / "plain.textproto").write_text(RUN.replace("privacy", "#"))
        self.assertNotIn("dp_epsilon", label("plain", run="plain.textproto"))
        self.assertNotIn("dp_not_covered", label("first"))
        self.parley("model", "export", "first", "first.safetensors")
        for start in ("run=first", "file=first.safetensors"):
            second = label(start[:3], "start." + start, "privacy.dp.epsilon=1")
            self.assertTrue(3.9 < second["dp_epsilon"] <= 4, second)
            self.assertEqual(second["dp_delta"], 2e-5)
            self.assertNotIn("dp_not_covered", second)
        status = json.loads((self.folder / "fil/status.json").read_text())
        self.assertEqual((status["epsilon"], status["delta"]), (second["dp_epsilon"], 2e-5))
        for name, *settings in (("tuned", "start.run=plain"), ("again", "start.run=tuned"),
                                ("fleet", "start.run=first", "privacy.dp.unit=CLIENT",
                                 "data.held_out=0")):
            self.assertIn("initial model", label(name, *settings)["dp_not_covered"])
        self.assertIn("does not cover", self.parley("model", "show", "again"))
        # Parley 0.3 wrote an epsilon without saying where its run had started.
        old = (self.folder / "first.safetensors").read_bytes().replace(b"dp_start_", b"no_start_")
        (self.folder / "old.safetensors").write_bytes(old)
        self.assertIn("Parley 0.3", self.parley("model", "show", "old.safetensors"))
        after = label("after", "start.file=old.safetensors", "privacy.dp.epsilon=1")
        self.assertTrue(3.9 < after["dp_epsilon"] <= 4, after)
        self.assertIn("Parley 0.3", after["dp_not_covered"])

    def test_the_statistics_in_a_copy_of_a_surveyed_run_file_are_not_covered(self):
        (self.folder / "copy.textproto").write_text("""
            model { logistic {} features: 1 } cohort { min: 1 } stop { rounds: 1 }
            data { by_name: true columns: "age" prepare { auto {} prepared { name: "age"
                number { offset: 57 scale: 16 } } } }
            local { gd {} step_size { initial: 1 } }
            privacy { dp { epsilon: 0.1 rows: 900 survey_share: 0.25 compose_survey: true } }""")
        self.assertRegex(self.parley("explain", "copy.textproto"),
                         "not covered +the column statistics")

    def test_a_regression_passes_the_scale_of_its_target_on(self):
        text = RUN.replace("softmax", "linear_regression").replace("mixture", "regression")
        (self.folder / "run.textproto").write_text(text)
        self.parley("simulate", "run.textproto", "--dir", "first", "--set",
                    "privacy.dp.target={mean: 0.25 deviation: 7.5}")
        self.parley("simulate", "run.textproto", "--dir", "second", "--set", "start.run=first")
        self.assertIn("deviation: 7.5", (self.folder / "second/run.textproto").read_text())

    def test_a_run_on_own_data_is_explained_for_example_sizes(self):
        (self.folder / "own.textproto").write_text("""
            model { logistic {} } data { prepare { auto {} } held_out: 0.2 } cohort { min: 4 }
            local { sgd {} step_size { initial: 0.1 } } stop { rounds: 10 }
            privacy { secure_sum {} dp { epsilon: 3 } }""")
        privacy = self.json("explain", "own.textproto")["privacy"]
        self.assertEqual(privacy["secure_sum"]["may_lose"], 1)
        self.assertEqual(privacy["dp"]["survey_epsilon"], 0.75)
        noise = [example["noise_multiplier"] for example in privacy["dp"]["examples"]]
        self.assertEqual(noise, sorted(set(noise), reverse=True))
        text = self.parley("explain", "own.textproto")
        (self.folder / "again.textproto").write_text(text)
        self.assertEqual(self.parley("explain", "again.textproto"), text)


if __name__ == "__main__":
    unittest.main()
